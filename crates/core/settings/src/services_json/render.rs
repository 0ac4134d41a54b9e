//! Writes a configuration as the text of a file.

use serde_json::{Map, Value, json};

use super::{
    cluster::{BrokerEntry, ClusterConfig, MetadataNodeEntry},
    listeners::ListenerEntry,
    security::{AuthorizationMode, OidcConfig, SecurityConfig, SecurityMode},
};

pub(super) fn cluster(config: &ClusterConfig) -> String {
    let nodes: Vec<Value> = config.metadata_nodes.iter().map(metadata_node).collect();
    let brokers: Vec<Value> = config.brokers.iter().map(broker).collect();
    let ms = |duration: std::time::Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let raft = &config.raft;
    let mut value = json!({
        "clusterId": config.cluster_id,
        "services": {"metadata-services": nodes, "storage-services": brokers},
        "raft": {
            "profile": config.profile.as_str(),
            "heartbeatMs": ms(raft.heartbeat),
            "electionTimeoutMs": [ms(raft.election_timeout_min), ms(raft.election_timeout_max)],
        },
        "broker": {
            "heartbeatMs": ms(config.broker.heartbeat),
            "sessionTimeoutMs": ms(config.broker.session_timeout),
            "requestTimeoutMs": ms(config.broker.request_timeout),
            "metadataRefreshMs": ms(config.broker.metadata_refresh),
            "leaderRebalanceMs": ms(config.broker.leader_rebalance),
        },
    });
    if let Some(delay) = config.broker.leader_return_delay
        && let Some(Value::Object(fields)) = value.get_mut("broker")
    {
        fields.insert("leaderReturnDelayMs".to_owned(), json!(ms(delay)));
    }
    if let Some(defaults) = &config.broker_defaults
        && let Some(Value::Object(services)) = value.get_mut("services")
    {
        services.insert("storage-defaults".to_owned(), defaults.0.to_value());
    }
    if config.security != SecurityConfig::default()
        && let Value::Object(fields) = &mut value
    {
        fields.insert("security".to_owned(), security(&config.security));
    }
    format!("{value:#}\n")
}

fn security(config: &SecurityConfig) -> Value {
    let SecurityConfig { mode, is_mode_set, directory, authorization, super_users, certificate_names, oidc } =
        config;
    let mut fields = Map::new();
    if *is_mode_set || *mode != SecurityMode::Off {
        fields.insert("mode".to_owned(), json!(mode.as_str()));
    }
    fields.insert("directory".to_owned(), json!(directory));
    if *authorization != AuthorizationMode::Off {
        fields.insert("authorization".to_owned(), json!(authorization.as_str()));
    }
    for (name, text) in [("superUsers", super_users), ("certificateNames", certificate_names)] {
        if let Some(text) = text {
            fields.insert(name.to_owned(), json!(text));
        }
    }
    if let Some(OidcConfig { issuer, audience, user_claim, groups_claim }) = oidc {
        let oidc = json!({
            "issuer": issuer, "audience": audience, "userClaim": user_claim, "groupsClaim": groups_claim,
        });
        fields.insert("oidc".to_owned(), oidc);
    }
    Value::Object(fields)
}

fn metadata_node(node: &MetadataNodeEntry) -> Value {
    json!({
        "id": node.id,
        "host": node.host,
        "port": node.port,
        "url": node.url,
        "database": node.database.expose(),
    })
}

fn broker(broker: &BrokerEntry) -> Value {
    let mut fields = Map::new();
    fields.insert("id".to_owned(), json!(broker.id));
    fields.insert("host".to_owned(), json!(broker.host));
    fields.insert("port".to_owned(), json!(broker.port));
    fields.insert("url".to_owned(), json!(broker.url));
    if let Some(port) = broker.kafka_port {
        fields.insert("kafkaPort".to_owned(), json!(port));
    }
    if let Some(host) = &broker.kafka_host {
        fields.insert("advertisedHost".to_owned(), json!(host));
    }
    if !broker.listeners.is_empty() {
        let listeners: Vec<Value> = broker.listeners.iter().map(listener).collect();
        fields.insert("listeners".to_owned(), listeners.into());
    }
    fields.insert("dataDir".to_owned(), json!(broker.data_dir));
    if let Some(rack) = &broker.rack {
        fields.insert("rack".to_owned(), json!(rack));
    }
    Value::Object(fields)
}

fn listener(listener: &ListenerEntry) -> Value {
    let mut fields = json!({
        "name": listener.name,
        "host": listener.host,
        "port": listener.port,
        "advertisedHost": listener.advertised_host,
        "advertisedPort": listener.advertised_port,
        "protocol": listener.protocol,
    });
    if let Some(fields) = fields.as_object_mut() {
        fields.extend(listener.certificate.as_ref().map(|name| ("certificate".to_owned(), json!(name))));
        fields.extend(listener.tls_ends_at_proxy.then(|| ("tlsEndsAt".to_owned(), json!("proxy"))));
    }
    fields
}
