//! DescribeConfigs (32), versions 1 to 4: returns all known settings of topics, groups and this
//! broker, with their values and sources.
//!
//! A broker describes only itself and the settings that apply to all brokers. Clients therefore ask
//! each broker for its own settings. For a group, they ask any broker, which returns its own
//! defaults. Synonyms are the values of a setting at its other sources: the topic, the cluster
//! metadata for this broker and for all brokers, the start options, and the default. Unset rate
//! limits are omitted.
//!
//! No setting is secret. Topic settings that Apache Kafka would refuse are marked as sensitive and
//! keep their values, so MirrorMaker does not copy them. It also skips read-only settings, but
//! kafka-python refuses to change those. Another source would hide them from Terraform and Strimzi.
//!
//! A broker also returns some read-only properties, such as its id, with Kafka's names for them,
//! and the levels of its loggers.

use std::sync::Arc;

use auth::authorizer::COMMON_NAME;
use common::{Broker, ListenerName};
use kafka_wire::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse,
    describe_configs::{
        DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
    },
};
use metadata_cache::broker_config::ConfigSource;
use settings::{
    Setting,
    broker_config::{self, UpdateMode},
    group_config, topic_config,
};

use super::{
    prelude::*,
    shared::{
        Refusal,
        configs::{
            BROKER, BROKER_LOGGER, ConfigResource, ConfigValue, INT, LIST, STRING, ValueSource, type_code,
        },
        group_configs,
    },
};
use crate::{
    KafkaSettings, Server,
    cost::{
        SETTINGS_BYTES,
        repeats::{merge, unite},
    },
    rights::CONFIGS_DENIED,
};

impl Api for DescribeConfigsRequest {
    const PERMISSION: Permission = Permission::new(
        Need::Topic(Operation::DescribeConfigs),
        "DescribeConfigs on the topic, the group or the cluster",
    );
    const COST: Cost<Self> = Cost { merge_repeats, extra_bytes, ..Cost::READS };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let describe = |resource: &DescribeConfigsResource| {
        let described = describe(&context, resource).map(|mut configs| {
            for config in &mut configs {
                if !request.include_synonyms {
                    config.synonyms = Vec::new();
                }
                if !request.include_documentation {
                    config.documentation = None;
                }
            }
            configs
        });
        let (error_code, error_message, configs) = match described {
            Ok(configs) => (ErrorCode::NONE, None, configs),
            Err(refusal) => (refusal.code, Some(refusal.message), Vec::new()),
        };
        DescribeConfigsResult {
            error_code,
            error_message,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            configs,
        }
    };
    let results = request.resources.iter().map(describe).collect();
    DescribeConfigsResponse { results, ..DescribeConfigsResponse::default() }
}

fn describe(
    context: &RequestContext,
    resource: &DescribeConfigsResource,
) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    let is_requested = |name: &str| match &resource.configuration_keys {
        Some(names) => names.iter().any(|requested| requested == name),
        None => true,
    };
    if resource.resource_type == BROKER_LOGGER {
        let mut loggers = context.describe_loggers(&resource.resource_name)?;
        loggers.retain(|logger| is_requested(&logger.name));
        return Ok(loggers);
    }
    let server = &context.server;
    match server.resource(resource.resource_type, &resource.resource_name)? {
        ConfigResource::Topic(topic) => {
            let values = |setting| server.topic_values(&topic.configs, topic.replication_factor, setting);
            let settings = topic_config::SETTINGS.iter().filter(|setting| is_requested(setting.name));
            Ok(settings.map(|setting| describe_topic_setting(setting, values(setting))).collect())
        }
        ConfigResource::Group(id) => {
            let own = server.own_configs(&ConfigResource::Group(id));
            let is_listed = |name| is_requested(name) && group_configs::is_listed(name, &own);
            let settings = group_config::SETTINGS.iter().filter(|it| is_listed(it.setting.name));
            Ok(settings
                .map(|it| describe_setting(&it.setting, server.group_values(&own, it), false))
                .collect())
        }
        ConfigResource::Brokers(None) => {
            let configs = server.own_configs(&ConfigResource::Brokers(None));
            let known = broker_config::settings().iter().filter(|it| is_requested(it.setting.name));
            let set = known.filter_map(|it| Some((it, configs.get(it.setting.name)?)));
            Ok(set.map(|(it, value)| describe_cluster_setting(&it.setting, value)).collect())
        }
        ConfigResource::Brokers(Some(id)) if id == server.settings.broker_id => {
            let settings = broker_config::settings().iter().filter(|it| is_requested(it.setting.name));
            let listed = settings.filter_map(|it| {
                let mut values = server.broker_values(it);
                if it.is_listed_only_if_set() {
                    values.retain(|value| value.source != ValueSource::DEFAULT);
                }
                (!values.is_empty())
                    .then(|| describe_setting(&it.setting, values, it.update_mode == UpdateMode::ReadOnly))
            });
            Ok(listed
                .chain(properties(server).into_iter().filter(|property| is_requested(&property.name)))
                .collect())
        }
        ConfigResource::Brokers(Some(id)) => {
            let own = server.settings.broker_id;
            let message = format!("this is broker {own}; send the request to broker {id}");
            Err(Refusal::new(ErrorCode::INVALID_REQUEST, message))
        }
    }
}

fn describe_topic_setting(setting: &Setting, values: Vec<ConfigValue>) -> DescribeConfigsResourceResult {
    let is_sensitive = values.first().is_some_and(|it| !topic_config::is_portable(setting.name, &it.value));
    DescribeConfigsResourceResult { is_sensitive, ..describe_setting(setting, values, false) }
}

/// Describes a setting that applies to all brokers.
fn describe_cluster_setting(setting: &'static Setting, value: &str) -> DescribeConfigsResourceResult {
    let values = [(value, ConfigSource::Cluster), (setting.default, ConfigSource::Default)];
    let values = values.map(|(value, layer)| ConfigValue {
        name: setting.name,
        value: value.to_owned(),
        source: ValueSource::Broker(layer),
    });
    describe_setting(setting, values.into(), false)
}

/// Returns read-only properties of this broker.
fn properties(server: &Server) -> Vec<DescribeConfigsResourceResult> {
    let KafkaSettings { broker_id, security, .. } = &server.settings;
    let names = security.certificate_names.as_deref().unwrap_or(COMMON_NAME).to_owned();
    let log_dirs = server.partitions.log_dirs().all();
    let log_dirs: Vec<String> = log_dirs.iter().map(|dir| dir.path.display().to_string()).collect();
    let (rack, listeners) = server.image.read(|state| {
        let registered = state.broker(*broker_id);
        (registered.and_then(|broker| broker.rack.clone()), registered.and_then(advertised_listeners))
    });
    let id = Some(broker_id.to_string());
    let properties = [
        ("advertised.listeners", LIST, "Addresses at which clients reach this broker.", listeners),
        ("broker.id", INT, "The id of this broker.", id.clone()),
        ("broker.rack", STRING, "The failure domain of this broker.", rack),
        ("log.dirs", LIST, "Directories that contain the replicas of this broker.", Some(log_dirs.join(","))),
        ("node.id", INT, "The id of this broker.", id),
        ("ssl.principal.mapping.rules", STRING, "Rules that map certificates to users.", Some(names)),
    ];
    let known = properties.into_iter().filter_map(|(name, kind, doc, value)| Some((name, kind, doc, value?)));
    known.map(|(name, kind, doc, value)| property(name, kind, doc, value)).collect()
}

/// Returns the listeners in Kafka's text form, if the broker has any.
fn advertised_listeners(broker: &Broker) -> Option<String> {
    if broker.listeners.is_empty() {
        return Some(format!("{}://{}", ListenerName::PLAINTEXT, broker.inter_broker_address()?));
    }
    let listeners: Vec<String> = broker.listeners.iter().map(ToString::to_string).collect();
    Some(listeners.join(","))
}

fn property(
    name: &'static str,
    config_type: i8,
    doc: &'static str,
    value: String,
) -> DescribeConfigsResourceResult {
    let value = ConfigValue { name, value, source: ValueSource::Broker(ConfigSource::Static) };
    DescribeConfigsResourceResult {
        name: name.to_owned(),
        value: Some(value.value.clone()),
        read_only: true,
        config_source: value.source.code(),
        is_sensitive: false,
        config_type,
        documentation: Some(doc.to_owned()),
        synonyms: vec![synonym(value)],
    }
}

/// Describes a setting. The first value is the effective one.
fn describe_setting(
    setting: &Setting,
    values: Vec<ConfigValue>,
    read_only: bool,
) -> DescribeConfigsResourceResult {
    let effective = values.first();
    DescribeConfigsResourceResult {
        name: setting.name.to_owned(),
        value: effective.map(|it| it.value.clone()),
        read_only,
        config_source: effective.map_or(ValueSource::DEFAULT, |it| it.source).code(),
        is_sensitive: false,
        config_type: type_code(setting.kind),
        documentation: Some(setting.doc.to_owned()),
        synonyms: values.into_iter().map(synonym).collect(),
    }
}

fn synonym(value: ConfigValue) -> DescribeConfigsSynonym {
    DescribeConfigsSynonym {
        name: value.name.to_owned(),
        value: Some(value.value),
        source: value.source.code(),
    }
}

fn authorize(mut request: DescribeConfigsRequest, guard: &Guard<'_>) -> Verdict<DescribeConfigsRequest> {
    let mut refused = Vec::new();
    request.resources.retain(|resource| {
        let resource_type = resource.resource_type;
        let name = &resource.resource_name;
        let code = guard.refuse_configs(Operation::DescribeConfigs, resource_type, name);
        refused.extend(code.map(|error_code| DescribeConfigsResult {
            error_code,
            error_message: Some(CONFIGS_DENIED.to_owned()),
            resource_type,
            resource_name: name.clone(),
            configs: Vec::new(),
        }));
        code.is_none()
    });
    Verdict::Allowed(request, Box::new(|response, _| response.results.extend(refused)))
}

fn merge_repeats(request: &mut DescribeConfigsRequest) {
    let key = |it: &DescribeConfigsResource| (it.resource_type, it.resource_name.clone());
    merge(&mut request.resources, key, |first, other| {
        unite(&mut first.configuration_keys, other.configuration_keys)
    });
}

fn extra_bytes(request: &DescribeConfigsRequest) -> usize {
    let details = 1 + usize::from(request.include_synonyms) + usize::from(request.include_documentation);
    let unfiltered = request.resources.iter().filter(|it| it.configuration_keys.is_none());
    let sizes = unfiltered.map(|it| if it.resource_type == BROKER { 8 } else { 1 });
    sizes.sum::<usize>() * details * SETTINGS_BYTES
}
