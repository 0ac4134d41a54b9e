//! The records of a consumer group. Each change to the group is a record, which is applied here
//! both when it is written and when it is replayed.

use common::TopicId;

use super::{
    group::ConsumerGroup,
    member::{CurrentAssignment, Member},
    memory::Part,
};
use crate::{
    MemberId, Record,
    assignment::Assignment,
    context::Context,
    group::members::TEMPORARY_LEAVE_EPOCH,
    records::{ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue},
};

impl ConsumerGroup {
    /// Changes the group: writes a record and applies it.
    pub(super) fn write(&mut self, ctx: &mut Context<'_>, record: Record) {
        ctx.decision.records.push(record.clone());
        self.apply(record);
    }

    /// Whether a record shows that a consumer group exists. Tombstones do not.
    pub(crate) fn is_live_record(record: &Record) -> bool {
        match record {
            Record::ConsumerGroupMetadata { value, .. } => value.is_some(),
            Record::ConsumerGroupMemberMetadata { value, .. } => value.is_some(),
            Record::ConsumerGroupTargetAssignmentMetadata { assignment_epoch, .. } => {
                assignment_epoch.is_some()
            }
            Record::ConsumerGroupTargetAssignmentMember { partitions, .. } => partitions.is_some(),
            Record::ConsumerGroupCurrentMemberAssignment { value, .. } => value.is_some(),
            Record::ConsumerGroupRegularExpression { value, .. } => value.is_some(),
            Record::OffsetCommit { .. }
            | Record::GroupMetadata { .. }
            | Record::Share(_)
            | Record::Streams(_) => false,
        }
    }

    /// Applies a record of this group. After compaction, records with different keys can be in any
    /// order.
    pub(crate) fn apply(&mut self, record: Record) {
        let part = Part::of(&record);
        let before = part.as_ref().and_then(|part| self.measure(part));
        self.change(record);
        let after = part.as_ref().and_then(|part| self.measure(part));
        self.parts.replace(before, after);
    }

    fn change(&mut self, record: Record) {
        match record {
            Record::ConsumerGroupMetadata { value, .. } => {
                let value = value.unwrap_or(ConsumerGroupMetadataValue { epoch: 0, metadata_hash: 0 });
                self.epoch = value.epoch;
                self.metadata_hash = value.metadata_hash;
            }
            Record::ConsumerGroupMemberMetadata { member_id, value: Some(value), .. } => {
                self.set_member_metadata(member_id, value);
            }
            Record::ConsumerGroupMemberMetadata { member_id, value: None, .. } => {
                self.remove_member(&member_id)
            }
            Record::ConsumerGroupTargetAssignmentMetadata { assignment_epoch, .. } => {
                self.assignment_epoch = assignment_epoch.unwrap_or(0);
            }
            Record::ConsumerGroupTargetAssignmentMember { member_id, partitions, .. } => match partitions {
                Some(partitions) => {
                    self.targets.insert(member_id, Assignment::from(partitions.as_slice()));
                }
                None => {
                    self.targets.remove(&member_id);
                }
            },
            Record::ConsumerGroupCurrentMemberAssignment { member_id, value, .. } => {
                let current = value.map(|value| CurrentAssignment::from_value(&value));
                self.change_current(member_id, current);
            }
            Record::ConsumerGroupRegularExpression { expression, value: Some(mut value), .. } => {
                value.topics.sort_unstable();
                self.subscriptions.resolved.insert(expression, value);
            }
            Record::ConsumerGroupRegularExpression { expression, value: None, .. } => {
                self.subscriptions.resolved.remove(&expression);
            }
            Record::OffsetCommit { .. }
            | Record::GroupMetadata { .. }
            | Record::Share(_)
            | Record::Streams(_) => {}
        }
    }

    fn set_member_metadata(&mut self, member_id: MemberId, metadata: ConsumerGroupMemberMetadataValue) {
        let member = self.members.entry(member_id.clone()).or_insert_with(Member::empty);
        let before = std::mem::replace(&mut member.metadata, metadata);
        self.subscriptions.remove(&before);
        self.subscriptions.add(&member.metadata);
        self.static_members.update(
            &member_id,
            before.instance_id.as_ref(),
            member.metadata.instance_id.as_ref(),
        );
    }

    fn remove_member(&mut self, member_id: &MemberId) {
        self.change_current(member_id.clone(), None);
        let Some(member) = self.members.remove(member_id) else { return };
        self.subscriptions.remove(&member.metadata);
        self.static_members.update(member_id, member.metadata.instance_id.as_ref(), None);
    }

    fn change_current(&mut self, member_id: MemberId, current: Option<CurrentAssignment>) {
        if current.is_none() && !self.members.contains_key(&member_id) {
            return;
        }
        let current = current.unwrap_or_default();
        let member = self.members.entry(member_id.clone()).or_insert_with(Member::empty);
        let before = std::mem::replace(&mut member.current, current.clone());
        for partition in before.assigned.iter().chain(before.revoking.iter()) {
            if self.owners.get(&partition) == Some(&member_id) {
                self.owners.remove(&partition);
            }
        }
        for partition in current.assigned.iter().chain(current.revoking.iter()) {
            self.owners.insert(partition, member_id.clone());
        }
    }

    pub(super) fn write_current(
        &mut self,
        ctx: &mut Context<'_>,
        member_id: &MemberId,
        current: &CurrentAssignment,
    ) {
        let value = Some(current.to_value());
        let group_id = self.id.clone();
        let member_id = member_id.clone();
        self.write(ctx, Record::ConsumerGroupCurrentMemberAssignment { group_id, member_id, value });
    }

    pub(super) fn write_metadata(
        &mut self,
        ctx: &mut Context<'_>,
        member_id: &MemberId,
        value: ConsumerGroupMemberMetadataValue,
    ) {
        let group_id = self.id.clone();
        let member_id = member_id.clone();
        self.write(ctx, Record::ConsumerGroupMemberMetadata { group_id, member_id, value: Some(value) });
    }

    pub(super) fn write_target(&mut self, ctx: &mut Context<'_>, member_id: &MemberId, target: &Assignment) {
        let partitions = Some(target.to_wire());
        let group_id = self.id.clone();
        let member_id = member_id.clone();
        self.write(ctx, Record::ConsumerGroupTargetAssignmentMember { group_id, member_id, partitions });
    }

    pub(super) fn write_member_tombstones(&mut self, ctx: &mut Context<'_>, member_id: &MemberId) {
        let group_id = self.id.clone();
        let member_id = member_id.clone();
        let group = group_id.clone();
        let member = member_id.clone();
        self.write(
            ctx,
            Record::ConsumerGroupCurrentMemberAssignment { group_id: group, member_id: member, value: None },
        );
        if self.targets.contains_key(&member_id) {
            let group_id = group_id.clone();
            let member_id = member_id.clone();
            self.write(
                ctx,
                Record::ConsumerGroupTargetAssignmentMember { group_id, member_id, partitions: None },
            );
        }
        self.write(ctx, Record::ConsumerGroupMemberMetadata { group_id, member_id, value: None });
    }

    /// Adds a member of a classic group with its assignment.
    pub(in crate::group) fn add_classic_member(
        &mut self,
        ctx: &mut Context<'_>,
        member_id: &MemberId,
        metadata: ConsumerGroupMemberMetadataValue,
        assigned: Assignment,
        epoch: i32,
    ) {
        self.write_metadata(ctx, member_id, metadata);
        self.write_target(ctx, member_id, &assigned);
        let current =
            CurrentAssignment { epoch, previous_epoch: epoch, assigned, ..CurrentAssignment::default() };
        self.write_current(ctx, member_id, &current.with_epochs(|_| epoch));
        self.restart_session(ctx, member_id);
    }

    /// Uses the last generation of a classic group as the first epoch. The current assignments
    /// become the target, unless partitions are unassigned, for example because the classic group
    /// was rebalancing.
    pub(in crate::group) fn continue_from(&mut self, ctx: &mut Context<'_>, epoch: i32) {
        if self.is_empty() {
            // There is nothing to write. The first member bumps the epoch.
            self.epoch = epoch;
            return;
        }
        let value = ConsumerGroupMetadataValue { epoch, metadata_hash: self.subscriptions.hash(ctx.topics) };
        let group_id = self.id.clone();
        self.write(ctx, Record::ConsumerGroupMetadata { group_id, value: Some(value) });
        let group_id = self.id.clone();
        let assignment_epoch = Some(epoch);
        self.write(ctx, Record::ConsumerGroupTargetAssignmentMetadata { group_id, assignment_epoch });
        let mut read = self.subscriptions.topics(ctx.topics).into_values();
        let has_owner = |place: &(TopicId, i32)| self.owners.contains_key(place);
        self.needs_new_target =
            !read.all(|topic| (0..topic.partitions).all(|number| has_owner(&(topic.id, number))));
    }

    pub(crate) fn write_tombstones(&mut self, ctx: &mut Context<'_>) {
        let members: Vec<MemberId> = self.members.keys().cloned().collect();
        for member_id in members {
            self.write_member_tombstones(ctx, &member_id);
        }
        for expression in self.subscriptions.obsolete() {
            let group_id = self.id.clone();
            self.write(ctx, Record::ConsumerGroupRegularExpression { group_id, expression, value: None });
        }
        let group_id = self.id.clone();
        self.write(ctx, Record::ConsumerGroupTargetAssignmentMetadata { group_id, assignment_epoch: None });
        let group_id = self.id.clone();
        self.write(ctx, Record::ConsumerGroupMetadata { group_id, value: None });
    }

    /// Returns the assignment of a static member that leaves temporarily.
    pub(super) fn temporarily_left(current: &CurrentAssignment) -> CurrentAssignment {
        CurrentAssignment { epoch: TEMPORARY_LEAVE_EPOCH, previous_epoch: current.epoch, ..current.clone() }
    }
}
