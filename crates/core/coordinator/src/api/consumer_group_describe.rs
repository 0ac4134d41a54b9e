//! ConsumerGroupDescribe (69, KIP-848): describes one consumer group with its epochs and
//! assignments.
//!
//! A Kafka request for several groups becomes several requests.

use super::TopicPartitions;
use crate::{GroupError, GroupId, GroupState, InstanceId, MemberId};

/// Describes a consumer group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerGroupDescribe {
    pub group_id: GroupId,
}

/// The reply to [`ConsumerGroupDescribe`]. Classic groups return GROUP_ID_NOT_FOUND, too.
pub type ConsumerGroupDescribeReply = Result<ConsumerGroupDescription, GroupError>;

/// The description of a consumer group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerGroupDescription {
    pub state: GroupState,
    /// The group epoch. It increases with each change that requires a new target assignment.
    pub group_epoch: i32,
    /// The group epoch for which the target assignment was computed.
    pub assignment_epoch: i32,
    /// `uniform` or `range`.
    pub assignor_name: String,
    /// The members, sorted by member id.
    pub members: Vec<ConsumerMemberDescription>,
}

/// A member of a consumer group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerMemberDescription {
    pub member_id: MemberId,
    /// The instance id, if the member is static.
    pub instance_id: Option<InstanceId>,
    pub rack_id: Option<String>,
    /// The group epoch that the member has reached.
    pub member_epoch: i32,
    pub client_id: String,
    pub client_host: String,
    /// The topics that the member subscribes to by name.
    pub subscribed_topic_names: Vec<String>,
    /// A regular expression for the topics that the member subscribes to, in RE2 syntax.
    pub subscribed_topic_regex: Option<String>,
    pub assignment: Vec<TopicPartitions>,
    pub target_assignment: Vec<TopicPartitions>,
    /// Whether the member uses the classic protocol. In v1, this is member type 0 instead of 1.
    pub is_classic: bool,
}
