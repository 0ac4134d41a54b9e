//! An index of partitions across topics. It tracks each broker's topics and leader count, and the
//! topics with leaderless partitions, so that a broker failure can be handled without scanning all
//! partitions.

use std::collections::BTreeMap;

use common::{BrokerId, CowMap, Partition, TopicId, TopicName};

use crate::digest;

/// An index derived from the topics. Every partition change updates it through a [`Delta`].
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct PartitionIndex {
    total: usize,
    leaderless: TopicCounts,
    /// Partitions that are not led by their first replica.
    non_preferred: TopicCounts,
    /// Partitions whose replicas are moving.
    moving: TopicCounts,
    /// Partitions with replicas outside the ISR. Replicas that a move is adding do not count.
    under_replicated: usize,
    /// The brokers that have replicas.
    by_broker: BTreeMap<BrokerId, BrokerReplicas>,
    /// The sum of the partitions' digests.
    digest: u64,
}

/// A number of partitions, with the topics that they belong to.
#[derive(Debug, Clone, Default, PartialEq)]
struct TopicCounts {
    total: usize,
    /// The count for each topic. Topics with a count of zero are omitted.
    topics: CowMap<TopicName, usize>,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct BrokerReplicas {
    leaders: usize,
    replicas: TopicCounts,
}

/// The effect on the index of a change to one topic's partitions.
#[derive(Debug, Default)]
pub(crate) struct Delta {
    total: isize,
    leaderless: isize,
    non_preferred: isize,
    moving: isize,
    under_replicated: isize,
    /// The changes in each broker's replica count and leader count.
    brokers: BTreeMap<BrokerId, (isize, isize)>,
    digest: u64,
}

impl Delta {
    /// Adds a new partition, or the new version of a changed one.
    pub(crate) fn add(&mut self, topic: TopicId, partition: &Partition) {
        self.digest = self.digest.wrapping_add(digest::partition(topic, partition));
        self.count(partition, 1);
    }

    /// Removes a partition, or the old version of a changed one.
    pub(crate) fn remove(&mut self, topic: TopicId, partition: &Partition) {
        self.digest = self.digest.wrapping_sub(digest::partition(topic, partition));
        self.count(partition, -1);
    }

    fn count(&mut self, partition: &Partition, one: isize) {
        self.total += one;
        if partition.leader != partition.replicas.first().copied() {
            self.non_preferred += one;
        }
        if partition.is_under_replicated() {
            self.under_replicated += one;
        }
        if partition.reassignment.is_some() {
            self.moving += one;
        }
        for replica in &partition.replicas {
            self.brokers.entry(*replica).or_default().0 += one;
        }
        match partition.leader {
            Some(leader) => self.brokers.entry(leader).or_default().1 += one,
            None => self.leaderless += one,
        }
    }
}

impl PartitionIndex {
    /// Applies a delta for `topic`.
    pub(crate) fn apply(&mut self, topic: &TopicName, delta: Delta) {
        self.total = self.total.saturating_add_signed(delta.total);
        self.under_replicated = self.under_replicated.saturating_add_signed(delta.under_replicated);
        self.leaderless.add(topic, delta.leaderless);
        self.non_preferred.add(topic, delta.non_preferred);
        self.moving.add(topic, delta.moving);
        self.digest = self.digest.wrapping_add(delta.digest);
        for (broker, (replicas, leaders)) in delta.brokers {
            if (replicas, leaders) == (0, 0) {
                continue;
            }
            let broker_replicas = self.by_broker.entry(broker).or_default();
            broker_replicas.replicas.add(topic, replicas);
            broker_replicas.leaders = broker_replicas.leaders.saturating_add_signed(leaders);
            if broker_replicas.replicas.total == 0 {
                self.by_broker.remove(&broker);
            }
        }
    }

    pub(crate) fn total(&self) -> usize {
        self.total
    }

    pub(crate) fn leaderless(&self) -> usize {
        self.leaderless.total
    }

    pub(crate) fn non_preferred(&self) -> usize {
        self.non_preferred.total
    }

    pub(crate) fn under_replicated(&self) -> usize {
        self.under_replicated
    }

    pub(crate) fn leaders(&self, broker: BrokerId) -> usize {
        self.by_broker.get(&broker).map_or(0, |broker_replicas| broker_replicas.leaders)
    }

    pub(crate) fn replicas(&self, broker: BrokerId) -> usize {
        self.by_broker.get(&broker).map_or(0, |broker_replicas| broker_replicas.replicas.total)
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// Topics that have partitions without a leader, sorted by name.
    pub(crate) fn leaderless_topics(&self) -> impl Iterator<Item = &TopicName> {
        self.leaderless.topics.keys()
    }

    /// Topics that have partitions not led by their preferred replica, sorted by name.
    pub(crate) fn non_preferred_topics(&self) -> impl Iterator<Item = &TopicName> {
        self.non_preferred.topics.keys()
    }

    /// Topics that have partitions with moving replicas, sorted by name.
    pub(crate) fn moving_topics(&self) -> impl Iterator<Item = &TopicName> {
        self.moving.topics.keys()
    }

    /// Topics with replicas on `broker`, sorted by name.
    pub(crate) fn topics_of(&self, broker: BrokerId) -> impl Iterator<Item = &TopicName> {
        self.by_broker
            .get(&broker)
            .into_iter()
            .flat_map(|broker_replicas| broker_replicas.replicas.topics.keys())
    }
}

impl TopicCounts {
    fn add(&mut self, topic: &TopicName, difference: isize) {
        if difference == 0 {
            return;
        }
        self.total = self.total.saturating_add_signed(difference);
        match self.topics.get_mut(topic) {
            Some(count) => {
                *count = count.saturating_add_signed(difference);
                if *count == 0 {
                    self.topics.remove(topic);
                }
            }
            None => {
                let count = usize::try_from(difference).expect("only counted partitions are removed");
                self.topics.insert(topic.clone(), count);
            }
        }
    }
}
