//! The Kafka clients that are connected to the cluster. Any broker serves this request.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, btree_map::Entry},
};

use access::quota::{QuotaEntity, QuotaKey};
use common::{BrokerId, PrincipalName};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{diagnosis::Resource, records::ClientInfo};

/// `GET /api/v1/connections`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectedClients {
    /// The clients, most recently active first. Brokers are omitted.
    pub clients: Vec<ConnectedClient>,
    /// Brokers that did not respond or are not ONLINE. Their clients are missing.
    pub missing_brokers: Vec<BrokerId>,
    /// The Kafka and REST clients that had to wait for a quota of a broker in the last ten seconds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub throttled: Vec<ThrottledClients>,
    /// The recent requests of up to 1,000 Kafka and REST clients, heaviest first.
    #[serde(default)]
    pub usage: Vec<ClientUsage>,
}

/// The recent requests of all clients with the same user and client id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientUsage {
    /// The user.
    pub user: PrincipalName,
    /// The client id. `producer-*` stands for those that Java numbers, `(REST)` for REST requests,
    /// and `(others)` for the clients that did not fit into the table.
    pub client_id: String,
    /// The brokers that have received the requests.
    pub brokers: Vec<BrokerId>,
    /// Open Kafka connections.
    pub connections: u64,
    /// The size of the requests in the last 10 to 20 s.
    pub bytes_in_per_second: u64,
    /// The size of the responses in the same time.
    pub bytes_out_per_second: u64,
    /// The requests in the same time, rounded up.
    pub requests_per_second: u64,
    /// New connections in the last minute.
    pub connections_per_minute: u64,
    /// The rate of new producer ids that has lasted for half of the last minute.
    pub producer_ids_per_minute: u64,
    /// Likewise, the share of the time for which quotas made it wait, on the worst broker.
    pub throttled_percent: u64,
    /// The errors in the last minute.
    pub refusals: Vec<Refusal>,
}

/// A run of requests that have failed in the same way.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Refusal {
    /// A Kafka API, such as `Produce`; `Connection` for TLS and logins; or a REST route.
    pub request: String,
    /// The error code.
    pub error: String,
    /// The topic, group or other resource, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<Resource>,
    /// The message of the first error.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The number of requests.
    pub count: u64,
    /// The time since the first one.
    pub for_ms: u64,
    /// The time since the last one.
    pub ago_ms: u64,
    /// The longest time between two of them on one broker.
    #[serde(default)]
    pub longest_pause_ms: u64,
    /// The brokers on which it has occurred.
    #[serde(default)]
    pub brokers: Vec<BrokerId>,
}

impl Refusal {
    /// The `request` of errors that end a connection.
    pub const CONNECTION: &str = "Connection";
    /// Only a part of a request has arrived.
    pub const REQUEST_INCOMPLETE: &str = "REQUEST_INCOMPLETE";
    /// The client has disconnected during the handshake, as it does if it needs no connection.
    pub const TLS_ABANDONED: &str = "TLS_ABANDONED";
    /// The client has ended the handshake with an alert, usually because of the certificate.
    pub const TLS_REJECTED: &str = "TLS_REJECTED";
}

impl ClientUsage {
    /// Adds the usage of the same client on other brokers.
    fn add(&mut self, other: Self) {
        self.brokers.extend(other.brokers);
        self.brokers.sort_unstable();
        for (sum, value) in [
            (&mut self.connections, other.connections),
            (&mut self.bytes_in_per_second, other.bytes_in_per_second),
            (&mut self.bytes_out_per_second, other.bytes_out_per_second),
            (&mut self.requests_per_second, other.requests_per_second),
            (&mut self.connections_per_minute, other.connections_per_minute),
            (&mut self.producer_ids_per_minute, other.producer_ids_per_minute),
        ] {
            *sum = sum.saturating_add(value);
        }
        self.throttled_percent = self.throttled_percent.max(other.throttled_percent);
        for refusal in other.refusals {
            let key = (&refusal.request, &refusal.error, &refusal.resource);
            match self.refusals.iter_mut().find(|it| (&it.request, &it.error, &it.resource) == key) {
                Some(same) => {
                    same.count = same.count.saturating_add(refusal.count);
                    same.brokers.extend(refusal.brokers);
                    same.for_ms = same.for_ms.max(refusal.for_ms);
                    same.ago_ms = same.ago_ms.min(refusal.ago_ms);
                    same.longest_pause_ms = same.longest_pause_ms.max(refusal.longest_pause_ms);
                }
                None => self.refusals.push(refusal),
            }
        }
    }

    /// Combines the entries of several brokers for each client. Returns the heaviest first.
    pub fn merge(all: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut clients: BTreeMap<_, Self> = BTreeMap::new();
        for usage in all {
            match clients.entry((usage.user.clone(), usage.client_id.clone())) {
                Entry::Occupied(mut known) => known.get_mut().add(usage),
                Entry::Vacant(place) => drop(place.insert(usage)),
            }
        }
        let mut clients: Vec<Self> = clients.into_values().collect();
        clients.sort_by_key(|it| Reverse(it.bytes_in_per_second.saturating_add(it.bytes_out_per_second)));
        clients
    }
}

/// Clients that share a quota, and have exhausted it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ThrottledClients {
    /// The user, client id or address that the clients have in common.
    pub entity: QuotaEntity,
    /// The exhausted quota.
    pub quota: QuotaKey,
    /// The brokers that make them wait.
    pub brokers: Vec<BrokerId>,
}

/// A client with its connections to all brokers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectedClient {
    /// The client.
    pub client: ClientInfo,
    /// The brokers that it is connected to.
    pub brokers: Vec<BrokerId>,
    /// The number of connections.
    pub connections: usize,
    /// The number of those connections that do not use TLS.
    pub plain_connections: usize,
    /// When the oldest connection was opened, in Unix milliseconds.
    pub since: u64,
    /// When the last request arrived, in Unix milliseconds.
    pub last_request_at: u64,
}
