//! The records of share groups in `__consumer_offsets`. Their keys have the same type numbers as in
//! Kafka.

use std::collections::BTreeSet;

use common::{CollectTree, TopicId, TopicName, pool::Owner};

use crate::{GroupId, MemberId, api::TopicPartitions};

/// A record of a share group with its key and value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareRecord {
    pub group_id: GroupId,
    /// The change. A value of `None` removes the entry.
    pub change: ShareGroupChange,
}

/// The kinds of share group records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShareGroupChange {
    /// ShareGroupMemberMetadata (10): the metadata that a member has sent.
    Member(MemberId, Option<ShareMemberMetadata>),
    /// ShareGroupMetadata (11): the epoch of the group.
    Group(Option<ShareGroupEpoch>),
    /// ShareGroupTargetAssignmentMetadata (12): the epoch of the target assignment.
    TargetEpoch(Option<i32>),
    /// ShareGroupTargetAssignmentMember (13): the target assignment of a member.
    Target(MemberId, Option<Vec<TopicPartitions>>),
    /// ShareGroupCurrentMemberAssignment (14): the current assignment of a member.
    Current(MemberId, Option<ShareCurrentAssignment>),
    /// ShareGroupStatePartitionMetadata (15): the partitions that may have state in
    /// `__share_group_state`.
    States(Option<SharedTopics>),
}

/// The partitions of a share group that may have state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SharedTopics {
    /// The topics, sorted by id.
    pub topics: Vec<SharedTopic>,
    /// The user who is charged for the memory (not in Kafka).
    pub owner: Owner,
}

/// The epoch of a share group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareGroupEpoch {
    /// The epoch. It increases when members, subscriptions or topics change.
    pub epoch: i32,
}

/// The metadata of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShareMemberMetadata {
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    /// The topics that the member subscribes to, in ascending order.
    pub subscribed_topic_names: Vec<String>,
    /// The user who is charged for the memory (not in Kafka).
    pub owner: Owner,
}

/// The current assignment of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareCurrentAssignment {
    /// The epoch that the member sends with its next heartbeat.
    pub member_epoch: i32,
    /// The previous epoch, which is also accepted.
    pub previous_member_epoch: i32,
    pub partitions: Vec<TopicPartitions>,
}

/// Partitions of a topic that a share group has consumed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedTopic {
    pub topic_id: TopicId,
    pub name: TopicName,
    /// The partitions, in ascending order.
    pub partitions: Vec<i32>,
    /// The partitions that were added after the group had started to consume the topic, in
    /// ascending order. The group receives all of their records, regardless of
    /// `share.auto.offset.reset`.
    pub added: Vec<i32>,
}

impl SharedTopic {
    /// Adds partitions that the group consumes.
    pub fn extend(&mut self, partitions: &[i32]) {
        let is_new = |id: &i32| self.partitions.binary_search(id).is_err();
        let new: BTreeSet<i32> = partitions.iter().copied().filter(is_new).collect_tree();
        if !self.partitions.is_empty() {
            self.added.extend(&new);
            self.added.sort_unstable();
        }
        self.partitions.extend(new);
        self.partitions.sort_unstable();
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn only_later_partitions_count_as_added() {
        let topic_id = TopicId(Uuid::nil());
        let name = TopicName::new("t").unwrap();
        let mut topic = SharedTopic { topic_id, name, partitions: Vec::new(), added: Vec::new() };
        let steps: [(&[i32], &[i32]); 4] =
            [(&[0, 1], &[]), (&[1, 0], &[]), (&[2, 0, 3], &[2, 3]), (&[3], &[2, 3])];
        for (partitions, added) in steps {
            topic.extend(partitions);
            assert_eq!(topic.added, added);
        }
        assert_eq!(topic.partitions, [0, 1, 2, 3]);
    }
}
