//! The Kafka clients that are connected to the cluster. Any broker serves this request.

use access::quota::{QuotaEntity, QuotaKey};
use common::BrokerId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::records::ClientInfo;

/// `GET /api/v1/connections`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectedClients {
    /// The clients, most recently active first. Brokers are omitted.
    pub clients: Vec<ConnectedClient>,
    /// Brokers that did not respond. Their clients are missing.
    pub missing_brokers: Vec<BrokerId>,
    /// The Kafka and REST clients that had to wait for a quota of a broker in the last ten seconds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub throttled: Vec<ThrottledClients>,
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
