//! [`PlannedTopic`]: a topic in the plan of a restore.

use std::collections::BTreeMap;

use crate::manifest::PartitionBackup;

/// A topic to restore.
#[derive(Debug)]
pub struct PlannedTopic {
    /// The name in the backup.
    pub original_name: String,
    /// The new name.
    pub name: String,
    pub replication_factor: usize,
    pub configs: BTreeMap<String, String>,
    /// The size of the records.
    pub bytes: u64,
    /// Whether the topic already exists and its restore is resumed.
    pub exists: bool,
    /// Whether an earlier restore has completed the topic and left it read-only.
    pub is_complete: bool,
    /// The partitions in the backup.
    pub partitions: Vec<PartitionBackup>,
}

impl PlannedTopic {
    /// Returns the topic with this name in the backup, unless its groups may have moved on.
    pub fn find_incomplete<'a>(topics: &'a [Self], original_name: &str) -> Option<&'a Self> {
        topics.iter().find(|topic| topic.original_name == original_name && !topic.is_complete)
    }
}
