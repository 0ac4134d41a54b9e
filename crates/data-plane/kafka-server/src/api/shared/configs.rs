//! Topic, broker and group settings: identifying resources, tracing values to their sources, and
//! applying changes.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
};

use common::{BrokerId, CollectTree, Topic, TopicName};
use http_api::{
    AlterTopicRequest, broker_configs::AlterBrokerConfigsRequest, group_configs::AlterGroupConfigsRequest,
};
use kafka_wire::ErrorCode;
use metadata_cache::broker_config::ConfigSource;
use metadata_client::api;
use metadata_core::State;
use settings::{
    Configs, Setting, ValueKind,
    broker_config::{self, InvalidBrokerConfig},
    group_config::{self, GroupSetting, InvalidGroupConfig},
    topic_config::{self, InvalidTopicConfig},
};

use super::{Refusal, RequestContext, request_items::find_duplicates};
use crate::{Server, errors};

/// `ConfigResource.Type` of topics.
pub(crate) const TOPIC: i8 = 2;

/// `ConfigResource.Type` of brokers. An empty name stands for all brokers.
pub(crate) const BROKER: i8 = 4;

/// `ConfigResource.Type` of the log levels of a broker.
pub(crate) const BROKER_LOGGER: i8 = 8;

/// `ConfigResource.Type` of subscriptions to client metrics (KIP-714), which are not supported.
pub(crate) const CLIENT_METRICS: i8 = 16;

/// `ConfigType` of a string.
pub(crate) const STRING: i8 = 2;

/// `ConfigType` of a 32-bit number.
pub(crate) const INT: i8 = 3;

/// `ConfigType` of a comma-separated list.
pub(crate) const LIST: i8 = 7;

/// `ConfigResource.Type` of consumer groups (KIP-848).
pub(crate) const GROUP: i8 = 32;

/// An object that has settings.
#[derive(Debug, Clone)]
pub(crate) enum ConfigResource {
    Topic(Arc<Topic>),
    /// One broker, or all brokers if `None`. This covers only the settings stored in the cluster
    /// metadata.
    Brokers(Option<BrokerId>),
    /// A consumer group, which need not exist.
    Group(String),
}

/// The source of a value, with Kafka's numbers (`DescribeConfigsResponse.ConfigSource`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueSource {
    /// The topic's own settings.
    Topic,
    Broker(ConfigSource),
    /// The group's own settings.
    Group,
}

impl ValueSource {
    /// The default, which applies if the setting is not set anywhere.
    pub(crate) const DEFAULT: Self = Self::Broker(ConfigSource::Default);

    /// Returns Kafka's number for this source.
    pub(crate) fn code(self) -> i8 {
        match self {
            Self::Topic => 1,
            Self::Broker(ConfigSource::Broker) => 2,
            Self::Broker(ConfigSource::Cluster) => 3,
            Self::Broker(ConfigSource::Static) => 4,
            Self::Broker(ConfigSource::Default) => 5,
            Self::Group => 8,
        }
    }
}

/// Returns Kafka's number for the type of a setting (`ConfigType`).
pub(crate) fn type_code(kind: ValueKind) -> i8 {
    match kind {
        ValueKind::Boolean => 1,
        ValueKind::Fixed { value: "true" | "false", .. } => 1,
        ValueKind::Fixed { .. } => 5,
        ValueKind::OneOf(_) | ValueKind::Text | ValueKind::TopicName | ValueKind::OffsetReset => STRING,
        ValueKind::AlwaysMet { max: i64::MAX, .. } | ValueKind::Long { .. } => 5,
        ValueKind::Int { .. } | ValueKind::AlwaysMet { .. } => INT,
        ValueKind::Double { .. } => 6,
        ValueKind::ListOf(_) | ValueKind::Names | ValueKind::ThrottledReplicas => LIST,
    }
}

/// A value of a setting, and its source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConfigValue {
    /// Name of the setting at this source. A topic setting that is inherited from the broker has
    /// the broker setting's name.
    pub(crate) name: &'static str,
    pub(crate) value: String,
    pub(crate) source: ValueSource,
}

/// Returns the error for a change without a value. (For a new topic, the code is
/// [`INVALID_CONFIG`](ErrorCode::INVALID_CONFIG).)
pub(crate) fn missing_value(name: &str) -> Refusal {
    Refusal::new(ErrorCode::INVALID_REQUEST, format!("`{name}` has no value"))
}

/// Code for all invalid broker settings. As in Kafka, it is not INVALID_CONFIG (KAFKA-13609).
const INVALID_BROKER_CONFIG: ErrorCode = ErrorCode::INVALID_REQUEST;

impl From<InvalidBrokerConfig> for Refusal {
    fn from(error: InvalidBrokerConfig) -> Self {
        Self::new(INVALID_BROKER_CONFIG, error.to_string())
    }
}

impl From<InvalidGroupConfig> for Refusal {
    fn from(error: InvalidGroupConfig) -> Self {
        Self::new(ErrorCode::INVALID_CONFIG, error.to_string())
    }
}

impl ConfigResource {
    /// Returns the definition of one of this resource's settings.
    pub(crate) fn setting(&self, name: &str) -> Result<&'static Setting, Refusal> {
        match self {
            Self::Topic(_) => topic_config::setting(name).ok_or_else(|| {
                let unknown = InvalidTopicConfig::Unknown { name: name.to_owned() };
                Refusal::new(ErrorCode::INVALID_CONFIG, unknown.to_string())
            }),
            Self::Brokers(id) => Ok(&broker_config::check_update(name, id.is_some())?.setting),
            Self::Group(_) => Ok(&group_config::setting(name)?.setting),
        }
    }

    /// Whether resources of this type have a setting with this name.
    pub(crate) fn has_setting(&self, name: &str) -> bool {
        match self {
            Self::Topic(_) => topic_config::setting(name).is_some(),
            Self::Brokers(_) => broker_config::setting(name).is_some(),
            Self::Group(_) => group_config::setting(name).is_ok(),
        }
    }

    /// Checks whether the resource can have these settings in the current cluster.
    fn validate(&self, configs: &Configs, state: &State) -> Result<(), Refusal> {
        match self {
            Self::Topic(_) => topic_config::validate(configs)
                .map_err(|error| Refusal::new(ErrorCode::INVALID_CONFIG, error.to_string())),
            Self::Brokers(Some(_)) => Ok(broker_config::validate(configs, true)?),
            Self::Brokers(None) => {
                broker_config::validate(configs, false)?;
                let group_configs = state.group_configs().validate(configs);
                group_configs.map_err(|error| Refusal::new(INVALID_BROKER_CONFIG, error.to_string()))
            }
            Self::Group(_) => super::group_configs::validate(configs, state.broker_configs().cluster_wide()),
        }
    }
}

impl Server {
    /// Returns the resource with this type and name, or the error for an invalid one.
    pub(crate) fn resource(&self, resource_type: i8, name: &str) -> Result<ConfigResource, Refusal> {
        match resource_type {
            TOPIC => {
                TopicName::new(name)
                    .map_err(|error| Refusal::new(ErrorCode::INVALID_TOPIC_EXCEPTION, error.to_string()))?;
                self.image.read(|state| state.topic(name).cloned()).map(ConfigResource::Topic).ok_or_else(
                    || {
                        Refusal::new(
                            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                            format!("topic `{name}` does not exist"),
                        )
                    },
                )
            }
            BROKER if name.is_empty() => Ok(ConfigResource::Brokers(None)),
            BROKER => match name.parse() {
                Ok(id) => Ok(ConfigResource::Brokers(Some(BrokerId(id)))),
                Err(_) => {
                    let message = format!("`{name}` is not a valid broker id");
                    Err(Refusal::new(ErrorCode::INVALID_REQUEST, message))
                }
            },
            GROUP => match group_config::check_group_id(name) {
                Ok(()) => Ok(ConfigResource::Group(name.to_owned())),
                Err(error) => Err(Refusal::new(ErrorCode::INVALID_REQUEST, error.to_string())),
            },
            // DescribeConfigs and IncrementalAlterConfigs handle loggers before they get here.
            BROKER_LOGGER => {
                let message = "AlterConfigs cannot change log levels; use IncrementalAlterConfigs";
                Err(Refusal::new(ErrorCode::INVALID_REQUEST, message))
            }
            CLIENT_METRICS => {
                Err(Refusal::new(ErrorCode::INVALID_REQUEST, "client metrics (KIP-714) are not supported"))
            }
            other => {
                let message = format!("resource type {other} does not exist");
                Err(Refusal::new(ErrorCode::INVALID_REQUEST, message))
            }
        }
    }

    /// Returns the resource whose settings a request changes. Each setting can occur only once in
    /// the request.
    pub(crate) fn resource_to_alter<'a>(
        &self,
        resource_type: i8,
        name: &str,
        settings: impl IntoIterator<Item = &'a str>,
    ) -> Result<ConfigResource, Refusal> {
        let refused = |message: String| Err(Refusal::new(ErrorCode::INVALID_REQUEST, message));
        if let Some(duplicate) = find_duplicates(settings).first() {
            return refused(format!("the request contains `{duplicate}` more than once"));
        }
        if resource_type == TOPIC && name.is_empty() {
            return refused(
                "the topic name is empty; set defaults for all topics on the brokers instead".to_owned(),
            );
        }
        self.resource(resource_type, name)
    }

    /// Returns the settings set on the resource itself, excluding defaults.
    pub(crate) fn own_configs(&self, resource: &ConfigResource) -> Configs {
        match resource {
            ConfigResource::Topic(topic) => topic.configs.clone(),
            ConfigResource::Brokers(id) => self.image.read(|state| broker_configs(state, *id).clone()),
            ConfigResource::Group(id) => self.image.read(|state| group_configs(state, id)),
        }
    }

    /// Returns all values of a topic setting, the effective one first: the topic's value, this
    /// broker's values, the default.
    pub(crate) fn topic_values(
        &self,
        own: &Configs,
        replication_factor: i16,
        setting: &'static Setting,
    ) -> Vec<ConfigValue> {
        let own = own.get(setting.name).map(|value| (setting.name, value.clone(), ValueSource::Topic));
        let mut values: Vec<_> = own
            .into_iter()
            .map(|(name, value, source)| ConfigValue { name, value, source })
            .chain(self.default_values(setting))
            .collect();
        if let Some(default) = values.last_mut().filter(|it| it.name == MIN_INSYNC_REPLICAS) {
            let config = settings::TopicConfig::default();
            let replicas = usize::from(replication_factor.unsigned_abs());
            default.value = config.min_insync_replicas(replicas).to_string();
        }
        values
    }

    /// Returns the values that topics on this broker inherit if they do not set this setting.
    fn default_values(&self, setting: &'static Setting) -> Vec<ConfigValue> {
        let name = setting.name;
        let source = ValueSource::DEFAULT;
        match broker_config::for_topic_setting(setting.name) {
            None => vec![ConfigValue { name, value: setting.default.to_owned(), source }],
            Some(default) => self.broker_values(default),
        }
    }

    /// Returns all values of a setting of this broker, the effective one first.
    pub(crate) fn broker_values(&self, setting: &broker_config::BrokerSetting) -> Vec<ConfigValue> {
        let name = setting.setting.name;
        let layers = self.config.values_by_source(setting).into_iter();
        layers.map(|(layer, value)| ConfigValue { name, value, source: ValueSource::Broker(layer) }).collect()
    }

    /// Returns all values of a group setting, the effective one first: the group's value, then this
    /// broker's values.
    pub(crate) fn group_values(&self, own: &Configs, setting: &GroupSetting) -> Vec<ConfigValue> {
        let name = setting.setting.name;
        let own =
            own.get(name).map(|value| ConfigValue { name, value: value.clone(), source: ValueSource::Group });
        let defaults: Vec<_> = match setting.default {
            Some(default) => {
                let default = broker_config::setting(default.name);
                default.into_iter().flat_map(|it| self.broker_values(it)).collect()
            }
            None => {
                let value = setting.setting.default.to_owned();
                vec![ConfigValue { name, value, source: ValueSource::DEFAULT }]
            }
        };
        own.into_iter().chain(defaults).collect()
    }
}

impl RequestContext {
    /// Replaces the settings of a resource. `is_named` tells which of them the request contains.
    /// With `validate_only`, it only checks them.
    pub(crate) async fn set_configs(
        &self,
        resource: &ConfigResource,
        new: Configs,
        is_named: impl Fn(&str) -> bool,
        validate_only: bool,
    ) -> Result<(), Refusal> {
        self.server.image.read(|state| resource.validate(&new, state))?;
        let own = self.server.own_configs(resource);
        let removed = own.keys().filter(|name| !new.contains_key(*name));
        let mut configs: BTreeMap<String, Option<String>> =
            removed.map(|name| (name.clone(), None)).collect_tree();
        // A user becomes the owner of a group's target topic by naming it again.
        let takes_over = |name: &str| group_config::names_target_topic(name) && is_named(name);
        let changed = new.iter().filter(|(name, value)| own.get(*name) != Some(value) || takes_over(name));
        configs.extend(changed.map(|(name, value)| (name.clone(), Some(value.clone()))));
        let is_registered = |id: &BrokerId| self.server.image.read(|state| state.broker(*id).is_some());
        if let ConfigResource::Brokers(Some(id)) = resource
            && !is_registered(id)
        {
            let message = format!("broker {id} is not registered");
            return Err(Refusal::new(ErrorCode::BROKER_ID_NOT_REGISTERED, message));
        }
        // A difference to outdated settings can omit a change that the client has requested.
        if !validate_only && self.has_stale_metadata.load(Ordering::Relaxed) {
            let message = "the broker cannot read the current settings from the controller; retry";
            return Err(Refusal::new(ErrorCode::REQUEST_TIMED_OUT, message));
        }
        if validate_only || configs.is_empty() {
            return Ok(());
        }
        match resource {
            ConfigResource::Topic(topic) => self.alter_topic(topic, configs).await,
            ConfigResource::Brokers(id) => self.alter_brokers(*id, configs).await,
            ConfigResource::Group(id) => self.alter_group(id, configs).await,
        }
    }

    async fn alter_topic(
        &self,
        topic: &Topic,
        configs: BTreeMap<String, Option<String>>,
    ) -> Result<(), Refusal> {
        let request =
            AlterTopicRequest { topic_id: Some(topic.topic_id), configs, ..AlterTopicRequest::default() };
        let altered = self.call_controller(api::alter_topic(topic.topic_name.as_str(), &request)).await;
        let info =
            altered.map_err(|error| Refusal::new(errors::from_call_error(&error), error.to_string()))?;
        // Wait until this broker has received the change, so that the client's next request sees
        // it.
        let is_known = |topic: &Topic| topic.configs == info.configs;
        let known = self.server.image.wait_for(|state| match state.topic_by_id(info.topic_id) {
            Some(topic) if !is_known(topic) => None,
            _ => Some(()),
        });
        let _ = tokio::time::timeout(super::METADATA_WAIT, known).await;
        Ok(())
    }

    async fn alter_brokers(
        &self,
        id: Option<BrokerId>,
        configs: BTreeMap<String, Option<String>>,
    ) -> Result<(), Refusal> {
        let request = AlterBrokerConfigsRequest { configs };
        let altered = self.call_controller(api::alter_broker_configs(id, &request)).await;
        let info = altered.map_err(|error| match errors::from_call_error(&error) {
            ErrorCode::INVALID_CONFIG => Refusal::new(INVALID_BROKER_CONFIG, error.to_string()),
            code => Refusal::new(code, error.to_string()),
        })?;
        let known = self.server.image.wait_for(|state| {
            let exists = id.is_none_or(|id| state.broker(id).is_some());
            (!exists || broker_configs(state, id) == &info.configs).then_some(())
        });
        let _ = tokio::time::timeout(super::METADATA_WAIT, known).await;
        Ok(())
    }

    async fn alter_group(&self, id: &str, configs: BTreeMap<String, Option<String>>) -> Result<(), Refusal> {
        let request = AlterGroupConfigsRequest { configs };
        let altered = self.call_controller(api::alter_group_configs(id, &request)).await;
        let info =
            altered.map_err(|error| Refusal::new(errors::from_call_error(&error), error.to_string()))?;
        let known =
            self.server.image.wait_for(|state| (group_configs(state, id) == info.configs).then_some(()));
        let _ = tokio::time::timeout(super::METADATA_WAIT, known).await;
        Ok(())
    }
}

/// Returns a group's settings from the cluster metadata.
fn group_configs(state: &State, id: &str) -> Configs {
    state.group_configs().get(id).map(settings::group_config::without_owner).unwrap_or_default()
}

/// The default of this setting depends on the topic's replication factor.
const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// Returns the settings of a broker, or of all brokers, from the cluster metadata.
fn broker_configs(state: &State, id: Option<BrokerId>) -> &Configs {
    static NONE: Configs = Configs::new();
    let configs = state.broker_configs();
    match id {
        None => configs.cluster_wide(),
        Some(id) => configs.broker(id).unwrap_or(&NONE),
    }
}
