//! `services.storage-defaults`: the entry of the brokers that the file does not list.

use common::BrokerId;

use super::{
    error::{ConfigError, ConfigErrors},
    fields::Section,
    json::JsonNode,
    members::{BROKER, BrokerEntry, check_listeners, read_broker_with_id},
    read::ObjectReader,
    security::SecurityMode,
};

/// The path of the section in the file.
pub(super) const PATH: &str = "services.storage-defaults";

/// `storage-defaults`. It has the fields of a broker except the first one, `id`.
pub(super) static BROKER_DEFAULTS: Section = Section {
    title: "services.storage-defaults",
    description: "A broker without its own entry. `{id}` in `host`, `advertisedHost`, `url` and `dataDir` is \
                  replaced with the id of the broker, also in listeners.",
    fields: BROKER.fields.split_at(1).1,
};

/// The fields in which `{id}` is replaced, also in listeners.
const FIELDS_WITH_ID: [&str; 4] = ["host", "advertisedHost", "url", "dataDir"];

/// The section as it occurs in the file. It is parsed for each broker, because its hosts are valid
/// only after `{id}` is replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerDefaults(pub(super) JsonNode);

impl BrokerDefaults {
    /// Returns the entry of a broker.
    ///
    /// # Errors
    /// Returns the fields that are invalid with this id.
    pub fn entry(&self, id: BrokerId, mode: SecurityMode) -> Result<BrokerEntry, ConfigErrors> {
        let mut errors = Vec::new();
        let node = with_id(&self.0, &id.to_string());
        let object = ObjectReader::new(PATH.to_owned(), &node, &BROKER_DEFAULTS, &mut errors);
        let broker = read_broker_with_id(&object, id.0, &mut errors);
        errors.extend(check_listeners(&format!("{PATH}.listeners"), &broker, mode));
        if errors.is_empty() { Ok(broker) } else { Err(ConfigErrors(errors)) }
    }

    /// Returns the errors that do not depend on the id.
    pub(super) fn errors(&self, mode: SecurityMode) -> Vec<ConfigError> {
        self.entry(BrokerId(1), mode).err().map(|errors| errors.0).unwrap_or_default()
    }
}

fn with_id(node: &JsonNode, id: &str) -> JsonNode {
    let field = |(name, value): &(String, JsonNode)| match value {
        JsonNode::Text(text) if FIELDS_WITH_ID.contains(&name.as_str()) => {
            (name.clone(), JsonNode::Text(text.replace("{id}", id)))
        }
        other => (name.clone(), with_id(other, id)),
    };
    match node {
        JsonNode::Object(fields) => JsonNode::Object(fields.iter().map(field).collect()),
        JsonNode::Array(items) => JsonNode::Array(items.iter().map(|item| with_id(item, id)).collect()),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::services_json::ClusterConfig;

    fn parse(defaults: &str) -> Result<ClusterConfig, ConfigErrors> {
        ClusterConfig::parse(&format!(
            r#"{{"clusterId": "c", "services": {{
                "metadata-services": [{{"id": 1, "port": 9091}}], "storage-defaults": {defaults}}}}}"#
        ))
    }

    fn entry(config: &ClusterConfig, id: i32) -> Result<BrokerEntry, ConfigErrors> {
        config.broker_defaults.as_ref().unwrap().entry(BrokerId(id), config.security.mode)
    }

    #[test]
    fn the_id_is_replaced_in_hosts_urls_and_directories() {
        let config = parse(
            r#"{"host": "10.0.0.{id}", "port": 8081, "url": "http://b-{id}:8081", "dataDir": "/a/{id},/b/{id}",
                "rack": "{id}", "listeners": [{"name": "A", "port": 1},
                                              {"name": "B", "port": 2, "advertisedHost": "x{id}.example"}]}"#,
        )
        .unwrap();
        let broker = entry(&config, 104).unwrap();
        assert_eq!((broker.id, broker.host.as_str()), (BrokerId(104), "10.0.0.104"));
        assert_eq!((broker.url.as_str(), broker.rack.as_deref()), ("http://b-104:8081", Some("{id}")));
        assert_eq!(broker.data_dirs(), ["/a/104", "/b/104"]);
        let hosts: Vec<_> = broker.listeners.iter().map(|it| it.advertised_host.as_str()).collect();
        assert_eq!(hosts, ["b-104", "x104.example"]);
        assert_eq!(ClusterConfig::parse(&config.to_json()).unwrap().to_json(), config.to_json());
        assert_eq!(entry(&ClusterConfig::parse(&config.to_json()).unwrap(), 104).unwrap(), broker);
        assert_eq!(entry(&parse(r#"{"port": 1}"#).unwrap(), 7).unwrap().data_dir, "data/broker-7");
    }

    #[test]
    fn errors_have_the_path_of_the_section() {
        for (defaults, expected) in [
            ("[]", "storage-defaults: an array of length 0 is invalid"),
            (r#"{"id": 1, "port": 1}"#, r#"storage-defaults: unknown field "id""#),
            ("{}", "storage-defaults.port: the field is missing"),
            (r#"{"port": 1, "host": "b-{rack}"}"#, "storage-defaults.host: "),
            (r#"{"port": 1, "listeners": [{"name": "SSL", "port": 2}]}"#, "listeners[0].protocol: SSL"),
        ] {
            let errors = parse(defaults).unwrap_err().to_string();
            assert!(errors.contains(expected), "{errors}");
        }
    }

    #[test]
    fn a_host_can_be_invalid_for_some_ids() {
        let config = parse(r#"{"port": 1, "host": "fd00::{id}"}"#).unwrap();
        assert_eq!(entry(&config, 104).unwrap().url, "http://[fd00::104]:1");
        assert!(entry(&config, 10_000).unwrap_err().to_string().contains("fd00::10000"));
    }
}
