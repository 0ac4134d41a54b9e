//! Reads the cluster and plans the moves.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, BrokerStatus, Partition, PartitionId, TopicName};
use http_api::ClusterImage;
use kafka_client::{TopicPartition, disk_usage::partition_sizes};
use metadata_core::balance::{self, BrokerCapacity, DrainError, PartitionSize, PlannedMove};
use serde::Serialize;

use crate::{DiskReader, MoveError, MoveProgress, ReplicaMover, cordon, racks::explain_racks};

/// The goal of the moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal<'a> {
    Drain(&'a [BrokerId]),
    /// Balance all brokers.
    Rebalance,
    /// Add replicas until each partition of the topic has this number.
    Replicate(&'a TopicName, usize),
}

/// A topic and a partition.
pub(crate) type PartitionKey = (TopicName, PartitionId);

/// A point-in-time view of the brokers and partitions.
pub(crate) struct ClusterSnapshot {
    brokers: Vec<BrokerCapacity>,
    partitions: Vec<PartitionSize>,
    /// The partitions whose replicas are being moved.
    moving: BTreeSet<PartitionKey>,
    disks: DiskReader,
    image: ClusterImage,
}

impl ClusterSnapshot {
    /// Reads the metadata from the controller, and the disk usage from the brokers.
    pub(crate) async fn read(mover: &ReplicaMover<'_>) -> Result<Self, MoveError> {
        let image = cordon::read_image(mover.client).await?;
        let disks = DiskReader::new(&image.brokers, mover.connect);
        let usage = disks.read().await?;
        let sizes = partition_sizes(&usage);
        let brokers = image.brokers.iter().map(|broker| {
            let disk = usage.get(&broker.broker_id);
            let is_online = broker.status == BrokerStatus::Online;
            if is_online && disk.is_none() {
                let id = broker.broker_id;
                mover.note(format!("broker {id} does not report its disk usage and gets no replicas"));
            }
            BrokerCapacity {
                broker_id: broker.broker_id,
                rack: broker.rack.clone(),
                is_live: is_online && disk.is_some() && !broker.cordoned,
                free_bytes: balance::usable_bytes(disk.and_then(|disk| disk.free_bytes)),
                replica_bytes_max: balance::usable_bytes(disk.and_then(|disk| disk.largest_free_bytes)),
            }
        });
        let brokers = brokers.collect();
        let mut partitions = Vec::new();
        let mut moving = BTreeSet::new();
        for topic in &image.topics {
            for partition in &topic.partitions {
                let topic_name = topic.topic_name.clone();
                let id = partition.id;
                let bytes = sizes.get(&TopicPartition::new(topic_name.as_str(), id)).copied();
                if partition.reassignment.is_some() {
                    moving.insert((topic_name.clone(), id));
                }
                partitions.push(PartitionSize {
                    topic_name,
                    topic_id: topic.topic_id,
                    partition: id,
                    replicas: final_replicas(partition).to_vec(),
                    bytes: bytes.unwrap_or_default(),
                });
            }
        }
        Ok(Self { brokers, partitions, moving, disks, image })
    }

    /// Explains why brokers have different numbers of replicas after a rebalance.
    fn explain_imbalance(&self) -> Vec<String> {
        let cordoned = self.image.brokers.iter().filter(|broker| broker.cordoned).map(|broker| {
            let id = broker.broker_id;
            format!("broker {id} is cordoned and was left out; `dmq broker uncordon {id}` includes it")
        });
        explain_racks(&self.brokers, &self.partitions).into_iter().chain(cordoned).collect()
    }

    /// Plans a higher replication factor. A lower one is refused, because it deletes replicas.
    fn plan_replicas(&self, topic: &TopicName, factor: usize) -> Result<Vec<PlannedMove>, MoveError> {
        let mut partitions = self.partitions.iter().filter(|it| it.topic_name == *topic);
        if let Some(larger) = partitions.find(|it| it.replicas.len() > factor) {
            return Err(MoveError::Impossible {
                reason: format!(
                    "{topic}:{} already has {} replicas",
                    larger.partition,
                    larger.replicas.len()
                ),
                advice: "to delete replicas, use `dmq topic reassign --force TOPIC:PARTITION=IDS`",
            });
        }
        balance::replicate(&self.brokers, &self.partitions, topic, factor).ok_or_else(|| {
            MoveError::Impossible {
                reason: format!(
                    "`{topic}` cannot have {factor} replicas: too few live brokers have space and no cordon"
                ),
                advice: "start another broker first, uncordon one, or free some space",
            }
        })
    }

    /// Plans the moves for `goal`.
    ///
    /// # Errors
    /// Returns an error if a drained broker does not exist, or the brokers cannot take the new
    /// replicas.
    pub(crate) fn plan(self, goal: Goal<'_>) -> Result<MovePlan, MoveError> {
        let moves = match goal {
            Goal::Rebalance => balance::rebalance(&self.brokers, &self.partitions),
            Goal::Drain(ids) => {
                cordon::check_registered(&self.image, ids)?;
                balance::drain(&self.brokers, &self.partitions, ids).map_err(|error| refusal(ids, &error))?
            }
            Goal::Replicate(topic, factor) => self.plan_replicas(topic, factor)?,
        };
        let planned: BTreeSet<PartitionKey> =
            moves.iter().map(|it| (it.topic_name.clone(), it.partition)).collect();
        let in_progress = self.moving.difference(&planned).cloned().collect();
        let remarks = if goal == Goal::Rebalance { self.explain_imbalance() } else { Vec::new() };
        let ids = self.brokers.iter().map(|broker| broker.broker_id);
        let brokers = broker_changes(ids, &self.partitions, &moves);
        Ok(MovePlan { bytes: total_bytes(&moves), moves, brokers, remarks, in_progress, disks: self.disks })
    }
}

/// The replicas that a partition will have once its current move completes.
fn final_replicas(partition: &Partition) -> &[BrokerId] {
    partition.reassignment.as_ref().map_or(&partition.replicas, |moving| &moving.target)
}

/// Compares the load of each broker before and after the moves.
fn broker_changes(
    ids: impl Iterator<Item = BrokerId>,
    partitions: &[PartitionSize],
    moves: &[PlannedMove],
) -> Vec<BrokerChange> {
    let targets: BTreeMap<_, _> =
        moves.iter().map(|it| ((&it.topic_name, it.partition), &it.replicas)).collect();
    let mut before = BTreeMap::new();
    let mut after = BTreeMap::new();
    for partition in partitions {
        let target = targets.get(&(&partition.topic_name, partition.partition)).copied();
        add_load(&mut before, &partition.replicas, partition.bytes);
        add_load(&mut after, target.unwrap_or(&partition.replicas), partition.bytes);
    }
    let change = |broker_id| BrokerChange {
        broker_id,
        before: before.remove(&broker_id).unwrap_or_default(),
        after: after.remove(&broker_id).unwrap_or_default(),
    };
    ids.map(change).collect()
}

fn add_load(loads: &mut BTreeMap<BrokerId, BrokerLoad>, replicas: &[BrokerId], bytes: u64) {
    for (position, id) in replicas.iter().enumerate() {
        let load = loads.entry(*id).or_default();
        load.replicas += 1;
        load.leaders += usize::from(position == 0);
        load.bytes = load.bytes.saturating_add(bytes);
    }
}

/// The number of bytes that these moves copy.
pub(crate) fn total_bytes(moves: &[PlannedMove]) -> u64 {
    moves.iter().fold(0, |total, planned| total.saturating_add(planned.bytes))
}

fn refusal(ids: &[BrokerId], error: &DrainError) -> MoveError {
    let advice = match error {
        DrainError::TooFewBrokers { .. } => {
            "start another broker first, uncordon one, or use fewer replicas: \
             `dmq topic reassign TOPIC:PARTITION=IDS` sets the replicas of a partition"
        }
        DrainError::TooLittleSpace { .. } => "free some space or start another broker first",
    };
    let brokers = name_brokers(ids);
    MoveError::Impossible { reason: format!("{brokers} cannot be drained: {error}"), advice }
}

/// Returns `broker 104` or `brokers 104, 105`.
pub fn name_brokers(ids: &[BrokerId]) -> String {
    let names: Vec<String> = ids.iter().map(BrokerId::to_string).collect();
    format!("broker{} {}", if ids.len() == 1 { "" } else { "s" }, names.join(", "))
}

/// The replicas of a broker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct BrokerLoad {
    pub replicas: usize,
    /// The number of partitions whose preferred leader it is.
    pub leaders: usize,
    pub bytes: u64,
}

/// The effect of a plan on a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BrokerChange {
    pub broker_id: BrokerId,
    /// The load after the moves that are already in progress.
    pub before: BrokerLoad,
    pub after: BrokerLoad,
}

/// The moves to carry out.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MovePlan {
    /// The planned moves, the most useful first.
    pub moves: Vec<PlannedMove>,
    /// The number of bytes to copy.
    pub bytes: u64,
    pub brokers: Vec<BrokerChange>,
    /// The reasons why brokers still differ after a rebalance.
    #[serde(skip)]
    pub remarks: Vec<String>,
    /// Other partitions whose replicas are already being moved.
    #[serde(skip)]
    pub(crate) in_progress: BTreeSet<PartitionKey>,
    #[serde(skip)]
    pub(crate) disks: DiskReader,
}

impl MovePlan {
    /// The progress before the first move.
    pub fn initial_progress(&self) -> MoveProgress {
        let partitions = self.moves.len() + self.in_progress.len();
        MoveProgress { partitions, moved_partitions: 0, bytes: self.bytes, copied_bytes: 0, left_ms: None }
    }

    /// Whether no replica has to move, and none is being moved.
    pub fn is_empty(&self) -> bool {
        self.moves.is_empty() && self.in_progress.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::balance::MoveReason;

    use super::*;

    #[test]
    fn a_move_shifts_replicas_leaders_and_bytes() {
        let topic_name = TopicName::new("orders").unwrap();
        let ids = [1, 2, 3].map(BrokerId);
        let partitions = [(0, 100), (1, 10)].map(|(id, bytes)| PartitionSize {
            topic_name: topic_name.clone(),
            topic_id: common::TopicId(Default::default()),
            partition: PartitionId(id),
            replicas: ids[..2].to_vec(),
            bytes,
        });
        let moved = PlannedMove {
            topic_name,
            topic_id: common::TopicId(Default::default()),
            partition: PartitionId(0),
            from: ids[..2].to_vec(),
            replicas: vec![ids[2], ids[1]],
            bytes: 100,
            reason: MoveReason::Load,
        };
        let figures = |load: BrokerLoad| (load.replicas, load.leaders, load.bytes);
        let changes = broker_changes(ids.into_iter(), &partitions, &[moved]);
        let changes: Vec<_> = changes.iter().map(|it| [it.before, it.after].map(figures)).collect();
        assert_eq!(
            changes,
            [[(2, 2, 110), (1, 1, 10)], [(2, 0, 110), (2, 0, 110)], [(0, 0, 0), (1, 1, 100)]]
        );
    }
}
