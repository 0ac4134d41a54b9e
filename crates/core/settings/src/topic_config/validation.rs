//! Validates topic settings before they are stored.

use common::limits::{TOPIC_CONFIG_VALUE_BYTES_MAX, TOPIC_CONFIGS_BYTES_MAX};
use thiserror::Error;

use super::{TIER_SETTINGS, TopicConfig, setting};
use crate::{Configs, setting::shorten};

/// Why topic settings were rejected.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidTopicConfig {
    /// No setting has this name.
    #[error("unknown topic setting `{name}`")]
    Unknown { name: String },
    /// The setting does not accept this value.
    #[error("`{name}` is {value:?}; it must be {expected}")]
    Value {
        /// The setting.
        name: String,
        /// Its value, shortened if it is long.
        value: String,
        /// The allowed values.
        expected: String,
    },
    #[error("the value of `{name}` is {length} bytes long; the maximum is {TOPIC_CONFIG_VALUE_BYTES_MAX}")]
    ValueTooLong {
        /// The setting.
        name: String,
        /// The length of its value, in bytes.
        length: usize,
    },
    /// The combined size of all values exceeds the limit.
    #[error(
        "`{name}` brings the total size of the topic's settings to {length} bytes; the maximum is \
         {TOPIC_CONFIGS_BYTES_MAX}"
    )]
    TooLong {
        /// The first setting that exceeds the maximum.
        name: String,
        /// The total length up to and including this setting, in bytes.
        length: usize,
    },
    /// Two settings contradict each other.
    #[error("`{name}` is {value}; it must not exceed `{other}`, which is {other_value}")]
    Conflict {
        /// The setting that is too high.
        name: String,
        value: i64,
        /// The setting that limits it.
        other: &'static str,
        /// The value of that setting.
        other_value: i64,
    },
}

impl InvalidTopicConfig {
    /// Returns the name of the invalid setting.
    pub fn name(&self) -> &str {
        match self {
            Self::Unknown { name }
            | Self::Value { name, .. }
            | Self::ValueTooLong { name, .. }
            | Self::TooLong { name, .. }
            | Self::Conflict { name, .. } => name,
        }
    }
}

/// Checks one setting on its own.
pub(super) fn validate_one(name: &str, value: &str) -> Result<(), InvalidTopicConfig> {
    let setting = setting(name).ok_or_else(|| InvalidTopicConfig::Unknown { name: shorten(name) })?;
    if value.len() > TOPIC_CONFIG_VALUE_BYTES_MAX {
        return Err(InvalidTopicConfig::ValueTooLong { name: name.to_owned(), length: value.len() });
    }
    if setting.kind.accepts(value) {
        return Ok(());
    }
    Err(InvalidTopicConfig::Value {
        name: name.to_owned(),
        value: shorten(value),
        expected: setting.kind.to_string(),
    })
}

/// Checks all settings of a topic, each on its own and against the others.
pub fn validate(configs: &Configs) -> Result<(), InvalidTopicConfig> {
    let mut length = 0;
    for (name, value) in configs {
        validate_one(name, value)?;
        length += value.len();
        if length > TOPIC_CONFIGS_BYTES_MAX {
            return Err(InvalidTopicConfig::TooLong { name: name.clone(), length });
        }
    }
    check_at_most(configs, "min.compaction.lag.ms", "max.compaction.lag.ms")?;
    check_tier(configs)
}

/// Checks the new settings of an existing topic against the previous ones.
pub fn validate_change(before: &Configs, after: &Configs) -> Result<(), InvalidTopicConfig> {
    let before = TopicConfig::new(before);
    let after = TopicConfig::new(after);
    let is_disabled = before.remote_storage_enable && !after.remote_storage_enable;
    if !is_disabled || after.remote_log_delete_on_disable {
        return Ok(());
    }
    Err(InvalidTopicConfig::Value {
        name: "remote.storage.enable".to_owned(),
        value: "false".to_owned(),
        expected: "`true`, or set `remote.log.delete.on.disable=true` as well, which deletes the copied \
                   segments. To keep them, set `remote.log.copy.disable=true` instead"
            .to_owned(),
    })
}

/// Each local retention setting, paired with the corresponding total retention setting.
const LOCAL_AND_TOTAL: [(&str, &str); 2] =
    [("local.retention.ms", "retention.ms"), ("local.retention.bytes", "retention.bytes")];

/// Validates the tiered storage settings according to Kafka's rules.
fn check_tier(configs: &Configs) -> Result<(), InvalidTopicConfig> {
    if !TIER_SETTINGS.into_iter().any(|name| configs.contains_key(name)) {
        return Ok(());
    }
    for (local, total) in LOCAL_AND_TOTAL {
        // -1 is unlimited.
        if !matches!(number(configs, total), None | Some(-1)) {
            if number(configs, local) == Some(-1) {
                return Err(invalid(configs, local, format!("at most `{total}`")));
            }
            check_at_most(configs, local, total)?;
        }
    }
    let config = TopicConfig::new(configs);
    if config.remote_storage_enable && config.cleanup_policy.compact {
        return Err(invalid(configs, "remote.storage.enable", "`false` for a compacted topic".to_owned()));
    }
    if config.remote_storage_enable && config.remote_log_copy_disable {
        for (local, total) in LOCAL_AND_TOTAL {
            let value = number(configs, local);
            if !matches!(value, None | Some(-2)) && value != number_or_default(configs, total) {
                let expected = format!("-2 or equal to `{total}`, because `remote.log.copy.disable` is set");
                return Err(invalid(configs, local, expected));
            }
        }
    }
    Ok(())
}

fn invalid(configs: &Configs, name: &str, expected: String) -> InvalidTopicConfig {
    let value = configs.get(name).map(|value| shorten(value)).unwrap_or_default();
    InvalidTopicConfig::Value { name: name.to_owned(), value, expected }
}

/// Returns the value of a numeric setting, if the topic sets it.
fn number(configs: &Configs, name: &str) -> Option<i64> {
    configs.get(name).and_then(|value| value.trim().parse().ok())
}

/// Returns the value of a numeric setting, or its default.
fn number_or_default(configs: &Configs, name: &str) -> Option<i64> {
    number(configs, name).or_else(|| setting(name)?.default.parse().ok())
}

/// Checks that the setting `name` does not exceed the setting `other`, if the topic sets both.
fn check_at_most(configs: &Configs, name: &str, other: &'static str) -> Result<(), InvalidTopicConfig> {
    match (number(configs, name), number(configs, other)) {
        (Some(value), Some(other_value)) if value > other_value => {
            Err(InvalidTopicConfig::Conflict { name: name.to_owned(), value, other, other_value })
        }
        _ => Ok(()),
    }
}
