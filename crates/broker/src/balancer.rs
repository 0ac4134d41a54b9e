//! Automatic balancing (`auto.balance.enable`): moves replicas when the load across brokers has
//! become uneven, for example after a broker was added.
//!
//! The ONLINE broker with the lowest id plans the moves. If two brokers assume this role for a
//! moment, both plan the same moves. A few partitions move at a time, and only while all replicas
//! in the cluster are in sync, so a partition never has fewer replicas than before.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::{Broker, BrokerId, BrokerStatus, Fnv1a, Topic};
use http_api::reassignments::{ReassignRequest, ReassignmentRequest};
use kafka_client::{
    Address, Cluster, ClusterOptions, DiskUsage, TopicPartition, disk_usage::partition_sizes,
};
use metadata_cache::{broker_config::LiveConfig, image::SharedImage};
use metadata_client::{MetadataClient, api};
use metadata_core::{
    State,
    balance::{self, BrokerCapacity, PartitionSize},
};
use runtime::{TaskKind, Tasks};
use settings::broker_config;
use tokio::time::Instant;

/// The interval between balancing steps.
const INTERVAL: Duration = Duration::from_secs(10);

/// The maximum age of the disk usage data. After this time it is read again, even if no replica was
/// added, moved or removed.
const USAGE_MAX_AGE: Duration = Duration::from_secs(300);

/// The maximum number of partitions that move at the same time.
const PARTITIONS_PER_STEP: usize = 5;

/// A replica assignment for which the planner found no moves.
#[derive(Debug, Clone, Copy)]
struct BalancedReplicas {
    /// See [`hash_replicas`].
    hash: u64,
    checked: Instant,
}

impl BalancedReplicas {
    /// Whether a new plan would probably be empty as well.
    fn are_current(self, hash: u64, now: Instant) -> bool {
        self.hash == hash && now.duration_since(self.checked) < USAGE_MAX_AGE
    }
}

/// The task that balances the cluster.
#[derive(Debug)]
pub(crate) struct Balancer {
    pub(crate) broker_id: BrokerId,
    pub(crate) image: SharedImage,
    /// The current settings.
    pub(crate) config: LiveConfig,
    /// Sends the moves to the controller.
    pub(crate) metadata: MetadataClient,
}

impl Balancer {
    pub(crate) fn start(self, tasks: &Tasks) {
        tasks.spawn(TaskKind::Background, "balancer", move |stop| async move {
            // `None` means that the process is shutting down.
            let _ = stop.or(self.run()).await;
        });
    }

    async fn run(&self) {
        // Whether a plan is being carried out. An active plan continues until the cluster is
        // balanced, whereas starting a new one requires a larger imbalance.
        let mut is_active = false;
        let mut balanced: Option<BalancedReplicas> = None;
        let mut hashed: Option<(common::MetadataVersion, u64)> = None;
        loop {
            tokio::time::sleep(INTERVAL).await;
            let is_enabled = self.config.get(broker_config::AUTO_BALANCE_ENABLE);
            if !is_enabled || !self.image.read(|state| can_move(state, self.broker_id)) {
                is_active &= is_enabled;
                balanced = balanced.filter(|_| is_enabled);
                continue;
            }
            let version = self.image.version();
            let known = hashed.filter(|(at, _)| *at == version).map(|(_, hash)| hash);
            let hash = known.unwrap_or_else(|| self.image.read(hash_replicas));
            let checked = Instant::now();
            hashed = Some((version, hash));
            if balanced.is_some_and(|balanced| balanced.are_current(hash, checked)) {
                continue;
            }
            match self.step(is_active).await {
                Ok(has_moves) => {
                    is_active = has_moves;
                    balanced = (!has_moves).then_some(BalancedReplicas { hash, checked });
                }
                Err(error) => {
                    tracing::warn!(event = "balancer.failed", "cannot balance the brokers: {error}")
                }
            }
        }
    }

    /// Starts the most useful moves. Returns whether there were any.
    async fn step(&self, is_active: bool) -> Result<bool, String> {
        let brokers: Vec<Broker> = self.image.read(|state| state.brokers().cloned().collect());
        let usage = disk_usage(&brokers).await?;
        let capacities: Vec<BrokerCapacity> = self.image.read(|state| {
            brokers.iter().map(|broker| capacity(state, broker, usage.get(&broker.broker_id))).collect()
        });
        let topics: Vec<Arc<Topic>> = self.image.read(|state| state.topics().cloned().collect());
        let partitions = sizes(&topics, &usage);
        let plan = if is_active {
            balance::rebalance(&capacities, &partitions)
        } else {
            balance::rebalance_if_unequal(&capacities, &partitions)
        };
        let moves = plan.into_iter().take(PARTITIONS_PER_STEP).map(|planned| ReassignmentRequest {
            topic_name: planned.topic_name,
            topic_id: Some(planned.topic_id),
            partition: planned.partition,
            replicas: Some(planned.replicas),
        });
        let request = ReassignRequest { reassignments: moves.collect(), dry_run: false };
        if request.reassignments.is_empty() {
            return Ok(false);
        }
        let response = self.metadata.call(&api::reassign_partitions(&request)).await;
        let results = response.map_err(|error| error.to_string())?.results;
        let partitions = results.iter().filter(|result| result.problem.is_none()).count();
        if partitions == 0
            && let Some(problem) = results.into_iter().find_map(|result| result.problem)
        {
            return Err(problem.detail);
        }
        tracing::info!(event = "balancer.moving", partitions, "moving replicas to balance the brokers");
        Ok(true)
    }
}

/// Whether `me` is the planner and the cluster is ready for moves: all brokers are ONLINE and
/// not demoted, all replicas are in sync, and none is being moved.
fn can_move(state: &State, me: BrokerId) -> bool {
    let mut brokers = state.brokers();
    state.brokers().map(|broker| broker.broker_id).min() == Some(me)
        && brokers.all(|broker| broker.status == BrokerStatus::Online && broker.impairment().is_none())
        && state.under_replicated_partitions() == 0
        && state.reassigning_topics().next().is_none()
}

/// Returns a hash that changes when a broker or a replica is added, moved or removed. A cordon
/// counts as a removal.
fn hash_replicas(state: &State) -> u64 {
    let brokers = state.brokers().map(|broker| broker.broker_id);
    let brokers = brokers.filter(|id| !state.broker_configs().is_cordoned(*id));
    let hash = brokers.fold(Fnv1a::default(), |hash, id| hash.bytes(&id.0.to_be_bytes()));
    let hash = state.topics().fold(hash, |hash, topic| {
        let hash = hash.bytes(topic.topic_id.0.as_bytes());
        let replicas = topic.partitions.iter().flat_map(|partition| &partition.replicas);
        replicas.fold(hash, |hash, id| hash.bytes(&id.0.to_be_bytes()))
    });
    hash.value()
}

/// Requests the disk usage of all brokers.
async fn disk_usage(brokers: &[Broker]) -> Result<BTreeMap<BrokerId, DiskUsage>, String> {
    let addresses = brokers.iter().filter_map(Broker::inter_broker_address).map(Address::from);
    let cluster = Cluster::new(addresses, ClusterOptions::default());
    cluster.refresh([], cluster.generation()).await.map_err(|error| error.to_string())?;
    let mut usage = BTreeMap::new();
    for id in brokers.iter().map(|broker| broker.broker_id) {
        usage.insert(id, cluster.disk_usage(id).await.map_err(|error| error.to_string())?);
    }
    Ok(usage)
}

fn capacity(state: &State, broker: &Broker, usage: Option<&DiskUsage>) -> BrokerCapacity {
    BrokerCapacity {
        broker_id: broker.broker_id,
        rack: broker.rack.clone(),
        is_live: !state.broker_configs().is_cordoned(broker.broker_id),
        free_bytes: balance::usable_bytes(usage.and_then(|usage| usage.free_bytes)),
        replica_bytes_max: balance::usable_bytes(usage.and_then(|usage| usage.largest_free_bytes)),
    }
}

fn sizes(topics: &[Arc<Topic>], usage: &BTreeMap<BrokerId, DiskUsage>) -> Vec<PartitionSize> {
    let sizes = partition_sizes(usage);
    let mut partitions = Vec::new();
    for topic in topics {
        partitions.extend(topic.partitions.iter().map(|partition| {
            PartitionSize {
                topic_name: topic.topic_name.clone(),
                topic_id: topic.topic_id,
                partition: partition.id,
                replicas: partition.replicas.clone(),
                bytes: sizes
                    .get(&TopicPartition::new(topic.topic_name.as_str(), partition.id))
                    .copied()
                    .unwrap_or_default(),
            }
        }));
    }
    partitions
}

#[cfg(test)]
mod tests {
    use common::{ClusterId, MetadataVersion, Partition, PartitionId, TopicId, TopicName};
    use metadata_core::Event;
    use uuid::Uuid;

    use super::*;

    /// Returns the hash of a cluster with one topic and these replicas.
    fn hash(replicas: &[i32]) -> u64 {
        let partition = Partition {
            id: PartitionId(0),
            replicas: replicas.iter().copied().map(BrokerId).collect(),
            ..Partition::default()
        };
        let topic = Topic {
            topic_name: TopicName::new("orders").unwrap(),
            topic_id: TopicId(Uuid::from_u128(1)),
            replication_factor: 2,
            configs: BTreeMap::new(),
            partitions: vec![partition],
        };
        let mut state = State::new(ClusterId("test".to_owned()));
        state.evolve(MetadataVersion(1), &Event::TopicCreated { topic: Arc::new(topic) });
        hash_replicas(&state)
    }

    #[test]
    fn a_cordon_excludes_a_broker_and_causes_a_new_plan() {
        let broker: Broker = serde_json::from_value(serde_json::json!({
            "brokerId": 1, "brokerEpoch": 1, "incarnationId": Uuid::nil(), "host": "localhost", "port": 8081,
            "status": "ONLINE",
        }))
        .unwrap();
        let mut state = State::new(ClusterId("test".to_owned()));
        state.evolve(MetadataVersion(1), &Event::BrokerRegistered { broker: broker.clone() });
        let before = hash_replicas(&state);
        assert!(capacity(&state, &broker, None).is_live);
        let configs = [("cordoned.log.dirs".to_owned(), "*".to_owned())].into();
        state.evolve(
            MetadataVersion(2),
            &Event::BrokerConfigsChanged { broker_id: Some(BrokerId(1)), configs },
        );
        assert!(!capacity(&state, &broker, None).is_live);
        assert_ne!(hash_replicas(&state), before);
    }

    #[test]
    fn balanced_brokers_are_checked_again_after_a_change_or_a_long_time() {
        let checked = Instant::now();
        let balanced = BalancedReplicas { hash: hash(&[1, 2]), checked };
        assert!(balanced.are_current(hash(&[1, 2]), checked + INTERVAL));
        assert!(!balanced.are_current(hash(&[1, 3]), checked + INTERVAL));
        assert!(!balanced.are_current(hash(&[1, 2]), checked + USAGE_MAX_AGE));
    }
}
