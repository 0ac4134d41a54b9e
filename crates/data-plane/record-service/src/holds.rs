//! Collects the holds of all brokers, so that retention and compaction on this one keep the records
//! that a [`HoldSource`] still needs.
//!
//! A broker that fails takes its reports with it. Its holds therefore stay until another broker has
//! loaded the state.

use std::{collections::BTreeMap, fmt::Debug, sync::Arc, time::Duration};

use common::{
    BrokerId, BrokerStatus, Offset, PartitionId, TopicId,
    topic_name::{JOBS_TOPIC, SHARE_GROUP_STATE_TOPIC},
};
use futures_util::future::BoxFuture;
use http_api::{
    holds::{CleanupHold, HoldReason, HoldReport},
    routes,
};
use replica_manager::{Hold, HoldCoverage, disk_space};
use runtime::{TaskKind, Tasks};
use settings::{
    broker_config::{LOG_CLEANER_BACKOFF_MS, LOG_RETENTION_CHECK_INTERVAL_MS},
    topic_config::is_read_only,
};
use tokio::time::{Instant, timeout};

use crate::RecordService;

/// The bounds of the time between two collections. Within them, it follows that of the cleanup.
const INTERVAL_MIN: Duration = Duration::from_millis(250);
const INTERVAL_MAX: Duration = Duration::from_secs(5);

/// How long the cleanup of a topic waits for its first complete collection. A partition of `__jobs`
/// that stays offline must not fill the disks.
const INCOMPLETE_MAX: Duration = Duration::from_secs(3_600);

/// The time after which incomplete collections are logged. A failover takes less.
const INCOMPLETE_WARNING: Duration = Duration::from_secs(60);

/// A feature that keeps records from retention and compaction.
pub trait HoldSource: Debug + Send + Sync {
    /// Returns the holds whose state is on this broker.
    fn report(&self) -> BoxFuture<'_, HoldReport>;

    /// Receives each hold of the cluster after a collection, and may release expired records.
    fn advance(self: Arc<Self>, _hold: &CleanupHold) {}
}

/// Makes a new hold known to all brokers. Those that do not respond find it with their next
/// collection.
pub async fn announce(service: &RecordService) {
    let online = online_brokers(service);
    let path = format!("{}?collect=true", routes::LIST_HOLDS.path);
    tokio::join!(service.hold_requests.collect(), service.peers.ask_all::<HoldReport>(online, &path));
}

fn online_brokers(service: &RecordService) -> Vec<BrokerId> {
    service.image.read(|state| {
        let online = state.brokers().filter(|broker| broker.status != BrokerStatus::Offline);
        online.map(|broker| broker.broker_id).collect()
    })
}

/// Returns the holds whose state is on this broker.
pub async fn local_report(sources: &[Arc<dyn HoldSource>]) -> HoldReport {
    let mut all = HoldReport::default();
    for source in sources {
        let report = source.report().await;
        all.holds.extend(report.holds);
        all.state_partitions += report.state_partitions;
    }
    all
}

/// Starts the task that collects holds. Call this before the broker has metadata, so that no
/// cleanup runs before the first collection.
pub fn start_collection(tasks: &Tasks, service: &Arc<RecordService>, sources: Vec<Arc<dyn HoldSource>>) {
    service.partitions.cleaner().holds().begin_collection();
    let collector = HoldCollector {
        service: Arc::clone(service),
        sources,
        known: BTreeMap::new(),
        complete_at: Instant::now(),
        is_overdue: false,
    };
    tasks.spawn(TaskKind::Background, "partition.holds", move |stop| async move {
        let _ = stop.or(collector.run()).await;
    });
}

fn describe(hold: &CleanupHold) -> Hold {
    let (is_temporary, description) = match &hold.reason {
        HoldReason::ShareGroup(id) => {
            (true, format!("share group {id:?} may need them as dead letters").into())
        }
        HoldReason::Delayed => (false, "the queue of this delay topic has not read them".into()),
    };
    Hold { offset: hold.offset, is_temporary, description }
}

struct HoldCollector {
    service: Arc<RecordService>,
    sources: Vec<Arc<dyn HoldSource>>,
    /// The offset of each hold.
    known: BTreeMap<(TopicId, PartitionId, HoldReason), Offset>,
    /// When the reports last covered all states.
    complete_at: Instant,
    is_overdue: bool,
}

impl HoldCollector {
    async fn run(mut self) {
        let config = self.service.partitions.services().config().clone();
        let mut requests = self.service.hold_requests.received.subscribe();
        loop {
            let received = *requests.borrow_and_update();
            self.collect().await;
            self.service.hold_requests.served.send_replace(received);
            let interval =
                config.get(LOG_CLEANER_BACKOFF_MS).min(config.get(LOG_RETENTION_CHECK_INTERVAL_MS));
            let _ = timeout((interval / 2).clamp(INTERVAL_MIN, INTERVAL_MAX), requests.changed()).await;
        }
    }

    async fn collect(&mut self) {
        let service = Arc::clone(&self.service);
        let holds = service.partitions.cleaner().holds();
        holds.set_disk_almost_full(
            holds.is_delaying() && disk_space::check_disks(&service.partitions).await.degraded,
        );
        holds.begin_collection();
        let metadata = service.image.read(Clone::clone);
        let topics = [JOBS_TOPIC, SHARE_GROUP_STATE_TOPIC].map(|name| metadata.topic(name));
        let expected: usize = topics.iter().flatten().map(|topic| topic.partitions.len()).sum();
        let mut reports: BTreeMap<BrokerId, HoldReport> = BTreeMap::new();
        if expected > 0 {
            reports.insert(service.broker_id, local_report(&self.sources).await);
            let online = online_brokers(&service);
            reports.extend(service.peers.ask_all::<HoldReport>(online, routes::LIST_HOLDS.path).await.0);
        }
        let covered = reports.values().map(|report| report.state_partitions).fold(0, usize::saturating_add);
        let is_complete = covered == expected;
        if is_complete {
            self.complete_at = Instant::now();
        }
        let is_overdue = self.complete_at.elapsed() > INCOMPLETE_WARNING;
        if !std::mem::replace(&mut self.is_overdue, is_overdue) && is_overdue {
            tracing::warn!(
                event = "partition.holds_unknown",
                covered,
                expected,
                "partitions of `{JOBS_TOPIC}` or `{SHARE_GROUP_STATE_TOPIC}` are unavailable; retention and \
                 compaction can wait for them for up to an hour",
            );
        }
        let is_usable = is_complete || self.complete_at.elapsed() > INCOMPLETE_MAX;
        self.known.retain(|(_, _, reason), _| match reason {
            HoldReason::ShareGroup(_) => !is_usable,
            HoldReason::Delayed => !is_complete,
        });
        let known = self.merge(reports.into_values().flat_map(|report| report.holds));
        // A restore creates a delay topic before its queue, and keeps both read-only meanwhile.
        let is_restoring = metadata.topic(JOBS_TOPIC).is_some_and(|jobs| is_read_only(&jobs.configs));
        let collected = known.iter().map(|hold| ((hold.topic_id, hold.partition), describe(hold))).collect();
        holds.finish_collection(collected, is_usable.then_some(HoldCoverage { metadata, is_restoring }));
        for hold in &known {
            for source in &self.sources {
                Arc::clone(source).advance(hold);
            }
        }
    }

    /// Adds or updates the reported holds. Returns all holds.
    fn merge(&mut self, reported: impl Iterator<Item = CleanupHold>) -> Vec<CleanupHold> {
        let mut lowest = BTreeMap::new();
        // During a failover, two brokers can report the same state.
        for CleanupHold { topic_id, partition, offset, reason } in reported {
            let held = lowest.entry((topic_id, partition, reason)).or_insert(offset);
            *held = offset.min(*held);
        }
        self.known.append(&mut lowest);
        let known = self.known.clone().into_iter();
        known
            .map(|((topic_id, partition, reason), offset)| CleanupHold {
                topic_id,
                partition,
                offset,
                reason,
            })
            .collect()
    }
}
