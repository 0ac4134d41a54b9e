//! StreamsGroupDescribe (89, KIP-1071): describes one streams group with its topology and tasks.
//!
//! A Kafka request for several groups becomes several requests.

use std::sync::Arc;

use super::{ConfiguredTopology, Endpoint, StreamsStatus, TaskLists, TaskOffset, Topology};
use crate::{GroupError, GroupId, GroupState, InstanceId, MemberId};

/// Describes a streams group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsGroupDescribe {
    pub group_id: GroupId,
}

/// The reply to [`StreamsGroupDescribe`].
pub type StreamsGroupDescribeReply = Result<StreamsGroupDescription, GroupError>;

/// The description of a streams group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsGroupDescription {
    pub state: GroupState,
    pub group_epoch: i32,
    /// The group epoch for which the target assignment was computed.
    pub assignment_epoch: i32,
    pub assignor_name: String,
    /// The topology as the first member has sent it.
    pub topology: Arc<Topology>,
    /// The tasks and the partition counts of the internal topics. It can be empty or outdated
    /// while the group has no members.
    pub configured: Arc<ConfiguredTopology>,
    /// The statuses that all members get. They explain why the group is not ready.
    pub statuses: Vec<StreamsStatus>,
    /// The members, sorted by member id.
    pub members: Vec<StreamsMemberDescription>,
}

/// A member of a streams group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsMemberDescription {
    pub member_id: MemberId,
    /// -2 for a static member that has left temporarily.
    pub member_epoch: i32,
    /// The instance id, if the member is static.
    pub instance_id: Option<InstanceId>,
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub topology_epoch: i32,
    pub process_id: String,
    pub user_endpoint: Option<Endpoint>,
    pub client_tags: Vec<(String, String)>,
    /// The offsets that the member has reported to this coordinator.
    pub task_offsets: Vec<TaskOffset>,
    pub task_end_offsets: Vec<TaskOffset>,
    pub assignment: TaskLists,
    pub target_assignment: TaskLists,
}
