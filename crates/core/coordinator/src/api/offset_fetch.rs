//! OffsetFetch (9): returns committed offsets of one group.
//!
//! A Kafka request for several groups becomes several requests.

use common::TopicName;

use crate::{GroupError, GroupId, MemberId, records::OffsetCommitValue};

/// Fetches committed offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetFetch {
    /// The group id. A group that does not exist has no offsets, which is not an error.
    pub group_id: GroupId,
    /// The member that sends the request (v9+). `None` skips the membership check.
    pub member_id: Option<MemberId>,
    /// The member epoch. -1 skips the epoch check.
    pub member_epoch: i32,
    /// The partitions. `None`: all partitions that have a committed offset.
    pub topics: Option<Vec<OffsetFetchTopic>>,
    /// Whether to return an error for offsets that an open transaction may change (v7+, KIP-447).
    pub require_stable: bool,
}

/// Partitions of one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetFetchTopic {
    pub name: TopicName,
    pub partitions: Vec<i32>,
}

/// The reply to [`OffsetFetch`]. An error applies to the whole group.
pub type OffsetFetchReply = Result<Vec<FetchedTopic>, GroupError>;

/// Offsets of one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchedTopic {
    pub name: TopicName,
    /// The partitions, in the order of the request. If all were requested: in ascending order.
    pub partitions: Vec<FetchedPartition>,
}

/// The offset of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchedPartition {
    pub partition: i32,
    /// The committed offset. `None`: there is none, or it has expired. Kafka returns -1 without an
    /// error.
    pub result: Result<Option<OffsetCommitValue>, GroupError>,
    /// When this offset was first committed, in ms since 1970. Every commit since then has repeated
    /// it.
    pub unchanged_since_ms: Option<i64>,
}
