//! Cached metadata, and how responses and hints update it. No I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{BrokerId, CollectTree, LeaderEpoch, PartitionId};
use kafka_wire::{
    ErrorCode,
    messages::{MetadataResponse, metadata::MetadataResponseTopic},
};
use uuid::Uuid;

use crate::address::Address;

/// The leader of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leader {
    pub broker: BrokerId,
    /// The leader epoch; -1 if the broker does not report it.
    pub epoch: LeaderEpoch,
}

/// A partition in a metadata response.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// The leader; `None` if the partition has none.
    pub leader: Option<Leader>,
    /// All replicas; the first one is the preferred leader.
    pub replicas: Vec<BrokerId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Why the partition is unavailable.
    pub error_code: ErrorCode,
}

/// A topic in a metadata response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicMetadata {
    pub name: Arc<str>,
    /// The topic id; nil if the broker does not report it.
    pub id: Uuid,
    /// All partitions, indexed by partition id.
    pub partitions: Vec<PartitionMetadata>,
}

impl TopicMetadata {
    /// Returns a partition by its id.
    pub fn partition(&self, id: PartitionId) -> Option<&PartitionMetadata> {
        self.partitions.get(usize::try_from(id.0).ok()?)
    }

    pub fn partition_ids(&self) -> impl Iterator<Item = PartitionId> + use<> {
        (0..i32::try_from(self.partitions.len()).unwrap_or(i32::MAX)).map(PartitionId)
    }
}

/// The current leader, as reported by a broker that does not lead the partition (KIP-951).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderHint {
    /// The new leader.
    pub leader: Leader,
    /// The leader's address, if the response includes it.
    pub address: Option<Address>,
}

/// The cached metadata of a cluster. An older leader epoch never replaces a newer one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Metadata {
    pub cluster_id: Option<String>,
    /// The address of each broker.
    pub brokers: BTreeMap<BrokerId, Address>,
    /// The requested topics that can be used.
    pub topics: BTreeMap<Arc<str>, Arc<TopicMetadata>>,
    /// The error codes of the requested topics that cannot be used. Unknown topics are omitted,
    /// because a client that runs for long would keep the name of each deleted one.
    pub errors: BTreeMap<Arc<str>, ErrorCode>,
    /// The number of metadata responses received so far.
    pub generation: u64,
}

impl Metadata {
    pub fn apply(&mut self, response: &MetadataResponse) {
        self.generation += 1;
        self.cluster_id.clone_from(&response.cluster_id);
        let brokers = response.brokers.iter().filter_map(|broker| {
            Some((BrokerId(broker.node_id), Address::advertised(&broker.host, broker.port)?))
        });
        self.brokers = brokers.collect_tree();
        for topic in &response.topics {
            let Some(name) = &topic.name else { continue };
            let name: Arc<str> = name.as_str().into();
            if topic.error_code.is_none() {
                let merged = merge_topic(name.clone(), topic, self.topics.get(&name));
                self.errors.remove(&name);
                self.topics.insert(name, Arc::new(merged));
            } else if topic.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
                self.errors.remove(&name);
                self.topics.remove(&name);
            } else {
                // These errors are temporary, so the topic stays cached.
                self.errors.insert(name, topic.error_code);
            }
        }
    }

    /// Applies a hint if it is newer than the cached leader and the address of the new leader is
    /// known. Returns whether it was applied.
    pub fn apply_hint(&mut self, topic: &str, partition: PartitionId, hint: &LeaderHint) -> bool {
        let Some(known) = self.topics.get_mut(topic) else { return false };
        let is_newer = known.partition(partition).is_some_and(|known| is_newer(hint.leader, known.leader));
        let has_address = hint.address.is_some() || self.brokers.contains_key(&hint.leader.broker);
        if !is_newer || !has_address {
            return false;
        }
        let index = usize::try_from(partition.0).unwrap_or(usize::MAX);
        if let Some(known) = Arc::make_mut(known).partitions.get_mut(index) {
            known.leader = Some(hint.leader);
        }
        if let Some(address) = &hint.address {
            self.brokers.insert(hint.leader.broker, address.clone());
        }
        true
    }

    /// Whether a response arrived after `known_generation` and all `topics` are cached.
    pub(super) fn is_newer(&self, known_generation: u64, topics: &BTreeSet<String>) -> bool {
        self.generation > known_generation
            && topics.iter().all(|topic| self.topics.contains_key(topic.as_str()))
    }

    /// The cached leader of a partition.
    pub fn leader(&self, topic: &str, partition: PartitionId) -> Option<Leader> {
        self.topics.get(topic)?.partition(partition)?.leader
    }
}

fn is_newer(leader: Leader, known: Option<Leader>) -> bool {
    leader.broker.0 >= 0 && known.is_none_or(|known| leader.epoch > known.epoch)
}

/// Merges a topic from a response with its cached copy, keeping cached leaders whose epoch is
/// higher.
fn merge_topic(
    name: Arc<str>,
    topic: &MetadataResponseTopic,
    known: Option<&Arc<TopicMetadata>>,
) -> TopicMetadata {
    let known = known.filter(|known| known.id == topic.topic_id);
    let mut partitions: Vec<PartitionMetadata> = Vec::with_capacity(topic.partitions.len());
    let mut sorted: Vec<_> = topic.partitions.iter().collect();
    sorted.sort_by_key(|partition| partition.partition_index);
    for partition in sorted {
        // Fill gaps with leaderless partitions, so that each index still equals its partition id.
        let index = usize::try_from(partition.partition_index).unwrap_or_default();
        if index > topic.partitions.len() {
            break;
        }
        partitions.resize_with(index, PartitionMetadata::default);
        let leader =
            Leader { broker: BrokerId(partition.leader_id), epoch: LeaderEpoch(partition.leader_epoch) };
        let reported = (leader.broker.0 >= 0).then_some(leader);
        let cached = known.and_then(|known| known.partition(PartitionId(partition.partition_index))?.leader);
        let leader = match cached {
            Some(cached) if partition.leader_epoch < cached.epoch.0 && partition.leader_epoch >= 0 => {
                reported.map(|_| cached)
            }
            _ => reported,
        };
        let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
        partitions.push(PartitionMetadata {
            leader,
            replicas: ids(&partition.replica_nodes),
            isr: ids(&partition.isr_nodes),
            error_code: partition.error_code,
        });
    }
    TopicMetadata { name, id: topic.topic_id, partitions }
}

#[cfg(test)]
mod tests {
    use kafka_wire::messages::metadata::{MetadataResponseBroker, MetadataResponsePartition};

    use super::*;

    fn response(id: u128, leaders: &[(i32, i32)]) -> MetadataResponse {
        let partitions =
            leaders.iter().enumerate().map(|(index, (leader_id, leader_epoch))| MetadataResponsePartition {
                partition_index: index as i32,
                leader_id: *leader_id,
                leader_epoch: *leader_epoch,
                ..MetadataResponsePartition::default()
            });
        let topic = MetadataResponseTopic {
            name: Some("t".to_owned()),
            topic_id: Uuid::from_u128(id),
            partitions: partitions.collect(),
            ..MetadataResponseTopic::default()
        };
        let broker = |node_id| MetadataResponseBroker {
            node_id,
            host: "h".to_owned(),
            port: 9092,
            ..MetadataResponseBroker::default()
        };
        MetadataResponse {
            brokers: vec![broker(1), broker(2)],
            topics: vec![topic],
            ..MetadataResponse::default()
        }
    }

    fn leader(broker: i32, epoch: i32) -> Leader {
        Leader { broker: BrokerId(broker), epoch: LeaderEpoch(epoch) }
    }

    fn leader_of(metadata: &Metadata, partition: i32) -> Option<Leader> {
        metadata.leader("t", PartitionId(partition))
    }

    /// The leaders of partitions 0 and 1.
    fn leaders(metadata: &Metadata) -> (Option<Leader>, Option<Leader>) {
        (leader_of(metadata, 0), leader_of(metadata, 1))
    }

    #[test]
    fn an_older_epoch_never_replaces_a_newer_one() {
        let mut metadata = Metadata::default();
        metadata.apply(&response(1, &[(1, 5), (2, 0)]));
        metadata.apply(&response(1, &[(2, 4), (1, 1)]));
        assert_eq!(leaders(&metadata), (Some(leader(1, 5)), Some(leader(1, 1))));
        // A new topic with the same name has its own epochs.
        metadata.apply(&response(2, &[(2, 0)]));
        assert_eq!(leaders(&metadata), (Some(leader(2, 0)), None));
    }

    #[test]
    fn a_hint_is_applied_if_it_is_newer_and_the_address_is_known() {
        let mut metadata = Metadata::default();
        metadata.apply(&response(1, &[(1, 5)]));
        let mut hint = |broker, epoch, address: Option<Address>| {
            let hint = LeaderHint { leader: leader(broker, epoch), address };
            metadata.apply_hint("t", PartitionId(0), &hint)
        };
        assert!(!hint(2, 5, None), "not newer");
        assert!(!hint(-1, 9, None), "there is no leader");
        assert!(!hint(3, 6, None), "the address of broker 3 is unknown");
        assert!(hint(3, 6, Some(Address::new("h", 1))));
        assert!(hint(2, 7, None));
        assert_eq!(leader_of(&metadata, 0), Some(leader(2, 7)));
        metadata.apply(&response(1, &[(1, 6)]));
        assert_eq!(leader_of(&metadata, 0), Some(leader(2, 7)), "the response is older than the hint");
    }

    #[test]
    fn a_deleted_topic_is_forgotten_but_a_temporary_error_keeps_it() {
        let mut metadata = Metadata::default();
        metadata.apply(&response(1, &[(1, 5)]));
        let mut failed = response(1, &[]);
        failed.topics[0].error_code = ErrorCode::LEADER_NOT_AVAILABLE;
        metadata.apply(&failed);
        assert_eq!(leader_of(&metadata, 0), Some(leader(1, 5)));
        failed.topics[0].error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        metadata.apply(&failed);
        assert_eq!(leader_of(&metadata, 0), None);
        assert_eq!(metadata.errors.get("t"), None);
    }

    #[test]
    fn partitions_keep_their_ids_in_any_order_and_with_gaps() {
        let mut shuffled = response(1, &[(1, 0), (2, 0)]);
        shuffled.topics[0].partitions.reverse();
        let mut metadata = Metadata::default();
        metadata.apply(&shuffled);
        assert_eq!(leaders(&metadata), (Some(leader(1, 0)), Some(leader(2, 0))));
        shuffled.topics[0].partitions.pop();
        metadata.apply(&shuffled);
        assert_eq!(leaders(&metadata), (None, Some(leader(2, 0))));
    }
}
