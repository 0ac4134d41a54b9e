//! The topic of a benchmark and its records.

use std::collections::BTreeMap;

use common::PartitionId;
use drill::{DrillError, progress};
use kafka_client::{Cluster, ClusterError, ErrorCode, NewTopic, OffsetSpec, StartAt, TopicPartition};

/// The topic setting that controls how long a deleted topic can be restored, in ms.
const DELETION_RETENTION: &str = "deletion.retention.ms";

/// The topic setting that forbids the deletion of records.
const PROTECTION: &str = "deletion.protection";

/// Creates a topic that cannot be restored. Its deletion frees the disk space, and displaces no
/// other deleted topic.
pub async fn create_temporary_topic(cluster: &Cluster, mut topic: NewTopic) -> Result<(), ClusterError> {
    topic.configs.insert(DELETION_RETENTION.to_owned(), "0".to_owned());
    match cluster.create_topic(&topic).await {
        // Apache Kafka does not support the setting.
        Err(ClusterError::Refused { code: ErrorCode::INVALID_CONFIG, .. }) => {
            topic.configs.remove(DELETION_RETENTION);
            cluster.create_topic(&topic).await
        }
        created => created,
    }
}

/// The topic of a benchmark.
#[derive(Debug, Clone)]
pub struct TopicOptions {
    /// The topic's name, or `None` for a temporary topic. The topic is created if it does not
    /// exist.
    pub name: Option<String>,
    /// Partitions of a new topic.
    pub partitions: i32,
    /// Replicas per partition of a new topic.
    pub replication_factor: i16,
    /// Settings of a new topic, by their Kafka names.
    pub configs: BTreeMap<String, String>,
}

/// A topic that is ready for a benchmark.
pub(super) struct BenchTopic {
    pub(super) name: String,
    partitions: Vec<PartitionId>,
    replicas: usize,
    is_temporary: bool,
}

impl TopicOptions {
    /// Creates the topic if necessary, and waits until all partitions have leaders.
    pub(super) async fn prepare(&self, cluster: &Cluster) -> Result<BenchTopic, DrillError> {
        let name = self.name.clone().unwrap_or_else(|| format!("bench-{}", uuid::Uuid::new_v4().simple()));
        let new_topic = NewTopic {
            name: name.clone(),
            partitions: Some(self.partitions),
            replication_factor: Some(self.replication_factor),
            configs: self.configs.clone(),
        };
        let created = match self.name {
            Some(_) => cluster.create_topic(&new_topic).await,
            None => create_temporary_topic(cluster, new_topic).await,
        };
        match created {
            Ok(()) => progress!("created topic `{name}`"),
            Err(ClusterError::Refused { code: ErrorCode::TOPIC_ALREADY_EXISTS, .. }) => {}
            Err(error) => return Err(error.into()),
        }
        let topic = cluster.topic(&name).await?;
        let partitions: Vec<PartitionId> = topic.partition_ids().collect();
        for partition in &partitions {
            cluster.await_leader(&name, *partition).await?;
        }
        let replicas = topic.partitions.first().map_or(0, |partition| partition.replicas.len());
        Ok(BenchTopic { name, partitions, replicas, is_temporary: self.name.is_none() })
    }
}

impl BenchTopic {
    /// Refuses a topic that applications may use. Their consumers would receive the load, and
    /// retention by size would delete their records. With `append`, the topic may have records.
    pub(super) async fn check_writable(&self, cluster: &Cluster, append: bool) -> Result<(), DrillError> {
        if self.is_temporary {
            return Ok(());
        }
        let is_protected = match cluster.topic_configs(&self.name).await {
            Ok(configs) => {
                let effective = configs.values.get(PROTECTION).and_then(|values| values.first());
                effective.is_some_and(|it| it.value.trim().eq_ignore_ascii_case("true"))
            }
            // A producer does not need the permission to read settings.
            Err(
                ClusterError::Refused { code: ErrorCode::TOPIC_AUTHORIZATION_FAILED, .. }
                | ClusterError::Topic { code: ErrorCode::TOPIC_AUTHORIZATION_FAILED, .. },
            ) => false,
            Err(error) => return Err(error.into()),
        };
        let name = &self.name;
        if is_protected {
            return Err(DrillError::usage(format!(
                "topic `{name}` has `{PROTECTION}=true`; omit --topic to use a temporary topic"
            )));
        }
        let all = |spec| self.partitions.iter().map(move |id| (TopicPartition::new(name, *id), spec));
        if !append
            && cluster.offsets(all(OffsetSpec::Earliest)).await?
                != cluster.offsets(all(OffsetSpec::Latest)).await?
        {
            return Err(DrillError::usage(format!(
                "topic `{name}` has records, which its retention can delete if the benchmark adds more; omit \
                 --topic to use a temporary topic, or add --append"
            )));
        }
        Ok(())
    }

    /// All partitions, each with the same start position.
    pub(super) fn all_partitions(&self, start: OffsetSpec) -> Vec<(TopicPartition, StartAt)> {
        let partition = |id: &PartitionId| (TopicPartition::new(&self.name, *id), StartAt::Listed(start));
        self.partitions.iter().map(partition).collect()
    }

    pub(super) fn describe(&self) -> String {
        format!("topic {}, {} partitions, replication {}", self.name, self.partitions.len(), self.replicas)
    }

    /// Deletes the topic if it was created for this run only.
    pub(super) async fn delete_if_temporary(self, cluster: &Cluster) {
        if self.is_temporary
            && let Err(error) = cluster.delete_topic(&self.name).await
        {
            progress!("{error}");
        }
    }
}

/// Generates values of random letters and digits. No codec compresses them below 6 bits per byte.
/// Each record gets a different slice of the same bytes.
pub(super) struct Payload {
    bytes: Vec<u8>,
    size: usize,
}

impl Payload {
    pub(super) fn new(size: usize) -> Self {
        const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
        let mut state = 0x9e37_79b9_7f4a_7c15_u64;
        let bytes = (0..size + (64 << 10)).filter_map(|_| {
            // Marsaglia's xorshift returns the same bytes in every run.
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            LETTERS.get((state >> 58) as usize).copied()
        });
        Self { bytes: bytes.collect(), size }
    }

    /// Size of each value.
    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// The value of the record with this number.
    pub(super) fn value(&self, number: u64) -> &[u8] {
        let start = (number as usize).wrapping_mul(61) % (self.bytes.len() - self.size).max(1);
        self.bytes.get(start..start + self.size).unwrap_or_default()
    }
}
