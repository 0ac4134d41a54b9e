//! The state of a classic group.

use std::collections::{BTreeMap, BTreeSet};

use common::{Now, Token, pool::Charge};

use super::member::Member;
use crate::{GroupError, GroupId, GroupState, InstanceId, MemberId, memory};

/// A group that uses the classic protocol, or a group that only has offsets.
#[derive(Debug)]
pub(crate) struct ClassicGroup {
    pub(in crate::group) id: GroupId,
    pub(in crate::group) phase: Phase,
    /// The time at which the group entered the phase, in ms since 1970, or -1 if unknown.
    pub(in crate::group) phase_since_unix_ms: i64,
    /// The protocol type of the members, or of the former members if the group is empty. `None` if
    /// the group never had members.
    pub(in crate::group) protocol_type: Option<String>,
    /// The generation number. It is incremented when all members have joined. 0: no generation yet.
    pub(in crate::group) generation_id: i32,
    /// The protocol selected for the generation. `None` while the group is empty.
    pub(in crate::group) protocol_name: Option<String>,
    /// The member that computes the assignment. It is one of `members`, if there are any.
    pub(in crate::group) leader: Option<MemberId>,
    pub(in crate::group) members: BTreeMap<MemberId, Member>,
    /// The members that have an instance id.
    pub(in crate::group) static_members: BTreeMap<InstanceId, MemberId>,
    /// Members that have to join again with the id that they received (KIP-394). Each has a session
    /// timer; none is in `members`.
    pub(in crate::group) pending_members: BTreeMap<MemberId, Charge>,
    /// The protocols that the members support.
    pub(in crate::group) protocols: Protocols,
    /// Members that have joined and wait for the others. Only in `Preparing`.
    pub(in crate::group) parked_joins: BTreeMap<MemberId, Token>,
    /// Members that wait for their assignment. Only in `Completing`.
    pub(in crate::group) parked_syncs: BTreeMap<MemberId, Token>,
    /// Members that must fetch their assignment before the sync timer fires.
    pub(in crate::group) pending_syncs: BTreeSet<MemberId>,
    /// The topics that the members subscribe to. `None` if unknown.
    pub(in crate::group) subscribed_topics: Option<BTreeSet<String>>,
    /// Whether the log contains a record for the group.
    pub(in crate::group) is_stored: bool,
    /// Whether a static member received a new id since the last record was written.
    pub(in crate::group) has_unwritten_ids: bool,
    /// The memory used by the group, excluding its members. Call `update_memory` after a change.
    pub(in crate::group) memory: Charge,
}

/// The phase of a classic group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::group) enum Phase {
    Empty,
    /// The members have to join. The join timer is set.
    Preparing(Option<InitialDelay>),
    /// All members have joined, and the leader has not sent the assignments yet. The sync timer is
    /// set.
    Completing,
    Stable,
}

/// The delay of the first rebalance of an empty group (KIP-134).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::group) struct InitialDelay {
    /// How much longer the delay can be extended, in ms.
    pub(in crate::group) remaining_ms: i32,
    /// Whether a member joined during the current delay.
    pub(in crate::group) has_grown: bool,
}

impl ClassicGroup {
    /// Creates a group without members, whose size is added to `memory`.
    pub(crate) fn new(id: GroupId, since_unix_ms: i64, memory: Charge) -> Self {
        let mut group = Self {
            id,
            phase: Phase::Empty,
            phase_since_unix_ms: since_unix_ms,
            protocol_type: None,
            generation_id: 0,
            protocol_name: None,
            leader: None,
            members: BTreeMap::new(),
            static_members: BTreeMap::new(),
            pending_members: BTreeMap::new(),
            protocols: Protocols::default(),
            parked_joins: BTreeMap::new(),
            parked_syncs: BTreeMap::new(),
            pending_syncs: BTreeSet::new(),
            subscribed_topics: None,
            is_stored: false,
            has_unwritten_ids: false,
            memory,
        };
        group.update_memory();
        group
    }

    pub(in crate::group) fn update_memory(&mut self) {
        self.memory.resize(self.measure_own_memory());
    }

    /// Computes the memory usage of the group and its members from the current state.
    pub(crate) fn measure_memory(&self) -> usize {
        let members = self.members.values().map(Member::measure_memory);
        let pending = self.pending_members.keys().map(|id| memory::of_pending_member(id.as_str()));
        self.measure_own_memory() + members.chain(pending).sum::<usize>()
    }

    fn measure_own_memory(&self) -> usize {
        let names = [&self.protocol_type, &self.protocol_name].into_iter().flatten().map(String::len);
        let maps = if self.protocol_type.is_some() { memory::MEMBER_MAPS_BYTES } else { 0 };
        memory::GROUP_BYTES + self.id.as_str().len() + names.sum::<usize>() + maps
    }

    pub(crate) fn state(&self) -> GroupState {
        match self.phase {
            Phase::Empty => GroupState::Empty,
            Phase::Preparing(_) => GroupState::PreparingRebalance,
            Phase::Completing => GroupState::CompletingRebalance,
            Phase::Stable => GroupState::Stable,
        }
    }

    pub(in crate::group) fn enter(&mut self, phase: Phase, now: Now) {
        self.phase = phase;
        self.phase_since_unix_ms = now.unix_ms;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.phase == Phase::Empty
    }

    /// Whether the group can be removed from memory, disregarding its offsets: it has no members
    /// and no record.
    pub(crate) fn is_removable(&self) -> bool {
        self.is_abandoned() && !self.is_stored
    }

    /// Whether the group has no members and no client is joining it.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.is_empty() && self.pending_members.is_empty()
    }

    /// Whether the members are consumers, in which case their metadata contains a subscription.
    pub(crate) fn has_consumers(&self) -> bool {
        self.protocol_type.as_deref() == Some("consumer")
    }

    /// Whether a member is subscribed to the topic. Assumes so if the subscriptions of consumers
    /// are unknown.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        self.subscribed_topics.as_ref().map_or_else(|| self.has_consumers(), |topics| topics.contains(topic))
    }

    /// Checks that a request comes from a member, and not from a static member that was replaced
    /// (KIP-345).
    pub(in crate::group) fn check_member(
        &self,
        member_id: &MemberId,
        instance_id: Option<&InstanceId>,
    ) -> Result<(), GroupError> {
        if let Some(instance_id) = instance_id {
            match self.static_members.get(instance_id) {
                None => return Err(GroupError::UnknownMemberId),
                Some(current) if current != member_id => return Err(GroupError::FencedInstanceId),
                Some(_) => {}
            }
        }
        if self.members.contains_key(member_id) { Ok(()) } else { Err(GroupError::UnknownMemberId) }
    }

    pub(in crate::group) fn check_generation(&self, generation_id: i32) -> Result<(), GroupError> {
        if generation_id == self.generation_id {
            return Ok(());
        }
        Err(GroupError::IllegalGeneration { requested: generation_id, current: self.generation_id })
    }

    /// The longest rebalance timeout of the members, in ms.
    pub(in crate::group) fn rebalance_timeout_ms(&self) -> i32 {
        self.members.values().map(|member| member.rebalance_timeout_ms).max().unwrap_or(0)
    }
}

/// The number of members that support each protocol.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::group) struct Protocols {
    supporters: BTreeMap<String, usize>,
}

impl Protocols {
    pub(in crate::group) fn add(&mut self, member: &Member) {
        for protocol in &member.protocols {
            *self.supporters.entry(protocol.name.clone()).or_default() += 1;
        }
    }

    pub(in crate::group) fn remove(&mut self, member: &Member) {
        for protocol in &member.protocols {
            if let Some(count) = self.supporters.get_mut(&protocol.name) {
                *count -= 1;
                if *count == 0 {
                    self.supporters.remove(&protocol.name);
                }
            }
        }
    }

    pub(super) fn is_supported_by(&self, members: usize, name: &str) -> bool {
        self.supporters.get(name) == Some(&members)
    }
}
