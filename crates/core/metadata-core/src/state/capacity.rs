//! Keeps topics and partitions within the capacity that each broker has registered.
//!
//! Users have a share of each broker, because a manual assignment can fill a single one. Internal
//! topics and moves of replicas count, but are never refused: groups and drains depend on them.
//! Neither is an administrator's undo of a deletion, because the topic would expire.

use std::collections::BTreeMap;

use common::{
    BrokerCapacity, BrokerId, Partition, Topic,
    pool::{Class, Owner, PoolUsage, fair_room, usable_bytes},
};
use settings::Configs;

use super::{
    State,
    owners::{Amounts, Resource},
};
use crate::{Allowance, Event, Rejection, Sender};

/// The memory of a topic on every broker, without its partitions, in bytes.
const TOPIC_BYTES: usize = 4 << 10;

/// The memory of a partition on every broker, in bytes. It includes the path of a deleted replica.
const PARTITION_BYTES: usize = 512;

/// The part of [`TOPIC_BYTES`] for settings. Usual settings can thus change in a full cluster.
const INCLUDED_SETTINGS_BYTES: usize = 1 << 10;

/// A limit of each broker that users share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BrokerPool {
    /// The memory of the broker's replicas, and of all topics that exist or can be restored.
    Memory,
    /// The number of replicas. It does not limit administrators.
    Replicas,
}

impl BrokerPool {
    pub const ALL: [Self; 2] = [Self::Memory, Self::Replicas];

    /// The name in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Memory => "partition_memory",
            Self::Replicas => "replicas",
        }
    }

    /// Whether a command was rejected because this pool had no room for it.
    pub fn has_caused(self, rejection: &Rejection) -> bool {
        matches!(rejection, Rejection::LimitExceeded { what, .. } if what.starts_with(self.description()))
    }

    fn description(self) -> &'static str {
        match self {
            Self::Memory => "bytes of memory for topics and partitions",
            Self::Replicas => "replicas of partitions",
        }
    }

    fn max(self, capacity: BrokerCapacity) -> usize {
        match self {
            Self::Memory => capacity.memory_bytes,
            Self::Replicas => capacity.user_replicas,
        }
    }

    fn amount(self, capacity: BrokerCapacity, load: BrokerLoad) -> usize {
        match self {
            Self::Memory => load.memory_bytes(capacity),
            Self::Replicas => load.replicas,
        }
    }

    fn rejection(self, sender: &Sender, broker: BrokerId, value: usize, bound: usize) -> Rejection {
        let place = if sender.allowance == Allowance::Share { "in your share of" } else { "on" };
        let advice = match self {
            Self::Memory => {
                "the cluster would have too many partitions; delete and purge topics, add brokers, or raise \
                 `partition.memory.max.bytes`"
            }
            Self::Replicas => "delete topics, or raise `max.user.replicas`",
        };
        let what = format!("{} {place} broker {broker} ({advice})", self.description());
        Rejection::LimitExceeded { what, value: value as u64, bound: bound as u64 }
    }
}

/// The part of one broker that some topics take.
#[derive(Debug, Clone, Copy)]
pub struct BrokerLoad {
    /// The sum of their [`topic_image_bytes`].
    pub image_bytes: usize,
    /// The number of their replicas on the broker.
    pub replicas: usize,
}

impl BrokerLoad {
    /// Returns the memory that the topics take on a broker, in bytes.
    pub fn memory_bytes(self, capacity: BrokerCapacity) -> usize {
        self.replicas.saturating_mul(capacity.replica_bytes).saturating_add(self.image_bytes)
    }
}

fn image_bytes(topics: usize, partitions: usize) -> usize {
    topics * TOPIC_BYTES + partitions * PARTITION_BYTES
}

/// Returns the memory of a topic on every broker, without its replicas, in bytes.
pub fn topic_image_bytes(partitions: usize, configs: &Configs) -> usize {
    image_bytes(1, partitions) + settings_bytes(configs)
}

/// Brokers keep each value as text and in parsed form, which is larger for lists.
pub(super) fn settings_bytes(configs: &Configs) -> usize {
    let bytes: usize = configs.iter().map(|(name, value)| 64 + name.len() + 4 * value.len()).sum();
    bytes.saturating_sub(INCLUDED_SETTINGS_BYTES)
}

fn count_replicas<'a>(partitions: impl IntoIterator<Item = &'a Partition>) -> BTreeMap<BrokerId, usize> {
    let mut counts = BTreeMap::new();
    for broker in partitions.into_iter().flat_map(|partition| &partition.replicas) {
        *counts.entry(*broker).or_default() += 1;
    }
    counts
}

/// Returns the memory that a topic takes on all brokers, until it is purged.
pub(super) fn image_amounts(topic: &Topic) -> Amounts {
    vec![
        (Resource::ImageBytes, image_bytes(1, topic.partitions.len())),
        (Resource::SettingsBytes, settings_bytes(&topic.configs)),
    ]
}

/// Returns the number of a topic's replicas on each broker.
pub(super) fn replica_amounts(topic: &Topic) -> Amounts {
    count_replicas(&topic.partitions).into_iter().map(|(id, count)| (Resource::Replicas(id), count)).collect()
}

impl State {
    /// Returns the usage of a pool on the broker that has the least room.
    pub fn broker_pool_usage(&self, pool: BrokerPool) -> PoolUsage {
        let fullest = self.broker_loads().min_by_key(|&(_, capacity, load)| {
            pool.max(capacity).saturating_sub(pool.amount(capacity, load))
        });
        let Some((id, capacity, load)) = fullest else { return PoolUsage::default() };
        let shares =
            self.owners.holders(Resource::ImageBytes).map(|it| pool.amount(capacity, self.load_of(it, id)));
        let unit_bytes = if pool == BrokerPool::Replicas { capacity.replica_bytes } else { 1 };
        let [bytes, max_bytes, largest_share_bytes] =
            [pool.amount(capacity, load), pool.max(capacity), shares.max().unwrap_or(0)]
                .map(|amount| amount.saturating_mul(unit_bytes));
        PoolUsage { bytes, max_bytes, largest_share_bytes, ..PoolUsage::default() }
    }

    /// Checks that all brokers have room for the topics, partitions and settings that `events` add.
    pub(crate) fn check_capacity(&self, sender: &Sender, events: &[Event]) -> Result<(), Rejection> {
        let additions: Vec<_> = events.iter().filter_map(|event| self.addition(sender, event)).collect();
        if additions.is_empty() {
            return Ok(());
        }
        let image_bytes = additions.iter().map(|(bytes, _)| bytes).sum();
        let replicas = count_replicas(additions.iter().flat_map(|(_, partitions)| *partitions));
        for (id, capacity, load) in self.broker_loads() {
            let added = BrokerLoad { image_bytes, replicas: replicas.get(&id).copied().unwrap_or(0) };
            let own = self.load_of(&sender.owner, id);
            for pool in BrokerPool::ALL {
                let [used, held, growth] = [load, own, added].map(|load| pool.amount(capacity, load));
                let max = pool.max(capacity);
                let share_of = |usable: usize| (held, fair_room(usable.saturating_sub(used), held));
                let (before, room) = match (pool, sender.allowance) {
                    (BrokerPool::Memory, Allowance::Share) => share_of(usable_bytes(Class::Ordinary, max)),
                    (BrokerPool::Memory, _) => (used, max.saturating_sub(used)),
                    (BrokerPool::Replicas, Allowance::Share) => share_of(max),
                    (BrokerPool::Replicas, _) => continue,
                };
                if growth > room {
                    let bound =
                        if sender.allowance == Allowance::Share { before.saturating_add(room) } else { max };
                    return Err(pool.rejection(sender, id, before.saturating_add(growth), bound));
                }
            }
        }
        Ok(())
    }

    /// Returns the bytes that an event adds to each broker's image, and the partitions it starts.
    fn addition<'a>(&self, sender: &Sender, event: &'a Event) -> Option<(usize, &'a [Partition])> {
        match event {
            Event::TopicCreated { topic } if topic.topic_name.is_internal() => None,
            Event::TopicCreated { topic } if self.deleted_topics.get(topic.topic_id).is_some() => {
                (sender.allowance == Allowance::Share).then_some((0, &topic.partitions[..]))
            }
            Event::TopicCreated { topic } => {
                Some((topic_image_bytes(topic.partitions.len(), &topic.configs), &topic.partitions))
            }
            Event::PartitionsAdded { partitions, .. } => Some((image_bytes(0, partitions.len()), partitions)),
            Event::TopicConfigsChanged { topic_id, configs, .. } => {
                let before = settings_bytes(&self.topic_by_id(*topic_id)?.configs);
                Some((settings_bytes(configs).saturating_sub(before), &[]))
            }
            _ => None,
        }
    }

    /// Returns the load of all topics on each broker that has a capacity.
    fn broker_loads(&self) -> impl Iterator<Item = (BrokerId, BrokerCapacity, BrokerLoad)> {
        let topics = self.topic_count() + self.deleted_topics.len();
        let partitions = self.total_partitions() + self.deleted_topics.partition_count();
        let image_bytes = image_bytes(topics, partitions) + self.owners.used(Resource::SettingsBytes);
        self.brokers().filter_map(move |broker| {
            let load = BrokerLoad { image_bytes, replicas: self.partitions.replicas(broker.broker_id) };
            Some((broker.broker_id, broker.capacity?, load))
        })
    }

    fn load_of(&self, owner: &Owner, broker: BrokerId) -> BrokerLoad {
        let held = |resource| self.owners.held(owner, resource);
        BrokerLoad {
            image_bytes: held(Resource::ImageBytes) + held(Resource::SettingsBytes),
            replicas: held(Resource::Replicas(broker)),
        }
    }
}
