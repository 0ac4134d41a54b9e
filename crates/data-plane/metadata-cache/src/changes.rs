//! Notifies subscribers of metadata changes. Each subscriber receives every change once. Changes
//! that it has not taken yet are merged, so a slow subscriber uses little memory and never delays
//! the link.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, Weak},
};

use common::{BrokerId, CollectTree, MetadataVersion, PartitionId, TopicId, TopicName};
use metadata_core::Event;
use runtime::lock::abort_if_poisoned;
use tokio::sync::Notify;

/// The difference between two versions of the metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changes {
    /// A full image was applied, so anything may have changed. The changes are not listed.
    pub full: bool,
    /// The full image is this broker's first one since `dmq metadata recover`.
    pub recovered: bool,
    /// Topics that were created, or whose settings or replicas changed.
    pub topics: BTreeSet<TopicName>,
    /// Those of `topics` that got new partitions, in the order of the events.
    pub grown: Vec<TopicName>,
    /// Partitions that changed, for example their leader or their ISR.
    pub partitions: BTreeSet<(TopicId, PartitionId)>,
    /// Whether topics or partitions were created or deleted.
    pub topology: bool,
    /// Whether the settings of brokers, groups or internal topics changed.
    pub configs: bool,
    /// Whether the settings of brokers changed, which topics inherit.
    pub topic_defaults: bool,
    /// Whether ACLs, users or quotas changed.
    pub access: bool,
    /// Brokers that are new or whose status changed.
    pub brokers: BTreeSet<BrokerId>,
    /// Topics whose deletion was committed. Data is removed only for these, and only if they cannot
    /// be restored.
    pub deleted: BTreeSet<(TopicName, TopicId)>,
    /// Replicas that were removed by a completed reassignment.
    pub removed: BTreeSet<(TopicId, PartitionId, BrokerId)>,
}

impl Changes {
    /// Adds later changes.
    pub fn merge(&mut self, later: Self) {
        self.full |= later.full;
        self.recovered |= later.recovered;
        self.topology |= later.topology;
        self.configs |= later.configs;
        self.topic_defaults |= later.topic_defaults;
        self.access |= later.access;
        self.topics.extend(later.topics);
        self.grown.extend(later.grown);
        self.partitions.extend(later.partitions);
        self.brokers.extend(later.brokers);
        self.deleted.extend(later.deleted);
        self.removed.extend(later.removed);
    }

    /// Returns each of `topics` once. Those with new partitions are last, and have the same order
    /// on all brokers, regardless of how their changes were merged.
    pub fn topics_in_order(&self) -> impl Iterator<Item = &TopicName> {
        let mut others: BTreeSet<_> = self.topics.iter().collect_tree();
        let grown: Vec<_> = self.grown.iter().filter(|name| others.remove(name)).collect();
        others.into_iter().chain(grown)
    }

    pub(crate) fn add(&mut self, event: &Event) {
        match event {
            Event::TopicCreated { topic } => {
                self.topology = true;
                self.topics.insert(topic.topic_name.clone());
                self.grown.push(topic.topic_name.clone());
            }
            Event::PartitionsAdded { topic_name, .. } => {
                self.topology = true;
                self.topics.insert(topic_name.clone());
                self.grown.push(topic_name.clone());
            }
            Event::PartitionsChanged { topic_id, partitions, .. } => {
                self.partitions.extend(partitions.iter().map(|partition| (*topic_id, partition.id)));
            }
            Event::TopicConfigsChanged { topic_name, .. } => {
                self.configs |= topic_name.is_internal();
                self.topics.insert(topic_name.clone());
            }
            Event::TopicDeleted { topic_name, topic_id, .. }
            | Event::TopicPurged { topic_name, topic_id } => {
                self.topology = true;
                self.deleted.insert((topic_name.clone(), *topic_id));
            }
            Event::BrokerRegistered { broker } => {
                self.brokers.insert(broker.broker_id);
            }
            Event::BrokerStatusChanged { broker_id, .. }
            | Event::BrokerDemotionChanged { broker_id, .. }
            | Event::BrokerRemoved { broker_id } => {
                self.brokers.insert(*broker_id);
            }
            Event::BrokerConfigsChanged { .. } => (self.configs, self.topic_defaults) = (true, true),
            Event::GroupConfigsChanged { .. } => self.configs = true,
            Event::AclsChanged { .. }
            | Event::UserChanged { .. }
            | Event::DecoyKeyCreated { .. }
            | Event::QuorumIdAssigned { .. }
            | Event::QuotasChanged { .. } => self.access = true,
            Event::ProducerIdsAllocated { .. } | Event::FeatureLevelChanged { .. } => {}
        }
    }
}

/// One task's subscription to metadata changes.
#[derive(Debug)]
pub struct ChangeFeed {
    pending: Arc<Pending>,
}

#[derive(Debug, Default)]
struct Pending {
    changes: Mutex<Option<(Changes, MetadataVersion)>>,
    wake: Notify,
}

impl ChangeFeed {
    /// Waits for changes. Returns all changes since the last call, and the resulting version.
    /// Cancel safe.
    pub async fn next(&self) -> (Changes, MetadataVersion) {
        loop {
            if let Some(changes) = self.take() {
                return changes;
            }
            self.pending.wake.notified().await;
        }
    }

    /// Returns the changes since the last call, if there are any.
    pub fn take(&self) -> Option<(Changes, MetadataVersion)> {
        abort_if_poisoned(self.pending.changes.lock()).take()
    }
}

/// All subscriptions.
#[derive(Debug, Default)]
pub(crate) struct Feeds(Mutex<Vec<Weak<Pending>>>);

impl Feeds {
    pub(crate) fn subscribe(&self) -> ChangeFeed {
        let pending = Arc::new(Pending::default());
        abort_if_poisoned(self.0.lock()).push(Arc::downgrade(&pending));
        ChangeFeed { pending }
    }

    pub(crate) fn publish(&self, changes: &Changes, version: MetadataVersion) {
        abort_if_poisoned(self.0.lock()).retain(|feed| {
            let Some(feed) = feed.upgrade() else { return false };
            let mut pending = abort_if_poisoned(feed.changes.lock());
            match &mut *pending {
                Some((merged, newest)) => {
                    merged.merge(changes.clone());
                    *newest = version.max(*newest);
                }
                None => *pending = Some((changes.clone(), version)),
            }
            drop(pending);
            feed.wake.notify_one();
            true
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(name: &str) -> Changes {
        Changes { topics: [TopicName::new(name).unwrap()].into(), ..Changes::default() }
    }

    #[test]
    fn merged_changes_keep_the_order_in_which_topics_grew() {
        let mut changes = topic("moved");
        for name in ["t-9", "t-10", "t-9"] {
            changes.merge(Changes { grown: vec![TopicName::new(name).unwrap()], ..topic(name) });
        }
        assert!(changes.topics_in_order().map(TopicName::as_str).eq(["moved", "t-9", "t-10"]));
    }

    #[tokio::test]
    async fn a_slow_subscriber_receives_all_changes_at_once() {
        let feeds = Feeds::default();
        let slow = feeds.subscribe();
        let fast = feeds.subscribe();
        feeds.publish(&topic("a"), MetadataVersion(1));
        assert_eq!(fast.next().await, (topic("a"), MetadataVersion(1)));
        feeds.publish(&topic("b"), MetadataVersion(2));
        assert_eq!(fast.next().await, (topic("b"), MetadataVersion(2)));
        let (changes, version) = slow.next().await;
        assert_eq!((changes.topics.len(), version), (2, MetadataVersion(2)));
        assert_eq!(slow.take(), None);
        let late = feeds.subscribe();
        drop(slow);
        feeds.publish(&topic("c"), MetadataVersion(3));
        assert_eq!(late.next().await.1, MetadataVersion(3));
        assert_eq!(feeds.0.lock().unwrap().len(), 2, "an ended subscription is removed");
    }
}
