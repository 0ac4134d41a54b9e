//! The memory usage of a consumer group. Like the group itself, it changes only through records.

use super::{group::ConsumerGroup, member::Member};
use crate::{
    MemberId, Record,
    memory::{self, CONSUMER_GROUP_BYTES},
    records::RegularExpressionValue,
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
            | Record::Share(_) => None,
        }
    }
}

impl ConsumerGroup {
    /// The memory used by a part of the group, or 0 if that part does not exist.
    pub(super) fn measure(&self, part: &Part) -> usize {
        match part {
            Part::Member(member_id) => {
                let member = self.members.get(member_id).map_or(0, Member::measure_memory);
                member + self.targets.get(member_id).map_or(0, memory::of_assignment)
            }
            Part::Expression(expression) => {
                let resolved = self.subscriptions.resolved.get(expression);
                resolved.map_or(0, |value| of_expression(expression, value))
            }
        }
    }

    /// Computes the group's memory usage from its current state.
    pub(crate) fn measure_memory(&self) -> usize {
        let members = self.members.values().map(Member::measure_memory);
        let targets = self.targets.values().map(memory::of_assignment);
        let resolved = self.subscriptions.resolved.iter();
        let expressions = resolved.map(|(expression, value)| of_expression(expression, value));
        let pending = self.pending_members.keys().map(|id| memory::of_pending_member(id.as_str()));
        let parts = members.chain(targets).chain(expressions).chain(pending);
        CONSUMER_GROUP_BYTES + self.id.as_str().len() + parts.sum::<usize>()
    }
}

impl Member {
    fn measure_memory(&self) -> usize {
        let assignments = [&self.current.assigned, &self.current.revoking];
        memory::of_consumer_metadata(&self.metadata)
            + assignments.into_iter().map(memory::of_assignment).sum::<usize>()
    }
}

fn of_expression(expression: &str, value: &RegularExpressionValue) -> usize {
    expression.len() + memory::of_names(&value.topics)
}
