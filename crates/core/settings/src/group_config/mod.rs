//! Settings for individual consumer, share and streams groups, with the names, types and defaults
//! of Kafka 4 (`GroupConfig`).
//!
//! - `declarations`: each setting, its default and its limits.
//! - `validation`: checks values before they are stored.
//!
//! A group that does not set a value uses its coordinator's value. The limits are cluster-wide
//! [broker settings](crate::broker_config), so the controllers can enforce them.
//!
//! Like the lists of [topic settings](crate::topic_config) and broker settings, this list is closed
//! and part of the protocol.

mod declarations;
mod validation;

pub use declarations::{
    CONSUMER_HEARTBEAT_INTERVAL_MS, CONSUMER_SESSION_TIMEOUT_MS, DEAD_LETTER_OWNER,
    ERRORS_DEADLETTERQUEUE_COPY_RECORD_ENABLE, ERRORS_DEADLETTERQUEUE_TOPIC_NAME, GroupSetting, SETTINGS,
    SHARE_AUTO_OFFSET_RESET, SHARE_DELIVERY_COUNT_LIMIT, SHARE_HEARTBEAT_INTERVAL_MS, SHARE_ISOLATION_LEVEL,
    SHARE_PARTITION_MAX_RECORD_LOCKS, SHARE_RECORD_LOCK_DURATION_MS, SHARE_RENEW_ACKNOWLEDGE_ENABLE,
    SHARE_SESSION_TIMEOUT_MS, STREAMS_ACCEPTABLE_RECOVERY_LAG, STREAMS_ASSIGNMENT_INTERVAL_MS,
    STREAMS_ASSIGNOR_NAME, STREAMS_HEARTBEAT_INTERVAL_MS, STREAMS_INITIAL_REBALANCE_DELAY_MS,
    STREAMS_NUM_STANDBY_REPLICAS, STREAMS_NUM_WARMUP_REPLICAS, STREAMS_RACK_AWARE_ASSIGNMENT_TAGS,
    STREAMS_SESSION_TIMEOUT_MS, STREAMS_TASK_OFFSET_INTERVAL_MS, is_bound,
};
pub use validation::{
    InvalidGroupConfig, InvalidGroupId, check_group_id, is_owner_entry, names_target_topic, setting,
    validate, validate_bounds, without_owner,
};

#[cfg(test)]
mod tests;
