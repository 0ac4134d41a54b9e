//! Derives the group coordinator settings from the broker settings.

use std::{collections::BTreeMap, sync::Arc};

use common::CollectTree;
use common::topic_name::CONSUMER_OFFSETS_TOPIC;
use coordinator::{GroupConfig, GroupId, StreamsConfig, StreamsGroupConfig};
use runtime::{clock, memory::MemoryShare};
use settings::{Configs, SettingKey, broker_config, group_config};

use metadata_cache::{broker_config::LiveConfig, image::SharedImage};

use crate::{memory, topic::record_bytes_max};

/// The maximum size of a committed offset's metadata, in bytes. The record stores the length in 16
/// bits.
const OFFSET_METADATA_BYTES_MAX: usize = i16::MAX as usize;

pub(super) fn coordinator_settings(
    config: &LiveConfig,
    image: &SharedImage,
) -> coordinator::CoordinatorConfig {
    let minutes = i64::from(config.get(broker_config::OFFSETS_RETENTION_MINUTES));
    let is_cleanup_paused = config.get(broker_config::LOG_CLEANUP_PAUSED);
    coordinator::CoordinatorConfig {
        group_min_session_timeout_ms: config.get(broker_config::GROUP_MIN_SESSION_TIMEOUT_MS),
        group_max_session_timeout_ms: config.get(broker_config::GROUP_MAX_SESSION_TIMEOUT_MS),
        group_initial_rebalance_delay_ms: config.get(broker_config::GROUP_INITIAL_REBALANCE_DELAY_MS),
        group_max_size: config.get(broker_config::GROUP_MAX_SIZE),
        group_consumer_session_timeout_ms: config.get(broker_config::GROUP_CONSUMER_SESSION_TIMEOUT_MS),
        group_consumer_heartbeat_interval_ms: config.get(broker_config::GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS),
        group_consumer_min_heartbeat_interval_ms: config
            .get(broker_config::GROUP_CONSUMER_MIN_HEARTBEAT_INTERVAL_MS),
        group_consumer_max_size: config.get(broker_config::GROUP_CONSUMER_MAX_SIZE),
        group_share_max_size: config.get(broker_config::GROUP_SHARE_MAX_SIZE),
        group_share_session_timeout_ms: config.get(broker_config::GROUP_SHARE_SESSION_TIMEOUT_MS),
        group_share_heartbeat_interval_ms: config.get(broker_config::GROUP_SHARE_HEARTBEAT_INTERVAL_MS),
        group_consumer_migration_policy: config
            .get(broker_config::GROUP_CONSUMER_MIGRATION_POLICY)
            .parse()
            .unwrap_or_default(),
        streams: streams_settings(config),
        group_configs: Arc::new(group_configs(image)),
        offset_metadata_max_bytes: config
            .get(broker_config::OFFSET_METADATA_MAX_BYTES)
            .min(OFFSET_METADATA_BYTES_MAX),
        record_bytes_max: record_bytes_max(config, image, CONSUMER_OFFSETS_TOPIC),
        memory_bytes_max: memory::bytes_max(config, MemoryShare::Groups),
        offsets_retention_ms: if is_cleanup_paused { i64::MAX } else { minutes.saturating_mul(60_000) },
        offsets_retention_check_interval_ms: clock::as_signed_ms(
            config.get(broker_config::OFFSETS_RETENTION_CHECK_INTERVAL_MS),
        ),
    }
}

fn streams_settings(config: &LiveConfig) -> StreamsConfig {
    StreamsConfig {
        session_timeout_ms: config.get(broker_config::GROUP_STREAMS_SESSION_TIMEOUT_MS),
        heartbeat_interval_ms: config.get(broker_config::GROUP_STREAMS_HEARTBEAT_INTERVAL_MS),
        max_size: config.get(broker_config::GROUP_STREAMS_MAX_SIZE),
        num_standby_replicas: count(config.get(broker_config::GROUP_STREAMS_NUM_STANDBY_REPLICAS)),
        initial_rebalance_delay_ms: config.get(broker_config::GROUP_STREAMS_INITIAL_REBALANCE_DELAY_MS),
        task_offset_interval_ms: config.get(broker_config::GROUP_STREAMS_TASK_OFFSET_INTERVAL_MS),
        acceptable_recovery_lag: config.get(broker_config::GROUP_STREAMS_ACCEPTABLE_RECOVERY_LAG),
        rack_aware_assignment_tags: names(
            &config.get(broker_config::GROUP_STREAMS_RACK_AWARE_ASSIGNMENT_TAGS),
        ),
    }
}

fn count(number: i32) -> usize {
    usize::try_from(number).unwrap_or(0)
}

fn names(list: &str) -> Vec<String> {
    list.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Returns the per-group setting overrides.
fn group_configs(image: &SharedImage) -> BTreeMap<GroupId, GroupConfig> {
    let lag = group_config::STREAMS_ACCEPTABLE_RECOVERY_LAG;
    let tags = group_config::STREAMS_RACK_AWARE_ASSIGNMENT_TAGS;
    let own = |configs: &Configs| {
        let number = |key: SettingKey<i32>| configs.get(key.name()).map(|value| key.read(Some(value)));
        GroupConfig {
            consumer_session_timeout_ms: number(group_config::CONSUMER_SESSION_TIMEOUT_MS),
            consumer_heartbeat_interval_ms: number(group_config::CONSUMER_HEARTBEAT_INTERVAL_MS),
            share_session_timeout_ms: number(group_config::SHARE_SESSION_TIMEOUT_MS),
            share_heartbeat_interval_ms: number(group_config::SHARE_HEARTBEAT_INTERVAL_MS),
            streams: StreamsGroupConfig {
                session_timeout_ms: number(group_config::STREAMS_SESSION_TIMEOUT_MS),
                heartbeat_interval_ms: number(group_config::STREAMS_HEARTBEAT_INTERVAL_MS),
                num_standby_replicas: number(group_config::STREAMS_NUM_STANDBY_REPLICAS).map(count),
                initial_rebalance_delay_ms: number(group_config::STREAMS_INITIAL_REBALANCE_DELAY_MS),
                task_offset_interval_ms: number(group_config::STREAMS_TASK_OFFSET_INTERVAL_MS),
                acceptable_recovery_lag: configs.get(lag.name()).map(|value| lag.read(Some(value))),
                rack_aware_assignment_tags: configs.get(tags.name()).map(|list| names(list)),
            },
        }
    };
    image.read(|state| {
        state.group_configs().iter().map(|(id, configs)| (id.into(), own(configs))).collect_tree()
    })
}
