//! Assigns each partition to the fetcher of its leader.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use common::BrokerId;
use kafka_client::ConnectionOptions;
use metadata_cache::{
    controller_handle::{ControllerHandle, SuspicionReporter},
    image::SharedImage,
};
use metadata_client::MetadataClient;
use runtime::{StopSignal, TaskKind, Tasks, lock::abort_if_poisoned};

use super::{
    ReplicationMetrics, ReplicationOptions,
    assignment::Assignment,
    fetcher::{Fetcher, FetcherContext},
    isr,
    repair::Repairer,
    session,
};
use crate::{
    Partitions,
    partition::{Peers, throttle::Quota},
};

/// The components that replication uses.
#[derive(Debug)]
pub struct Replication {
    pub options: ReplicationOptions,
    /// The replicas of this broker.
    pub partitions: Partitions,
    /// The metadata image, which provides the leaders' addresses.
    pub image: SharedImage,
    /// The link to the controller, which provides this broker's epoch and session.
    pub link: ControllerHandle,
    /// The client for ISR changes and reports of suspected broker failures.
    pub metadata: MetadataClient,
}

/// The fetchers, by leader. A fetcher without partitions is idle.
#[derive(Debug)]
struct Router {
    context: FetcherContext,
    partitions: Partitions,
    fetchers: Mutex<BTreeMap<BrokerId, Arc<Assignment>>>,
    tasks: Tasks,
}

/// Starts fetching for the partitions that this broker follows, and reporting ISR changes for those
/// that it leads.
pub fn start(replication: Replication, tasks: &Tasks) -> ReplicationMetrics {
    let Replication { options, partitions, image, link, metadata } = replication;
    let http = metadata.http().clone();
    let metrics = ReplicationMetrics::default();
    let services = Arc::clone(partitions.services());
    let connection = ConnectionOptions {
        client_id: format!("dmq-broker-{}-queries", options.broker_id),
        connection_setup_timeout: options.session_timeout,
        request_timeout: options.session_timeout,
        ..ConnectionOptions::default()
    };
    services.set_peers(Peers::new(Arc::clone(&image), metadata.clone(), connection));
    // The session starts with the first successful heartbeat.
    services.session.set_end(None);
    tasks.spawn(TaskKind::Replication, "replication.session", {
        let services = Arc::clone(&services);
        let link = link.clone();
        move |stop| session::watch(services, link, options.session_timeout, stop)
    });
    tasks.spawn(TaskKind::Replication, "replication.isr", {
        let reporter = isr::IsrReporter {
            options,
            services: Arc::clone(&services),
            link: link.clone(),
            metadata,
            metrics: metrics.clone(),
        };
        move |stop| async move {
            // A request may be canceled here. The next leader takes its state from the metadata.
            let _ = stop.or(reporter.run()).await;
        }
    });
    let suspicions =
        SuspicionReporter { broker_id: options.broker_id, link: link.clone(), http, tasks: tasks.clone() };
    let quota = Arc::new(Quota::for_follower(services.config()));
    let context = FetcherContext {
        cleaner: Arc::clone(partitions.cleaner()),
        options,
        image,
        services: Arc::clone(&services),
        link,
        suspicions,
        quota,
        metrics: metrics.clone(),
    };

    let repairer = Repairer { context: context.clone(), status: Arc::clone(partitions.recovery()), services };
    tasks.spawn(TaskKind::Replication, "replication.repair", move |stop| repairer.run(stop));
    let router = Router { context, partitions, fetchers: Mutex::default(), tasks: tasks.clone() };
    tasks.spawn(TaskKind::Replication, "replication.router", move |stop| router.run(stop));
    metrics
}

impl Router {
    async fn run(self, stop: StopSignal) {
        let services = Arc::clone(self.partitions.services());
        while let Some(partitions) = stop.or(services.role_changes.queue.take()).await {
            for partition in partitions {
                tokio::task::consume_budget().await;
                let key = (partition.name().topic_id, partition.name().partition);
                let leader = partition.followed_leader();
                for (id, assignment) in self.lock().iter() {
                    if Some(*id) != leader {
                        assignment.remove(key);
                    }
                }
                if let Some(leader) = leader {
                    self.fetcher(leader).add(key, partition);
                }
            }
            let following: usize = self.lock().values().map(|assignment| assignment.len()).sum();
            self.context.metrics.following.set(following as u64);
        }
    }

    fn fetcher(&self, leader: BrokerId) -> Arc<Assignment> {
        let mut fetchers = self.lock();
        let assignment = fetchers.entry(leader).or_insert_with(|| {
            let assignment = Arc::new(Assignment::default());
            let fetcher = Fetcher {
                leader,
                proof: self.context.link.proof_for(leader).to_bytes().into(),
                context: self.context.clone(),
                assignment: Arc::clone(&assignment),
                link: self.context.services.links.to(leader),
            };
            self.tasks.spawn(TaskKind::Replication, "replication.fetcher", move |stop| async move {
                stop.or(Box::pin(fetcher.run())).await;
            });
            assignment
        });
        Arc::clone(assignment)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<BrokerId, Arc<Assignment>>> {
        abort_if_poisoned(self.fetchers.lock())
    }
}
