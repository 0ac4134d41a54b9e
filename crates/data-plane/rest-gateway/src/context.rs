//! The state that all handlers of the REST API share.

use std::{fmt::Debug, sync::Arc, time::Duration};

use auth::{Authorizer, QuotaLimiter};
use common::{BrokerId, ClusterId, DirectoryId, IncarnationId};
use coordinator_runtime::{AuditLog, Groups, Transactions};
use futures_util::future::BoxFuture;
use group_service::GroupService;
use http_api::{
    Check,
    evidence::{BrokerReport, SilentNodes},
};
use metadata_cache::{controller_handle::ControllerHandle, image::SharedImage, startup_sync::StartupSync};
use queues::QueueService;
use record_service::{ClientActivity, RecordService, holds::HoldSource};
use replica_manager::{Partitions, directories::DirectoryMonitor};
use runtime::budget::{Budget, LongWork};
use schemas::{SchemaCache, SchemaService};
use shares::ShareManager;

use super::{kv_gateway::KvGateway, metrics::RequestMetrics};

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
    pub monitor: Box<dyn Monitor>,
    /// The groups that this broker coordinates.
    pub groups: Groups,
    pub group_service: Arc<GroupService>,
    /// The transactions that this broker coordinates.
    pub transactions: Transactions,
    /// The job queues that this broker owns.
    pub jobs: Arc<QueueService>,
    /// The schema registry, if this broker owns it.
    pub schemas: Arc<SchemaService>,
    pub schema_cache: Arc<SchemaCache>,
    pub request_metrics: RequestMetrics,
    /// Writes and reads records.
    pub records: Arc<RecordService>,
    pub hold_sources: Vec<Arc<dyn HoldSource>>,
    /// Forwards requests to the key-value store.
    pub kv: KvGateway,
    /// The audit log, if this broker leads it.
    pub audit: AuditLog,
}

/// Reports on the whole broker, including the parts above this crate.
pub trait Monitor: Debug + Send + Sync {
    /// Runs the checks of `/readyz`.
    fn checks<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, Vec<Check>>;

    /// Collects the evidence for the diagnosis of the cluster.
    fn report<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, BrokerReport>;

    /// Sends a request to each metadata node.
    fn probe_quorum(&self) -> BoxFuture<'_, SilentNodes>;

    /// Updates the metrics that depend on other brokers.
    fn refresh<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, ()>;

    /// Returns the text of `/metrics`.
    fn metrics<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, String>;
}
