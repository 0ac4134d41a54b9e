//! `GET /api/v1/storage/holds`: the records that retention and compaction must not remove yet.

use common::{Offset, PartitionId, TopicId};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// Parameters of `GET /api/v1/storage/holds`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct HoldQuery {
    /// Respond only after this broker has collected the holds of all brokers again.
    pub collect: bool,
}

/// The holds of the share groups and queues whose state one broker has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HoldReport {
    /// The holds. A partition can have several.
    pub holds: Vec<CleanupHold>,
    /// Number of partitions of `__jobs` and `__share_group_state` that the report covers.
    pub state_partitions: usize,
}

/// Keeps the records of a partition from an offset on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CleanupHold {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionId,
    /// The first offset that is needed.
    pub offset: Offset,
    /// Why the records are needed.
    pub reason: HoldReason,
}

/// Why records are needed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum HoldReason {
    /// The share group with this id has not finished them, so they can become dead letters.
    ShareGroup(String),
    /// The queue of their delay topic has not read them yet.
    Delayed,
}
