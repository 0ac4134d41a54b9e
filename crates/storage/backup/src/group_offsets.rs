//! The file of a backup that has the offsets of groups.

use common::{Offset, PartitionId};
use kafka_client::{CommittedOffset, TopicPartition};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::BackupError;

/// A group's committed offset for one partition, stored as one line of the group offsets file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupOffset {
    pub group: String,
    pub topic: String,
    pub partition: PartitionId,
    /// The offset of the next record to read.
    pub offset: Offset,
    /// The metadata string that the client committed with the offset.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub metadata: String,
    /// The other fields, by which a feature recognizes its own lines.
    #[serde(flatten)]
    pub feature_fields: Map<String, Value>,
}

impl GroupOffset {
    /// Returns the line of a consumer group.
    pub fn new(group: &str, partition: TopicPartition, committed: CommittedOffset) -> Self {
        Self {
            group: group.to_owned(),
            topic: partition.topic,
            partition: partition.partition,
            offset: committed.offset,
            metadata: committed.metadata,
            feature_fields: Map::new(),
        }
    }
}

/// Records the first failure to read groups, if the backup may be incomplete.
#[derive(Debug)]
pub struct MissingGroups {
    is_allowed: bool,
    pub(crate) reason: Option<String>,
}

impl MissingGroups {
    pub(crate) fn new(is_allowed: bool) -> Self {
        Self { is_allowed, reason: None }
    }

    /// Whether a failure has been tolerated.
    pub fn has_failed(&self) -> bool {
        self.reason.is_some()
    }

    /// Replaces an allowed failure with an empty result.
    pub fn tolerate<T: Default>(
        &mut self,
        read: Result<T, impl Into<BackupError>>,
    ) -> Result<T, BackupError> {
        match read.map_err(Into::into) {
            Err(error) if self.is_allowed => {
                self.reason.get_or_insert_with(|| error.to_string());
                Ok(T::default())
            }
            read => read,
        }
    }
}
