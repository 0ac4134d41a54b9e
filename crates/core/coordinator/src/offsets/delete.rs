//! OffsetDelete, DeleteGroups, and offsets of deleted topics.

use std::collections::BTreeSet;

use common::TopicName;

use super::store::{Entry, Offsets};
use crate::{
    Decision, GroupError, GroupId, Topics,
    api::{CommittedPartition, CommittedTopic, OffsetFetchTopic},
};

impl Offsets {
    /// Deletes offsets of a group, except those of topics that it is subscribed to.
    pub(crate) fn delete(
        &mut self,
        decision: &mut Decision,
        group_id: &GroupId,
        topics: Vec<OffsetFetchTopic>,
        is_subscribed: impl Fn(&str) -> bool,
    ) -> Vec<CommittedTopic> {
        let mut results = Vec::with_capacity(topics.len());
        for topic in topics {
            let is_read = is_subscribed(topic.name.as_str());
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for partition in topic.partitions {
                let result = if is_read { Err(GroupError::GroupSubscribedToTopic) } else { Ok(()) };
                let exists = self.get(group_id, &topic.name, partition).is_some()
                    || self.transactions.is_pending(group_id, &topic.name, partition);
                if !is_read && exists {
                    self.tombstone(decision, group_id, &topic.name, partition);
                }
                partitions.push(CommittedPartition { partition, result });
            }
            results.push(CommittedTopic { name: topic.name, partitions });
        }
        results
    }

    /// Deletes all offsets of a group, including those of open transactions.
    pub(crate) fn delete_group(&mut self, decision: &mut Decision, group_id: &GroupId) {
        for (topic, partition) in self.find(group_id, |_| true, |_, _| true) {
            self.tombstone(decision, group_id, &topic, partition);
        }
    }

    /// Deletes the offsets of topics that were deleted since `before` or since the offset was
    /// committed. Offsets of topics that can be restored are kept.
    pub(crate) fn delete_topics(
        &mut self,
        decision: &mut Decision,
        before: &Topics,
        now: &Topics,
    ) -> Vec<GroupId> {
        // Topics are created often, and there may be many offsets. The offsets are therefore
        // scanned only if a topic was deleted, or if the previous topics are unknown.
        let is_first_check = before.is_empty();
        let gone = before.deleted_in(now);
        if gone.is_empty() && !is_first_check && !before.has_restored_or_purged(now) {
            return Vec::new();
        }
        let is_affected = |topic: &TopicName| is_first_check || gone.contains(topic);
        let is_gone = |topic: &TopicName, entry: &Entry| {
            let current = now.owner_of_offsets(topic.as_str());
            let known = entry.value.topic_id.or_else(|| before.owner_of_offsets(topic.as_str()));
            known.is_some() && known != current && !entry.is_retained(topic)
        };
        let group_ids: Vec<GroupId> = self.groups.keys().cloned().collect();
        for group_id in &group_ids {
            self.retain_displaced(decision, now, group_id);
            for (topic, partition) in self.find(group_id, is_affected, is_gone) {
                if !self.awaits_verdict(now, group_id, (&topic, partition)) {
                    self.tombstone(decision, group_id, &topic, partition);
                }
            }
            self.release_retained(decision, now, group_id);
        }
        group_ids
    }

    fn find(
        &self,
        group_id: &GroupId,
        is_affected: impl Fn(&TopicName) -> bool,
        is_gone: impl Fn(&TopicName, &Entry) -> bool,
    ) -> BTreeSet<(TopicName, i32)> {
        let mut gone = BTreeSet::new();
        for (topic, partitions) in self.groups.get(group_id).into_iter().flatten() {
            let is_gone = |entry: &Entry| is_affected(topic) && is_gone(topic, entry);
            let partitions = partitions.iter().filter(|(_, entry)| is_gone(entry));
            gone.extend(partitions.map(|(partition, _)| (topic.clone(), *partition)));
        }
        for (topic, partitions) in self.transactions.of_group(group_id).into_iter().flatten() {
            let is_gone = |entry: &Entry| is_affected(topic) && is_gone(topic, entry);
            let partitions = partitions.iter().filter(|(_, producers)| producers.values().any(is_gone));
            gone.extend(partitions.map(|(partition, _)| (topic.clone(), *partition)));
        }
        gone
    }
}
