//! The state that all handlers of the REST API share.

use std::{sync::Arc, time::Duration};

use auth::{Authorizer, QuotaLimiter};
use common::{BrokerId, ClusterId, DirectoryId, IncarnationId};
use coordinator_runtime::{AuditLog, Groups, Transactions};
use metadata_cache::{controller_handle::ControllerHandle, image::SharedImage, startup_sync::StartupSync};
use queues::QueueService;
use record_service::{ClientActivity, RecordService};
use replica_manager::{Partitions, directories::DirectoryMonitor};
use runtime::{
    Tasks,
    budget::{Budget, LongWork},
    metrics::Metrics,
};
use schemas::{SchemaCache, SchemaService};
use shares::ShareManager;

use super::{
    groups::{ListLimits, ReportedGroups, WaitQueues, WorkerTable},
    kv::KvGateway,
    metrics::GatewayMetrics,
};

/// The state of the broker and the services that the handlers use.
#[derive(Debug)]
pub struct Context {
    pub broker_id: BrokerId,
    /// Identifies this run of the process.
    pub incarnation_id: IncarnationId,
    /// The id of the first data directory.
    pub directory_id: DirectoryId,
    pub cluster_id: ClusterId,
    /// The controller considers this broker dead if it sends no heartbeat for this long.
    pub session_timeout: Duration,
    pub link: ControllerHandle,
    pub image: SharedImage,
    pub startup_sync: StartupSync,
    pub directories: DirectoryMonitor,
    /// The replicas on this broker.
    pub partitions: Partitions,
    pub authorizer: Arc<Authorizer>,
    pub quotas: Arc<QuotaLimiter>,
    pub shares: Arc<ShareManager>,
    pub activity: Arc<ClientActivity>,
    /// The memory for the bodies of requests and for their results.
    pub body_memory: Budget,
    pub body_memory_bytes: usize,
    /// The threads for expensive requests. The Kafka server uses them too.
    pub long_work: Arc<LongWork>,
    /// Builds large responses to workers.
    pub job_responses: LongWork,
    pub metrics: Metrics,
    /// The groups that this broker coordinates.
    pub groups: Groups,
    pub group_lists: ListLimits,
    /// The transactions that this broker coordinates.
    pub transactions: Transactions,
    /// The job queues that this broker owns.
    pub jobs: Arc<QueueService>,
    /// The schema registry, if this broker owns it.
    pub schemas: Arc<SchemaService>,
    pub schema_cache: Arc<SchemaCache>,
    /// Metrics of the REST API.
    pub gateway_metrics: GatewayMetrics,
    /// Writes and reads records.
    pub records: Arc<RecordService>,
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
    /// The recent polls and acknowledgements in the partitions that this broker leads.
    pub group_workers: WorkerTable,
}
