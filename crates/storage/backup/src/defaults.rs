//! Keeps the defaults of another cluster from deleting or rejecting the records of a copied topic.
//!
//! A topic inherits each setting that it lacks from its broker. The broker has the value from its
//! own settings, from the cluster-wide settings or from its startup options. The controllers do not
//! know the startup options, so each broker is asked.

use std::time::Duration;

use common::BrokerId;
use futures_util::future::join_all;
use kafka_client::{Cluster, ClusterError, ErrorCode, cluster::Metadata};
use kafka_wire::messages::{DescribeConfigsRequest, describe_configs::DescribeConfigsResource};
use settings::{Configs, TopicConfig, broker_config, topic_config};
use tokio::time::timeout;

use crate::BackupError;

const CLEANUP_POLICY: &str = "cleanup.policy";

const MAX_MESSAGE_BYTES: &str = "max.message.bytes";

/// The inherited topic settings that delete or reject records. Except for the policy, each one is a
/// number, and a lower one is stricter.
pub(crate) const RECORD_SETTINGS: [&str; 9] = [
    CLEANUP_POLICY,
    "delete.retention.ms",
    "max.decompressed.message.bytes",
    MAX_MESSAGE_BYTES,
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

/// `ConfigResource.Type` of brokers.
const BROKER_RESOURCE: i8 = 4;

/// `ConfigSource` of a value that the controllers store for one broker.
const PER_BROKER_SOURCE: i8 = 2;

/// How long to wait for a broker.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The values that topics inherit from the brokers of a DistributedMQ cluster.
#[derive(Debug, Default)]
pub struct BrokerDefaults {
    brokers: Vec<InheritedValues>,
    /// The brokers that did not respond.
    pub(crate) unavailable: Vec<BrokerId>,
}

/// The defaults of one broker, by topic setting name.
#[derive(Debug, Default)]
struct InheritedValues {
    effective: Configs,
    /// The values that take precedence over cluster-wide settings.
    per_broker: Configs,
    is_cleanup_paused: bool,
}

impl BrokerDefaults {
    /// Reads the defaults of the brokers in `known`.
    ///
    /// # Errors
    /// Returns an error if a broker refuses, or if none responds.
    pub async fn read(cluster: &Cluster, known: &Metadata) -> Result<Self, BackupError> {
        let requests =
            known.brokers.keys().map(|broker| timeout(REQUEST_TIMEOUT, describe(cluster, *broker)));
        let responses = join_all(requests).await;
        let mut defaults = Self::default();
        for (broker, response) in known.brokers.keys().zip(responses) {
            match response {
                Ok(Ok(values)) => defaults.brokers.push(values),
                Ok(Err(error)) if !error.is_retriable() => return Err(error.into()),
                _ => defaults.unavailable.push(*broker),
            }
        }
        if defaults.brokers.is_empty() {
            return Err(BackupError::Cluster(ClusterError::Refused {
                action: "reading the default retention".to_owned(),
                code: ErrorCode::REQUEST_TIMED_OUT,
                message: Some("no broker responds".to_owned()),
            }));
        }
        Ok(defaults)
    }

    /// Whether `log.cleanup.paused` suspends retention and compaction.
    pub fn is_cleanup_paused(&self) -> bool {
        self.brokers.iter().any(|broker| broker.is_cleanup_paused)
    }

    /// Creates the defaults of brokers that were started with these topic settings.
    #[cfg(test)]
    pub(crate) fn started_with(brokers: impl IntoIterator<Item = Configs>) -> Self {
        let values = |effective| InheritedValues { effective, ..InheritedValues::default() };
        Self { brokers: brokers.into_iter().map(values).collect(), unavailable: Vec::new() }
    }

    /// Applies cluster-wide defaults that the brokers may not have yet.
    pub(crate) fn apply_cluster_wide(&mut self, cluster_wide: &Configs) {
        for broker in &mut self.brokers {
            broker.effective.extend(cluster_wide.clone());
            broker.effective.extend(broker.per_broker.clone());
        }
    }

    /// Returns the values that differ from `cluster_wide` and from the built-in defaults that it
    /// does not replace. If the brokers differ, returns the value that keeps the most records.
    pub(crate) fn differences(&self, cluster_wide: &Configs) -> Configs {
        let difference = |name: &'static str| {
            let values = self.brokers.iter().map(|broker| value_of(&broker.effective, name));
            let value =
                values.reduce(|best, next| if is_stricter(name, best, next) { next } else { best })?;
            (value != value_of(cluster_wide, name)).then(|| (name.to_owned(), value.to_owned()))
        };
        RECORD_SETTINGS.into_iter().filter_map(difference).collect()
    }

    /// Adds the settings that a copied topic must not inherit from these brokers to its `configs`.
    ///
    /// `source` has the defaults that were set in the topic's original cluster. The topic keeps
    /// them. It keeps a built-in default only if a broker here is stricter.
    pub fn protect(&self, configs: &mut Configs, source: &Configs) {
        let config = TopicConfig::new(configs);
        for name in RECORD_SETTINGS {
            let original = value_of(source, name);
            let is_changed = self.brokers.iter().any(|broker| {
                let value = value_of(&broker.effective, name);
                if source.contains_key(name) { value != original } else { is_stricter(name, value, original) }
            });
            if is_changed && config.inherits(name) {
                configs.entry(name.to_owned()).or_insert_with(|| original.to_owned());
            }
        }
    }
}

/// Whether [`BrokerDefaults::protect`] adds this setting for a source with built-in defaults.
pub fn is_protective(name: &str, value: &str) -> bool {
    RECORD_SETTINGS.contains(&name) && value == built_in(name)
}

async fn describe(cluster: &Cluster, broker: BrokerId) -> Result<InheritedValues, ClusterError> {
    let settings = broker_config::settings().iter();
    let needed = settings.filter(|it| it.topic_setting.is_some_and(|name| RECORD_SETTINGS.contains(&name)));
    let paused = broker_config::LOG_CLEANUP_PAUSED;
    let resource = DescribeConfigsResource {
        resource_type: BROKER_RESOURCE,
        resource_name: broker.to_string(),
        configuration_keys: Some(
            needed.map(|it| it.setting.name).chain([paused.name()]).map(str::to_owned).collect(),
        ),
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        include_synonyms: false,
        include_documentation: false,
    };
    let response = cluster.connection(broker).await?.call(&request).await?;
    let action = format!("reading the settings of broker {broker}");
    let Some(result) = response.results.into_iter().next() else {
        return Err(ClusterError::Refused { action, code: ErrorCode::UNKNOWN_SERVER_ERROR, message: None });
    };
    if !result.error_code.is_none() {
        return Err(ClusterError::Refused { action, code: result.error_code, message: result.error_message });
    }
    let mut effective = Configs::new();
    let mut per_broker = Configs::new();
    for config in result.configs {
        let Some(value) = config.value else { continue };
        if config.config_source == PER_BROKER_SOURCE {
            per_broker.insert(config.name.clone(), value.clone());
        }
        effective.insert(config.name, value);
    }
    Ok(InheritedValues {
        is_cleanup_paused: paused.read(effective.get(paused.name()).map(String::as_str)),
        effective: broker_config::topic_defaults(&[&effective]),
        per_broker: broker_config::topic_defaults(&[&per_broker]),
    })
}

/// Returns the defaults that have applied to a protected topic. Brokers ignore their own defaults
/// for it if those are stricter than the cluster-wide ones.
pub(crate) fn of_protected_topic(cluster_wide: &Configs, of_brokers: &Configs) -> Configs {
    let mut applied = of_brokers.clone();
    applied.retain(|name, value| !is_stricter(name, value, value_of(cluster_wide, name)));
    if let Some(policy) = of_brokers.get(CLEANUP_POLICY) {
        let in_both =
            |it: &&str| policy.contains(*it) && value_of(cluster_wide, CLEANUP_POLICY).contains(*it);
        let policies: Vec<&str> = ["compact", "delete"].into_iter().filter(in_both).collect();
        applied.insert(CLEANUP_POLICY.to_owned(), policies.join(","));
    }
    cluster_wide.clone().into_iter().chain(applied).collect()
}

fn built_in(name: &str) -> &'static str {
    topic_config::setting(name).map_or("", |setting| setting.default)
}

fn value_of<'a>(configs: &'a Configs, name: &str) -> &'a str {
    configs.get(name).map_or_else(|| built_in(name), String::as_str)
}

/// Whether `value` deletes or rejects some records that `other` keeps.
fn is_stricter(name: &str, value: &str, other: &str) -> bool {
    if name == CLEANUP_POLICY {
        return ["delete", "compact"].into_iter().any(|it| value.contains(it) && !other.contains(it));
    }
    // -1 is unlimited.
    let limit = |text: &str| text.trim().parse::<u64>().unwrap_or(u64::MAX);
    limit(value) < limit(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(pairs: &[(&str, &str)]) -> Configs {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn built_in_defaults_are_kept_if_any_broker_is_stricter() {
        for (name, value, expected) in [
            ("cleanup.policy", "compact", Some("delete")),
            ("cleanup.policy", "compact,delete", Some("delete")),
            ("cleanup.policy", "", None),
            ("delete.retention.ms", "0", Some("86400000")),
            ("max.message.bytes", "1000", Some("1048588")),
            ("message.timestamp.after.max.ms", "0", Some("3600000")),
            ("message.timestamp.before.max.ms", "0", Some("9223372036854775807")),
            ("min.compaction.lag.ms", "5", None),
            ("retention.bytes", "1000", Some("-1")),
            ("retention.ms", "1000", Some("604800000")),
            ("retention.ms", "-1", None),
        ] {
            let defaults = BrokerDefaults::started_with([Configs::new(), configs(&[(name, value)])]);
            let mut topic = Configs::new();
            defaults.protect(&mut topic, &Configs::new());
            let expected = expected.map(|expected| configs(&[(name, expected)]));
            assert_eq!(topic, expected.unwrap_or_default(), "{name}={value}");
        }
    }

    #[test]
    fn settings_that_a_topic_does_not_inherit_are_unchanged() {
        let strict = configs(&[("max.message.bytes", "1"), ("retention.ms", "1")]);
        let own = configs(&[("errors.deadletterqueue.group.enable", "true"), ("retention.ms", "5")]);
        let mut topic = own.clone();
        BrokerDefaults::started_with([strict]).protect(&mut topic, &Configs::new());
        assert_eq!(topic, own);
    }

    #[test]
    fn settings_of_one_broker_take_precedence_over_cluster_wide_ones() {
        let short = configs(&[("retention.ms", "1")]);
        let unlimited = configs(&[("retention.ms", "-1")]);
        let broker =
            InheritedValues { effective: short.clone(), per_broker: short, is_cleanup_paused: false };
        let mut defaults = BrokerDefaults { brokers: vec![broker], unavailable: Vec::new() };
        defaults.apply_cluster_wide(&unlimited);
        let mut topic = Configs::new();
        defaults.protect(&mut topic, &unlimited);
        assert_eq!(topic, unlimited);
    }

    #[test]
    fn a_backup_has_the_longest_retention_of_all_brokers() {
        let retention = |value| configs(&[("retention.ms", value)]);
        let defaults = BrokerDefaults::started_with(["5", "-1", "7"].map(retention));
        assert_eq!(defaults.differences(&Configs::new()), retention("-1"));
        assert_eq!(defaults.differences(&retention("-1")), Configs::new());
    }
}
