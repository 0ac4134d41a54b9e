//! Every topic setting. The descriptions summarize Kafka's topic config documentation.

use crate::{
    Setting, SettingKey, ValueKind,
    setting::UpdateMode::{self, ClusterWide, PerBroker},
    setting_key::{SettingValue, holds_all},
};

const fn int(min: i32, max: i32) -> ValueKind {
    ValueKind::Int { min, max }
}

const fn long(min: i64) -> ValueKind {
    ValueKind::Long { min, max: i64::MAX }
}

/// A setting for a feature that is not implemented. It accepts only the value that describes the
/// actual behavior.
const fn fixed(value: &'static str, why: &'static str) -> ValueKind {
    ValueKind::Fixed { value, why }
}

const LONG_MAX: &str = "9223372036854775807";

const STRATEGIES: ValueKind = ValueKind::OneOf(&[
    "TopicNameStrategy",
    "RecordNameStrategy",
    "TopicRecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicNameStrategy",
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
]);

/// Declares topic settings: name, key, type, allowed values, default, description.
macro_rules! settings {
    ($($name:literal $key:ident: $type:ty = $kind:expr, $default:expr, $doc:literal;)*) => {
        $(
            #[doc = concat!("`", $name, "`: ", $doc)]
            pub(super) const $key: SettingKey<$type> =
                SettingKey::new(Setting { name: $name, kind: $kind, default: $default, doc: $doc });
            const _: () = assert!(holds_all(<$type as SettingValue>::RANGE, &$kind), $name);
        )*

        /// Every topic setting, sorted by name.
        pub const SETTINGS: &[Setting] = &[$($key.setting),*];
    };
}

settings! {
    "cleanup.policy" CLEANUP_POLICY: String = ValueKind::ListOf(&["delete", "compact"]), "delete",
        "Treatment of old segments: `delete` removes them by age and size, `compact` keeps the newest \
         record of each key. If empty, everything is kept.";
    "compression.gzip.level" COMPRESSION_GZIP_LEVEL: &'static str =
        ValueKind::OneOf(&["-1", "1", "2", "3", "4", "5", "6", "7", "8", "9"]), "-1",
        "Compression level for gzip. -1 selects the codec's default.";
    "compression.lz4.level" COMPRESSION_LZ4_LEVEL: String =
        fixed("9", "the encoder has a single, fast level"), "9",
        "Compression level for lz4.";
    "compression.type" COMPRESSION_TYPE: &'static str =
        ValueKind::OneOf(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]), "producer",
        "Codec of stored batches. `producer` stores each batch as it was sent.";
    "compression.zstd.level" COMPRESSION_ZSTD_LEVEL: i32 = int(-131_072, 22), "3",
        "Compression level for zstd.";
    "confluent.key.schema.validation" KEY_SCHEMA_VALIDATION: bool = ValueKind::Boolean,
        "false",
        "Reject records whose key has no schema in the registry. See `schema.validation.mode`.";
    "confluent.key.subject.name.strategy" KEY_SUBJECT_NAME_STRATEGY: &'static str = STRATEGIES,
        "TopicNameStrategy",
        "Subject that must have the schema of a key: `TOPIC-key`, the record's name, or `TOPIC-NAME`.";
    "confluent.value.schema.validation" VALUE_SCHEMA_VALIDATION: bool = ValueKind::Boolean,
        "false",
        "Reject records whose value has no schema in the registry. See `schema.validation.mode`.";
    "confluent.value.subject.name.strategy" VALUE_SUBJECT_NAME_STRATEGY: &'static str = STRATEGIES,
        "TopicNameStrategy",
        "Subject that must have the schema of a value: `TOPIC-value`, the record's name, or `TOPIC-NAME`.";
    "delete.retention.ms" DELETE_RETENTION_MS: i64 = long(0), "86400000",
        "Time that tombstones remain readable in a compacted topic, in ms.";
    "deletion.protection" DELETION_PROTECTION: bool = ValueKind::Boolean, "false",
        "Refuse to delete the topic or its records, and to shorten its retention (not in Kafka).";
    "deletion.retention.ms" DELETION_RETENTION_MS: i64 = long(0), "86400000",
        "Time for which a deleted topic can be restored, in ms (not in Kafka). Its records use disk space \
         until then. 0 deletes them at once.";
    "errors.deadletterqueue.group.enable" ERRORS_DEADLETTERQUEUE_GROUP_ENABLE: bool =
        ValueKind::Boolean, "false",
        "Allow share groups to write their dead letters to the topic (KIP-1191). It is never \
         compacted, and has no limits for retention and size unless it sets them itself.";
    "file.delete.delay.ms" FILE_DELETE_DELAY_MS: i64 = long(0), "0",
        "Time until the files of a deleted segment are removed from disk, in ms (60000 in Kafka). \
         Applies to segments deleted by age, by size or by DeleteRecords.";
    "flush.messages" FLUSH_MESSAGES: i64 = long(1), LONG_MAX,
        "Sync the log after this number of records.";
    "flush.ms" FLUSH_MS: i64 = long(0), LONG_MAX,
        "Sync the log after this time, in ms.";
    "flush.policy" FLUSH_POLICY: &'static str = ValueKind::OneOf(&["ack", "interval", "os"]), "ack",
        "Time at which records are synced to disk. `ack`: before they are acknowledged. `os`: when a \
         segment is full or a few MiB are waiting. `interval`: like `os`, and also as `flush.ms` and \
         `flush.messages` require.";
    "follower.replication.throttled.replicas" FOLLOWER_REPLICATION_THROTTLED_REPLICAS: String =
        ValueKind::ThrottledReplicas, "",
        "Replicas whose replication is throttled on the follower.";
    "index.interval.bytes" INDEX_INTERVAL_BYTES: i64 =
        ValueKind::AlwaysMet { max: i32::MAX as i64, why: "every batch has an index entry" }, "4096",
        "Maximum number of log bytes between two entries of the offset index, except for larger batches.";
    "leader.replication.throttled.replicas" LEADER_REPLICATION_THROTTLED_REPLICAS: String =
        ValueKind::ThrottledReplicas, "",
        "Replicas whose replication is throttled on the leader.";
    "local.retention.bytes" LOCAL_RETENTION_BYTES: i64 = long(-2), "-2",
        "Tiered storage: delete copied segments from local disks while a partition uses more than this \
         there. -2 uses `retention.bytes`.";
    "local.retention.ms" LOCAL_RETENTION_MS: i64 = long(-2), "-2",
        "Tiered storage: delete copied segments from local disks when they are older than this, in ms. \
         -2 uses `retention.ms`.";
    "max.compaction.lag.ms" MAX_COMPACTION_LAG_MS: i64 = long(1), LONG_MAX,
        "Maximum time that a record can remain ineligible for compaction, in ms.";
    "max.decompressed.message.bytes" MAX_DECOMPRESSED_MESSAGE_BYTES: u32 = int(1, 2_147_483_639), "2147483639",
        "Maximum size of one record of a compressed batch after decompression, in bytes.";
    "max.message.bytes" MAX_MESSAGE_BYTES: u32 = int(0, i32::MAX), "1048588",
        "Maximum size of a record batch, in bytes. Batches above 100 MiB are always refused.";
    "message.timestamp.after.max.ms" MESSAGE_TIMESTAMP_AFTER_MAX_MS: i64 = long(0), "3600000",
        "Maximum time by which a record's timestamp may be ahead of the broker's clock, in ms (KIP-937).";
    "message.timestamp.before.max.ms" MESSAGE_TIMESTAMP_BEFORE_MAX_MS: i64 = long(0), LONG_MAX,
        "Maximum time by which a record's timestamp may be behind the broker's clock, in ms (KIP-937).";
    "message.timestamp.type" MESSAGE_TIMESTAMP_TYPE: &'static str =
        ValueKind::OneOf(&["CreateTime", "LogAppendTime"]), "CreateTime",
        "Source of the timestamps of records: the producer (`CreateTime`) or the broker (`LogAppendTime`).";
    "min.cleanable.dirty.ratio" MIN_CLEANABLE_DIRTY_RATIO: f64 =
        ValueKind::Double { min: 0.0, max: 1.0 }, "0.5",
        "Compact a log when this fraction of it has not been compacted yet.";
    "min.compaction.lag.ms" MIN_COMPACTION_LAG_MS: i64 = long(0), "0",
        "Minimum time that a record remains ineligible for compaction, in ms.";
    "min.insync.replicas" MIN_INSYNC_REPLICAS: usize = int(1, i32::MAX), "2",
        "Number of in-sync replicas that `acks=all` requires (1 in Kafka). The default is limited to the \
         replication factor.";
    "preallocate" PREALLOCATE: String = fixed("false", "files grow as records are appended"), "false",
        "Allocate the full size of a segment when it is created.";
    "read.only" READ_ONLY: bool = ValueKind::Boolean, "false",
        "Reject records from producers, and suspend deletion by age and size (not in Kafka). \
         `dmq backup restore` sets it until the topic is complete, and `dmq mirror` until it is promoted.";
    "record.validation.enable" RECORD_VALIDATION_ENABLE: bool = ValueKind::Boolean, "true",
        "Check the format and the offset of each record that a producer sends, as Kafka always does. `false` \
         saves the decompression, unless another setting needs it. A malformed batch can then make consumers \
         stop or skip records.";
    "remote.copy.lag.bytes" REMOTE_COPY_LAG_BYTES: i64 = long(-1), "268435456",
        "Tiered storage: copy records as soon as this many bytes of a partition are not copied (-1 in \
         Kafka). -1 waits until `local.retention.bytes` could delete them.";
    "remote.copy.lag.ms" REMOTE_COPY_LAG_MS: i64 = long(-1), "-1",
        "Tiered storage: copy segments as soon as they are older than this, in ms (0 in Kafka). -1 waits \
         until `local.retention.ms` could delete them.";
    "remote.log.copy.disable" REMOTE_LOG_COPY_DISABLE: bool = ValueKind::Boolean, "false",
        "Tiered storage: stop copying segments. Copied segments can still be read.";
    "remote.log.delete.on.disable" REMOTE_LOG_DELETE_ON_DISABLE: bool = ValueKind::Boolean, "false",
        "Tiered storage: delete the copied segments when tiered storage is disabled. Required to disable it.";
    "remote.storage.enable" REMOTE_STORAGE_ENABLE: bool = ValueKind::Boolean, "false",
        "Tiered storage: copy segments to the object store at `remote.storage.url`. Not supported for \
         compacted topics.";
    "retention.bytes" RETENTION_BYTES: i64 = long(-1), "-1",
        "Delete old segments while a partition is larger than this. -1 disables the limit.";
    "retention.ms" RETENTION_MS: i64 = long(-1), "604800000",
        "Delete segments that are older than this, in ms. -1 keeps them forever.";
    "schema.validation.mode" SCHEMA_VALIDATION_MODE: &'static str =
        ValueKind::OneOf(&["id", "payload", "report"]), "id",
        "Extent of schema validation (not in Kafka). `id` checks the schema id, `payload` also the data. \
         `report` checks both, but only counts and logs invalid records.";
    "segment.bytes" SEGMENT_BYTES: u32 = int(14, i32::MAX), "1073741824",
        "Size at which a new segment is started, in bytes.";
    "segment.index.bytes" SEGMENT_INDEX_BYTES: u32 = int(4, i32::MAX), "10485760",
        "Size of the offset index at which a new segment is started, in bytes.";
    "segment.jitter.ms" SEGMENT_JITTER_MS: i64 = long(0), "0",
        "Maximum random time that is subtracted from `segment.ms`, in ms.";
    "segment.ms" SEGMENT_MS: i64 = long(1), "604800000",
        "Age at which a new segment is started, in ms.";
    "unclean.leader.election.enable" UNCLEAN_LEADER_ELECTION_ENABLE: bool = ValueKind::Boolean, "false",
        "Elect a replica that may lack acknowledged records if no other replica can lead. Records may be \
         lost.";
}

/// Broker settings that provide defaults for topic settings. Each entry is the broker setting name,
/// the topic setting name and the update mode.
///
/// Settings that determine which replica can lead, or what an acknowledgement guarantees, are the
/// same for all brokers.
pub(crate) const TOPIC_DEFAULTS: &[(&str, &str, UpdateMode)] = &[
    ("compression.gzip.level", "compression.gzip.level", PerBroker),
    ("compression.type", "compression.type", PerBroker),
    ("compression.zstd.level", "compression.zstd.level", PerBroker),
    ("log.cleaner.delete.retention.ms", "delete.retention.ms", PerBroker),
    ("log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms", PerBroker),
    ("log.cleaner.min.cleanable.ratio", "min.cleanable.dirty.ratio", PerBroker),
    ("log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms", PerBroker),
    ("log.cleanup.policy", "cleanup.policy", PerBroker),
    ("log.deletion.retention.ms", "deletion.retention.ms", ClusterWide),
    ("log.flush.interval.messages", "flush.messages", PerBroker),
    ("log.flush.interval.ms", "flush.ms", PerBroker),
    ("log.flush.policy", "flush.policy", ClusterWide),
    ("log.index.size.max.bytes", "segment.index.bytes", PerBroker),
    ("log.local.retention.bytes", "local.retention.bytes", PerBroker),
    ("log.local.retention.ms", "local.retention.ms", PerBroker),
    ("log.message.timestamp.after.max.ms", "message.timestamp.after.max.ms", PerBroker),
    ("log.message.timestamp.before.max.ms", "message.timestamp.before.max.ms", PerBroker),
    ("log.message.timestamp.type", "message.timestamp.type", PerBroker),
    ("log.record.validation.enable", "record.validation.enable", PerBroker),
    ("log.remote.copy.lag.bytes", "remote.copy.lag.bytes", PerBroker),
    ("log.remote.copy.lag.ms", "remote.copy.lag.ms", PerBroker),
    ("log.remote.storage.enable", "remote.storage.enable", ClusterWide),
    ("log.retention.bytes", "retention.bytes", PerBroker),
    ("log.retention.ms", "retention.ms", PerBroker),
    ("log.roll.jitter.ms", "segment.jitter.ms", PerBroker),
    ("log.roll.ms", "segment.ms", PerBroker),
    ("log.segment.bytes", "segment.bytes", PerBroker),
    ("log.segment.delete.delay.ms", "file.delete.delay.ms", PerBroker),
    ("max.decompressed.message.bytes", "max.decompressed.message.bytes", PerBroker),
    ("message.max.bytes", "max.message.bytes", PerBroker),
    ("min.insync.replicas", "min.insync.replicas", ClusterWide),
    ("unclean.leader.election.enable", "unclean.leader.election.enable", ClusterWide),
];
