//! `dmq topic`.

mod command;
mod copy;
pub(crate) mod deleted;
mod kept;
mod replicas;
pub(crate) mod trim;

pub(crate) use command::{
    TopicCommand, count_topics, describe_topic, parse_setting, topics_table, warn_about_settings,
};
