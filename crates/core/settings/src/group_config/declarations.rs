//! Every group setting, with the broker settings that limit it.

use crate::{OffsetReset, Setting, SettingKey, ValueKind, broker_config};

/// A group setting.
#[derive(Debug, Clone, Copy)]
pub struct GroupSetting {
    /// Its name, allowed values, default and description.
    pub setting: Setting,
    /// The broker setting that provides its default. `None` if it has a fixed default.
    pub default: Option<Setting>,
    /// The broker setting that is its lower bound.
    pub min: Option<SettingKey<i32>>,
    /// The broker setting that is its upper bound.
    pub max: Option<SettingKey<i32>>,
}

/// `consumer.heartbeat.interval.ms`.
pub const CONSUMER_HEARTBEAT_INTERVAL_MS: SettingKey<i32> = SettingKey::new(Setting {
    name: "consumer.heartbeat.interval.ms",
    kind: ValueKind::Int { min: 1, max: i32::MAX },
    default: "5000",
    doc: "Heartbeat interval of the members of this group.",
});

/// `consumer.session.timeout.ms`.
pub const CONSUMER_SESSION_TIMEOUT_MS: SettingKey<i32> = SettingKey::new(Setting {
    name: "consumer.session.timeout.ms",
    kind: ValueKind::Int { min: 1, max: i32::MAX },
    default: "45000",
    doc: "Remove a member of this group after this time without a heartbeat.",
});

/// `errors.deadletterqueue.copy.record.enable`.
pub const ERRORS_DEADLETTERQUEUE_COPY_RECORD_ENABLE: SettingKey<bool> = SettingKey::new(Setting {
    name: "errors.deadletterqueue.copy.record.enable",
    kind: ValueKind::Boolean,
    default: "true",
    doc: "Whether dead letters contain the key, value and headers of the record (`false` in Kafka).",
});

/// `errors.deadletterqueue.topic.name`.
pub const ERRORS_DEADLETTERQUEUE_TOPIC_NAME: SettingKey<String> = SettingKey::new(Setting {
    name: "errors.deadletterqueue.topic.name",
    kind: ValueKind::TopicName,
    default: "",
    doc: "Topic for the dead letters of this share group. If empty, brokers create one.",
});

/// The entry next to [`ERRORS_DEADLETTERQUEUE_TOPIC_NAME`] that names the user who has set it, in
/// JSON. The controllers write it. It is not a setting: clients neither see nor change it.
pub const DEAD_LETTER_OWNER: &str = "errors.deadletterqueue.topic.owner";

/// `share.auto.offset.reset`.
pub const SHARE_AUTO_OFFSET_RESET: SettingKey<OffsetReset> = SettingKey::new(Setting {
    name: "share.auto.offset.reset",
    kind: ValueKind::OffsetReset,
    default: "latest",
    doc: "Where a new share group starts.",
});

/// `share.delivery.count.limit`.
pub const SHARE_DELIVERY_COUNT_LIMIT: SettingKey<i32> = SettingKey::new(Setting {
    name: "share.delivery.count.limit",
    kind: ValueKind::Int { min: 1, max: i32::MAX },
    default: "5",
    doc: "Number of deliveries after which this share group archives a record.",
});

/// `share.heartbeat.interval.ms`.
pub const SHARE_HEARTBEAT_INTERVAL_MS: SettingKey<i32> = SettingKey::new(Setting {
    name: "share.heartbeat.interval.ms",
    kind: ValueKind::Int { min: 1, max: i32::MAX },
    default: "5000",
    doc: "Heartbeat interval of the members of this share group.",
});

/// `share.isolation.level`.
pub const SHARE_ISOLATION_LEVEL: SettingKey<&'static str> = SettingKey::new(Setting {
    name: "share.isolation.level",
    kind: ValueKind::OneOf(&["read_uncommitted", "read_committed"]),
    default: "read_uncommitted",
    doc: "Whether this share group receives records of open and aborted transactions.",
});

/// `share.partition.max.record.locks`.
pub const SHARE_PARTITION_MAX_RECORD_LOCKS: SettingKey<i32> = SettingKey::new(Setting {
    name: "share.partition.max.record.locks",
    kind: ValueKind::Int { min: 1, max: i32::MAX },
    default: "2000",
    doc: "Maximum number of records of a partition that the members of this share group can hold.",
});

/// `share.record.lock.duration.ms`.
pub const SHARE_RECORD_LOCK_DURATION_MS: SettingKey<i32> = SettingKey::new(Setting {
    name: "share.record.lock.duration.ms",
    kind: ValueKind::Int { min: 1, max: i32::MAX },
    default: "30000",
    doc: "Time that a member of this share group has to acknowledge a record.",
});

/// `share.renew.acknowledge.enable`.
pub const SHARE_RENEW_ACKNOWLEDGE_ENABLE: SettingKey<bool> = SettingKey::new(Setting {
    name: "share.renew.acknowledge.enable",
    kind: ValueKind::Boolean,
    default: "true",
    doc: "Whether members of this share group can extend the lease of their records.",
});

/// `share.session.timeout.ms`.
pub const SHARE_SESSION_TIMEOUT_MS: SettingKey<i32> = SettingKey::new(Setting {
    name: "share.session.timeout.ms",
    kind: ValueKind::Int { min: 1, max: i32::MAX },
    default: "45000",
    doc: "Remove a member of this share group after this time without a heartbeat.",
});

/// Declares settings with the allowed values and the default of a broker setting.
macro_rules! like_broker_settings {
    ($($name:literal $key:ident: $type:ty = $default:ident, $doc:literal;)*) => {$(
        #[doc = concat!("`", $name, "`.")]
        pub const $key: SettingKey<$type> =
            SettingKey::new(Setting { name: $name, doc: $doc, ..broker_config::$default.setting });
    )*};
}

like_broker_settings! {
    "streams.acceptable.recovery.lag" STREAMS_ACCEPTABLE_RECOVERY_LAG: i64 =
        GROUP_STREAMS_ACCEPTABLE_RECOVERY_LAG,
        "Number of changelog records by which a task of this streams group may lag and count as restored.";
    "streams.assignment.interval.ms" STREAMS_ASSIGNMENT_INTERVAL_MS: i32 = GROUP_STREAMS_ASSIGNMENT_INTERVAL_MS,
        "Time for which this streams group may postpone a new assignment. Assignments are computed at once.";
    "streams.assignor.name" STREAMS_ASSIGNOR_NAME: &'static str = GROUP_STREAMS_ASSIGNORS,
        "The assignor of this streams group.";
    "streams.heartbeat.interval.ms" STREAMS_HEARTBEAT_INTERVAL_MS: i32 = GROUP_STREAMS_HEARTBEAT_INTERVAL_MS,
        "Heartbeat interval of the members of this streams group.";
    "streams.initial.rebalance.delay.ms" STREAMS_INITIAL_REBALANCE_DELAY_MS: i32 =
        GROUP_STREAMS_INITIAL_REBALANCE_DELAY_MS,
        "Time that this streams group waits for more members after the first one has joined.";
    "streams.num.standby.replicas" STREAMS_NUM_STANDBY_REPLICAS: i32 = GROUP_STREAMS_NUM_STANDBY_REPLICAS,
        "Number of standby tasks for each task of this streams group that has a changelog.";
    "streams.num.warmup.replicas" STREAMS_NUM_WARMUP_REPLICAS: i32 = GROUP_STREAMS_NUM_WARMUP_REPLICAS,
        "Maximum number of warm-up tasks of this streams group. None are assigned.";
    "streams.rack.aware.assignment.tags" STREAMS_RACK_AWARE_ASSIGNMENT_TAGS: String =
        GROUP_STREAMS_RACK_AWARE_ASSIGNMENT_TAGS,
        "Client tags that each member of this streams group should have. They do not affect assignments.";
    "streams.session.timeout.ms" STREAMS_SESSION_TIMEOUT_MS: i32 = GROUP_STREAMS_SESSION_TIMEOUT_MS,
        "Remove a member of this streams group after this time without a heartbeat.";
    "streams.task.offset.interval.ms" STREAMS_TASK_OFFSET_INTERVAL_MS: i32 =
        GROUP_STREAMS_TASK_OFFSET_INTERVAL_MS,
        "Interval at which the members of this streams group report the offsets of their local state.";
}

/// Declares a setting whose default comes from a broker setting.
macro_rules! inherited {
    ($key:ident, $default:ident $(, $bound:ident: $value:ident)*) => {
        GroupSetting {
            default: Some(broker_config::$default.setting),
            $($bound: Some(broker_config::$value),)*
            ..unbounded($key.setting)
        }
    };
}

/// Declares a numeric setting whose default and bounds come from broker settings.
macro_rules! bounded {
    ($key:ident, $default:ident, $min:ident, $max:ident) => {
        inherited!($key, $default, min: $min, max: $max)
    };
}

const fn unbounded(setting: Setting) -> GroupSetting {
    GroupSetting { setting, default: None, min: None, max: None }
}

/// Every group setting, sorted by name.
pub const SETTINGS: &[GroupSetting] = &[
    bounded!(
        CONSUMER_HEARTBEAT_INTERVAL_MS,
        GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS,
        GROUP_CONSUMER_MIN_HEARTBEAT_INTERVAL_MS,
        GROUP_CONSUMER_MAX_HEARTBEAT_INTERVAL_MS
    ),
    bounded!(
        CONSUMER_SESSION_TIMEOUT_MS,
        GROUP_CONSUMER_SESSION_TIMEOUT_MS,
        GROUP_CONSUMER_MIN_SESSION_TIMEOUT_MS,
        GROUP_CONSUMER_MAX_SESSION_TIMEOUT_MS
    ),
    unbounded(ERRORS_DEADLETTERQUEUE_COPY_RECORD_ENABLE.setting),
    unbounded(ERRORS_DEADLETTERQUEUE_TOPIC_NAME.setting),
    unbounded(SHARE_AUTO_OFFSET_RESET.setting),
    bounded!(
        SHARE_DELIVERY_COUNT_LIMIT,
        GROUP_SHARE_DELIVERY_COUNT_LIMIT,
        GROUP_SHARE_MIN_DELIVERY_COUNT_LIMIT,
        GROUP_SHARE_MAX_DELIVERY_COUNT_LIMIT
    ),
    bounded!(
        SHARE_HEARTBEAT_INTERVAL_MS,
        GROUP_SHARE_HEARTBEAT_INTERVAL_MS,
        GROUP_SHARE_MIN_HEARTBEAT_INTERVAL_MS,
        GROUP_SHARE_MAX_HEARTBEAT_INTERVAL_MS
    ),
    unbounded(SHARE_ISOLATION_LEVEL.setting),
    bounded!(
        SHARE_PARTITION_MAX_RECORD_LOCKS,
        GROUP_SHARE_PARTITION_MAX_RECORD_LOCKS,
        GROUP_SHARE_MIN_PARTITION_MAX_RECORD_LOCKS,
        GROUP_SHARE_MAX_PARTITION_MAX_RECORD_LOCKS
    ),
    bounded!(
        SHARE_RECORD_LOCK_DURATION_MS,
        GROUP_SHARE_RECORD_LOCK_DURATION_MS,
        GROUP_SHARE_MIN_RECORD_LOCK_DURATION_MS,
        GROUP_SHARE_MAX_RECORD_LOCK_DURATION_MS
    ),
    unbounded(SHARE_RENEW_ACKNOWLEDGE_ENABLE.setting),
    bounded!(
        SHARE_SESSION_TIMEOUT_MS,
        GROUP_SHARE_SESSION_TIMEOUT_MS,
        GROUP_SHARE_MIN_SESSION_TIMEOUT_MS,
        GROUP_SHARE_MAX_SESSION_TIMEOUT_MS
    ),
    inherited!(STREAMS_ACCEPTABLE_RECOVERY_LAG, GROUP_STREAMS_ACCEPTABLE_RECOVERY_LAG),
    bounded!(
        STREAMS_ASSIGNMENT_INTERVAL_MS,
        GROUP_STREAMS_ASSIGNMENT_INTERVAL_MS,
        GROUP_STREAMS_MIN_ASSIGNMENT_INTERVAL_MS,
        GROUP_STREAMS_MAX_ASSIGNMENT_INTERVAL_MS
    ),
    inherited!(STREAMS_ASSIGNOR_NAME, GROUP_STREAMS_ASSIGNORS),
    bounded!(
        STREAMS_HEARTBEAT_INTERVAL_MS,
        GROUP_STREAMS_HEARTBEAT_INTERVAL_MS,
        GROUP_STREAMS_MIN_HEARTBEAT_INTERVAL_MS,
        GROUP_STREAMS_MAX_HEARTBEAT_INTERVAL_MS
    ),
    inherited!(STREAMS_INITIAL_REBALANCE_DELAY_MS, GROUP_STREAMS_INITIAL_REBALANCE_DELAY_MS),
    inherited!(
        STREAMS_NUM_STANDBY_REPLICAS,
        GROUP_STREAMS_NUM_STANDBY_REPLICAS,
        max: GROUP_STREAMS_MAX_STANDBY_REPLICAS
    ),
    inherited!(
        STREAMS_NUM_WARMUP_REPLICAS,
        GROUP_STREAMS_NUM_WARMUP_REPLICAS,
        max: GROUP_STREAMS_MAX_WARMUP_REPLICAS
    ),
    inherited!(STREAMS_RACK_AWARE_ASSIGNMENT_TAGS, GROUP_STREAMS_RACK_AWARE_ASSIGNMENT_TAGS),
    bounded!(
        STREAMS_SESSION_TIMEOUT_MS,
        GROUP_STREAMS_SESSION_TIMEOUT_MS,
        GROUP_STREAMS_MIN_SESSION_TIMEOUT_MS,
        GROUP_STREAMS_MAX_SESSION_TIMEOUT_MS
    ),
    inherited!(
        STREAMS_TASK_OFFSET_INTERVAL_MS,
        GROUP_STREAMS_TASK_OFFSET_INTERVAL_MS,
        min: GROUP_STREAMS_MIN_TASK_OFFSET_INTERVAL_MS
    ),
];

/// Whether a broker setting limits a group setting.
pub fn is_bound(broker_setting: &str) -> bool {
    SETTINGS.iter().flat_map(|it| [it.min, it.max]).flatten().any(|bound| broker_setting == bound.name())
}
