//! OffsetFetch.

use common::TopicName;

use super::store::{Entry, Offsets};
use crate::{
    GroupError, GroupId, Topics,
    api::{FetchedPartition, FetchedTopic, OffsetFetchTopic, PartitionOffset},
};

impl Offsets {
    /// Returns the requested offsets, or all offsets if the request names none.
    pub(crate) fn fetch(
        &self,
        topics: &Topics,
        group_id: &GroupId,
        requested: Option<Vec<OffsetFetchTopic>>,
        require_stable: bool,
    ) -> Vec<FetchedTopic> {
        let requested = requested.unwrap_or_else(|| self.all_partitions(group_id, require_stable));
        let results = requested.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|partition| {
                let entry = self.live(topics, group_id, &topic.name, partition);
                let result =
                    if require_stable && self.transactions.is_pending(group_id, &topic.name, partition) {
                        Err(GroupError::UnstableOffsetCommit)
                    } else {
                        Ok(entry.map(|entry| entry.value.clone()))
                    };
                FetchedPartition {
                    partition,
                    result,
                    unchanged_since_ms: entry.map(|entry| entry.unchanged_since_ms),
                }
            });
            let partitions = partitions.collect();
            FetchedTopic { name: topic.name, partitions }
        });
        results.collect()
    }

    /// All committed offsets of a group.
    pub(crate) fn list(&self, group_id: &GroupId) -> Vec<PartitionOffset> {
        let visible = self.entries(group_id).filter(|(topic, _, entry)| !entry.is_retained(topic));
        let each = visible.map(|(topic, partition, entry)| PartitionOffset {
            topic: topic.clone(),
            partition,
            offset: entry.value.offset,
        });
        each.collect()
    }

    /// Returns an offset, unless it was committed for an earlier topic with the same name.
    fn live(&self, topics: &Topics, group_id: &GroupId, topic: &TopicName, partition: i32) -> Option<&Entry> {
        let entry = self.get(group_id, topic, partition)?;
        let is_former = match (entry.value.topic_id, topics.get(topic.as_str())) {
            (Some(committed_for), Some(current)) => committed_for != current.id,
            _ => false,
        };
        (!is_former).then_some(entry)
    }

    /// All partitions with an offset. With `require_stable`, this includes partitions whose only
    /// offset is in an open transaction.
    fn all_partitions(&self, group_id: &GroupId, require_stable: bool) -> Vec<OffsetFetchTopic> {
        let mut all = std::collections::BTreeMap::<TopicName, std::collections::BTreeSet<i32>>::new();
        for PartitionOffset { topic, partition, .. } in self.list(group_id) {
            all.entry(topic).or_default().insert(partition);
        }
        let pending = self.transactions.of_group(group_id).filter(|_| require_stable);
        for (topic, partitions) in pending.into_iter().flatten() {
            all.entry(topic.clone()).or_default().extend(partitions.keys());
        }
        let listed = all.into_iter().map(|(name, partitions)| OffsetFetchTopic {
            name,
            partitions: partitions.into_iter().collect(),
        });
        listed.collect()
    }
}
