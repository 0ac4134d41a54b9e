//! Statistics of all groups for metrics. This request is not part of Kafka's protocol.

use std::ops::RangeInclusive;

use common::{Offset, TopicName};

use crate::{GroupId, GroupState, share_records::SharedTopic};

/// Collects statistics of all groups of one coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CollectGroupStats {
    pub with_offsets: bool,
    /// The ids of the groups to return. `None`: all.
    pub ids: Option<RangeInclusive<GroupId>>,
}

/// The reply to [`CollectGroupStats`], sorted by group id.
pub type CollectGroupStatsReply = Vec<GroupStats>;

/// The statistics of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupStats {
    pub group_id: GroupId,
    pub members: usize,
    /// The committed offsets, sorted by topic and partition. Empty unless they were requested.
    pub offsets: Vec<PartitionOffset>,
    /// The partitions that a share group has consumed. Their offsets are in `__share_group_state`.
    pub shared: Vec<SharedTopic>,
    /// The time at which a share group became idle (no members and no polls), in ms since 1970.
    /// `None` for active groups and for other group types.
    pub unused_since_ms: Option<i64>,
    /// The state of a streams group. `None` for other group types.
    pub streams_state: Option<GroupState>,
    /// When the group last skipped deleted records, in ms since 1970. Requires `with_offsets`.
    pub skipped_at_ms: Option<i64>,
}

/// An offset of a partition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionOffset {
    pub topic: TopicName,
    pub partition: i32,
    pub offset: Offset,
}
