//! The effective settings of a topic, for `dmq topic config`.

use std::io::{self, Write};

use common::BrokerId;
use explain::effective_settings::{EffectiveValue, SettingSource, has_effect_on_topics};
use http_api::BrokerInfo;
use kafka_client::{Address, Cluster, ConfigSource, ConfigValue, TopicConfigs};
use metadata_client::{MetadataClient, api};
use serde::Serialize;
use settings::{Configs, SettingFamily};

use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    kafka::BootstrapArgs,
    output::{Render, Table},
};

/// The settings that apply to a topic.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EffectiveConfigs {
    topic_name: String,
    /// The broker that reported the defaults. Other brokers can have different ones.
    broker_id: BrokerId,
    configs: Vec<EffectiveConfig>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct EffectiveConfig {
    name: String,
    #[serde(flatten)]
    effective: EffectiveValue,
}

impl EffectiveConfigs {
    /// Reads the topic's own settings from the controllers, and the defaults from a broker.
    pub(crate) async fn fetch(
        client: &MetadataClient,
        connection: &ConnectionArgs,
        name: &str,
    ) -> Result<Self, Failure> {
        let topic = client.call(&api::topic(name)).await?;
        let brokers = client.call(&api::brokers()).await?;
        let bootstrap = brokers.iter().flat_map(BrokerInfo::kafka_addresses).map(Address::from);
        let cluster = Cluster::new(bootstrap, BootstrapArgs::cluster_options(connection));
        let reported = cluster.topic_configs(name).await?;
        let mut effective = Self::new(name, &topic.configs, reported);
        if let Some(replicas) = topic.summary().replication_factor {
            effective.limit_min_insync_replicas(replicas);
        }
        Ok(effective)
    }

    fn limit_min_insync_replicas(&mut self, replicas: usize) {
        for config in &mut self.configs {
            config.effective.limit_to_replicas(&config.name, replicas);
        }
    }

    /// Combines the topic's `own` settings with the defaults that a broker reported. The broker may
    /// not have received the topic's latest changes yet.
    fn new(topic_name: &str, own: &Configs, reported: TopicConfigs) -> Self {
        let effective = |(name, values): (String, Vec<ConfigValue>)| {
            let default = values.into_iter().find(|value| value.source != ConfigSource::Topic);
            let (value, source) = match own.get(&name) {
                Some(value) => (value.clone(), ConfigSource::Topic),
                None => default.map(|default| (default.value, default.source))?,
            };
            Some(EffectiveConfig { name, effective: EffectiveValue::new(&value, source_of(source)) })
        };
        let configs =
            reported.values.into_iter().filter(|(name, _)| has_effect_on_topics(name)).filter_map(effective);
        Self { topic_name: topic_name.to_owned(), broker_id: reported.broker, configs: configs.collect() }
    }
}

fn source_of(source: ConfigSource) -> SettingSource {
    match source {
        ConfigSource::Topic => SettingSource::Topic,
        ConfigSource::Broker => SettingSource::Broker,
        ConfigSource::Cluster => SettingSource::Cluster,
        ConfigSource::Startup => SettingSource::Startup,
        ConfigSource::Default => SettingSource::Default,
    }
}

/// Returns the value in a larger unit, such as `7d`, if there is one.
pub(crate) fn with_unit(family: SettingFamily, name: &str, value: &str) -> Option<String> {
    family.setting(name)?.unit()?.format(value.trim().parse().ok()?)
}

/// Appends the value in a larger unit: `604800000 (7d)`.
pub(crate) fn describe_value(family: SettingFamily, name: &str, value: &str) -> String {
    with_unit(family, name, value).map_or_else(|| value.to_owned(), |text| format!("{value} ({text})"))
}

impl Render for EffectiveConfigs {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["SETTING", "VALUE", "SOURCE"]);
        for config in &self.configs {
            let source = match <&str>::from(config.effective.source) {
                source if source.starts_with("broker") => format!("{source} ({})", self.broker_id),
                source => source.to_owned(),
            };
            let mut value = describe_value(SettingFamily::Topic, &config.name, &config.effective.value);
            if let Some(in_force) = &config.effective.in_force {
                value += &format!(" (in force: {in_force}, all replicas)");
            }
            table.row([config.name.clone(), value, source]);
        }
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::shared::configs::MIN_INSYNC_REPLICAS;

    #[test]
    fn own_values_precede_the_defaults_of_the_broker() {
        let values = |values: &[(&str, ConfigSource)]| -> Vec<ConfigValue> {
            values
                .iter()
                .map(|(value, source)| ConfigValue { value: (*value).to_owned(), source: *source })
                .collect()
        };
        let retention =
            [("1", ConfigSource::Topic), ("3600000", ConfigSource::Cluster), ("2", ConfigSource::Default)];
        let reported = TopicConfigs {
            broker: BrokerId(101),
            values: [
                ("preallocate".to_owned(), values(&[("false", ConfigSource::Default)])),
                ("retention.ms".to_owned(), values(&retention)),
                ("segment.bytes".to_owned(), values(&[("1073741824", ConfigSource::Startup)])),
                ("segment.ms".to_owned(), values(&[("9", ConfigSource::Default)])),
            ]
            .into(),
        };
        // The broker has not yet received a change: the topic now sets `segment.ms` instead of
        // `retention.ms`.
        let own = [("segment.ms".to_owned(), "604800000".to_owned())].into();
        let configs = EffectiveConfigs::new("orders", &own, reported);
        let mut out = Vec::new();
        configs.render(&mut out).unwrap();
        let expected = "SETTING        VALUE              SOURCE\n\
                        retention.ms   3600000 (1h)       cluster\n\
                        segment.bytes  1073741824 (1GiB)  broker start (101)\n\
                        segment.ms     604800000 (7d)     topic\n";
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }

    #[test]
    fn a_topic_requires_at_most_all_of_its_replicas() {
        let value = ConfigValue { value: "7".to_owned(), source: ConfigSource::Cluster };
        let values = [(MIN_INSYNC_REPLICAS.to_owned(), vec![value])].into();
        let reported = TopicConfigs { broker: BrokerId(101), values };
        let mut configs = EffectiveConfigs::new("orders", &Configs::new(), reported);
        let in_force = |configs: &EffectiveConfigs| configs.configs[0].effective.in_force.clone();
        configs.limit_min_insync_replicas(7);
        assert_eq!(in_force(&configs), None);
        configs.limit_min_insync_replicas(3);
        assert_eq!(in_force(&configs).as_deref(), Some("3"));
        let mut out = Vec::new();
        configs.render(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.contains("7 (in force: 3, all replicas)"), "{text}");
    }
}
