//! The state of a consumer group.

use std::collections::{BTreeMap, BTreeSet};

use common::{
    CollectTree, TopicId,
    pool::{Charge, Charges},
};

use super::{member::Member, subscriptions::Subscriptions};
use crate::{
    GroupError, GroupId, GroupState, InstanceId, MemberId,
    assignment::Assignment,
    group::members::{MemberState, StaticMembers},
    memory::CONSUMER_GROUP_BYTES,
};

/// A group that uses the consumer protocol.
#[derive(Debug)]
pub(crate) struct ConsumerGroup {
    pub(super) id: GroupId,
    /// The group epoch. It increases with each change that requires a new target assignment. 0: no
    /// member has joined yet.
    pub(in crate::group) epoch: i32,
    /// A hash of the subscribed topics at the time of the last epoch bump.
    pub(super) metadata_hash: i64,
    /// The epoch of the target assignment. It equals the group epoch, except in a log that Kafka
    /// has written.
    pub(super) assignment_epoch: i32,
    pub(in crate::group) members: BTreeMap<MemberId, Member>,
    /// Classic members that have to rejoin with the id they were given (KIP-394). Each has a
    /// session timer.
    pub(super) pending_members: BTreeMap<MemberId, Charge>,
    pub(super) static_members: StaticMembers,
    /// The target assignment of each member. Each partition is in at most one target assignment.
    pub(super) targets: BTreeMap<MemberId, Assignment>,
    /// The owner of each partition: the member that has it in its current assignment or still has
    /// to revoke it.
    pub(super) owners: BTreeMap<(TopicId, i32), MemberId>,
    /// Whether the target assignment is outdated. Only true within the step that converts the group
    /// from or to the classic protocol, and while a larger assignment waits for memory.
    pub(super) needs_new_target: bool,
    pub(super) subscriptions: Subscriptions,
    /// The time at which this coordinator last bumped the epoch, on the monotonic clock in ms.
    pub(super) raised_ms: Option<i64>,
    /// The time at which the group entered its current state, as far as this coordinator knows, in
    /// ms since 1970.
    pub(crate) since_unix_ms: i64,
    /// The state that `since_unix_ms` refers to.
    pub(super) known_state: GroupState,
    /// The number of partitions in the last target assignment, which an overdrawn group cannot
    /// exceed. `None` after a request has been admitted for more.
    pub(super) assigned_partitions: Option<usize>,
    /// The memory of the group itself.
    pub(in crate::group) memory: Charge,
    /// The memory of the members and the regular expressions.
    pub(super) parts: Charges,
}

impl ConsumerGroup {
    /// Creates a group without members, whose size is added to `memory`.
    pub(crate) fn new(id: GroupId, since_unix_ms: i64, mut memory: Charge) -> Self {
        memory.resize(CONSUMER_GROUP_BYTES + id.as_str().len());
        Self {
            id,
            epoch: 0,
            metadata_hash: 0,
            assignment_epoch: 0,
            members: BTreeMap::new(),
            pending_members: BTreeMap::new(),
            static_members: StaticMembers::default(),
            targets: BTreeMap::new(),
            owners: BTreeMap::new(),
            needs_new_target: false,
            subscriptions: Subscriptions::default(),
            raised_ms: None,
            since_unix_ms,
            known_state: GroupState::Empty,
            assigned_partitions: None,
            parts: Charges::new(memory.pool()),
            memory,
        }
    }

    pub(crate) fn state(&self) -> GroupState {
        if self.members.is_empty() {
            return GroupState::Empty;
        }
        if self.epoch > self.assignment_epoch {
            return GroupState::Assigning;
        }
        let are_there =
            self.members.values().all(|member| member.current.is_reconciled_to(self.assignment_epoch));
        if are_there { GroupState::Stable } else { GroupState::Reconciling }
    }

    /// Whether all members have their target assignment and no change is pending.
    pub(in crate::group) fn is_reconciled(&self) -> bool {
        self.state() == GroupState::Stable && !self.needs_new_target
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Whether the group has never written a record.
    pub(crate) fn is_removable(&self) -> bool {
        self.is_empty() && self.assignment_epoch == 0
    }

    /// Whether all members use the classic protocol.
    pub(crate) fn is_all_classic(&self) -> bool {
        !self.is_empty() && self.members.values().all(Member::is_classic)
    }

    pub(in crate::group) fn id(&self) -> GroupId {
        self.id.clone()
    }

    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        self.subscriptions.contains(topic)
    }

    /// Returns the member that sent a request. Fences replaced incarnations of static members
    /// (KIP-345).
    pub(super) fn member(
        &self,
        member_id: &MemberId,
        instance_id: Option<&InstanceId>,
    ) -> Result<&Member, GroupError> {
        self.static_members.check(member_id, instance_id)?;
        self.members.get(member_id).ok_or(GroupError::UnknownMemberId)
    }

    pub(in crate::group) fn target(&self, member_id: &MemberId) -> Assignment {
        self.targets.get(member_id).cloned().unwrap_or_default()
    }

    /// Whether no other member owns the partition.
    pub(super) fn is_free_for(&self, member_id: &MemberId, partition: (TopicId, i32)) -> bool {
        self.owners.get(&partition).is_none_or(|owner| owner == member_id)
    }

    /// The members that delay the rebalance: they still have to revoke partitions, or have not
    /// received their new target.
    pub(super) fn waiting_for(&self) -> Vec<MemberId> {
        let late = self.members.iter().filter(|(_, member)| {
            let current = &member.current;
            current.state == MemberState::UnrevokedPartitions || current.epoch != self.assignment_epoch
        });
        let late: BTreeSet<MemberId> = late.map(|(id, _)| id.clone()).collect_tree();
        late.into_iter().collect()
    }
}
