//! This broker's settings, under their Kafka names. They come from the command line
//! (`--set num.partitions=4`) and from the controllers. Values from the controllers take precedence
//! and can change at any time.

use std::{collections::BTreeMap, sync::Arc};

use common::{BrokerId, Topic};
use runtime::memory::MemoryShare;
use settings::{
    Configs, SettingKey, SettingValue, TopicConfig,
    broker_config::{self, BrokerSetting, UpdateMode},
};

pub use settings::broker_config::InvalidBrokerConfig;

use crate::image::SharedImage;

/// The settings that one broker was started with.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerConfig {
    values: Configs,
}

impl BrokerConfig {
    /// Parses `name=value` for each setting that differs from its default. Times and sizes can have
    /// a unit: `7d`, `1GiB`.
    ///
    /// # Errors
    /// Returns [`InvalidBrokerConfig`] if a setting is invalid, or if only the controllers can
    /// store it.
    pub fn parse<'a>(settings: impl IntoIterator<Item = &'a str>) -> Result<Self, InvalidBrokerConfig> {
        let mut values = BTreeMap::new();
        for text in settings {
            let form = || InvalidBrokerConfig::Form(text.to_owned());
            let (name, value) = text.split_once('=').ok_or_else(form)?;
            let name = name.trim();
            let value = value.trim();
            let number = broker_config::setting(name).and_then(|it| it.setting.without_unit(value));
            let value = number.unwrap_or_else(|| value.to_owned());
            match broker_config::validate_one(name, &value)?.update_mode {
                UpdateMode::ClusterWide => return Err(InvalidBrokerConfig::ClusterWide(name.to_owned())),
                UpdateMode::SingleBroker => return Err(InvalidBrokerConfig::SingleBroker(name.to_owned())),
                UpdateMode::ReadOnly | UpdateMode::PerBroker => values.insert(name.to_owned(), value),
            };
        }
        Ok(Self { values })
    }

    pub fn get<T: SettingValue>(&self, key: SettingKey<T>) -> T {
        key.read(self.values.get(key.name()).map(String::as_str))
    }

    /// All settings that differ from their defaults.
    pub fn values(&self) -> &Configs {
        &self.values
    }

    /// Whether the broker was started with a value for this setting.
    pub fn is_set<T: SettingValue>(&self, key: SettingKey<T>) -> bool {
        self.values.contains_key(key.name())
    }

    /// Returns a size. If it was not set, the result is at most `default_max`.
    pub fn get_within(&self, key: SettingKey<usize>, default_max: usize) -> usize {
        if self.is_set(key) { self.get(key) } else { self.get(key).min(default_max) }
    }

    /// Returns `socket.request.max.bytes`. A request is in memory as a whole, so the default
    /// follows the memory limit.
    pub fn request_bytes_max(&self) -> usize {
        self.get_within(broker_config::SOCKET_REQUEST_MAX_BYTES, MemoryShare::LargeRequest.bytes())
    }
}

/// The source of a setting's value, highest precedence first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigSource {
    /// Set for this broker in the cluster metadata.
    Broker,
    /// Set for all brokers in the cluster metadata.
    Cluster,
    /// Set on the broker's command line.
    Static,
    /// Not set.
    Default,
}

/// The broker settings that affect all topics, at one metadata version.
#[derive(Debug)]
pub struct TopicDefaults {
    /// The values by the names of topic settings.
    all: Configs,
    /// The same without the command line.
    stored: Configs,
    is_cleanup_paused: bool,
    /// The results for topics that are not internal, by their own settings.
    shared: BTreeMap<Configs, Arc<TopicConfig>>,
}

impl TopicDefaults {
    /// Like [`apply_to`](Self::apply_to), but topics with the same settings share the result.
    pub fn shared_config(&mut self, topic: &Topic) -> Arc<TopicConfig> {
        if topic.topic_name.is_internal() {
            return Arc::new(self.apply_to(topic));
        }
        if let Some(known) = self.shared.get(&topic.configs) {
            return Arc::clone(known);
        }
        let config = Arc::new(self.apply_to(topic));
        self.shared.insert(topic.configs.clone(), Arc::clone(&config));
        config
    }

    /// Returns the settings that are in effect for a topic.
    pub fn apply_to(&self, topic: &Topic) -> TopicConfig {
        let mut config = TopicConfig::of(topic, &self.all);
        if config.deletion_protection {
            // The controllers refuse stricter defaults, but they do not see the command line.
            config.keep_records_of(&TopicConfig::of(topic, &self.stored));
        }
        // Users cannot have changed the settings of internal topics.
        config.is_cleanup_paused = self.is_cleanup_paused && !topic.topic_name.is_internal();
        config
    }
}

/// The current settings. Read a setting each time that you need it, because it may change. Cheap to
/// clone.
#[derive(Debug, Clone)]
pub struct LiveConfig {
    broker_id: BrokerId,
    startup: BrokerConfig,
    image: SharedImage,
}

impl LiveConfig {
    /// The metadata from which the settings come.
    pub fn image(&self) -> &SharedImage {
        &self.image
    }

    /// Creates the settings of a broker from its command line and its metadata image.
    pub fn new(broker_id: BrokerId, startup: BrokerConfig, image: SharedImage) -> Self {
        Self { broker_id, startup, image }
    }

    pub fn get<T: SettingValue>(&self, key: SettingKey<T>) -> T {
        self.read(key.name(), |value| key.read(value))
    }

    /// Whether a topic has `message.timestamp.type=LogAppendTime`, also if it inherits the value.
    /// Unlike [`of_topic`](Self::of_topic), this is cheap enough for each record.
    pub fn has_log_append_time(&self, topic: &Topic) -> bool {
        let own = topic.configs.get("message.timestamp.type").map(String::as_str);
        self.read("log.message.timestamp.type", |inherited| own.or(inherited) == Some("LogAppendTime"))
    }

    fn read<T>(&self, name: &str, parse: impl FnOnce(Option<&str>) -> T) -> T {
        self.image.read(|state| {
            let stored = state.broker_configs();
            let of_broker = stored.broker(self.broker_id).and_then(|configs| configs.get(name));
            let value = of_broker
                .or_else(|| stored.cluster_wide().get(name))
                .or_else(|| self.startup.values.get(name));
            parse(value.map(String::as_str))
        })
    }

    /// Whether a setting has another source than its default.
    pub fn is_set<T: SettingValue>(&self, key: SettingKey<T>) -> bool {
        let name = key.name();
        self.image.read(|state| {
            let stored = state.broker_configs();
            stored.broker(self.broker_id).is_some_and(|configs| configs.contains_key(name))
                || stored.cluster_wide().contains_key(name)
                || self.startup.values.contains_key(name)
        })
    }

    /// The settings that this broker was started with.
    pub fn startup(&self) -> &BrokerConfig {
        &self.startup
    }

    pub fn broker_id(&self) -> BrokerId {
        self.broker_id
    }

    /// Returns the values that topics currently inherit.
    pub fn topic_defaults(&self) -> TopicDefaults {
        self.image.read(|state| {
            let none = Configs::new();
            let of_broker = state.broker_configs().broker(self.broker_id).unwrap_or(&none);
            let cluster_wide = state.broker_configs().cluster_wide();
            TopicDefaults {
                all: broker_config::topic_defaults(&[of_broker, cluster_wide, &self.startup.values]),
                shared: BTreeMap::new(),
                stored: broker_config::topic_defaults(&[of_broker, cluster_wide]),
                is_cleanup_paused: state.broker_configs().cluster_value(broker_config::LOG_CLEANUP_PAUSED),
            }
        })
    }

    /// Returns the current settings of a topic.
    pub fn of_topic(&self, topic: &Topic) -> TopicConfig {
        self.topic_defaults().apply_to(topic)
    }

    /// Returns all values of a setting with their sources. The first value is the one in effect.
    pub fn values_by_source(&self, setting: &BrokerSetting) -> Vec<(ConfigSource, String)> {
        let name = setting.setting.name;
        self.image.read(|state| {
            let stored = state.broker_configs();
            let of_broker = stored.broker(self.broker_id).and_then(|configs| configs.get(name));
            let values = [
                (ConfigSource::Broker, of_broker.map(String::as_str)),
                (ConfigSource::Cluster, stored.cluster_wide().get(name).map(String::as_str)),
                (ConfigSource::Static, self.startup.values.get(name).map(String::as_str)),
                (ConfigSource::Default, Some(setting.setting.default)),
            ];
            values.into_iter().filter_map(|(source, value)| Some((source, value?.to_owned()))).collect()
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use common::{ClusterId, MetadataVersion};
    use http_api::{ClusterMetadata, Delta, DeltaSet};
    use metadata_core::Event;
    use settings::{RateLimit, broker_config::settings};

    use super::*;
    use crate::image::MetadataImage;

    #[test]
    fn parse_accepts_known_settings_with_valid_values() {
        let config = BrokerConfig::parse(["num.partitions = 4", "log.retention.ms=5"]).unwrap();
        assert_eq!(config.get(broker_config::NUM_PARTITIONS), 4);
        let config = BrokerConfig::parse(["log.cache.bytes=1MiB"]).unwrap();
        assert_eq!(config.get(broker_config::LOG_CACHE_BYTES), 1 << 20);
        let wrong = [
            "num.partitions",
            "num.partition=4",
            "num.partitions=0",
            "num.partitions=many",
            "log.cache.bytes=1d",
            "min.insync.replicas=1",
        ];
        for wrong in wrong {
            assert!(BrokerConfig::parse([wrong]).is_err(), "{wrong}");
        }
    }

    #[test]
    fn values_of_the_controllers_take_precedence() {
        let image = Arc::new(MetadataImage::new(ClusterId("test".into())));
        let started = ["num.partitions=2", "log.retention.ms=20", "log.segment.bytes=200"];
        let config = BrokerConfig::parse(started).unwrap();
        let live = LiveConfig::new(BrokerId(7), config, Arc::clone(&image));
        let mut version = 0;
        let mut apply = |event: Event| {
            let delta = Delta { version: MetadataVersion(version + 1), event: Arc::new(event) };
            let from_version = MetadataVersion(version);
            let deltas = vec![delta];
            version += 1;
            let set = DeltaSet {
                from_version,
                version: MetadataVersion(version),
                changed_at: None,
                timeline: None,
                deltas,
            };
            image.apply(ClusterMetadata::Deltas(set)).unwrap()
        };
        let configs = |value: &str| [("log.retention.ms".to_owned(), value.to_owned())].into();
        let registered = common::Broker {
            broker_id: BrokerId(7),
            broker_epoch: common::BrokerEpoch(1),
            incarnation_id: common::IncarnationId(uuid::Uuid::nil()),
            public_key: None,
            directory_id: None,
            directory_stamp: None,
            disk_lost_at: None,
            demotion: None,
            host: "localhost".into(),
            port: 1,
            kafka_port: None,
            listeners: Vec::new(),
            rack: None,
            remote_storage: false,
            capacity: None,
            status: common::BrokerStatus::Online,
        };
        apply(Event::BrokerRegistered { broker: registered });
        assert_eq!(live.get(broker_config::NUM_PARTITIONS), 2);
        assert_eq!(live.topic_defaults().all["retention.ms"], "20");
        let feed = image.subscribe();
        apply(Event::BrokerConfigsChanged { broker_id: None, configs: configs("30") });
        assert!(feed.take().unwrap().0.configs);
        assert_eq!(live.topic_defaults().all["retention.ms"], "30");
        apply(Event::BrokerConfigsChanged { broker_id: Some(BrokerId(7)), configs: configs("40") });
        assert_eq!(live.topic_defaults().all["retention.ms"], "40");
        let sources = live.values_by_source(broker_config::setting("log.retention.ms").unwrap());
        let values: Vec<_> = sources.iter().map(|(source, value)| (*source, value.as_str())).collect();
        let default = "604800000";
        assert_eq!(
            values,
            [
                (ConfigSource::Broker, "40"),
                (ConfigSource::Cluster, "30"),
                (ConfigSource::Static, "20"),
                (ConfigSource::Default, default)
            ]
        );
        let defaults = [("retention.ms", "40"), ("segment.bytes", "200")];
        assert_eq!(
            live.topic_defaults().all,
            defaults.map(|(name, value)| (name.into(), value.into())).into()
        );
        assert_eq!(live.get(broker_config::LEADER_REPLICATION_THROTTLED_RATE), RateLimit(None));
    }

    #[test]
    fn docs_list_every_setting() {
        let mut brokers = "| setting | default | changes | meaning |\n|---|---|---|---|\n".to_owned();
        for BrokerSetting { setting, update_mode, topic_setting } in settings() {
            let change = match update_mode {
                UpdateMode::ReadOnly => "at start",
                UpdateMode::PerBroker => "broker, cluster",
                UpdateMode::ClusterWide => "cluster",
                UpdateMode::SingleBroker => "broker",
            };
            let topic = topic_setting.map(|topic| format!(" Default of `{topic}`.")).unwrap_or_default();
            let default =
                if setting.default.is_empty() { String::new() } else { format!("`{}`", setting.default) };
            brokers += &format!("| `{}` | {default} | {change} | {}{topic} |\n", setting.name, setting.doc);
        }
        let mut topics = "| setting | default | takes | meaning |\n|---|---|---|---|\n".to_owned();
        for setting in settings::topic_config::SETTINGS {
            let default =
                if setting.default.is_empty() { String::new() } else { format!("`{}`", setting.default) };
            topics += &format!("| `{}` | {default} | {} | {} |\n", setting.name, setting.kind, setting.doc);
        }
        for (what, made) in [("broker", brokers), ("topic", topics)] {
            check_table(what, &made);
        }
    }

    fn check_table(what: &str, made: &str) {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/configuration.md");
        let text = std::fs::read_to_string(page).unwrap();
        let mark = |at| format!("<!-- {what} settings: {at} -->\n");
        let (before, rest) = text.split_once(&mark("begin")).expect("the page has both markers");
        let (table, after) = rest.split_once(&mark("end")).expect("the page has both markers");
        if std::env::var_os("DMQ_REWRITE").is_some() {
            let begin = mark("begin");
            let end = mark("end");
            std::fs::write(page, format!("{before}{begin}{made}{end}{after}")).unwrap();
            return;
        }
        assert_eq!(table, made, "run this test with DMQ_REWRITE=1 and review the difference");
    }
}
