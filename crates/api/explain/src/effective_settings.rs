//! The value that a setting has in effect, and its source.

use serde::Serialize;
use settings::{Configs, Setting, TopicConfig, Unit, broker_config, topic_config};

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// The source of a value, highest precedence first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(into = "&str")]
pub enum SettingSource {
    Topic,
    /// Stored for one broker.
    Broker,
    /// Stored for all brokers.
    Cluster,
    /// The options or the file that a broker was started with.
    Startup,
    Default,
}

impl From<SettingSource> for &'static str {
    fn from(source: SettingSource) -> Self {
        match source {
            SettingSource::Topic => "topic",
            SettingSource::Broker => "broker",
            SettingSource::Cluster => "cluster",
            SettingSource::Startup => "broker start",
            SettingSource::Default => "default",
        }
    }
}

/// The value of a setting that applies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EffectiveValue {
    pub value: String,
    pub source: SettingSource,
    /// The value that is enforced, if it differs from `value`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_force: Option<String>,
}

impl EffectiveValue {
    pub fn new(value: &str, source: SettingSource) -> Self {
        Self { value: value.to_owned(), source, in_force: None }
    }

    /// Sets `in_force` if `min.insync.replicas` exceeds the number of replicas. As in Kafka, the
    /// partitions then require all of them.
    pub fn limit_to_replicas(&mut self, name: &str, replicas: usize) {
        let required = self.value.trim().parse::<usize>().ok().filter(|_| name == MIN_INSYNC_REPLICAS);
        self.in_force = required.filter(|required| *required > replicas).map(|_| replicas.to_string());
    }
}

/// The settings that apply to one broker, by their source.
#[derive(Debug, Clone, Default)]
pub struct BrokerLayers {
    pub broker: Configs,
    pub cluster: Configs,
    pub startup: Configs,
}

impl BrokerLayers {
    /// Returns the value of a broker setting.
    pub fn broker_value(&self, setting: &Setting) -> EffectiveValue {
        let layers = [
            (&self.broker, SettingSource::Broker),
            (&self.cluster, SettingSource::Cluster),
            (&self.startup, SettingSource::Startup),
        ];
        let found =
            layers.into_iter().find_map(|(configs, source)| Some((configs.get(setting.name)?, source)));
        let (value, source) =
            found.map_or((setting.default, SettingSource::Default), |it| (it.0.as_str(), it.1));
        EffectiveValue::new(value, source)
    }

    /// Returns the value of a topic setting on this broker. `own` are the settings of the topic.
    pub fn topic_value(&self, setting: &Setting, own: &Configs, replicas: usize) -> EffectiveValue {
        let mut found = match (own.get(setting.name), broker_config::for_topic_setting(setting.name)) {
            (Some(value), _) => EffectiveValue::new(value, SettingSource::Topic),
            (None, Some(inherited)) => self.broker_value(&inherited.setting),
            (None, None) => EffectiveValue::new(setting.default, SettingSource::Default),
        };
        if setting.name == MIN_INSYNC_REPLICAS && found.source == SettingSource::Default {
            found.value = TopicConfig::default().min_insync_replicas(replicas).to_string();
        }
        found.limit_to_replicas(setting.name, replicas);
        found
    }
}

/// Whether a topic setting is worth showing. Some exist only because Kafka's clients send them.
pub fn has_effect_on_topics(name: &str) -> bool {
    topic_config::setting(name).is_none_or(|setting| !setting.is_fixed())
}

/// Formats a stored value with its unit, without rounding: `7 d`, `1 GiB`, `10 MB`, `unlimited`.
pub fn value_text(setting: Option<&Setting>, value: &str) -> String {
    let unit = setting.and_then(Setting::unit);
    let Some((unit, number)) = unit.zip(value.trim().parse::<i64>().ok()) else {
        return if value.is_empty() { "empty".to_owned() } else { value.to_owned() };
    };
    let is_rate = setting.is_some_and(|it| it.name.ends_with(".rate") || it.name.ends_with(".per.second"));
    let per_second = if is_rate { "/s" } else { "" };
    let text = unit.format(number).unwrap_or_default();
    match text.find(|char: char| !char.is_ascii_digit()).and_then(|end| text.split_at_checked(end)) {
        Some(("", word)) => word.to_owned(),
        _ if number < 0 => value.to_owned(),
        _ if unit == Unit::Bytes && number > 0 && number % 1_000_000 == 0 && number % (1 << 20) != 0 => {
            let is_large = number % 1_000_000_000 == 0;
            let (factor, name) = if is_large { (1_000_000_000, "GB") } else { (1_000_000, "MB") };
            format!("{} {name}{per_second}", number / factor)
        }
        Some((digits, "m")) => format!("{digits} min"),
        Some((digits, name)) => format!("{digits} {name}{per_second}"),
        None if unit == Unit::Milliseconds => format!("{number} ms"),
        None if unit == Unit::Minutes => format!("{number} min"),
        None => format!("{number} B{per_second}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(name: &str, value: &str) -> Configs {
        [(name.to_owned(), value.to_owned())].into()
    }

    #[test]
    fn the_most_specific_value_applies() {
        let setting = topic_config::setting("retention.ms").unwrap();
        let mut layers = BrokerLayers::default();
        let found = |layers: &BrokerLayers, own: &Configs| layers.topic_value(setting, own, 3);
        let none = Configs::new();
        assert_eq!(found(&layers, &none), EffectiveValue::new(setting.default, SettingSource::Default));
        layers.startup = configs("log.retention.ms", "1");
        assert_eq!(found(&layers, &none), EffectiveValue::new("1", SettingSource::Startup));
        layers.cluster = configs("log.retention.ms", "2");
        assert_eq!(found(&layers, &none), EffectiveValue::new("2", SettingSource::Cluster));
        layers.broker = configs("log.retention.ms", "3");
        assert_eq!(found(&layers, &none), EffectiveValue::new("3", SettingSource::Broker));
        let own = configs("retention.ms", "4");
        assert_eq!(found(&layers, &own), EffectiveValue::new("4", SettingSource::Topic));
    }

    #[test]
    fn a_topic_requires_at_most_all_of_its_replicas() {
        let setting = topic_config::setting(MIN_INSYNC_REPLICAS).unwrap();
        let own = configs(MIN_INSYNC_REPLICAS, "7");
        let in_force = |replicas| BrokerLayers::default().topic_value(setting, &own, replicas).in_force;
        assert_eq!([in_force(7), in_force(3)], [None, Some("3".to_owned())]);
    }

    #[test]
    fn values_have_exact_units() {
        for (name, value, text) in [
            ("retention.ms", "604800000", "7 d"),
            ("retention.ms", "5400000", "90 min"),
            ("retention.ms", "1500", "1500 ms"),
            ("retention.ms", "-1", "unlimited"),
            ("retention.bytes", "1073741824", "1 GiB"),
            ("retention.bytes", "10000000000", "10 GB"),
            ("retention.bytes", "1048588", "1048588 B"),
            ("cleanup.policy", "compact", "compact"),
            ("cleanup.policy", "", "empty"),
            ("unknown.ms", "1000", "1000"),
        ] {
            assert_eq!(value_text(topic_config::setting(name), value), text);
        }
    }
}
