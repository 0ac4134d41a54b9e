//! The records of `__consumer_offsets`.
//!
//! They use Kafka's format, so that existing tools can read the topic. Names and fields follow
//! Kafka's schemas (`group-coordinator/src/main/resources/common/message`). The number in each
//! description is the key version, which identifies the kind of record. A value of `None` is a
//! tombstone.

use bytes::Bytes;
use common::{Offset, TopicId, TopicName, pool::Owner};

use crate::{
    GroupId, InstanceId, MemberId,
    api::{Protocol, TopicPartitions},
    share_records::ShareRecord,
    streams_records::StreamsRecord,
};

/// A record with its key and value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// OffsetCommit (0 and 1): the committed offset of a group for a partition.
    OffsetCommit {
        group_id: GroupId,
        topic: TopicName,
        partition: i32,
        /// The offset. `None`: deleted.
        value: Option<OffsetCommitValue>,
    },
    /// GroupMetadata (2): the state of a classic group.
    GroupMetadata {
        group_id: GroupId,
        /// The group. `None`: deleted.
        value: Option<GroupMetadataValue>,
    },
    /// ConsumerGroupMetadata (3): the epoch of a consumer group.
    ConsumerGroupMetadata {
        group_id: GroupId,
        /// The group. `None`: deleted.
        value: Option<ConsumerGroupMetadataValue>,
    },
    /// ConsumerGroupMemberMetadata (5): the metadata that a member has sent.
    ConsumerGroupMemberMetadata {
        group_id: GroupId,
        member_id: MemberId,
        /// The metadata. `None`: the member has left.
        value: Option<ConsumerGroupMemberMetadataValue>,
    },
    /// ConsumerGroupTargetAssignmentMetadata (6): the group epoch for which the target assignment
    /// was computed.
    ConsumerGroupTargetAssignmentMetadata {
        group_id: GroupId,
        /// The epoch. `None`: the group has no target assignment.
        assignment_epoch: Option<i32>,
    },
    /// ConsumerGroupTargetAssignmentMember (7): the target assignment of a member.
    ConsumerGroupTargetAssignmentMember {
        group_id: GroupId,
        member_id: MemberId,
        /// The partitions. `None`: the member has no target assignment.
        partitions: Option<Vec<TopicPartitions>>,
    },
    /// ConsumerGroupCurrentMemberAssignment (8): the current assignment of a member.
    ConsumerGroupCurrentMemberAssignment {
        group_id: GroupId,
        member_id: MemberId,
        /// The assignment. `None`: the member has left.
        value: Option<CurrentMemberAssignmentValue>,
    },
    /// ConsumerGroupRegularExpression (16): the topics that match a subscribed regular expression.
    ConsumerGroupRegularExpression {
        group_id: GroupId,
        expression: String,
        /// The matching topics. `None`: no member uses the expression.
        value: Option<RegularExpressionValue>,
    },
    /// The records of share groups (10 to 15).
    Share(ShareRecord),
    /// The records of streams groups (17 and 19 to 23).
    Streams(StreamsRecord),
}

impl Record {
    pub fn group_id(&self) -> &GroupId {
        match self {
            Self::OffsetCommit { group_id, .. }
            | Self::GroupMetadata { group_id, .. }
            | Self::ConsumerGroupMetadata { group_id, .. }
            | Self::ConsumerGroupMemberMetadata { group_id, .. }
            | Self::ConsumerGroupTargetAssignmentMetadata { group_id, .. }
            | Self::ConsumerGroupTargetAssignmentMember { group_id, .. }
            | Self::ConsumerGroupCurrentMemberAssignment { group_id, .. }
            | Self::ConsumerGroupRegularExpression { group_id, .. }
            | Self::Share(ShareRecord { group_id, .. })
            | Self::Streams(StreamsRecord { group_id, .. }) => group_id,
        }
    }
}

/// The value of an OffsetCommit record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetCommitValue {
    /// The next offset to read.
    pub offset: Offset,
    /// The leader epoch of the last record read, or -1 if unknown.
    pub leader_epoch: i32,
    /// Metadata that the client stores with the offset.
    pub metadata: String,
    /// The time of the commit, in ms since 1970.
    pub commit_timestamp_ms: i64,
    /// The time at which the offset expires, in ms since 1970. `None`: the configured
    /// retention applies.
    pub expire_timestamp_ms: Option<i64>,
    /// The topic id (tag 0 of version 4).
    pub topic_id: Option<TopicId>,
    /// The user who is charged for the memory (not in Kafka).
    pub owner: Owner,
    /// Each commit copies this from the previous one (not in Kafka).
    pub skipped: SkippedRecords,
}

/// The records of a partition that were deleted before a group read them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SkippedRecords {
    pub count: i64,
    /// When the group last skipped some, in ms since 1970.
    pub at_ms: i64,
}

/// The value of a GroupMetadata record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMetadataValue {
    /// `consumer`, `connect`, ...
    pub protocol_type: String,
    pub generation: i32,
    /// The protocol selected for the generation. `None` while the group has no members.
    pub protocol: Option<String>,
    /// The member that computes the assignment. `None` while the group has no members.
    pub leader: Option<MemberId>,
    /// The time at which the group entered its current state, in ms since 1970, or -1 if unknown.
    pub current_state_timestamp_ms: i64,
    /// The members, sorted by member id.
    pub members: Vec<GroupMetadataMember>,
}

/// A member in a GroupMetadata record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMetadataMember {
    pub member_id: MemberId,
    /// The instance id, if the member is static.
    pub group_instance_id: Option<InstanceId>,
    pub client_id: String,
    pub client_host: String,
    pub rebalance_timeout_ms: i32,
    pub session_timeout_ms: i32,
    /// The member's metadata for the generation's protocol.
    pub subscription: Bytes,
    pub assignment: Bytes,
    /// The user who is charged for the memory (not in Kafka).
    pub owner: Owner,
}

/// The value of a ConsumerGroupMetadata record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerGroupMetadataValue {
    pub epoch: i32,
    /// A hash of all subscribed topics (tag 0). It changes when one of them changes.
    pub metadata_hash: i64,
}

/// The value of a ConsumerGroupMemberMetadata record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerGroupMemberMetadataValue {
    /// The instance id, if the member is static.
    pub instance_id: Option<InstanceId>,
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    /// The topics that the member subscribes to by name, in ascending order.
    pub subscribed_topic_names: Vec<String>,
    /// A regular expression for the topics that the member subscribes to, in RE2 syntax.
    pub subscribed_topic_regex: Option<String>,
    /// The rebalance timeout, in ms, or -1 if unknown.
    pub rebalance_timeout_ms: i32,
    /// The preferred assignor: `uniform` or `range`. `None`: no preference.
    pub server_assignor: Option<String>,
    /// Additional metadata if the member uses the classic protocol (tag 0).
    pub classic_member_metadata: Option<ClassicMemberMetadata>,
    /// The user who is charged for the memory (not in Kafka).
    pub owner: Owner,
}

/// Additional metadata for a consumer group member that uses the classic protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicMemberMetadata {
    pub session_timeout_ms: i32,
    /// The assignors that the member supports, in order of preference.
    pub supported_protocols: Vec<Protocol>,
}

/// The value of a ConsumerGroupCurrentMemberAssignment record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CurrentMemberAssignmentValue {
    /// The epoch that the member sends with its next heartbeat.
    pub member_epoch: i32,
    /// The previous epoch. It is also accepted, because the response with the current one may have
    /// been lost.
    pub previous_member_epoch: i32,
    /// The reconciliation state: 0 stable, 1 unrevoked partitions, 2 unreleased partitions, 127
    /// unknown.
    pub state: i8,
    /// The partitions that the member owns and keeps.
    pub assigned_partitions: Vec<TopicPartitions>,
    /// The partitions that the member still has to revoke.
    pub partitions_pending_revocation: Vec<TopicPartitions>,
    /// The epochs of the partitions in both lists. Records of older versions have none.
    pub assignment_epochs: AssignmentEpochs,
}

/// The member epoch in which a member received each of its partitions (KIP-1251).
///
/// The entries are a sorted list, because a map would need twice the memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AssignmentEpochs(Box<[((TopicId, i32), i32)]>);

impl AssignmentEpochs {
    /// Returns the epoch of a partition.
    pub fn get(&self, partition: (TopicId, i32)) -> Option<i32> {
        let index = self.0.binary_search_by_key(&partition, |(partition, _)| *partition).ok()?;
        self.0.get(index).map(|(_, epoch)| *epoch)
    }
}

impl FromIterator<((TopicId, i32), i32)> for AssignmentEpochs {
    fn from_iter<I: IntoIterator<Item = ((TopicId, i32), i32)>>(epochs: I) -> Self {
        let mut epochs: Box<[_]> = epochs.into_iter().collect();
        epochs.sort_unstable();
        Self(epochs)
    }
}

/// The value of a ConsumerGroupRegularExpression record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegularExpressionValue {
    /// The matching topics, in ascending order.
    pub topics: Vec<String>,
    /// In Kafka, the metadata version at which the expression was resolved. Always 0 here.
    pub version: i64,
    /// The time at which the expression was resolved, in ms since 1970.
    pub timestamp_ms: i64,
    /// The user who is charged for the memory (not in Kafka).
    pub owner: Owner,
}
