//! The records of streams groups in `__consumer_offsets`. Their keys have the same type numbers as
//! in Kafka.

use std::sync::Arc;

use common::pool::Owner;

use crate::{
    GroupId, InstanceId, MemberId,
    api::{Endpoint, TaskLists, Topology},
};

/// A record of a streams group with its key and value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsRecord {
    pub group_id: GroupId,
    /// The change. A value of `None` removes the entry.
    pub change: StreamsGroupChange,
}

/// The kinds of streams group records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamsGroupChange {
    /// StreamsGroupMetadata (17): the epoch of the group.
    Group(Option<StreamsGroupMetadata>),
    /// StreamsGroupMemberMetadata (19): the metadata that a member has sent.
    Member(MemberId, Option<Arc<StreamsMemberMetadata>>),
    /// StreamsGroupTargetAssignmentMetadata (20): the epoch of the target assignment.
    TargetEpoch(Option<i32>),
    /// StreamsGroupTargetAssignmentMember (21): the target assignment of a member.
    Target(MemberId, Option<TaskLists>),
    /// StreamsGroupCurrentMemberAssignment (22): the current assignment of a member.
    Current(MemberId, Option<Box<StreamsCurrentAssignment>>),
    /// StreamsGroupTopology (23): the topology of the group.
    Topology(Option<StreamsTopology>),
}

impl StreamsGroupChange {
    /// Whether the record shows that the group exists. Tombstones do not.
    pub fn is_live(&self) -> bool {
        match self {
            Self::Group(value) => value.is_some(),
            Self::Member(_, value) => value.is_some(),
            Self::TargetEpoch(value) => value.is_some(),
            Self::Target(_, value) => value.is_some(),
            Self::Current(_, value) => value.is_some(),
            Self::Topology(value) => value.is_some(),
        }
    }
}

/// The epoch of a streams group, and the inputs of the assignment in this epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsGroupMetadata {
    pub epoch: i32,
    /// A hash of the topics that the topology names.
    pub metadata_hash: i64,
    /// The epoch of the topology if its tasks can run, else -1 (tag 0).
    pub validated_topology_epoch: i32,
    /// `num.standby.replicas` in the list of assignment settings (tag 1).
    pub standby_replicas: usize,
    /// The member that has asked all members to stop (not in Kafka).
    pub shutdown_requested_by: Option<MemberId>,
}

/// The metadata of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsMemberMetadata {
    /// The instance id, if the member is static.
    pub instance_id: Option<InstanceId>,
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub rebalance_timeout_ms: i32,
    /// The epoch of the topology that the member has sent.
    pub topology_epoch: i32,
    pub process_id: String,
    pub user_endpoint: Option<Endpoint>,
    /// The tags, sorted by key.
    pub client_tags: Vec<(String, String)>,
    /// The user who is charged for the memory (not in Kafka).
    pub owner: Owner,
}

/// The current assignment of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsCurrentAssignment {
    /// The epoch that the member sends with its next heartbeat.
    pub member_epoch: i32,
    /// The previous epoch, which is also accepted.
    pub previous_member_epoch: i32,
    /// 1 stable, 2 unrevoked tasks, 3 unreleased tasks, 127 unknown.
    pub state: i8,
    /// The tasks that the member keeps.
    pub assigned: TaskLists,
    /// The tasks that the member still has to revoke.
    pub revoking: TaskLists,
    /// For each entry of `assigned.active`, the epochs in which the member received these tasks
    /// (tag 0 of the entry). A list that is missing or too short stands for the member epoch.
    pub assigned_epochs: Vec<Vec<i32>>,
    /// The same for `revoking.active`.
    pub revoking_epochs: Vec<Vec<i32>>,
}

/// The topology of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsTopology {
    pub topology: Arc<Topology>,
    /// The user who is charged for the memory (not in Kafka).
    pub owner: Owner,
}
