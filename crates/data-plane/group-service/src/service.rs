//! [`GroupService`]: the state and the services that requests about groups use.

use std::sync::Arc;

use auth::QuotaLimiter;
use common::BrokerId;
use coordinator_runtime::Groups;
use http_api::evidence::GroupReport;
use metadata_cache::image::SharedImage;
use record_service::{ClientActivity, RecordService};
use replica_manager::Partitions;
use runtime::{Tasks, metrics::Scrape, on_demand::OnDemand};
use schemas::SchemaCache;
use shares::ShareManager;

use crate::{
    consume::{poll_reports::ReportedGroups, wait_queue::WaitQueues, worker_table::WorkerTable},
    lag::trends::Trends,
    list_limits::ListLimits,
};

/// Serves requests about any group of the cluster.
#[derive(Debug)]
pub struct GroupService {
    pub(crate) broker_id: BrokerId,
    pub(crate) image: SharedImage,
    pub(crate) partitions: Partitions,
    pub(crate) groups: Groups,
    pub(crate) shares: Arc<ShareManager>,
    pub(crate) records: Arc<RecordService>,
    pub(crate) schema_cache: Arc<SchemaCache>,
    pub(crate) quotas: Arc<QuotaLimiter>,
    pub(crate) activity: Arc<ClientActivity>,
    pub(crate) tasks: Tasks,
    pub(crate) trends: Trends,
    pub(crate) reports: OnDemand<GroupReport>,
    pub(crate) group_lists: ListLimits,
    pub(crate) wait_queues: WaitQueues,
    pub(crate) reported_groups: ReportedGroups,
    pub(crate) group_workers: WorkerTable,
}

impl GroupService {
    /// `tasks` owns the work that outlives a request, such as the release of an unused lease.
    pub fn new(
        groups: Groups,
        shares: Arc<ShareManager>,
        records: Arc<RecordService>,
        schema_cache: Arc<SchemaCache>,
        quotas: Arc<QuotaLimiter>,
        activity: Arc<ClientActivity>,
        tasks: Tasks,
    ) -> Self {
        Self {
            broker_id: records.broker_id,
            image: Arc::clone(&records.image),
            partitions: records.partitions.clone(),
            groups,
            shares,
            records,
            schema_cache,
            quotas,
            activity,
            tasks,
            trends: Trends::default(),
            reports: OnDemand::default(),
            group_lists: ListLimits::default(),
            wait_queues: WaitQueues::default(),
            reported_groups: ReportedGroups::default(),
            group_workers: WorkerTable::default(),
        }
    }

    pub fn write_metrics(&self, scrape: &mut Scrape) {
        self.wait_queues.write_metrics(scrape);
    }
}
