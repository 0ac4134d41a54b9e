//! The state of a streams group.

use std::{collections::BTreeMap, sync::Arc};

use common::pool::{Charge, Charges};

use super::{
    endpoint_information::Inputs,
    member::Member,
    topology::{ConfiguredTopology, InternalTopic, SubtopologyId, TaskId},
};
use crate::{
    GroupError, GroupId, GroupState, InstanceId, MemberId,
    group::members::StaticMembers,
    memory::CONSUMER_GROUP_BYTES,
    streams_records::{StreamsGroupMetadata, StreamsTopology},
};

/// The epoch of a new group and of its empty assignment. Members get it while they wait for the
/// first assignment, because epoch 0 means a join.
pub(super) const INITIAL_EPOCH: i32 = 1;

/// A group that uses the streams protocol.
#[derive(Debug)]
pub(crate) struct StreamsGroup {
    pub(in crate::group) id: GroupId,
    pub(super) metadata: StreamsGroupMetadata,
    /// The group epoch for which the targets of the members were computed.
    pub(super) assignment_epoch: i32,
    pub(super) topology: Option<StreamsTopology>,
    pub(in crate::group) members: BTreeMap<MemberId, Member>,
    /// Whether the group has a record.
    pub(super) is_stored: bool,

    /// The subtopology that reads each source topic and repartition topic.
    pub(super) readers: BTreeMap<String, SubtopologyId>,
    pub(super) static_members: StaticMembers,
    /// The members that have each task in any role, or still have to revoke it. It is a list even
    /// for active tasks, so that the order of replayed records does not matter.
    pub(super) holders: BTreeMap<TaskId, Vec<MemberId>>,
    /// The number of members that have the complete target assignment of each epoch.
    pub(super) reconciled: BTreeMap<i32, usize>,
    /// The sum of the hashes of all members that have an endpoint.
    pub(super) endpoints_hash: u64,

    pub(super) layout: Layout,
    pub(super) creation: TopicCreation,
    /// Why the next target assignment is not computed yet, if members have to know it.
    pub(super) delay: Option<Delay>,
    /// The number of tasks in the last target assignment, which an overdrawn group cannot exceed.
    pub(super) assigned_tasks: usize,
    /// The time at which this coordinator last bumped the epoch, on the monotonic clock in ms.
    pub(super) raised_ms: Option<i64>,
    /// The last known state, and since when the group has it, in ms since 1970.
    pub(crate) known_state: (GroupState, i64),

    /// The memory of the group itself.
    pub(in crate::group) memory: Charge,
    /// The memory of the topology and the members, without reported offsets.
    pub(super) parts: Charges,
}

/// The tasks and topics that follow from a topology. They are computed again after loading.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The version of the topics that was last compared with `hash`. `None`: not computed yet.
    pub(super) topics_version: Option<u64>,
    /// A hash of the topics that the topology names.
    pub(super) hash: i64,
    pub(super) configured: Arc<ConfiguredTopology>,
    pub(super) missing_topics: Arc<[InternalTopic]>,
    pub(super) inputs: Arc<Inputs>,
}

/// The reason why a group has no target assignment for its epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Delay {
    /// The group was empty, and waits for more members.
    Initial,
    /// The assignment needs more memory than the members' users have.
    Memory,
}

/// The attempts of one group to create its internal topics.
#[derive(Debug, Default)]
pub(super) struct TopicCreation {
    /// The earliest time of the next attempt, on the monotonic clock in ms.
    pub(super) next_ms: Option<i64>,
    pub(super) backoff_ms: i64,
    /// The error of the last attempt.
    pub(super) error: Option<String>,
}

impl StreamsGroup {
    /// Creates a group without members, whose size is added to `memory`.
    pub(crate) fn new(id: GroupId, since_unix_ms: i64, mut memory: Charge) -> Self {
        memory.resize(CONSUMER_GROUP_BYTES + id.as_str().len());
        Self {
            id,
            metadata: StreamsGroupMetadata { epoch: INITIAL_EPOCH, ..StreamsGroupMetadata::default() },
            assignment_epoch: INITIAL_EPOCH,
            topology: None,
            members: BTreeMap::new(),
            is_stored: false,
            readers: BTreeMap::new(),
            static_members: StaticMembers::default(),
            holders: BTreeMap::new(),
            reconciled: BTreeMap::new(),
            endpoints_hash: 0,
            layout: Layout::default(),
            creation: TopicCreation::default(),
            delay: None,
            assigned_tasks: 0,
            raised_ms: None,
            known_state: (GroupState::Empty, since_unix_ms),
            parts: Charges::new(memory.pool()),
            memory,
        }
    }

    /// The state is always derived, so it cannot depend on the order of replayed records.
    pub(crate) fn state(&self) -> GroupState {
        if self.members.is_empty() {
            GroupState::Empty
        } else if !self.layout.configured.is_ready() {
            GroupState::NotReady
        } else if self.metadata.epoch > self.assignment_epoch {
            GroupState::Assigning
        } else if self.reconciled.get(&self.assignment_epoch) == Some(&self.members.len()) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// Records the time of a state change. It is shown to administrators, and offset retention
    /// starts when the group becomes empty.
    pub(crate) fn track_state(&mut self, now_unix_ms: i64) {
        let state = self.state();
        if state != self.known_state.0 {
            self.known_state = (state, now_unix_ms);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Whether the group has never written a record.
    pub(crate) fn is_removable(&self) -> bool {
        !self.is_stored
    }

    /// Returns the member that sent a request.
    pub(super) fn member(
        &self,
        member_id: &MemberId,
        instance_id: Option<&InstanceId>,
    ) -> Result<&Member, GroupError> {
        self.static_members.check(member_id, instance_id)?;
        self.members.get(member_id).ok_or(GroupError::UnknownMemberId)
    }
}
