//! Validates broker settings before they are stored.

use common::limits::{TOPIC_CONFIG_VALUE_BYTES_MAX, TOPIC_CONFIGS_BYTES_MAX};
use thiserror::Error;

use super::{BrokerSetting, UpdateMode, setting};
use crate::{
    Configs,
    group_config::{self, InvalidGroupConfig},
    setting::shorten,
};

/// Properties of a broker that Kafka treats as settings. No request can change them.
const BROKER_PROPERTIES: [&str; 6] = [
    "advertised.listeners",
    "broker.id",
    "broker.rack",
    "log.dirs",
    "node.id",
    "ssl.principal.mapping.rules",
];

/// Why broker settings were rejected.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidBrokerConfig {
    /// The text is not `name=value`.
    #[error("`{0}` is not of the form name=value")]
    Form(String),
    /// No setting has this name.
    #[error("unknown broker setting `{0}`")]
    Unknown(String),
    /// The setting is a property of the broker.
    #[error("`{0}` is read-only; it is derived from `services.json` and the broker's flags")]
    BrokerProperty(String),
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
    /// The combined size of all values exceeds the limit.
    #[error(
        "`{name}` brings the total size of the settings to {length} bytes; the maximum is \
         {TOPIC_CONFIGS_BYTES_MAX}"
    )]
    TooLong {
        /// The first setting that exceeds the maximum.
        name: String,
        /// The total length up to and including this setting, in bytes.
        length: usize,
    },
    /// The setting cannot change while a broker runs.
    #[error("`{0}` is read-only while the broker is running; set it at startup with `--set {0}=...`")]
    ReadOnly(String),
    /// The setting must be the same for all brokers.
    #[error("`{0}` must be the same on all brokers; set it for the cluster, not for one broker")]
    ClusterWide(String),
    /// The setting describes one running broker.
    #[error("`{0}` can only be set for one registered broker, with `dmq broker config ID -c {0}=...`")]
    SingleBroker(String),
    /// The setting bounds a group setting, and the new value would leave no valid range or exclude
    /// a value already in use.
    #[error(transparent)]
    GroupConfig(#[from] InvalidGroupConfig),
}

impl InvalidBrokerConfig {
    /// Returns the name of the invalid setting, or the whole text if it is not `name=value`.
    pub fn name(&self) -> &str {
        match self {
            Self::Form(name)
            | Self::Unknown(name)
            | Self::BrokerProperty(name)
            | Self::ReadOnly(name)
            | Self::ClusterWide(name)
            | Self::SingleBroker(name) => name,
            Self::Value { name, .. } | Self::TooLong { name, .. } => name,
            Self::GroupConfig(error) => error.name(),
        }
    }
}

fn find(name: &str) -> Result<&'static BrokerSetting, InvalidBrokerConfig> {
    setting(name).ok_or_else(|| match name {
        name if BROKER_PROPERTIES.contains(&name) => InvalidBrokerConfig::BrokerProperty(name.to_owned()),
        unknown => InvalidBrokerConfig::Unknown(shorten(unknown)),
    })
}

/// Checks the value of one setting, but not whether the setting can be changed.
pub fn validate_one(name: &str, value: &str) -> Result<&'static BrokerSetting, InvalidBrokerConfig> {
    let known = find(name)?;
    if value.len() <= TOPIC_CONFIG_VALUE_BYTES_MAX && known.setting.kind.accepts(value) {
        return Ok(known);
    }
    let name = name.to_owned();
    let value = shorten(value);
    let expected = known.setting.kind.to_string();
    Err(InvalidBrokerConfig::Value { name, value, expected })
}

/// Checks that a setting can be changed at run time, either cluster-wide or, if `single_broker` is
/// set, for one broker.
pub fn check_update(name: &str, single_broker: bool) -> Result<&'static BrokerSetting, InvalidBrokerConfig> {
    let known = find(name)?;
    match known.update_mode {
        UpdateMode::ReadOnly => Err(InvalidBrokerConfig::ReadOnly(name.to_owned())),
        UpdateMode::ClusterWide if single_broker => Err(InvalidBrokerConfig::ClusterWide(name.to_owned())),
        UpdateMode::SingleBroker if !single_broker => Err(InvalidBrokerConfig::SingleBroker(name.to_owned())),
        UpdateMode::ClusterWide | UpdateMode::PerBroker | UpdateMode::SingleBroker => Ok(known),
    }
}

/// Checks all settings that the controllers store, either for all brokers or for a `single_broker`.
pub fn validate(configs: &Configs, single_broker: bool) -> Result<(), InvalidBrokerConfig> {
    let mut length = 0;
    for (name, value) in configs {
        check_update(name, single_broker)?;
        validate_one(name, value)?;
        length += value.len();
        if length > TOPIC_CONFIGS_BYTES_MAX {
            return Err(InvalidBrokerConfig::TooLong { name: name.clone(), length });
        }
    }
    // The limits for groups are cluster-wide, so the settings of a single broker contain none.
    if single_broker { Ok(()) } else { Ok(group_config::validate_bounds(configs)?) }
}
