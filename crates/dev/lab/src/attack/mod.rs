//! The worst requests of each Kafka API and each REST route, and a client that sends them.
//!
//! | module | contents |
//! |---|---|
//! | `shape` | the lists and names of a request |
//! | `kafka`, `kafka_apis` | the requests for the registry of Kafka APIs |
//! | `rest`, `rest_routes` | the requests for the table of routes |
//! | `state` | requests that store data: to make responses large, and to fill pools |
//! | `batches` | record batches that cost far more than their size |
//! | `attacker` | sends a request, or abandons it |
//! | `load` | sends all of them at once, for the drill `noisy-neighbor` |
//!
//! The requests destroy no data and stop no process, even if their sender has all permissions.

mod attacker;
mod batches;
mod kafka;
mod kafka_apis;
pub(crate) mod load;
mod rest;
mod rest_routes;
mod shape;
mod state;

use bytes::Bytes;
use drill::DrillError;
use uuid::Uuid;

pub use self::{
    attacker::{Attacker, Reply},
    state::large_data,
};
/// The variable that replaces the memory limit of a process's cgroup.
pub const MEMORY_LIMIT_VARIABLE: &str = "DMQ_MEMORY_LIMIT_BYTES";

/// The memory limit of the brokers under attack.
pub const MEMORY_LIMIT_BYTES: usize = 512 << 20;

/// The maximum cost of a Kafka request with that limit.
const COST_MAX: usize = MEMORY_LIMIT_BYTES / 32;

/// The resources of the attacker. All other names in its requests begin with these.
#[derive(Debug, Clone)]
pub struct OwnResources {
    /// A topic that exists. It is also the name of a job queue.
    pub topic: String,
    pub topic_id: Uuid,
    /// A consumer group without members.
    pub group: String,
    pub transactional_id: String,
    /// A key in the key-value store.
    pub key: String,
}

/// The port that serves a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// The Kafka port of a broker.
    Kafka,
    /// The REST port of a broker.
    Broker,
    /// The REST port of a metadata node.
    MetadataNode,
}

/// How a broker treats a Kafka request of a user with permissions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// It responds, and keeps the connection.
    Admitted,
    /// It closes the connection without a response.
    Refused,
    /// Both are correct.
    Unspecified,
}

/// An encoded request.
#[derive(Debug, Clone)]
pub struct WorstRequest {
    /// The API or route, and the shape of the request.
    pub name: String,
    /// Where it is sent.
    pub port: Port,
    /// The first line of an HTTP request; empty for Kafka.
    line: String,
    /// The frame of a Kafka request, or the body of an HTTP request.
    pub body: Bytes,
    /// Whether the broker must respond.
    pub admission: Admission,
    /// A larger response amplifies the request.
    pub response_bytes_max: usize,
    /// The number of connections that send it and never read the response.
    unread: usize,
    /// Whether a connection sends all but its last byte.
    is_unfinished: bool,
}

/// How a connection abandons a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Abandonment {
    /// It sends all but the last byte.
    Unfinished,
    /// It never reads the response.
    Unread,
}

impl WorstRequest {
    fn new(name: String, port: Port, line: String, body: Bytes) -> Self {
        let admission = Admission::Unspecified;
        let response_bytes_max = usize::MAX;
        Self { name, port, line, body, admission, response_bytes_max, unread: 0, is_unfinished: false }
    }

    fn kafka(name: String, frame: Bytes) -> Self {
        Self::new(name, Port::Kafka, String::new(), frame)
    }

    fn rest(name: String, port: Port, method: &str, target: &str, body: Bytes) -> Self {
        Self::new(name, port, format!("{method} {target} HTTP/1.1"), body)
    }

    /// Returns an item for each connection that should abandon this request.
    pub fn abandonments(&self) -> impl Iterator<Item = Abandonment> + use<> {
        let unfinished = self.is_unfinished.then_some(Abandonment::Unfinished);
        std::iter::repeat_n(Abandonment::Unread, self.unread).chain(unfinished)
    }
}

/// Encodes the worst requests of all APIs and routes. This takes a few seconds.
///
/// # Errors
/// Returns an error if a route has no case, or a case cannot be encoded.
pub fn worst_requests(own: &OwnResources) -> Result<Vec<WorstRequest>, DrillError> {
    let mut requests = kafka::requests(own, COST_MAX)?;
    requests.extend(rest::requests(own)?);
    requests.extend(batches::read_bombs(own, state::RECORDS));
    Ok(requests)
}

#[cfg(test)]
mod tests {
    use http_api::rights;
    use kafka_wire::registry;

    use super::*;

    fn own() -> OwnResources {
        let name = || "own".to_owned();
        OwnResources {
            topic: name(),
            topic_id: Uuid::max(),
            group: name(),
            transactional_id: name(),
            key: name(),
        }
    }

    #[test]
    fn each_api_has_requests_in_its_oldest_and_newest_version() {
        let requests = kafka::requests(&own(), 256 << 10).unwrap();
        for api in registry::all() {
            for version in [api.accepted.start(), api.accepted.end()] {
                let prefix = format!("{} v{version},", api.key.name());
                assert!(requests.iter().any(|request| request.name.starts_with(&prefix)), "{prefix}");
            }
        }
    }

    #[test]
    fn each_route_has_a_case_with_valid_json() {
        for (method, path, _) in rights::all() {
            let case = rest_routes::case(method, path).unwrap_or_else(|| panic!("{method} {path}"));
            let body = case.body.replace("$items", case.item).replace("$n", "1");
            let parsed = serde_json::from_str::<serde_json::Value>(&body);
            assert!(body.is_empty() || parsed.is_ok(), "{method} {path}: {body}");
        }
    }
}
