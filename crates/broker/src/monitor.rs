//! [`BrokerMonitor`]: collects the metrics and the health checks of all parts of a broker.

use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;
use group_service::GroupMetrics;
use http_api::{
    Check,
    evidence::{BrokerReport, SilentNodes, WriteReport},
};
use http_server::HttpServer;
use kafka_server::Server;
use metadata_client::{HttpClient, survey};
use queues::JobMetrics;
use record_service::connections::local_report;
use replica_manager::{PartitionCollector, disk_space::total_space, replication::ReplicationMetrics};
use rest_gateway::{Context, Monitor};
use runtime::{
    Tasks,
    budget::PoolCollector,
    lock::abort_if_poisoned,
    metrics::{Scrape, scrape_process},
};

use crate::{
    controller_link::LinkMetrics, data_plane::DataPlane, health::HealthSource, limits::LimitWatch, metrics,
    readiness,
};

/// The number of job queues whose problem is explained in a report, and of those that are named.
const QUEUES_LISTED: usize = 5;
const OTHER_QUEUES_MAX: usize = 5_000;

/// The sources of metrics that are not part of the [`Context`].
#[derive(Debug)]
pub(crate) struct BrokerMonitor {
    link: LinkMetrics,
    kafka: Arc<Server>,
    replication: ReplicationMetrics,
    health: HealthSource,
    pools: Arc<PoolCollector>,
    limits: LimitWatch,
    /// A client, and the URLs of the metadata nodes.
    quorum: (HttpClient, Vec<String>),
    groups: GroupMetrics,
    jobs: JobMetrics,
    /// The free space and the size of the disks when they last responded, in bytes.
    disk_space: Mutex<(u64, u64)>,
}

impl BrokerMonitor {
    pub(crate) fn new(
        link: LinkMetrics,
        data_plane: &DataPlane,
        rest: &HttpServer,
        quorum: (HttpClient, Vec<String>),
        tasks: &Tasks,
    ) -> Self {
        let mut pools = PoolCollector::default();
        data_plane.report_pools(&mut pools);
        rest.report_pools(&mut pools);
        let pools = Arc::new(pools);
        Self {
            limits: LimitWatch::start(tasks, Arc::clone(&pools)),
            link,
            quorum,
            kafka: Arc::clone(&data_plane.server),
            replication: data_plane.replication.clone(),
            health: data_plane.health.clone(),
            pools,
            groups: GroupMetrics::default(),
            jobs: JobMetrics::default(),
            disk_space: Mutex::default(),
        }
    }

    fn write_metrics(&self, context: &Context, scrape: &mut Scrape) {
        let (free_bytes, size_bytes) = *abort_if_poisoned(self.disk_space.lock());
        scrape.gauge("dmq_disk_free_bytes", "Free space on the disks of all data directories.", free_bytes);
        scrape.gauge("dmq_disk_size_bytes", "Size of the disks of all data directories.", size_bytes);
        self.link.write_metrics(scrape);
        self.kafka.write_metrics(scrape);
        self.replication.write_metrics(scrape);
        self.health.write_metrics(scrape);
        self.pools.write_metrics(scrape);
        self.groups.write_metrics(scrape);
        self.jobs.write_metrics(scrape);
        context.request_metrics.write_metrics(scrape);
        context.group_service.write_metrics(scrape);
        context.groups.write_metrics(scrape);
        context.transactions.write_metrics(scrape);
        context.shares.write_metrics(scrape);
        PartitionCollector(context.partitions.clone()).write_metrics(scrape);
        schemas::write_metrics(&context.schemas, &context.schema_cache, scrape);
        metrics::write_metrics(context, scrape);
    }
}

impl Monitor for BrokerMonitor {
    fn checks<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, Vec<Check>> {
        Box::pin(readiness::run_checks(context))
    }

    fn report<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, BrokerReport> {
        Box::pin(async move {
            let (mut checks, mut groups, mut queues) = tokio::join!(
                readiness::run_checks(context),
                context.group_service.report(),
                queues::api::catalog::find_problems(&context.jobs),
            );
            let unlisted = queues.split_off(queues.len().min(QUEUES_LISTED));
            groups.problems.extend(queues);
            groups.others.extend(unlisted.into_iter().filter_map(|it| it.resource).take(OTHER_QUEUES_MAX));
            checks.retain(Check::has_problem);
            let (mean_us, slow_for_ms) = context.activity.write_times.read();
            let waiting = context.partitions.waiting_writes(context.broker_id);
            BrokerReport {
                checks,
                health: self.health.for_heartbeat(),
                writes: WriteReport { mean_us, slow_for_ms, waiting },
                limits: self.limits.reached(&context.activity),
                clients: local_report(context.broker_id, &context.activity).clients,
                groups,
                transaction_timeouts: context.transactions.recent_timeouts(),
                replication_factors: explain::replication_factors(
                    context.partitions.services().config().startup().values(),
                ),
            }
        })
    }

    fn probe_quorum(&self) -> BoxFuture<'_, SilentNodes> {
        let (http, configured) = &self.quorum;
        Box::pin(survey::silent_nodes(http, http.routes().nodes(configured).to_vec()))
    }

    fn refresh<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            tokio::join!(self.groups.refresh(&context.group_service), self.jobs.refresh(&context.jobs));
        })
    }

    fn metrics<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, String> {
        Box::pin(async move {
            if let Some(space) = total_space(&context.partitions).await {
                *abort_if_poisoned(self.disk_space.lock()) = space;
            }
            let mut scrape = scrape_process();
            self.write_metrics(context, &mut scrape);
            scrape.finish()
        })
    }
}
