//! `dmq topic`.

mod command;
mod copy;
pub(crate) mod deleted;
mod kept;
mod replicas;
mod trim;

pub(crate) use command::{TopicCommand, count_topics, describe_topic, topics_table};
