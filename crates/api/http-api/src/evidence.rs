//! `GET /api/v1/evidence`: the measurements of a broker from which metadata nodes derive the
//! [problems](crate::diagnosis) of the cluster.

use common::BrokerId;
use metadata_core::health::HealthReport;
use serde::{Deserialize, Serialize};
use settings::Configs;
use utoipa::ToSchema;

use crate::{
    Check,
    connections::ClientUsage,
    diagnosis::{Problem, Resource},
};

/// The evidence of one broker. Its size does not grow with the number of partitions or clients.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrokerReport {
    /// The readiness checks that have failed or are degraded.
    pub checks: Vec<Check>,
    /// The disks, the process, and the links that do not work well.
    pub health: HealthReport,
    /// The writes to the partitions that the broker leads.
    pub writes: WriteReport,
    /// The pools that keep refusing requests or connections.
    pub limits: Vec<ReachedLimit>,
    /// Up to 100 clients that are refused or throttled, or request many producer ids.
    pub clients: Vec<ClientUsage>,
    /// The groups and job queues that the broker coordinates.
    pub groups: GroupReport,
    /// The transactional ids whose transactions have recently timed out.
    pub transaction_timeouts: Vec<TransactionTimeouts>,
    /// The start options that set the number of replicas of internal topics.
    #[schema(value_type = BTreeMap<String, String>)]
    pub replication_factors: Configs,
}

/// The time that writes take.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WriteReport {
    /// The mean duration of the latest produce requests, or of the slow ones, in microseconds.
    /// Absent if none has ended in the last 10 s.
    pub mean_us: Option<u64>,
    /// The time for which most produce requests have taken more than 200 ms, or have stalled.
    pub slow_for_ms: u64,
    /// The writes that have waited for more than a second.
    pub waiting: Vec<WaitingWrites>,
}

/// Writes that wait for the same replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaitingWrites {
    /// The brokers that have not confirmed the oldest write of each partition.
    pub waits_for: Vec<BrokerId>,
    /// The number of partitions.
    pub partitions: usize,
    /// The age of the oldest write, even if its producer no longer waits.
    pub oldest_ms: u64,
}

/// Transactions that the coordinator has aborted because they took too long.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TransactionTimeouts {
    /// The id that they have in common.
    pub transactional_id: String,
    /// Their number.
    pub count: u64,
    /// The time since the first one began.
    pub for_ms: u64,
    /// The `transaction.timeout.ms` of the producer.
    pub timeout_ms: u64,
}

/// A pool that is full.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReachedLimit {
    /// The label `pool` of the metrics `dmq_pool_*`.
    pub pool: String,
    /// The number of refusals in `for_ms`.
    pub refusals: u64,
    /// The time for which it has refused requests.
    pub for_ms: u64,
    /// For Kafka connections: the client with the most, and their number.
    pub largest_client: Option<(String, usize)>,
}

/// The problems of the groups of one coordinator.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupReport {
    /// The problems of the worst groups.
    pub problems: Vec<Problem>,
    /// Up to 10,000 further groups and job queues with a problem.
    pub others: Vec<Resource>,
    /// The reason why the report does not cover all groups.
    pub error: Option<String>,
}

/// `GET /api/v1/evidence/clients`: the evidence about clients that a coordinator needs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientReport {
    /// See [`BrokerReport::clients`].
    pub clients: Vec<ClientUsage>,
    /// The fetches of deleted records in the last five minutes.
    pub missed: Vec<MissedRecords>,
}

/// Records that were deleted before a consumer fetched them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MissedRecords {
    /// Client id of the consumer.
    pub client_id: String,
    /// Name of the topic.
    pub topic: String,
    /// Partition id.
    pub partition: i32,
    /// The offset that the consumer requested.
    pub from: i64,
    /// The first offset of the partition at that time.
    pub log_start: i64,
}

/// `GET /api/v1/evidence/quorum`: the links that a process needs after a change of the controller.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SilentNodes {
    /// The base URLs of the metadata nodes that have not responded within 2.5 s.
    pub urls: Vec<String>,
}
