//! The state that all handlers of the REST API share.

use std::{sync::Arc, time::Duration};

use cluster_link::{controller_link::ControllerLink, image::SharedImage};
use common::{BrokerId, ClusterId, IncarnationId};
use coordinator_runtime::{AuditLog, Groups, Transactions};
use replica_manager::{directories::DirectoryMonitor, partition::Partitions};
use runtime::{Tasks, metrics::Metrics};

use super::{
    groups::{ListLimits, ReportedGroups, WaitQueues},
    jobs::JobGateway,
    kv::KvGateway,
    metrics::GatewayMetrics,
    records::RecordGateway,
};

/// The state of the broker and the services that the handlers use.
#[derive(Debug)]
pub struct Context {
    /// Id of this broker.
    pub broker_id: BrokerId,
    /// Identifies this run of the process.
    pub incarnation_id: IncarnationId,
    /// Id of the cluster.
    pub cluster_id: ClusterId,
    /// The controller considers this broker dead if it sends no heartbeat for this long.
    pub session_timeout: Duration,
    /// The link to the controller.
    pub link: ControllerLink,
    /// The metadata image.
    pub image: SharedImage,
    /// The replica directories.
    pub directories: DirectoryMonitor,
    /// The replicas on this broker.
    pub partitions: Partitions,
    /// The Kafka server.
    pub kafka: Arc<kafka_server::Server>,
    /// All metrics of this process.
    pub metrics: Metrics,
    /// The groups that this broker coordinates.
    pub groups: Groups,
    /// Limits the concurrent lists of groups.
    pub group_lists: ListLimits,
    /// The transactions that this broker coordinates.
    pub transactions: Transactions,
    /// The job queues that this broker owns.
    pub jobs: JobGateway,
    /// Metrics of the REST API.
    pub gateway_metrics: GatewayMetrics,
    /// Writes and reads records.
    pub records: RecordGateway,
    /// Forwards requests to the key-value store.
    pub kv: KvGateway,
    /// The audit log, if this broker leads it.
    pub audit: AuditLog,
    /// Spawns the tasks that release leases after a client disconnects.
    pub tasks: Tasks,
    /// Group polls that are waiting for records on this broker.
    pub wait_queues: WaitQueues,
    /// Groups whose polls were reported to their coordinators.
    pub reported_groups: ReportedGroups,
}
