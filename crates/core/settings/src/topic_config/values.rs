//! [`TopicConfig`]: the settings of a topic as typed values. It has one field for each setting that
//! has an effect.

use std::collections::BTreeSet;

use common::{BrokerId, CollectTree, MinInsyncReplicas, PartitionId, Topic};

use super::{BATCH_BYTES_MAX, DEAD_LETTER_DEFAULTS, SchemaValidation, declarations::*, reader::ConfigReader};
use crate::Configs;

/// The effective settings of a topic: its own values, and the defaults where it has none.
///
/// It is created when the topic changes, not for each request. A value that this build cannot parse
/// is treated as not set. Times are in ms and sizes in bytes. `i64::MAX` means "never" where it
/// does in Kafka.
#[derive(Debug, Clone, PartialEq)]
pub struct TopicConfig {
    /// `cleanup.policy`.
    pub cleanup_policy: CleanupPolicy,
    /// Whether the broker setting `log.cleanup.paused` applies. No setting removes records then.
    pub is_cleanup_paused: bool,
    /// `compression.type`, with the level from `compression.<codec>.level`.
    pub compression: Compression,
    /// `delete.retention.ms`.
    pub delete_retention_ms: i64,
    /// `deletion.protection`.
    pub deletion_protection: bool,
    /// `deletion.retention.ms`. Only the controllers use it.
    pub deletion_retention_ms: i64,
    /// `errors.deadletterqueue.group.enable`.
    pub accepts_dead_letters: bool,
    /// `file.delete.delay.ms`.
    pub file_delete_delay_ms: i64,
    /// `flush.messages`.
    pub flush_messages: i64,
    /// `flush.ms`.
    pub flush_ms: i64,
    /// `flush.policy`.
    pub flush_policy: FlushPolicy,
    /// `follower.replication.throttled.replicas`.
    pub follower_throttled_replicas: ThrottledReplicas,
    /// `leader.replication.throttled.replicas`.
    pub leader_throttled_replicas: ThrottledReplicas,
    /// `local.retention.bytes`, or `retention.bytes` if that is lower. `None` is unlimited.
    pub local_retention_bytes: Option<u64>,
    /// `local.retention.ms`, or `retention.ms` if that is lower. `None` means forever.
    pub local_retention_ms: Option<i64>,
    /// `max.compaction.lag.ms`.
    pub max_compaction_lag_ms: i64,
    /// `max.decompressed.message.bytes`. `None` for the default, which no record reaches.
    pub max_decompressed_message_bytes: Option<u32>,
    /// `max.message.bytes`, at most [`BATCH_BYTES_MAX`].
    pub max_message_bytes: u32,
    /// `message.timestamp.after.max.ms`.
    pub message_timestamp_after_max_ms: i64,
    /// `message.timestamp.before.max.ms`.
    pub message_timestamp_before_max_ms: i64,
    /// `message.timestamp.type`.
    pub message_timestamp_type: TimestampType,
    /// `min.cleanable.dirty.ratio`, 0 to 1.
    pub min_cleanable_dirty_ratio: f64,
    /// `min.compaction.lag.ms`.
    pub min_compaction_lag_ms: i64,
    /// `min.insync.replicas`. See [`TopicConfig::min_insync_replicas`] and
    /// [`Partition::min_isr`](common::Partition::min_isr).
    pub min_insync: MinInsyncReplicas,
    /// `read.only`.
    pub read_only: bool,
    /// `record.validation.enable`.
    pub validates_records: bool,
    /// `remote.copy.lag.bytes`. `None` delays the copy until the local retention limit is reached.
    pub remote_copy_lag_bytes: Option<u64>,
    /// `remote.copy.lag.ms`. `None` delays the copy until the local retention limit is reached.
    pub remote_copy_lag_ms: Option<i64>,
    /// `remote.log.copy.disable`.
    pub remote_log_copy_disable: bool,
    /// `remote.log.delete.on.disable`. Required to disable `remote.storage.enable`.
    pub remote_log_delete_on_disable: bool,
    /// `remote.storage.enable`.
    pub remote_storage_enable: bool,
    /// `retention.bytes`. `None` is unlimited.
    pub retention_bytes: Option<u64>,
    /// `retention.ms`. `None` means forever.
    pub retention_ms: Option<i64>,
    /// `schema.validation.mode` and the four settings that begin with `confluent.`.
    pub schema_validation: SchemaValidation,
    /// `segment.bytes`.
    pub segment_bytes: u32,
    /// `segment.index.bytes`.
    pub segment_index_bytes: u32,
    /// `segment.jitter.ms`.
    pub segment_jitter_ms: i64,
    /// `segment.ms`.
    pub segment_ms: i64,
    /// `unclean.leader.election.enable`. Only the controllers use it.
    pub unclean_leader_election_enable: bool,
}

/// How old segments are cleaned up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// Delete them by age and size.
    pub delete: bool,
    /// Compact them by key.
    pub compact: bool,
}

/// When records are synced to disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlushPolicy {
    /// Before they are acknowledged.
    Ack,
    /// As `flush.ms` and `flush.messages` require, and whenever [`FlushPolicy::Os`] does.
    Interval,
    /// When a segment is full or a few MiB are unsynced.
    Os,
}

/// The compression of stored batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compression {
    /// As the producer sent them.
    Producer,
    /// None.
    Uncompressed,
    Gzip {
        /// 1 to 9, or -1 for the codec's default.
        level: i32,
    },
    /// Snappy, which has no levels.
    Snappy,
    /// LZ4, whose encoder has no levels.
    Lz4,
    Zstd {
        /// -131072 to 22.
        level: i32,
    },
}

/// The source of record timestamps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer.
    CreateTime,
    /// The broker, when it appends a batch.
    LogAppendTime,
}

/// The replicas of a topic whose replication is throttled, either on the leader or on the follower.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ThrottledReplicas {
    /// All of them.
    All,
    /// These replicas. The set may be empty.
    Listed(BTreeSet<(PartitionId, BrokerId)>),
}

impl ThrottledReplicas {
    /// Whether the replica of `partition` on `broker` is throttled.
    pub fn contains(&self, partition: PartitionId, broker: BrokerId) -> bool {
        match self {
            Self::All => true,
            Self::Listed(replicas) => replicas.contains(&(partition, broker)),
        }
    }
}

impl Default for TopicConfig {
    /// Returns the settings of a topic without overrides.
    fn default() -> Self {
        Self::new(&Configs::new())
    }
}

impl TopicConfig {
    /// Returns the effective settings of `topic`. `defaults` are the values that it inherits from
    /// [broker settings](crate::broker_config::topic_defaults).
    pub fn of(topic: &Topic, defaults: &Configs) -> Self {
        let has_dead_letters = ConfigReader(&topic.configs).get(ERRORS_DEADLETTERQUEUE_GROUP_ENABLE);
        let mut config = if defaults.is_empty() && !has_dead_letters {
            Self::new(&topic.configs)
        } else {
            let mut configs = defaults.clone();
            if has_dead_letters {
                configs.extend(DEAD_LETTER_DEFAULTS.map(|(name, value)| (name.to_owned(), value.to_owned())));
            }
            configs.extend(topic.configs.iter().map(|(name, value)| (name.clone(), value.clone())));
            Self::new(&configs)
        };
        // Dead letters with the same key must not replace each other, and some have no key.
        config.cleanup_policy.compact &= !has_dead_letters;
        if has_dead_letters {
            // A conversion has a lower size limit than the topic that accepted the record.
            config.compression = Compression::Producer;
        }
        // Coordinators need the whole log of an internal topic on the local disk.
        config.remote_storage_enable &= !topic.topic_name.is_internal();
        config
    }

    /// Whether the topic takes a setting from the defaults of the cluster if it has no own value.
    pub fn inherits(&self, name: &str) -> bool {
        !self.accepts_dead_letters || DEAD_LETTER_DEFAULTS.iter().all(|(own, _)| *own != name)
    }

    /// Parses `configs`, which have been [validated](super::validate).
    pub fn new(configs: &Configs) -> Self {
        let reader = ConfigReader(configs);
        let retention_bytes = u64::try_from(reader.get(RETENTION_BYTES)).ok();
        let retention_ms = Some(reader.get(RETENTION_MS)).filter(|ms| *ms >= 0);
        let local_bytes = u64::try_from(reader.get(LOCAL_RETENTION_BYTES)).ok();
        let local_ms = Some(reader.get(LOCAL_RETENTION_MS)).filter(|ms| *ms >= 0);
        Self {
            cleanup_policy: reader.cleanup_policy(),
            compression: reader.compression(),
            delete_retention_ms: reader.get(DELETE_RETENTION_MS),
            is_cleanup_paused: false,
            deletion_protection: reader.get(DELETION_PROTECTION),
            deletion_retention_ms: reader.get(DELETION_RETENTION_MS),
            accepts_dead_letters: reader.get(ERRORS_DEADLETTERQUEUE_GROUP_ENABLE),
            file_delete_delay_ms: reader.get(FILE_DELETE_DELAY_MS),
            flush_messages: reader.get(FLUSH_MESSAGES),
            flush_ms: reader.get(FLUSH_MS),
            flush_policy: match reader.get(FLUSH_POLICY) {
                "interval" => FlushPolicy::Interval,
                "os" => FlushPolicy::Os,
                _ => FlushPolicy::Ack,
            },
            follower_throttled_replicas: parse_throttled(
                &reader.get(FOLLOWER_REPLICATION_THROTTLED_REPLICAS),
            ),
            leader_throttled_replicas: parse_throttled(&reader.get(LEADER_REPLICATION_THROTTLED_REPLICAS)),
            local_retention_bytes: local_bytes.into_iter().chain(retention_bytes).min(),
            local_retention_ms: local_ms.into_iter().chain(retention_ms).min(),
            max_compaction_lag_ms: reader.get(MAX_COMPACTION_LAG_MS),
            max_decompressed_message_bytes: Some(reader.get(MAX_DECOMPRESSED_MESSAGE_BYTES))
                .filter(|bytes| *bytes < MAX_DECOMPRESSED_MESSAGE_BYTES.read(None)),
            max_message_bytes: reader.get(MAX_MESSAGE_BYTES).min(BATCH_BYTES_MAX),
            message_timestamp_after_max_ms: reader.get(MESSAGE_TIMESTAMP_AFTER_MAX_MS),
            message_timestamp_before_max_ms: reader.get(MESSAGE_TIMESTAMP_BEFORE_MAX_MS),
            message_timestamp_type: match reader.get(MESSAGE_TIMESTAMP_TYPE) {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            min_cleanable_dirty_ratio: reader.get(MIN_CLEANABLE_DIRTY_RATIO),
            min_compaction_lag_ms: reader.get(MIN_COMPACTION_LAG_MS),
            min_insync: min_insync_replicas(configs),
            read_only: reader.get(READ_ONLY),
            validates_records: reader.get(RECORD_VALIDATION_ENABLE),
            remote_copy_lag_bytes: u64::try_from(reader.get(REMOTE_COPY_LAG_BYTES)).ok(),
            remote_copy_lag_ms: Some(reader.get(REMOTE_COPY_LAG_MS)).filter(|ms| *ms >= 0),
            remote_log_copy_disable: reader.get(REMOTE_LOG_COPY_DISABLE),
            remote_log_delete_on_disable: reader.get(REMOTE_LOG_DELETE_ON_DISABLE),
            remote_storage_enable: reader.get(REMOTE_STORAGE_ENABLE),
            retention_bytes,
            retention_ms,
            schema_validation: SchemaValidation::new(configs),
            segment_bytes: reader.get(SEGMENT_BYTES),
            segment_index_bytes: reader.get(SEGMENT_INDEX_BYTES),
            segment_jitter_ms: reader.get(SEGMENT_JITTER_MS),
            segment_ms: reader.get(SEGMENT_MS),
            unclean_leader_election_enable: unclean_leader_election_enable(configs),
        }
    }

    /// Returns the number of in-sync replicas that `acks=all` requires in a partition with this
    /// number of [settled replicas](common::Partition::settled_replicas).
    pub fn min_insync_replicas(&self, replicas: usize) -> usize {
        self.min_insync.needed(replicas)
    }
}

/// Reads `min.insync.replicas` from the settings of a topic.
pub fn min_insync_replicas(configs: &Configs) -> MinInsyncReplicas {
    let is_set = configs.contains_key(MIN_INSYNC_REPLICAS.name());
    MinInsyncReplicas(is_set.then(|| ConfigReader(configs).get(MIN_INSYNC_REPLICAS)))
}

/// Reads `unclean.leader.election.enable` from the settings of a topic: whether a replica that may
/// lack acknowledged records may become leader if no other replica can.
pub fn unclean_leader_election_enable(configs: &Configs) -> bool {
    ConfigReader(configs).get(UNCLEAN_LEADER_ELECTION_ENABLE)
}

impl ConfigReader<'_> {
    fn cleanup_policy(&self) -> CleanupPolicy {
        let policies = self.get(CLEANUP_POLICY);
        let has = |word| policies.split(',').any(|policy| policy.trim() == word);
        CleanupPolicy { delete: has("delete"), compact: has("compact") }
    }

    fn compression(&self) -> Compression {
        match self.get(COMPRESSION_TYPE) {
            "uncompressed" => Compression::Uncompressed,
            // All allowed values of this setting are numbers.
            "gzip" => Compression::Gzip { level: self.get(COMPRESSION_GZIP_LEVEL).parse().unwrap_or(-1) },
            "snappy" => Compression::Snappy,
            "lz4" => Compression::Lz4,
            "zstd" => Compression::Zstd { level: self.get(COMPRESSION_ZSTD_LEVEL) },
            _ => Compression::Producer,
        }
    }
}

fn parse_throttled(list: &str) -> ThrottledReplicas {
    let replica = |text: &str| {
        let (partition, broker) = text.trim().split_once(':')?;
        Some((PartitionId(partition.parse().ok()?), BrokerId(broker.parse().ok()?)))
    };
    match list {
        "*" => ThrottledReplicas::All,
        list => ThrottledReplicas::Listed(list.split(',').filter_map(replica).collect_tree()),
    }
}
