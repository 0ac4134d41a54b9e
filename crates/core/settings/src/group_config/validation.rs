//! Validates group settings before they are stored.
//!
//! `cluster_configs` are the broker settings that the controllers store for all brokers. Per-broker
//! values and startup values are not visible here.

use std::cmp::Ordering;

use common::{limits::GROUP_ID_BYTES_MAX, topic_name::TOPIC_NAME_LENGTH_MAX};
use thiserror::Error;

use super::declarations::{
    CONSUMER_HEARTBEAT_INTERVAL_MS, CONSUMER_SESSION_TIMEOUT_MS, DEAD_LETTER_OWNER,
    ERRORS_DEADLETTERQUEUE_TOPIC_NAME, GroupSetting, SETTINGS, SHARE_HEARTBEAT_INTERVAL_MS,
    SHARE_SESSION_TIMEOUT_MS, STREAMS_ASSIGNOR_NAME, STREAMS_HEARTBEAT_INTERVAL_MS,
    STREAMS_SESSION_TIMEOUT_MS,
};
use crate::{Configs, SettingKey, ValueKind, setting::shorten};

/// The maximum length of a value, except for names. Valid values are short, but leading zeros
/// and whitespace could pad them, and settings are stored for thousands of groups.
const VALUE_BYTES_MAX: usize = 32;

/// Why group settings, or the broker settings that bound them, were rejected.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidGroupConfig {
    /// No setting has this name.
    #[error("unknown group setting `{0}`")]
    Unknown(String),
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
    /// The value is outside the limits that brokers set.
    #[error("`{name}` is {value}; it must be at {relation} {bound_value}, which is `{bound}`")]
    OutOfBounds {
        /// The setting.
        name: &'static str,
        /// The value of the setting.
        value: i64,
        /// `least` or `most`.
        relation: &'static str,
        /// The setting that limits it.
        bound: &'static str,
        /// The value of that setting.
        bound_value: i64,
    },
    /// Sessions would expire between two heartbeats.
    #[error("`{session}` is {session_ms}; it must be above `{heartbeat}`, which is {heartbeat_ms}")]
    SessionTooShort {
        /// The setting that determines the session timeout: either the group's own or the broker
        /// setting that provides its default.
        session: &'static str,
        /// Its value.
        session_ms: i64,
        /// The setting that determines the heartbeat interval: either the group's own or the broker
        /// setting that provides its default.
        heartbeat: &'static str,
        /// Its value.
        heartbeat_ms: i64,
    },
}

impl InvalidGroupConfig {
    /// Returns the name of the invalid setting.
    pub fn name(&self) -> &str {
        match self {
            Self::Unknown(name) | Self::Value { name, .. } => name,
            Self::OutOfBounds { name, .. } => name,
            Self::SessionTooShort { session, .. } => session,
        }
    }
}

/// A group id is too short or too long. Contains its length in bytes.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("the group id is {0} bytes long; it must be 1 to {GROUP_ID_BYTES_MAX} bytes")]
pub struct InvalidGroupId(pub usize);

/// Checks that settings can be stored for a group with this id.
pub fn check_group_id(id: &str) -> Result<(), InvalidGroupId> {
    let is_valid = (1..=GROUP_ID_BYTES_MAX).contains(&id.len());
    if is_valid { Ok(()) } else { Err(InvalidGroupId(id.len())) }
}

/// Returns the group setting called `name`.
pub fn setting(name: &str) -> Result<&'static GroupSetting, InvalidGroupConfig> {
    let found = SETTINGS.iter().find(|it| it.setting.name == name);
    found.ok_or_else(|| InvalidGroupConfig::Unknown(shorten(name)))
}

/// Returns the stored settings of a group as clients see them.
pub fn without_owner(stored: &Configs) -> Configs {
    let mut configs = stored.clone();
    configs.remove(DEAD_LETTER_OWNER);
    configs
}

/// Checks all settings of a group. A group without settings is always valid.
pub fn validate(configs: &Configs, cluster_configs: &Configs) -> Result<(), InvalidGroupConfig> {
    for (name, value) in configs.iter().filter(|(name, _)| !is_owner_entry(name)) {
        let known = setting(name)?;
        let has_names = matches!(known.setting.kind, ValueKind::TopicName | ValueKind::Names);
        let bytes_max = if has_names { TOPIC_NAME_LENGTH_MAX } else { VALUE_BYTES_MAX };
        if value.len() > bytes_max || !known.setting.kind.accepts(value) {
            let name = name.clone();
            let value = shorten(value);
            let expected = match known.setting.kind {
                // Kafka's tests compare the last words.
                kind if name == STREAMS_ASSIGNOR_NAME.name() => {
                    format!("{kind}, because '{value}' is not a registered task assignor")
                }
                kind @ ValueKind::Names => format!("{kind}, with at most {bytes_max} bytes"),
                kind => kind.to_string(),
            };
            return Err(InvalidGroupConfig::Value { name, value, expected });
        }
        check_bounds(known, value, cluster_configs)?;
    }
    check_session(CONSUMER_SESSION_TIMEOUT_MS, CONSUMER_HEARTBEAT_INTERVAL_MS, configs, cluster_configs)?;
    check_session(SHARE_SESSION_TIMEOUT_MS, SHARE_HEARTBEAT_INTERVAL_MS, configs, cluster_configs)?;
    check_session(STREAMS_SESSION_TIMEOUT_MS, STREAMS_HEARTBEAT_INTERVAL_MS, configs, cluster_configs)
}

/// Checks that the session timeout exceeds the heartbeat interval, if the group sets either.
fn check_session(
    session: SettingKey<i32>,
    heartbeat: SettingKey<i32>,
    configs: &Configs,
    cluster_configs: &Configs,
) -> Result<(), InvalidGroupConfig> {
    if !configs.contains_key(session.name()) && !configs.contains_key(heartbeat.name()) {
        return Ok(());
    }
    let (session, session_ms) = effective_value(session, configs, cluster_configs);
    let (heartbeat, heartbeat_ms) = effective_value(heartbeat, configs, cluster_configs);
    if session_ms > heartbeat_ms {
        return Ok(());
    }
    Err(InvalidGroupConfig::SessionTooShort { session, session_ms, heartbeat, heartbeat_ms })
}

/// Checks that the limits for groups leave at least one valid value.
pub fn validate_bounds(cluster_configs: &Configs) -> Result<(), InvalidGroupConfig> {
    let contradiction = |it: &GroupSetting| {
        let (min, max) = it.min.zip(it.max)?;
        let value = broker_value(max, cluster_configs);
        let bound = min.name();
        let bound_value = broker_value(min, cluster_configs);
        let name = max.name();
        let relation = "least";
        (value < bound_value).then_some(InvalidGroupConfig::OutOfBounds {
            name,
            value,
            relation,
            bound,
            bound_value,
        })
    };
    SETTINGS.iter().find_map(contradiction).map_or(Ok(()), Err)
}

fn check_bounds(
    known: &GroupSetting,
    text: &str,
    cluster_configs: &Configs,
) -> Result<(), InvalidGroupConfig> {
    let bounds = [("least", known.min, Ordering::Less), ("most", known.max, Ordering::Greater)];
    for (relation, bound, violation) in bounds {
        let Some(bound) = bound else { continue };
        let value = SettingKey::<i64>::new(known.setting).read(Some(text));
        let name = known.setting.name;
        let bound_value = broker_value(bound, cluster_configs);
        if value.cmp(&bound_value) == violation {
            return Err(InvalidGroupConfig::OutOfBounds {
                name,
                value,
                relation,
                bound: bound.name(),
                bound_value,
            });
        }
    }
    Ok(())
}

/// Returns the setting that determines the value for a group, and the value.
fn effective_value(
    key: SettingKey<i32>,
    configs: &Configs,
    cluster_configs: &Configs,
) -> (&'static str, i64) {
    let known = SETTINGS.iter().find(|it| it.setting.name == key.name());
    match (configs.get(key.name()), known.and_then(|it| it.default)) {
        (None, Some(default)) => (default.name, broker_value(SettingKey::new(default), cluster_configs)),
        (own, _) => (key.name(), key.read(own.map(String::as_str)).into()),
    }
}

/// Returns the cluster-wide value of a broker setting, or its default.
fn broker_value(key: SettingKey<i32>, cluster_configs: &Configs) -> i64 {
    key.read(cluster_configs.get(key.name()).map(String::as_str)).into()
}

/// Whether a setting names a topic that brokers write to, on behalf of the user who sets it.
pub fn names_target_topic(name: &str) -> bool {
    name == ERRORS_DEADLETTERQUEUE_TOPIC_NAME.name()
}

/// Whether an entry is not a setting, but records the user who has named a target topic.
pub fn is_owner_entry(name: &str) -> bool {
    name == DEAD_LETTER_OWNER
}
