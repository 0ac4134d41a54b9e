//! The worst requests of each Kafka API and each REST route, and a client that sends them.
//!
//! | module | contents |
//! |---|---|
//! | `request` | [`WorstRequest`] |
//! | `shape` | the lists and names of a request |
//! | `kafka`, `kafka_apis` | Kafka requests at the exact limit of their cost |
//! | `kafka_fields`, `kafka_generator` | requests for any Kafka API, from its schema |
//! | `rest`, `rest_routes` | the requests for the table of routes |
//! | `rest_pairs`, `rest_values` | [`RouteAttack`]: requests from the schemas of a route |
//! | `state` | requests that store data: to make responses large, and to fill pools |
//! | `batches` | record batches that cost far more than their size |
//! | `attacker` | sends a request, or abandons it |
//! | `load` | sends all of them at once, for the drill `noisy-neighbor` |
//!
//! The worst requests destroy no data and stop no process, even with all permissions.

mod attacker;
mod batches;
mod kafka;
mod kafka_apis;
mod kafka_fields;
mod kafka_generator;
pub(crate) mod load;
mod request;
mod rest;
mod rest_pairs;
mod rest_routes;
mod rest_values;
mod shape;
mod state;

use drill::DrillError;
use uuid::Uuid;

pub use self::{
    attacker::{Attacker, Reply},
    kafka_fields::error_codes,
    kafka_generator::{Extreme, RequestForm, RequestGenerator},
    request::{Abandonment, Admission, Port, WorstRequest},
    rest_pairs::RouteAttack,
    state::large_data,
};
/// The variable that replaces the memory limit of a process's cgroup.
pub const MEMORY_LIMIT_VARIABLE: &str = "DMQ_MEMORY_LIMIT_BYTES";

/// The memory limit of the brokers under attack.
pub const MEMORY_LIMIT_BYTES: usize = 512 << 20;

/// The maximum cost of a Kafka request with that limit.
pub const COST_MAX: usize = MEMORY_LIMIT_BYTES / 32;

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

/// Encodes the worst requests of all APIs and routes. This takes a few seconds.
///
/// # Errors
/// Returns an error if a case cannot be encoded.
pub fn worst_requests(own: &OwnResources) -> Result<Vec<WorstRequest>, DrillError> {
    let mut requests = kafka::requests(own, COST_MAX)?;
    requests.extend(rest::requests(own));
    requests.extend(batches::read_bombs(own, state::RECORDS));
    Ok(requests)
}

#[cfg(test)]
mod tests {
    use kafka_wire::registry;

    use super::*;

    pub(super) fn own() -> OwnResources {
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
    fn each_api_with_a_case_has_requests_in_its_oldest_and_newest_version() {
        let requests = kafka::requests(&own(), 256 << 10).unwrap();
        let has_case = |name| requests.iter().any(|request| request.name.starts_with(&format!("{name} v")));
        for api in registry::all().iter().filter(|api| has_case(api.key.name())) {
            for version in [api.accepted.start(), api.accepted.end()] {
                let prefix = format!("{} v{version},", api.key.name());
                assert!(requests.iter().any(|request| request.name.starts_with(&prefix)), "{prefix}");
            }
        }
    }

    #[test]
    fn each_route_has_a_case_with_valid_json() {
        for route in http_api::routes::all() {
            let case = rest_routes::case(route);
            let body = case.body.replace("$items", case.item).replace("$n", "1");
            let parsed = serde_json::from_str::<serde_json::Value>(&body);
            assert!(body.is_empty() || parsed.is_ok(), "{route}: {body}");
        }
    }
}
