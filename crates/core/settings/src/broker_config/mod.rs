//! Broker settings, with the names, types, bounds and defaults of Kafka 4.
//!
//! - `declarations`: each setting, for example [`NUM_PARTITIONS`].
//! - `validation`: checks values before they are stored.
//!
//! The value of a setting is the first of these that exists:
//!
//! 1. the value that the controllers store for this broker,
//! 2. the value that the controllers store for all brokers,
//! 3. the value that the broker was started with,
//! 4. the default.
//!
//! Many broker settings are defaults for topic settings. A value set on the topic takes precedence
//! over them.
//!
//! Like the list of [topic settings](crate::topic_config), this list is closed and part of the
//! protocol.

use std::sync::LazyLock;

use common::CollectTree;

use crate::{Configs, Setting, topic_config};

mod declarations;
mod validation;

pub use declarations::*;
pub use validation::{InvalidBrokerConfig, check_update, validate, validate_one};

pub use crate::setting::UpdateMode;

/// A broker setting.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct BrokerSetting {
    /// Its name, allowed values, default and description.
    pub setting: Setting,
    /// When it can be changed.
    pub update_mode: UpdateMode,
    /// The topic setting for which this setting is the default.
    pub topic_setting: Option<&'static str>,
}

/// Rates that are unlimited by default. Like Kafka, brokers report them only if they are set,
/// because Kafka's tools treat a reported value as an explicit limit.
const LISTED_ONLY_IF_SET: [&str; 3] = [
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];

impl BrokerSetting {
    /// Whether brokers omit this setting from their list of settings until a value is set.
    pub fn is_listed_only_if_set(&self) -> bool {
        LISTED_ONLY_IF_SET.contains(&self.setting.name)
    }
}

static SETTINGS: LazyLock<Vec<BrokerSetting>> = LazyLock::new(|| {
    let broker_only = declarations::BROKER_ONLY.iter().map(|(update_mode, setting)| BrokerSetting {
        setting: *setting,
        update_mode: *update_mode,
        topic_setting: None,
    });
    let topic_defaults =
        topic_config::TOPIC_DEFAULTS.iter().filter_map(|(name, topic_setting, update_mode)| {
            let setting = Setting { name, ..*topic_config::setting(topic_setting)? };
            Some(BrokerSetting { setting, update_mode: *update_mode, topic_setting: Some(topic_setting) })
        });
    let mut all: Vec<_> = broker_only.chain(topic_defaults).collect();
    all.sort_by_key(|it| it.setting.name);
    all
});

/// Returns every broker setting, sorted by name.
pub fn settings() -> &'static [BrokerSetting] {
    &SETTINGS
}

/// Returns the broker setting called `name`.
pub fn setting(name: &str) -> Option<&'static BrokerSetting> {
    let index = SETTINGS.binary_search_by(|it| it.setting.name.cmp(name)).ok()?;
    SETTINGS.get(index)
}

/// Returns the broker setting that provides the default for a topic setting.
pub fn for_topic_setting(name: &str) -> Option<&'static BrokerSetting> {
    SETTINGS.iter().find(|it| it.topic_setting == Some(name))
}

/// Returns the values that topics inherit from these broker settings, keyed by topic setting name.
/// If several maps have a value, the first one wins.
pub fn topic_defaults(precedence: &[&Configs]) -> Configs {
    let value = |it: &BrokerSetting| {
        let value = precedence.iter().find_map(|configs| configs.get(it.setting.name))?;
        Some((it.topic_setting?.to_owned(), value.clone()))
    };
    SETTINGS.iter().filter_map(value).collect_tree()
}

/// Whether the setting called `name` has the same value on all brokers.
pub fn is_cluster_wide(name: &str) -> bool {
    setting(name).is_some_and(|it| it.update_mode == UpdateMode::ClusterWide)
}

#[cfg(test)]
mod tests;
