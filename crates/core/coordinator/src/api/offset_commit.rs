//! OffsetCommit (8): commits offsets of a group.

use common::{Offset, TopicId, TopicName};

use crate::{GroupError, GroupId, InstanceId, MemberId};

/// Commits offsets. The caller has already rejected topics that do not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetCommit {
    pub group_id: GroupId,
    /// The member id. Empty for a client outside the group; the group must then have no members.
    pub member_id: MemberId,
    /// The instance id, if the member is static.
    pub group_instance_id: Option<InstanceId>,
    /// The generation or member epoch. -1 for a client outside the group.
    pub generation_id_or_member_epoch: i32,
    /// Whether the request version supports member epochs (v9+).
    pub supports_member_epochs: bool,
    /// How long to keep the offsets, at a minimum, in ms (v2 to v4). `None`: the configured
    /// retention applies.
    pub retention_time_ms: Option<i64>,
    /// The offsets, by topic.
    pub topics: Vec<OffsetCommitTopic>,
}

/// The offsets of one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetCommitTopic {
    pub name: TopicName,
    /// The topic id. It prevents offsets from applying to a later topic with the same name.
    pub topic_id: Option<TopicId>,
    pub partitions: Vec<OffsetCommitPartition>,
}

/// The offset of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetCommitPartition {
    pub partition: i32,
    /// The next offset to read.
    pub offset: Offset,
    /// The leader epoch of the last record read, or -1 if unknown.
    pub leader_epoch: i32,
    /// Metadata that the client stores with the offset.
    pub metadata: String,
}

/// The reply to [`OffsetCommit`]. An error applies to all partitions.
pub type OffsetCommitReply = Result<Vec<CommittedTopic>, GroupError>;

/// The results for one topic, in the order of the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedTopic {
    pub name: TopicName,
    pub partitions: Vec<CommittedPartition>,
}

/// The result for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedPartition {
    pub partition: i32,
    /// Whether the offset was committed.
    pub result: Result<(), GroupError>,
}
