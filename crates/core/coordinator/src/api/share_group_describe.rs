//! ShareGroupDescribe (77, KIP-932): describes one share group.

use super::TopicPartitions;
use crate::{GroupError, GroupId, GroupState, MemberId, share_records::SharedTopic};

/// Describes a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareGroupDescribe {
    pub group_id: GroupId,
}

/// The reply to [`ShareGroupDescribe`]. Groups of other types return GROUP_ID_NOT_FOUND, too.
pub type ShareGroupDescribeReply = Result<ShareGroupDescription, GroupError>;

/// The description of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareGroupDescription {
    pub state: GroupState,
    pub group_epoch: i32,
    /// The epoch of the target assignment.
    pub assignment_epoch: i32,
    /// The members, sorted by member id.
    pub members: Vec<ShareMemberDescription>,
    /// The partitions that may have share state, sorted by topic id.
    pub topics: Vec<SharedTopic>,
}

/// A member of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareMemberDescription {
    pub member_id: MemberId,
    pub rack_id: Option<String>,
    pub member_epoch: i32,
    pub client_id: String,
    pub client_host: String,
    pub subscribed_topic_names: Vec<String>,
    pub assignment: Vec<TopicPartitions>,
}
