//! Reads the cluster and plans the moves.

use std::{
    collections::BTreeSet,
    io::{self, Write},
};

use common::{BrokerId, BrokerStatus, Partition, PartitionId, TopicName};
use explain::text;
use http_api::ClusterImage;
use kafka_client::{TopicPartition, disk_usage::partition_sizes};
use metadata_client::MetadataClient;
use metadata_core::balance::{self, BrokerCapacity, DrainError, PartitionSize, PlannedMove};
use serde::Serialize;

use super::{disks::DiskReader, racks::explain_racks};
use crate::{
    commands::{broker::cordon, name_of},
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, comma_separated, count, say},
};

/// The goal of the moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Goal<'a> {
    Drain(&'a [BrokerId]),
    /// Balance all brokers.
    Rebalance,
}

/// A topic and a partition.
pub(super) type PartitionKey = (TopicName, PartitionId);

/// A point-in-time view of the brokers and partitions.
pub(super) struct ClusterSnapshot {
    brokers: Vec<BrokerCapacity>,
    partitions: Vec<PartitionSize>,
    /// The partitions whose replicas are being moved.
    moving: BTreeSet<PartitionKey>,
    disks: DiskReader,
    image: ClusterImage,
}

impl ClusterSnapshot {
    /// Reads the metadata from the controller, and the disk usage from the brokers.
    pub(super) async fn read(client: &MetadataClient, connection: &ConnectionArgs) -> Result<Self, Failure> {
        let image = cordon::read_image(client).await?;
        let disks = DiskReader::new(&image.brokers, connection);
        let usage = disks.read().await?;
        let sizes = partition_sizes(&usage);
        let brokers = image.brokers.iter().map(|broker| {
            let disk = usage.get(&broker.broker_id);
            let is_online = broker.status == BrokerStatus::Online;
            if is_online && disk.is_none() {
                say!("broker {} does not report its disk usage and gets no replicas", broker.broker_id);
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
        let (mut partitions, mut moving) = (Vec::new(), BTreeSet::new());
        for topic in &image.topics {
            for partition in &topic.partitions {
                let (topic_name, id) = (topic.topic_name.clone(), partition.id);
                let bytes = sizes.get(&TopicPartition::new(topic_name.as_str(), id)).copied();
                if partition.reassignment.is_some() {
                    moving.insert((topic_name.clone(), id));
                }
                partitions.push(PartitionSize {
                    topic_name,
                    partition: id,
                    replicas: final_replicas(partition).to_vec(),
                    bytes: bytes.unwrap_or_default(),
                });
            }
        }
        Ok(Self { brokers, partitions, moving, disks, image })
    }

    /// Explains why a balanced cluster has brokers with different numbers of replicas.
    pub(super) fn explain_racks(&self) -> Option<String> {
        explain_racks(&self.brokers, &self.partitions)
    }

    /// The reader that fetched the disk usage.
    pub(super) fn disks(&self) -> &DiskReader {
        &self.disks
    }

    /// The metadata from which the snapshot was made.
    pub(super) fn image(&self) -> &ClusterImage {
        &self.image
    }

    /// Plans the moves for `goal`.
    ///
    /// # Errors
    /// Returns an error if a drained broker does not exist, or the other brokers cannot take its
    /// replicas.
    pub(super) fn plan(&self, goal: Goal<'_>) -> Result<MovePlan, Failure> {
        let moves = match goal {
            Goal::Rebalance => balance::rebalance(&self.brokers, &self.partitions),
            Goal::Drain(ids) => {
                cordon::check_registered(&self.image, ids)?;
                balance::drain(&self.brokers, &self.partitions, ids).map_err(|error| refusal(ids, &error))?
            }
        };
        let planned: BTreeSet<PartitionKey> =
            moves.iter().map(|it| (it.topic_name.clone(), it.partition)).collect();
        let in_progress = self.moving.difference(&planned).cloned().collect();
        Ok(MovePlan { bytes: total_bytes(&moves), moves, in_progress })
    }
}

/// The replicas that a partition will have once its current move completes.
fn final_replicas(partition: &Partition) -> &[BrokerId] {
    partition.reassignment.as_ref().map_or(&partition.replicas, |moving| &moving.target)
}

/// The number of bytes that these moves copy.
pub(super) fn total_bytes(moves: &[PlannedMove]) -> u64 {
    moves.iter().fold(0, |total, planned| total.saturating_add(planned.bytes))
}

fn refusal(ids: &[BrokerId], error: &DrainError) -> Failure {
    let next_step = match error {
        DrainError::TooFewBrokers { .. } => {
            "start another broker first, uncordon one, or use fewer replicas: \
             `dmq topic reassign TOPIC:PARTITION=IDS` sets the replicas of a partition"
        }
        DrainError::TooLittleSpace { .. } => "free some space or start another broker first",
    };
    let brokers = name_brokers(ids);
    Failure::failed(format!("{brokers} cannot be drained: {error}\n     {next_step}"))
}

/// Returns `broker 104` or `brokers 104, 105`.
pub(super) fn name_brokers(ids: &[BrokerId]) -> String {
    let names: Vec<String> = ids.iter().map(BrokerId::to_string).collect();
    format!("broker{} {}", if ids.len() == 1 { "" } else { "s" }, names.join(", "))
}

/// The moves to carry out.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct MovePlan {
    /// The planned moves, the most useful first.
    pub(super) moves: Vec<PlannedMove>,
    /// The number of bytes to copy.
    pub(super) bytes: u64,
    /// Other partitions whose replicas are already being moved.
    #[serde(skip)]
    pub(super) in_progress: BTreeSet<PartitionKey>,
}

impl MovePlan {
    /// Whether no replica has to move, and none is being moved.
    pub(super) fn is_empty(&self) -> bool {
        self.moves.is_empty() && self.in_progress.is_empty()
    }
}

impl Render for MovePlan {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.moves.is_empty() {
            return writeln!(out, "No replica has to move.");
        }
        let mut table = Table::new(["TOPIC", "PARTITION", "REPLICAS", "NEW REPLICAS", "TO COPY", "REASON"]);
        for planned in &self.moves {
            table.row([
                planned.topic_name.to_string(),
                planned.partition.to_string(),
                comma_separated(&planned.from),
                comma_separated(&planned.replicas),
                text::size(planned.bytes),
                name_of(&planned.reason),
            ]);
        }
        table.write(out)?;
        writeln!(out, "\n{}, {} to copy", count(self.moves.len(), "partition"), text::size(self.bytes))
    }
}
