//! The memory usage of a consumer group. Like the group itself, it changes only through records.

use common::pool::Owner;

use super::{group::ConsumerGroup, member::Member};
use crate::{
    MemberId, Record,
    memory::{self, CONSUMER_GROUP_BYTES},
    records::RegularExpressionValue,
    regular_expression::compiled_bytes,
};

/// The part of a group whose size depends on a record.
#[derive(Debug)]
pub(super) enum Part {
    /// The metadata, the current assignment and the target assignment of a member.
    Member(MemberId),
    /// The topics that match a regular expression.
    Expression(String),
}

impl Part {
    /// The part that a record changes. `None` if the record does not change the size of the group.
    pub(super) fn of(record: &Record) -> Option<Self> {
        match record {
            Record::ConsumerGroupMemberMetadata { member_id, .. }
            | Record::ConsumerGroupTargetAssignmentMember { member_id, .. }
            | Record::ConsumerGroupCurrentMemberAssignment { member_id, .. } => {
                Some(Self::Member(member_id.clone()))
            }
            Record::ConsumerGroupRegularExpression { expression, .. } => {
                Some(Self::Expression(expression.clone()))
            }
            Record::ConsumerGroupMetadata { .. }
            | Record::ConsumerGroupTargetAssignmentMetadata { .. }
            | Record::OffsetCommit { .. }
            | Record::GroupMetadata { .. }
            | Record::Share(_)
            | Record::Streams(_) => None,
        }
    }
}

impl ConsumerGroup {
    /// The owner and the memory of a part of the group. After compaction, a target assignment can
    /// be replayed before its member.
    pub(super) fn measure(&self, part: &Part) -> Option<(Owner, usize)> {
        match part {
            Part::Member(member_id) => {
                let target = self.targets.get(member_id).map_or(0, memory::of_assignment);
                Some(self.members.get(member_id).map_or((Owner::Cluster, target), |member| {
                    (member.metadata.owner.clone(), member.measure_memory(member_id, target) + target)
                }))
            }
            Part::Expression(expression) => {
                let resolved = self.subscriptions.resolved.get(expression);
                resolved.map(|value| (value.owner.clone(), of_expression(expression, value)))
            }
        }
    }

    /// Computes the group's memory usage from its current state.
    pub(crate) fn measure_memory(&self) -> usize {
        let members = self.members.iter().map(|(member_id, member)| {
            member.measure_memory(member_id, self.targets.get(member_id).map_or(0, memory::of_assignment))
        });
        let targets = self.targets.values().map(memory::of_assignment);
        let resolved = self.subscriptions.resolved.iter();
        let expressions = resolved.map(|(expression, value)| of_expression(expression, value));
        let pending = self.pending_members.keys().map(|id| memory::of_pending_member(id.as_str()));
        let parts = members.chain(targets).chain(expressions).chain(pending);
        CONSUMER_GROUP_BYTES + self.id.as_str().len() + parts.sum::<usize>()
    }
}

impl Member {
    /// The current assignment counts as at least the target, so reaching it needs no more memory.
    fn measure_memory(&self, member_id: &MemberId, target_bytes: usize) -> usize {
        let assignments = [&self.current.assigned, &self.current.revoking];
        memory::of_consumer_metadata(&self.metadata)
            + memory::of_member_id(member_id)
            + assignments.into_iter().map(memory::of_assignment).sum::<usize>().max(target_bytes)
    }
}

/// An expression is compiled again when topics change. It is charged as if it stayed compiled, so
/// that a user's share also bounds this work.
fn of_expression(expression: &str, value: &RegularExpressionValue) -> usize {
    expression.len() + compiled_bytes(expression) + memory::of_names(&value.topics)
}
