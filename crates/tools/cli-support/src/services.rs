//! Reads the addresses of the cluster from `services.json`.
//!
//! All other content is ignored. Commands therefore accept files from newer versions, and files
//! whose database URLs refer to environment variables that are not set here.

use std::{
    fs,
    path::{Path, PathBuf},
};

use common::Endpoint;
use kafka_client::Address;
use local_cluster::{ControlClient, Member};
use runtime::services_json::{UP_DIRECTORY, UP_SERVICES_FILE};
use serde_json::Value;
use settings::services_json::SecurityConfig;

use crate::{connection::is_same_address, exit::Failure};

/// The file that is used if it exists and no other is given.
pub const DEFAULT_FILE: &str = "services.json";

/// Returns the file of the cluster that `dmq up` runs in the working directory, else
/// [`DEFAULT_FILE`], if it exists.
pub fn find_default_file() -> Option<PathBuf> {
    let directory = Path::new(CLUSTER_DIRECTORY);
    let running = ControlClient::is_running(directory).then(|| directory.join(SERVICES_FILE));
    running.into_iter().chain([PathBuf::from(DEFAULT_FILE)]).find(|file| file.exists())
}

/// A parsed services file.
pub struct ServicesFile {
    path: PathBuf,
    pub json: Value,
}

impl ServicesFile {
    /// Reads the given file, or the one that [`find_default_file`] returns.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read or is not valid JSON.
    pub fn find(named: Option<&Path>) -> Result<Option<Self>, Failure> {
        let Some(path) = named.map(Path::to_owned).or_else(find_default_file) else { return Ok(None) };
        let text = fs::read_to_string(&path)
            .map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))?;
        Self::parse(&path, &text).map(Some)
    }

    fn parse(path: &Path, text: &str) -> Result<Self, Failure> {
        let json = serde_json::from_str(text)
            .map_err(|error| Failure::usage(format!("{} contains invalid JSON: {error}", path.display())))?;
        Ok(Self { path: path.to_owned(), json })
    }

    /// Base URLs of the metadata nodes.
    ///
    /// # Errors
    /// Returns an error if the file contains no metadata node, or one without an address.
    pub fn metadata_urls(&self) -> Result<Vec<String>, Failure> {
        let url = |node: &Value| match node.get("url").and_then(Value::as_str) {
            Some(url) => Some(url.trim_end_matches('/').to_owned()),
            None => {
                let port = u16::try_from(node.get("port")?.as_u64()?).ok()?;
                Some(Endpoint::new(host(node), port).url())
            }
        };
        let urls: Option<Vec<String>> = self.services("metadata-services").iter().map(url).collect();
        urls.filter(|urls| !urls.is_empty())
            .ok_or_else(|| self.missing("no metadata node with a `url` or a `port`; set --metadata"))
    }

    /// Kafka addresses of the brokers, for all listeners. A client connects to the first one that
    /// responds, and then receives the addresses of the same listener.
    ///
    /// # Errors
    /// Returns an error if no broker has a Kafka listener.
    pub fn kafka_addresses(&self) -> Result<Vec<Address>, Failure> {
        let port = |object: &Value, field: &str| u16::try_from(object.get(field)?.as_u64()?).ok();
        let addresses = |broker: &Value| -> Vec<Address> {
            let advertised_host = advertised_host(broker);
            let address = |listener: &Value| {
                let own = listener.get("advertisedHost").and_then(Value::as_str);
                let port = port(listener, "advertisedPort").or_else(|| port(listener, "port"))?;
                Some(Address::new(own.unwrap_or(&advertised_host), port))
            };
            let listeners = broker.get("listeners").and_then(Value::as_array);
            let single = port(broker, "kafkaPort").map(|port| Address::new(&advertised_host, port));
            single.into_iter().chain(listeners.into_iter().flatten().filter_map(address)).collect()
        };
        let addresses: Vec<Address> = self.services("storage-services").iter().flat_map(addresses).collect();
        if addresses.is_empty() {
            return Err(self.missing("no broker with a `kafkaPort` or `listeners`; set --bootstrap"));
        }
        Ok(addresses)
    }

    /// Base URLs of the brokers' REST APIs.
    pub fn broker_urls(&self) -> Vec<String> {
        let url = |broker: &Value| match broker.get("url").and_then(Value::as_str) {
            Some(url) => Some(url.trim_end_matches('/').to_owned()),
            None => {
                let port = u16::try_from(broker.get("port")?.as_u64()?).ok()?;
                Some(Endpoint::new(&advertised_host(broker), port).url())
            }
        };
        self.services("storage-services").iter().filter_map(url).collect()
    }

    /// Whether all brokers use `storage-defaults`, so that only the cluster knows their addresses.
    pub fn has_only_broker_defaults(&self) -> bool {
        self.services("storage-services").is_empty()
            && self.json.pointer("/services/storage-defaults").is_some()
    }

    pub fn cluster_id(&self) -> Option<String> {
        self.json.get("clusterId").and_then(Value::as_str).map(str::to_owned)
    }

    /// The `security` section, with defaults applied.
    pub fn security(&self) -> SecurityConfig {
        let field = |name: &str| self.json.get("security")?.get(name)?.as_str();
        let default = SecurityConfig::default();
        SecurityConfig {
            mode: field("mode").and_then(|mode| mode.parse().ok()).unwrap_or(default.mode),
            is_mode_set: field("mode").is_some(),
            authorization: field("authorization")
                .and_then(|mode| mode.parse().ok())
                .unwrap_or(default.authorization),
            directory: field("directory").map_or(default.directory, str::to_owned),
            ..default
        }
    }

    fn services(&self, kind: &str) -> &[Value] {
        let list = self.json.get("services").and_then(|services| services.get(kind)?.as_array());
        list.map(Vec::as_slice).unwrap_or_default()
    }

    fn missing(&self, what: &str) -> Failure {
        Failure::usage(format!("{}: the file has {what}", self.path.display()))
    }
}

fn host(service: &Value) -> &str {
    service.get("host").and_then(Value::as_str).unwrap_or("localhost")
}

/// The host at which Kafka clients reach a broker.
fn advertised_host(broker: &Value) -> String {
    if let Some(host) = broker.get("advertisedHost").and_then(Value::as_str) {
        return host.to_owned();
    }
    let url = broker.get("url").and_then(Value::as_str).and_then(Endpoint::parse_url);
    url.map_or_else(|| host(broker).to_owned(), |url| url.host().to_owned())
}

/// The directory for logs, and for the files through which drills find the cluster. It is in the
/// base directory.
pub const CLUSTER_DIRECTORY: &str = UP_DIRECTORY;

/// The configuration of the running cluster, in [`CLUSTER_DIRECTORY`].
pub const SERVICES_FILE: &str = UP_SERVICES_FILE;

/// Finds the cluster that `dmq up` runs in this directory, provided that it has these metadata
/// nodes.
pub fn find_up_cluster(directory: &Path, nodes: &[String]) -> Option<(ControlClient, Vec<Member>)> {
    let control = ControlClient::open(directory).ok()?;
    let members = control.state().ok()?.members;
    let is_same = members.iter().any(|member| nodes.iter().any(|node| is_same_address(node, &member.url)));
    is_same.then_some((control, members))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(text: &str) -> Result<ServicesFile, Failure> {
        ServicesFile::parse(Path::new("s.json"), text)
    }

    #[test]
    fn nodes_are_read_from_the_file() {
        let nodes = file(
            r#"{"services": {"metadata-services": [
            {"id": 1, "host": "localhost", "port": 9091, "url": "http://h:1/"}, {"id": 2, "port": 9092}]}}"#,
        );
        assert_eq!(nodes.unwrap().metadata_urls().unwrap(), ["http://h:1", "http://localhost:9092"]);
    }

    #[test]
    fn only_brokers_with_a_kafka_listener_are_read() {
        let brokers = file(
            r#"{"services": {"storage-services": [
            {"id": 101, "host": "h", "port": 8081, "kafkaPort": 19092}, {"id": 102, "port": 8082}]}}"#,
        );
        assert_eq!(brokers.unwrap().kafka_addresses().unwrap(), [Address::new("h", 19092)]);
        let advertised = file(
            r#"{"services": {"storage-services": [
            {"id": 101, "host": "0.0.0.0", "port": 8081, "advertisedHost": "a", "kafkaPort": 1}]}}"#,
        );
        assert_eq!(advertised.unwrap().kafka_addresses().unwrap(), [Address::new("a", 1)]);
        let brokers = file(
            r#"{"services": {"storage-services": [{"id": 101, "port": 8081, "url": "http://u:1", "listeners": [
            {"name": "A", "port": 1}, {"name": "B", "port": 2, "advertisedHost": "b", "advertisedPort": 3}]}]}}"#,
        );
        let expected = [Address::new("u", 1), Address::new("b", 3)];
        assert_eq!(brokers.unwrap().kafka_addresses().unwrap(), expected);
    }

    #[test]
    fn errors_name_the_missing_part() {
        let message = |text: &str| match file(text) {
            Ok(file) => file.metadata_urls().unwrap_err().message,
            Err(failure) => failure.message,
        };
        assert!(message("{").starts_with("s.json contains invalid JSON: "), "{}", message("{"));
        assert!(message(r#"{"services": {}}"#).starts_with("s.json: the file has no metadata node with"));
        assert!(file("{}").unwrap().kafka_addresses().unwrap_err().message.contains("--bootstrap"));
    }
}
