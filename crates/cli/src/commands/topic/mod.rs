//! `dmq topic`.

mod command;
pub(crate) mod deleted;
mod replicas;
pub(crate) mod trim;

pub(crate) use command::{TopicCommand, parse_setting, topics_table, warn_about_min_insync_replicas};
