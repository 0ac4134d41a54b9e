//! The settings of a share group: its own values, or those of this broker.

use metadata_cache::{broker_config::LiveConfig, image::SharedImage};
use replica::Isolation;
use settings::{Configs, OffsetReset, SettingKey, broker_config, group_config};
use share::ShareConfig;

/// The current settings of a share group.
#[derive(Debug, Clone, Copy)]
pub struct ShareGroupSettings {
    pub share: ShareConfig,
    pub isolation: Isolation,
    /// Where a new group starts.
    pub(crate) offset_reset: OffsetReset,
    /// Whether members can extend the locks on their records.
    pub(crate) allows_renewal: bool,
    /// Whether dead letters contain a copy of the original record.
    pub(crate) copies_dead_records: bool,
}

impl ShareGroupSettings {
    pub fn of(group_id: &str, config: &LiveConfig, image: &SharedImage) -> Self {
        let own = image.read(|state| state.group_configs().get(group_id).cloned()).unwrap_or_default();
        let number = |key: SettingKey<i32>, default: SettingKey<i32>| {
            own.get(key.name()).map_or_else(|| config.get(default), |value| key.read(Some(value)))
        };
        let deliveries =
            number(group_config::SHARE_DELIVERY_COUNT_LIMIT, broker_config::GROUP_SHARE_DELIVERY_COUNT_LIMIT);
        let lock_duration_ms = number(
            group_config::SHARE_RECORD_LOCK_DURATION_MS,
            broker_config::GROUP_SHARE_RECORD_LOCK_DURATION_MS,
        );
        let locks = number(
            group_config::SHARE_PARTITION_MAX_RECORD_LOCKS,
            broker_config::GROUP_SHARE_PARTITION_MAX_RECORD_LOCKS,
        );
        let flag = |key: SettingKey<bool>| key.read(own.get(key.name()).map(String::as_str));
        let offset_reset = group_config::SHARE_AUTO_OFFSET_RESET;
        let dead_letter_topic = own.get(group_config::ERRORS_DEADLETTERQUEUE_TOPIC_NAME.name());
        let share = ShareConfig {
            delivery_count_limit: i16::try_from(deliveries).unwrap_or(i16::MAX),
            record_lock_duration_ms: lock_duration_ms.into(),
            record_locks_max: locks.into(),
            has_dead_letters: dead_letter_topic.is_some_and(|name| !name.trim().is_empty())
                || config.get(broker_config::ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE),
            ..ShareConfig::default()
        };
        let is_committed = word(&own, group_config::SHARE_ISOLATION_LEVEL) == "read_committed";
        Self {
            share,
            isolation: if is_committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted },
            offset_reset: offset_reset.read(own.get(offset_reset.name()).map(String::as_str)),
            allows_renewal: flag(group_config::SHARE_RENEW_ACKNOWLEDGE_ENABLE),
            copies_dead_records: flag(group_config::ERRORS_DEADLETTERQUEUE_COPY_RECORD_ENABLE),
        }
    }
}

fn word(own: &Configs, key: SettingKey<&'static str>) -> &'static str {
    key.read(own.get(key.name()).map(String::as_str))
}
