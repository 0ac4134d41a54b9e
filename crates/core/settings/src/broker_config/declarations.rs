//! Every broker setting. The descriptions summarize Kafka's broker config documentation.

use std::time::Duration;

use super::UpdateMode::{self, ClusterWide, PerBroker, ReadOnly, SingleBroker};
use crate::{
    RateLimit, Setting, SettingKey, TimeLimit, ValueKind,
    setting_key::{SettingValue, holds_all},
};

const fn int(min: i32) -> ValueKind {
    ValueKind::Int { min, max: i32::MAX }
}

const fn long(min: i64) -> ValueKind {
    ValueKind::Long { min, max: i64::MAX }
}

const ASSIGNMENT_INTERVAL: ValueKind =
    ValueKind::AlwaysMet { max: i32::MAX as i64, why: "assignments are computed at once" };

const WARMUP_REPLICAS: ValueKind =
    ValueKind::AlwaysMet { max: i32::MAX as i64, why: "no warm-up tasks are assigned" };

const STREAMS_ASSIGNORS: ValueKind = ValueKind::OneOf(&["sticky"]);

const LONG_MAX: &str = "9223372036854775807";

/// Declares settings that only brokers have: update mode, name, key, type, allowed values, default,
/// description.
macro_rules! settings {
    ($($mode:ident $name:literal $key:ident: $type:ty = $kind:expr, $default:expr, $doc:literal;)*) => {
        $(
            #[doc = concat!("`", $name, "`: ", $doc)]
            pub const $key: SettingKey<$type> =
                SettingKey::new(Setting { name: $name, kind: $kind, default: $default, doc: $doc });
            const _: () = assert!(holds_all(<$type as SettingValue>::RANGE, &$kind), $name);
        )*

        /// Settings that only brokers have.
        pub(super) const BROKER_ONLY: &[(UpdateMode, Setting)] = &[$(($mode, $key.setting)),*];
    };
}

settings! {
    ClusterWide "auto.balance.enable" AUTO_BALANCE_ENABLE: bool = ValueKind::Boolean, "false",
        "Move replicas automatically when the load of the brokers becomes uneven.";
    PerBroker "auto.balance.max.bytes.per.second" AUTO_BALANCE_MAX_BYTES_PER_SECOND: RateLimit =
        long(0), "52428800",
        "Maximum bytes per second that `auto.balance.enable` copies to this broker.";
    PerBroker "auto.create.topics.enable" AUTO_CREATE_TOPICS_ENABLE: bool = ValueKind::Boolean, "true",
        "Create a missing topic when a client first requests it.";
    ClusterWide "broker.demotion" BROKER_DEMOTION: &'static str =
        ValueKind::OneOf(&["on", "report", "off"]), "on",
        "Whether a broker with a slow disk, link or process gives up its leaders and leaves the ISRs (not \
         in Kafka). `report` only names such a broker.";
    ClusterWide "clock.jump.pause.ms" CLOCK_JUMP_PAUSE_MS: Duration = long(0), "3600000",
        "Time for which nothing is deleted by age after the clocks have jumped, or after a broker was down \
         for more than an hour (not in Kafka). 0 accepts the new time at once.";
    ReadOnly "connections.max.idle.ms" CONNECTIONS_MAX_IDLE_MS: TimeLimit = long(-1), "600000",
        "Close connections that have been idle for longer than this. -1 means never.";
    ReadOnly "connections.max.reauth.ms" CONNECTIONS_MAX_REAUTH_MS: Duration = long(0), "0",
        "Time after which a client must log in again on its connection. 0 means never.";
    SingleBroker "cordoned.log.dirs" CORDONED_LOG_DIRS: String = ValueKind::ListOf(&["*"]), "",
        "`*` cordons the broker: it keeps its replicas, but gets no new ones. Unlike in Kafka, single \
         directories cannot be cordoned.";
    PerBroker "default.replication.factor" DEFAULT_REPLICATION_FACTOR: i32 = int(1), "3",
        "Default number of replicas for new topics (1 in Kafka). Limited to the number of brokers.";
    ClusterWide "errors.deadletterqueue.auto.create.topics.enable"
        ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE: bool = ValueKind::Boolean, "true",
        "Create a missing topic for the dead letters of a share group (`false` in Kafka). A group that does not \
         name a topic then uses the prefix and its id.";
    ClusterWide "errors.deadletterqueue.topic.name.prefix" ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX: String =
        ValueKind::TopicName, "dlq.",
        "Prefix of the topics for dead letters that brokers create.";
    ReadOnly "fetch.max.bytes" FETCH_MAX_BYTES: usize = int(1_024), "57671680",
        "Maximum size of a fetch response. A single larger batch is still returned.";
    PerBroker "follower.page.cache.bytes" FOLLOWER_PAGE_CACHE_BYTES: usize = long(0), "16777216",
        "Size of the newest records that each follower leaves in the page cache (not in Kafka). It releases \
         older ones, unless consumers read from it or its topic is compacted or internal.";
    PerBroker "follower.replication.throttled.rate" FOLLOWER_REPLICATION_THROTTLED_RATE: RateLimit =
        long(0), LONG_MAX,
        "Maximum bytes per second that this broker fetches for throttled replicas outside the ISR.";
    PerBroker "group.consumer.heartbeat.interval.ms" GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS: i32 =
        int(1), "5000",
        "Heartbeat interval of the members of large consumer groups.";
    ClusterWide "group.consumer.max.heartbeat.interval.ms" GROUP_CONSUMER_MAX_HEARTBEAT_INTERVAL_MS: i32 =
        int(1), "15000",
        "Maximum `consumer.heartbeat.interval.ms` that a group may set.";
    ClusterWide "group.consumer.max.session.timeout.ms" GROUP_CONSUMER_MAX_SESSION_TIMEOUT_MS: i32 =
        int(1), "60000",
        "Maximum `consumer.session.timeout.ms` that a group may set.";
    PerBroker "group.consumer.max.size" GROUP_CONSUMER_MAX_SIZE: usize = int(1), "2147483647",
        "Maximum number of members of a consumer group.";
    PerBroker "group.consumer.migration.policy" GROUP_CONSUMER_MIGRATION_POLICY: &'static str =
        ValueKind::OneOf(&["bidirectional", "upgrade", "downgrade", "disabled"]), "bidirectional",
        "Whether a group that has members may migrate to the consumer protocol (upgrade) and back \
         (downgrade).";
    ClusterWide "group.consumer.min.session.timeout.ms" GROUP_CONSUMER_MIN_SESSION_TIMEOUT_MS: i32 =
        int(1), "45000",
        "Minimum `consumer.session.timeout.ms` that a group may set.";
    ClusterWide "group.consumer.min.heartbeat.interval.ms" GROUP_CONSUMER_MIN_HEARTBEAT_INTERVAL_MS: i32 =
        int(1), "500",
        "Minimum `consumer.heartbeat.interval.ms` that a group may set (5000 in Kafka). Also the heartbeat \
         interval of small groups whose assignments are stable.";
    PerBroker "group.consumer.session.timeout.ms" GROUP_CONSUMER_SESSION_TIMEOUT_MS: i32 = int(1), "45000",
        "Remove a member of a consumer group after this time without a heartbeat.";
    PerBroker "group.coordinator.memory.max.bytes" GROUP_COORDINATOR_MEMORY_MAX_BYTES: usize =
        long(1_048_576), "1073741824",
        "Maximum memory of the groups and committed offsets that this broker coordinates, in bytes (not in \
         Kafka). Each user has a fair share, at which new groups, members and offsets are refused. \
         Jobs have the same limit. Transactional ids and the states of share groups each have half as much. \
         All four are counted separately. The default is at most a sixteenth of the memory limit.";
    PerBroker "group.initial.rebalance.delay.ms" GROUP_INITIAL_REBALANCE_DELAY_MS: i32 = int(0), "3000",
        "Time that an empty classic group waits for more members before its first rebalance.";
    PerBroker "group.max.session.timeout.ms" GROUP_MAX_SESSION_TIMEOUT_MS: i32 = int(1), "1800000",
        "Maximum session timeout of a member of a classic group.";
    PerBroker "group.max.size" GROUP_MAX_SIZE: usize = int(1), "2147483647",
        "Maximum number of members of a classic group.";
    PerBroker "group.share.delivery.count.limit" GROUP_SHARE_DELIVERY_COUNT_LIMIT: i32 = int(2), "5",
        "Number of deliveries after which a share group archives a record.";
    PerBroker "group.share.heartbeat.interval.ms" GROUP_SHARE_HEARTBEAT_INTERVAL_MS: i32 = int(1), "5000",
        "Heartbeat interval of the members of share groups.";
    ClusterWide "group.share.max.delivery.count.limit" GROUP_SHARE_MAX_DELIVERY_COUNT_LIMIT: i32 =
        int(2), "10",
        "Maximum `share.delivery.count.limit` that a group may set.";
    ClusterWide "group.share.max.heartbeat.interval.ms" GROUP_SHARE_MAX_HEARTBEAT_INTERVAL_MS: i32 =
        int(1), "15000",
        "Maximum `share.heartbeat.interval.ms` that a group may set.";
    ClusterWide "group.share.max.partition.max.record.locks" GROUP_SHARE_MAX_PARTITION_MAX_RECORD_LOCKS: i32 =
        int(1), "4000",
        "Maximum `share.partition.max.record.locks` that a group may set.";
    ClusterWide "group.share.max.record.lock.duration.ms" GROUP_SHARE_MAX_RECORD_LOCK_DURATION_MS: i32 =
        int(1), "60000",
        "Maximum `share.record.lock.duration.ms` that a group may set.";
    ClusterWide "group.share.max.session.timeout.ms" GROUP_SHARE_MAX_SESSION_TIMEOUT_MS: i32 =
        int(1), "60000",
        "Maximum `share.session.timeout.ms` that a group may set.";
    PerBroker "group.share.max.share.sessions" GROUP_SHARE_MAX_SHARE_SESSIONS: usize = int(1), "2000",
        "Maximum number of members of share groups that fetch records from this broker.";
    PerBroker "group.share.max.size" GROUP_SHARE_MAX_SIZE: usize = int(1), "200",
        "Maximum number of members of a share group.";
    ClusterWide "group.share.min.delivery.count.limit" GROUP_SHARE_MIN_DELIVERY_COUNT_LIMIT: i32 =
        int(2), "2",
        "Minimum `share.delivery.count.limit` that a group may set.";
    ClusterWide "group.share.min.heartbeat.interval.ms" GROUP_SHARE_MIN_HEARTBEAT_INTERVAL_MS: i32 =
        int(1), "5000",
        "Minimum `share.heartbeat.interval.ms` that a group may set.";
    ClusterWide "group.share.min.partition.max.record.locks" GROUP_SHARE_MIN_PARTITION_MAX_RECORD_LOCKS: i32 =
        int(1), "100",
        "Minimum `share.partition.max.record.locks` that a group may set.";
    ClusterWide "group.share.min.record.lock.duration.ms" GROUP_SHARE_MIN_RECORD_LOCK_DURATION_MS: i32 =
        int(1), "15000",
        "Minimum `share.record.lock.duration.ms` that a group may set.";
    ClusterWide "group.share.min.session.timeout.ms" GROUP_SHARE_MIN_SESSION_TIMEOUT_MS: i32 =
        int(1), "45000",
        "Minimum `share.session.timeout.ms` that a group may set.";
    PerBroker "group.share.partition.max.record.locks" GROUP_SHARE_PARTITION_MAX_RECORD_LOCKS: i32 =
        int(1), "2000",
        "Maximum number of records of a partition that the members of a share group can hold.";
    PerBroker "group.share.record.lock.duration.ms" GROUP_SHARE_RECORD_LOCK_DURATION_MS: i32 =
        int(1), "30000",
        "Time that a member of a share group has to acknowledge a record.";
    PerBroker "group.share.session.timeout.ms" GROUP_SHARE_SESSION_TIMEOUT_MS: i32 = int(1), "45000",
        "Remove a member of a share group after this time without a heartbeat.";
    PerBroker "group.streams.acceptable.recovery.lag" GROUP_STREAMS_ACCEPTABLE_RECOVERY_LAG: i64 =
        long(0), "10000",
        "Number of changelog records by which a task may lag and still count as restored. It is sent to the \
         members of streams groups, and does not affect assignments.";
    PerBroker "group.streams.assignment.interval.ms" GROUP_STREAMS_ASSIGNMENT_INTERVAL_MS: i32 =
        ASSIGNMENT_INTERVAL, "1000",
        "Time for which a streams group may postpone a new assignment. Assignments are computed at once.";
    PerBroker "group.streams.assignors" GROUP_STREAMS_ASSIGNORS: &'static str = STREAMS_ASSIGNORS, "sticky",
        "The assignor of streams groups.";
    PerBroker "group.streams.heartbeat.interval.ms" GROUP_STREAMS_HEARTBEAT_INTERVAL_MS: i32 = int(1), "5000",
        "Heartbeat interval of the members of large streams groups.";
    PerBroker "group.streams.initial.rebalance.delay.ms" GROUP_STREAMS_INITIAL_REBALANCE_DELAY_MS: i32 =
        int(0), "3000",
        "Time that an empty streams group waits for more members before it assigns tasks.";
    ClusterWide "group.streams.max.assignment.interval.ms" GROUP_STREAMS_MAX_ASSIGNMENT_INTERVAL_MS: i32 =
        int(0), "15000",
        "Maximum `streams.assignment.interval.ms` that a group may set.";
    ClusterWide "group.streams.max.heartbeat.interval.ms" GROUP_STREAMS_MAX_HEARTBEAT_INTERVAL_MS: i32 =
        int(1), "15000",
        "Maximum `streams.heartbeat.interval.ms` that a group may set.";
    ClusterWide "group.streams.max.session.timeout.ms" GROUP_STREAMS_MAX_SESSION_TIMEOUT_MS: i32 =
        int(1), "60000",
        "Maximum `streams.session.timeout.ms` that a group may set.";
    PerBroker "group.streams.max.size" GROUP_STREAMS_MAX_SIZE: usize = int(1), "2147483647",
        "Maximum number of members of a streams group. Each stream thread is a member.";
    ClusterWide "group.streams.max.standby.replicas" GROUP_STREAMS_MAX_STANDBY_REPLICAS: i32 = int(0), "2",
        "Maximum `streams.num.standby.replicas` that a group may set.";
    ClusterWide "group.streams.max.warmup.replicas" GROUP_STREAMS_MAX_WARMUP_REPLICAS: i32 = int(0), "20",
        "Maximum `streams.num.warmup.replicas` that a group may set.";
    ClusterWide "group.streams.min.assignment.interval.ms" GROUP_STREAMS_MIN_ASSIGNMENT_INTERVAL_MS: i32 =
        int(0), "0",
        "Minimum `streams.assignment.interval.ms` that a group may set.";
    ClusterWide "group.streams.min.heartbeat.interval.ms" GROUP_STREAMS_MIN_HEARTBEAT_INTERVAL_MS: i32 =
        int(1), "5000",
        "Minimum `streams.heartbeat.interval.ms` that a group may set.";
    ClusterWide "group.streams.min.session.timeout.ms" GROUP_STREAMS_MIN_SESSION_TIMEOUT_MS: i32 =
        int(1), "45000",
        "Minimum `streams.session.timeout.ms` that a group may set.";
    ClusterWide "group.streams.min.task.offset.interval.ms" GROUP_STREAMS_MIN_TASK_OFFSET_INTERVAL_MS: i32 =
        int(1), "15000",
        "Minimum `streams.task.offset.interval.ms` that a group may set.";
    PerBroker "group.streams.num.standby.replicas" GROUP_STREAMS_NUM_STANDBY_REPLICAS: i32 = int(0), "0",
        "Number of standby tasks for each task of a streams group that has a changelog.";
    PerBroker "group.streams.num.warmup.replicas" GROUP_STREAMS_NUM_WARMUP_REPLICAS: i32 = WARMUP_REPLICAS, "2",
        "Maximum number of warm-up tasks of a streams group. None are assigned.";
    PerBroker "group.streams.rack.aware.assignment.tags" GROUP_STREAMS_RACK_AWARE_ASSIGNMENT_TAGS: String =
        ValueKind::Names, "",
        "Client tags that each member of a streams group should have. A member without them gets a warning. \
         Tags do not affect assignments.";
    PerBroker "group.streams.session.timeout.ms" GROUP_STREAMS_SESSION_TIMEOUT_MS: i32 = int(1), "45000",
        "Remove a member of a streams group after this time without a heartbeat.";
    PerBroker "group.streams.task.offset.interval.ms" GROUP_STREAMS_TASK_OFFSET_INTERVAL_MS: i32 =
        int(1), "60000",
        "Interval at which the members of streams groups report the offsets of their local state.";
    PerBroker "group.min.session.timeout.ms" GROUP_MIN_SESSION_TIMEOUT_MS: i32 = int(0), "6000",
        "Minimum session timeout of a member of a classic group.";
    PerBroker "leader.replication.throttled.rate" LEADER_REPLICATION_THROTTLED_RATE: RateLimit =
        long(0), LONG_MAX,
        "Maximum bytes per second that this broker sends to throttled replicas outside the ISR.";
    ReadOnly "log.cache.bytes" LOG_CACHE_BYTES: usize = int(0), "67108864",
        "Memory for the most recent batches of all partitions, in bytes. A memory limit lowers the default.";
    PerBroker "log.cleaner.backoff.ms" LOG_CLEANER_BACKOFF_MS: Duration = long(0), "15000",
        "Pause between two searches for logs to compact.";
    PerBroker "log.cleaner.dedupe.buffer.size" LOG_CLEANER_DEDUPE_BUFFER_SIZE: usize =
        long(1_048_576), "33554432",
        "Memory for the keys of the log that is being compacted, in bytes (128 MiB in Kafka). A log with \
         more keys takes several rounds.";
    ClusterWide "log.cleanup.paused" LOG_CLEANUP_PAUSED: bool = ValueKind::Boolean, "false",
        "Suspend retention, compaction, and automatic purges and unclean elections (not in Kafka). \
         `dmq metadata recover` sets it if the recovered settings may be outdated.";
    ReadOnly "log.retention.check.interval.ms" LOG_RETENTION_CHECK_INTERVAL_MS: Duration = long(1), "300000",
        "Interval between two searches for segments to delete.";
    PerBroker "log.scrub.interval.ms" LOG_SCRUB_INTERVAL_MS: Duration = long(0), "604800000",
        "Minimum time between two scrubs of all logs, which search for bit rot (not in Kafka).";
    PerBroker "log.scrub.io.max.bytes.per.second" LOG_SCRUB_IO_MAX_BYTES_PER_SECOND: RateLimit =
        long(0), "4194304",
        "Maximum bytes per second that a scrub reads (not in Kafka). 0 disables scrubs; bit rot is then only \
         found when records are read.";
    PerBroker "max.connections" MAX_CONNECTIONS: usize = int(1), "20000",
        "Maximum number of open connections of Kafka clients.";
    PerBroker "max.connections.per.ip" MAX_CONNECTIONS_PER_IP: usize = int(1), "10000",
        "Maximum number of open connections of Kafka clients from one IP address.";
    ReadOnly "max.incremental.fetch.session.cache.slots" MAX_INCREMENTAL_FETCH_SESSION_CACHE_SLOTS: usize =
        int(0), "1000",
        "Maximum number of incremental fetch sessions.";
    ReadOnly "max.user.replicas" MAX_USER_REPLICAS: usize = int(0), "100000",
        "Number of replicas on this broker above which only administrators can add partitions (not in Kafka).";
    ReadOnly "min.incremental.fetch.session.eviction.ms"
        MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS: Duration =
        long(0), "120000",
        "Minimum time before another fetch session can replace this one.";
    ReadOnly "num.flush.threads" NUM_FLUSH_THREADS: usize = int(1), "4",
        "Number of threads that sync logs, for each data directory. Never more than 64.";
    PerBroker "num.partitions" NUM_PARTITIONS: i32 = int(1), "1",
        "Default number of partitions for new topics.";
    ReadOnly "num.recovery.threads.per.data.dir" NUM_RECOVERY_THREADS_PER_DATA_DIR: usize = int(1), "4",
        "Number of logs that are opened at the same time. Never more than 64.";
    PerBroker "offset.metadata.max.bytes" OFFSET_METADATA_MAX_BYTES: usize = int(0), "4096",
        "Maximum size of the metadata that a client commits with an offset, in bytes. Never more than 32767.";
    PerBroker "offsets.commit.timeout.ms" OFFSETS_COMMIT_TIMEOUT_MS: Duration = int(1), "5000",
        "Time after which an offset commit fails if it has not been replicated.";
    PerBroker "offsets.retention.check.interval.ms" OFFSETS_RETENTION_CHECK_INTERVAL_MS: Duration =
        long(1), "600000",
        "Interval between two searches for expired offsets.";
    PerBroker "offsets.retention.minutes" OFFSETS_RETENTION_MINUTES: i32 = int(1), "10080",
        "Time that the offsets of a group without members are kept.";
    ReadOnly "offsets.topic.num.partitions" OFFSETS_TOPIC_NUM_PARTITIONS: i32 = int(1), "50",
        "Initial number of partitions of `__consumer_offsets`.";
    ReadOnly "offsets.topic.replication.factor" OFFSETS_TOPIC_REPLICATION_FACTOR: i32 = int(1), "3",
        "Number of replicas of `__consumer_offsets`. Limited to the number of brokers in the cluster.";
    ReadOnly "offsets.topic.segment.bytes" OFFSETS_TOPIC_SEGMENT_BYTES: i32 = int(14), "104857600",
        "Segment size of `__consumer_offsets`, in bytes.";
    ReadOnly "partition.memory.max.bytes" PARTITION_MEMORY_MAX_BYTES: usize = long(1_048_576), "2147483648",
        "Memory for replicas and the metadata of topics, in bytes (not in Kafka). The cluster refuses \
         partitions that do not fit. The default follows the machine's memory and the cgroup's limit.";
    PerBroker "producer.id.expiration.ms" PRODUCER_ID_EXPIRATION_MS: i32 = int(1), "86400000",
        "Forget an idempotent producer that has not written for longer than this.";
    ReadOnly "producer.state.memory.max.bytes" PRODUCER_STATE_MEMORY_MAX_BYTES: usize = long(1_048_576), "1073741824",
        "Memory for the state of idempotent producers in all replicas, in bytes (not in Kafka). Aborted \
         transactions get half as much again. The default follows the cgroup's limit.";
    ReadOnly "queued.max.request.bytes" QUEUED_MAX_REQUEST_BYTES: i64 = long(-1), "134217728",
        "Size of each memory pool for Kafka clients, in bytes. 1 MiB to 2 GiB are used. The default follows the \
         cgroup's limit. -1 and 0 select the default (no limit in Kafka).";
    ReadOnly "remote.storage.cache.bytes" REMOTE_STORAGE_CACHE_BYTES: usize = long(16_777_216), "67108864",
        "Memory for records that are read from object storage, in bytes (not in Kafka).";
    ReadOnly "remote.storage.url" REMOTE_STORAGE_URL: String = ValueKind::Text, "",
        "Object storage of tiered topics (not in Kafka): a directory, `s3://bucket/prefix`, \
         `gs://bucket/prefix` or `az://container/prefix`. It must be the same for all brokers.";
    PerBroker "replica.alter.log.dirs.io.max.bytes.per.second"
        REPLICA_ALTER_LOG_DIRS_IO_MAX_BYTES_PER_SECOND: RateLimit = long(0), LONG_MAX,
        "Maximum bytes per second at which replicas move between the data directories of a broker.";
    ReadOnly "replica.lag.time.max.ms" REPLICA_LAG_TIME_MAX_MS: Duration = long(1), "30000",
        "Remove a follower from the ISR if it has not caught up for longer than this.";
    ReadOnly "share.coordinator.state.topic.min.isr" SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: i32 =
        int(1), "2",
        "Initial `min.insync.replicas` of `__share_group_state`.";
    ReadOnly "share.coordinator.state.topic.num.partitions"
        SHARE_COORDINATOR_STATE_TOPIC_NUM_PARTITIONS: i32 = int(1), "50",
        "Initial number of partitions of `__share_group_state`.";
    ReadOnly "share.coordinator.state.topic.replication.factor"
        SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR: i32 = int(1), "3",
        "Number of replicas of `__share_group_state`. Limited to the number of brokers in the cluster.";
    ReadOnly "share.coordinator.state.topic.segment.bytes"
        SHARE_COORDINATOR_STATE_TOPIC_SEGMENT_BYTES: i32 = int(14), "104857600",
        "Segment size of `__share_group_state`, in bytes.";
    ReadOnly "socket.request.max.bytes" SOCKET_REQUEST_MAX_BYTES: usize = int(1_024), "104857600",
        "Maximum size of a request, in bytes. The default follows the cgroup's limit.";
    PerBroker "transaction.max.timeout.ms" TRANSACTION_MAX_TIMEOUT_MS: i32 = int(1), "900000",
        "Maximum transaction timeout that a producer can request.";
    ReadOnly "transaction.state.log.min.isr" TRANSACTION_STATE_LOG_MIN_ISR: i32 = int(1), "2",
        "Initial `min.insync.replicas` of `__transaction_state`.";
    ReadOnly "transaction.state.log.num.partitions" TRANSACTION_STATE_LOG_NUM_PARTITIONS: i32 =
        int(1), "50",
        "Initial number of partitions of `__transaction_state`.";
    ReadOnly "transaction.state.log.replication.factor" TRANSACTION_STATE_LOG_REPLICATION_FACTOR: i32 =
        int(1), "3",
        "Number of replicas of `__transaction_state`. Limited to the number of brokers in the cluster.";
    ReadOnly "transaction.state.log.segment.bytes" TRANSACTION_STATE_LOG_SEGMENT_BYTES: i32 =
        int(14), "104857600",
        "Segment size of `__transaction_state`, in bytes.";
    PerBroker "transactional.id.expiration.ms" TRANSACTIONAL_ID_EXPIRATION_MS: Duration =
        int(1), "604800000",
        "Forget a transactional id that has not been used for longer than this.";
    PerBroker "unsure.replica.wait.ms" UNSURE_REPLICA_WAIT_MS: Duration = long(0), "300000",
        "Time that a new leader waits after a crash for a complete replica that is down, to compare their \
         logs (not in Kafka). It then leads without a comparison.";
}
