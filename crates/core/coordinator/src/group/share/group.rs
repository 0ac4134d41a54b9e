//! The state of a share group.

use std::collections::BTreeMap;

use common::{
    Now,
    pool::{Charge, Charges, Owner},
};

use crate::{
    GroupError, GroupId, GroupState, GroupType, MemberId,
    api::{GroupDescription, ListedGroup, ShareGroupDescription, ShareMemberDescription},
    assignment::Assignment,
    memory::{self, CONSUMER_GROUP_BYTES},
    share_records::{ShareMemberMetadata, SharedTopic},
};

/// A share group.
#[derive(Debug)]
pub(crate) struct ShareGroup {
    pub(super) id: GroupId,
    /// Whether the log has a record of the group.
    pub(super) is_stored: bool,
    /// The group epoch, or 0 if no member has joined yet.
    pub(super) epoch: i32,
    pub(super) assignment_epoch: i32,
    pub(crate) members: BTreeMap<MemberId, ShareMember>,
    pub(super) targets: BTreeMap<MemberId, Assignment>,
    /// The partitions that may have state in `__share_group_state`, sorted by topic id.
    pub(super) states: Vec<SharedTopic>,
    /// The user who has last added to `states`.
    pub(super) states_owner: Owner,
    /// The time at which this coordinator last bumped the epoch, on the monotonic clock in ms.
    pub(super) raised_ms: Option<i64>,
    pub(crate) since_unix_ms: i64,
    /// When a poll was last reported or the partition list last changed.
    pub(super) used_unix_ms: i64,
    /// The number of partitions in the last target assignment, which an overdrawn group cannot
    /// exceed. `None` after a request has been admitted for more.
    pub(super) assigned_partitions: Option<usize>,
    /// The memory of the group itself.
    pub(in crate::group) memory: Charge,
    /// The memory of the members and of `states`.
    pub(super) parts: Charges,
}

/// A member of a share group.
#[derive(Debug, Clone, Default)]
pub(crate) struct ShareMember {
    pub(super) metadata: ShareMemberMetadata,
    pub(super) epoch: i32,
    pub(super) previous_epoch: i32,
    pub(super) assigned: Assignment,
}

impl ShareMember {
    /// The current assignment counts as at least the target, so reaching it needs no more memory.
    fn measure_memory(&self, member_id: &MemberId, target_bytes: usize) -> usize {
        memory::of_share_member(&self.metadata)
            + memory::of_member_id(member_id)
            + memory::of_assignment(&self.assigned).max(target_bytes)
    }
}

impl ShareGroup {
    /// Creates a group without members, whose size is added to `memory`.
    pub(crate) fn new(id: GroupId, since_unix_ms: i64, mut memory: Charge) -> Self {
        memory.resize(CONSUMER_GROUP_BYTES + id.as_str().len());
        Self {
            id,
            is_stored: false,
            epoch: 0,
            assignment_epoch: 0,
            members: BTreeMap::new(),
            targets: BTreeMap::new(),
            states: Vec::new(),
            states_owner: Owner::Cluster,
            raised_ms: None,
            since_unix_ms,
            used_unix_ms: since_unix_ms,
            assigned_partitions: None,
            parts: Charges::new(memory.pool()),
            memory,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Whether the group has never written a record.
    pub(crate) fn is_removable(&self) -> bool {
        !self.is_stored
    }

    /// Returns the time since which the group has had no members and no polls. `None` if it has
    /// members.
    pub(crate) fn unused_since_ms(&self) -> Option<i64> {
        self.is_empty().then(|| self.since_unix_ms.max(self.used_unix_ms))
    }

    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        let mut names = self.members.values().flat_map(|member| &member.metadata.subscribed_topic_names);
        names.any(|name| name == topic)
    }

    /// The partitions that may have state in `__share_group_state`.
    pub(crate) fn shared_topics(&self) -> &[SharedTopic] {
        &self.states
    }

    /// Whether the list of partitions that may have state contains all of these.
    pub(crate) fn has_states_of(&self, topic: &SharedTopic) -> bool {
        let index = self.states.binary_search_by_key(&topic.topic_id, |known| known.topic_id).ok();
        let known = index.and_then(|index| self.states.get(index));
        known
            .is_some_and(|known| topic.partitions.iter().all(|id| known.partitions.binary_search(id).is_ok()))
    }

    /// The owner of the list of partitions, or else that of a member.
    pub(in crate::group) fn owner_of_a_part(&self) -> Option<&Owner> {
        let of_states = (!self.states.is_empty()).then_some(&self.states_owner);
        of_states.or_else(|| self.members.values().next().map(|member| &member.metadata.owner))
    }

    /// The owner and the memory of a member with its target assignment, or of `states` for `None`.
    pub(super) fn measure(&self, part: Option<&MemberId>) -> (Owner, usize) {
        let Some(member_id) = part else {
            return (self.states_owner.clone(), self.states.iter().map(memory::of_shared_topic).sum());
        };
        let target = self.targets.get(member_id).map_or(0, memory::of_assignment);
        self.members.get(member_id).map_or((Owner::Cluster, target), |member| {
            (member.metadata.owner.clone(), member.measure_memory(member_id, target) + target)
        })
    }

    /// Always fails: only the other group types have committed offsets.
    pub(crate) fn check_offsets(&self) -> Result<(), GroupError> {
        Err(GroupError::GroupIdNotFound)
    }

    /// Computes the group's memory usage from its current state.
    pub(crate) fn measure_memory(&self) -> usize {
        let members = self.members.iter().map(|(member_id, member)| {
            member.measure_memory(member_id, self.targets.get(member_id).map_or(0, memory::of_assignment))
        });
        let targets = self.targets.values().map(memory::of_assignment);
        let states = self.states.iter().map(memory::of_shared_topic);
        let parts = members.chain(targets).chain(states);
        CONSUMER_GROUP_BYTES + self.id.as_str().len() + parts.sum::<usize>()
    }

    fn state(&self) -> GroupState {
        if self.is_empty() { GroupState::Empty } else { GroupState::Stable }
    }

    pub(crate) fn describe_share_group(&self) -> ShareGroupDescription {
        let members = self.members.iter().map(|(member_id, member)| ShareMemberDescription {
            member_id: member_id.clone(),
            rack_id: member.metadata.rack_id.clone(),
            member_epoch: member.epoch,
            client_id: member.metadata.client_id.clone(),
            client_host: member.metadata.client_host.clone(),
            subscribed_topic_names: member.metadata.subscribed_topic_names.clone(),
            assignment: member.assigned.to_wire(),
        });
        ShareGroupDescription {
            state: self.state(),
            group_epoch: self.epoch,
            assignment_epoch: self.assignment_epoch,
            members: members.collect(),
            topics: self.states.clone(),
        }
    }

    /// The description in the format of classic groups, without members.
    pub(crate) fn describe(&self, now: Now) -> GroupDescription {
        GroupDescription {
            group_type: GroupType::Share,
            state: self.state(),
            state_age_ms: now.unix_ms.saturating_sub(self.since_unix_ms).max(0),
            protocol_type: "share".to_owned(),
            protocol_name: "simple".to_owned(),
            generation_id: self.epoch,
            leader: None,
            members: Vec::new(),
            waiting_for: Vec::new(),
        }
    }

    /// The entry for ListGroups.
    pub(crate) fn list(&self) -> ListedGroup {
        ListedGroup {
            group_id: self.id.clone(),
            protocol_type: "share".to_owned(),
            state: self.state(),
            group_type: GroupType::Share,
        }
    }
}
