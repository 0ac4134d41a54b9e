//! Services that all partitions of a broker share: settings, clocks, files, threads and queues.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, OnceLock},
    time::Duration,
};

use commit_log::{OpenFiles, disk::Disk};
use common::{Broker, BrokerId, DemotionCause, PartitionId, TopicId};
use kafka_client::FailureDetector;
use metadata_cache::{broker_config::LiveConfig, wall_clock::WallClock};
use metadata_core::{
    State,
    health::{HealthReport, ProcessReport},
};
use replica::PartitionMetadata;
use runtime::{
    RunningClock, blocking,
    budget::PoolCollector,
    clock::{self, MonotonicClock},
    lock::abort_if_poisoned,
};
use settings::topic_config::{FlushPolicy, TopicConfig};
use tokio::sync::Notify;

use super::{
    IntegrityMetrics, Partition, Peers, ProducerPools,
    activity::Activity,
    confirmations::Confirmations,
    decompression::Decompression,
    disk_queues::SyncQueues,
    links::{Links, PeerFailures},
    now::Now,
    session::Session,
    tier_access::TierAccess,
};
use crate::disk_space::{MIN_FREE_BYTES_DEFAULT, disks::Disks};

/// Settings that apply to all partitions on a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionSettings {
    pub broker_id: BrokerId,
    /// The total size of the cache for recent batches, across all partitions, in bytes.
    pub cache_bytes: usize,
    /// A replica that has not caught up for longer than this leaves the ISR
    /// (`replica.lag.time.max.ms`).
    pub replica_lag_time_max: Duration,
    /// The controllers consider a broker offline if it sends no heartbeat for this long.
    pub session_timeout: Duration,
    /// The interval between retention checks (`log.retention.check.interval.ms`).
    pub retention_check_interval: Duration,
    /// The number of logs that are opened in parallel (`num.recovery.threads.per.data.dir`).
    pub recovery_threads: usize,
    pub flush_threads: usize,
    pub open_files_max: usize,
    /// A disk with at least this much free space never counts as almost full.
    pub min_free_bytes: u64,
}

impl PartitionSettings {
    /// Returns the defaults. They are the same as in Kafka where Kafka has the setting.
    pub fn new(broker_id: BrokerId) -> Self {
        Self {
            broker_id,
            cache_bytes: 64 << 20,
            replica_lag_time_max: Duration::from_secs(30),
            session_timeout: Duration::from_secs(3),
            retention_check_interval: Duration::from_secs(300),
            recovery_threads: 4,
            flush_threads: 4,
            open_files_max: commit_log::OPEN_FILES_DEFAULT,
            min_free_bytes: MIN_FREE_BYTES_DEFAULT,
        }
    }
}

/// Everything that the partitions of a broker share.
#[derive(Debug)]
pub struct Services {
    pub(crate) settings: PartitionSettings,
    pub(crate) config: LiveConfig,
    pub(crate) decompression: Decompression,
    pub(crate) producers: ProducerPools,
    pub(crate) files: Arc<OpenFiles>,
    pub(crate) syncs: SyncQueues<Arc<Partition>>,
    pub(crate) isr_proposals: PartitionQueue,
    pub(crate) role_changes: RoleChanges,
    pub(crate) repairs: PartitionQueue,
    /// Partitions whose log start can move before the next retention check.
    pub(crate) deletions: PartitionQueue,
    pub(crate) activity: Activity,
    pub(crate) tier: TierAccess,
    pub(crate) integrity: IntegrityMetrics,
    pub(crate) confirmations: Confirmations,
    pub(crate) disks: Arc<Disks>,
    pub(crate) session: Session,
    pub(crate) links: Arc<Links>,
    /// Unset until replication has started.
    peers: OnceLock<Peers>,
    clock: MonotonicClock,
    wall_clock: WallClock,
}

impl Services {
    /// Creates the services. The logs are on `disk`.
    pub fn new(settings: PartitionSettings, config: LiveConfig, disk: Arc<dyn Disk>) -> Self {
        let files = OpenFiles::new(disk, settings.open_files_max);
        // A simulated disk has no blocks to free.
        Self::on(settings, config, if blocking::has_threads() { files.with_gradual_removal() } else { files })
    }

    /// Creates the services with these files. Tests use a simulated disk.
    pub(crate) fn on(settings: PartitionSettings, config: LiveConfig, files: OpenFiles) -> Self {
        let clock = MonotonicClock::start();
        Self {
            settings,
            decompression: Decompression::default(),
            producers: ProducerPools::new(config.startup()),
            config,
            files: Arc::new(files),
            syncs: SyncQueues::new(),
            isr_proposals: PartitionQueue::default(),
            role_changes: RoleChanges::default(),
            repairs: PartitionQueue::default(),
            deletions: PartitionQueue::default(),
            activity: Activity::default(),
            tier: TierAccess::default(),
            integrity: IntegrityMetrics::default(),
            confirmations: Confirmations::default(),
            disks: Arc::default(),
            session: Session::new(clock),
            links: Arc::default(),
            peers: OnceLock::new(),
            clock,
            wall_clock: WallClock::new(clock),
        }
    }

    /// Returns the settings that the `replica` crate applies to a partition.
    pub(crate) fn replica_settings(
        &self,
        config: &TopicConfig,
        metadata: &PartitionMetadata,
    ) -> replica::ReplicaSettings {
        let ms = |time: Duration| i64::try_from(clock::as_ms(time)).unwrap_or(i64::MAX);
        replica::ReplicaSettings {
            min_insync_replicas: metadata.partition.min_isr(config.min_insync),
            replica_lag_time_max_ms: ms(self.settings.replica_lag_time_max),
            session_timeout_ms: ms(self.settings.session_timeout),
            committed_may_be_lost: config.unclean_leader_election_enable
                || config.flush_policy != FlushPolicy::Ack,
        }
    }

    /// Whether the disk of a data directory or a replica's directory was almost full or full at the
    /// latest sample. No I/O.
    pub fn is_short_of_space(&self, log_dir: &Path) -> bool {
        self.disks.is_short(log_dir)
    }

    /// Returns the current settings of the broker.
    pub fn config(&self) -> &LiveConfig {
        &self.config
    }

    /// Returns the measurements of this process, its disks and its links. Waits for none of them.
    pub fn health(&self, clock: &RunningClock) -> HealthReport {
        let process =
            ProcessReport { timer_delay_us: clock.timer_delay_us(), cpu_percent: clock.cpu_percent() };
        HealthReport {
            process,
            disks: self.syncs.reports(),
            links: self.links.reports(),
            suspicious_for_ms: 0,
        }
    }

    /// Returns the detector for all connections to other brokers.
    pub fn failure_detector(&self) -> Arc<dyn FailureDetector> {
        Arc::new(PeerFailures { image: Arc::clone(self.config.image()), links: Arc::clone(&self.links) })
    }

    /// Whether `peer` is silent, and the controller has demoted this broker for a broken link.
    /// `peer` then keeps its leaders, so requests for them have nothing to wait for.
    pub fn is_cut_off_from(&self, peer: BrokerId) -> bool {
        self.config.image().read(|state| self.has_broken_link(state)) && self.time_left_for(peer).is_zero()
    }

    /// Waits until [`Self::is_cut_off_from`] holds.
    pub async fn wait_until_cut_off_from(&self, peer: BrokerId) {
        loop {
            self.config.image().wait_for(|state| self.has_broken_link(state).then_some(())).await;
            match self.time_left_for(peer) {
                Duration::ZERO => return,
                left => tokio::time::sleep(left).await,
            }
        }
    }

    fn has_broken_link(&self, state: &State) -> bool {
        let cause = state.broker(self.settings.broker_id).and_then(Broker::demoted_for);
        matches!(cause, Some(DemotionCause::BrokenLink | DemotionCause::CannotFetch))
    }

    /// Returns the time until the silence of `peer` is long enough to count against a link.
    fn time_left_for(&self, peer: BrokerId) -> Duration {
        (self.settings.session_timeout / 2).saturating_sub(self.links.silence_of(peer))
    }

    /// Adds the pools of all partitions to the metrics.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        self.decompression.report_pools(pools);
        self.producers.report_pools(pools);
    }

    /// Returns the limits for decompression.
    pub fn decompression(&self) -> &Decompression {
        &self.decompression
    }

    /// Returns the times at which replicas confirmed the latest records.
    pub fn confirmations(&self) -> &Confirmations {
        &self.confirmations
    }

    /// Returns the queue of partitions that have an ISR change for the controllers, see
    /// [`Partition::isr_proposal`].
    pub fn isr_proposals(&self) -> &PartitionQueue {
        &self.isr_proposals
    }

    /// Returns the queue of partitions with missing records.
    pub fn repairs(&self) -> &PartitionQueue {
        &self.repairs
    }

    /// Returns the metrics of scrubbing and repair.
    pub fn integrity(&self) -> &IntegrityMetrics {
        &self.integrity
    }

    /// Whether the session with the controllers is still valid. This broker has then applied all
    /// changes that are older than a session timeout. Automatic deletions require that, because a
    /// missed change may forbid them.
    pub fn has_session(&self) -> bool {
        self.session.is_valid()
    }

    /// Waits until every partition has applied the metadata that this broker has now. Returns
    /// `false` if that takes longer than a session.
    pub async fn wait_until_applied(&self) -> bool {
        let version = self.config().image().version();
        let mut versions = self.session.metadata_version.subscribe();
        let applied = versions.wait_for(|applied| *applied >= version);
        tokio::time::timeout(self.settings.session_timeout, applied).await.is_ok()
    }

    pub(crate) fn set_peers(&self, peers: Peers) {
        self.peers.get_or_init(|| peers);
    }

    pub(crate) fn peers(&self) -> Option<&Peers> {
        self.peers.get()
    }

    /// Returns the wall clock. All time-based deletion, expiry and rejection uses this clock.
    pub fn wall_clock(&self) -> &WallClock {
        &self.wall_clock
    }

    pub(crate) fn now(&self) -> Now {
        let monotonic_ms = self.monotonic_ms();
        Now { wall: self.wall_clock.now_at(monotonic_ms), monotonic_ms }
    }

    /// Like [`now`](Self::now), but reads only the monotonic clock.
    pub(crate) fn monotonic_ms(&self) -> i64 {
        i64::try_from(self.clock.now_ms()).unwrap_or(i64::MAX)
    }
}

/// Reports new roles to the tasks that depend on them.
#[derive(Debug, Default)]
pub(crate) struct RoleChanges {
    /// Partitions whose leader may have changed, for the fetchers.
    pub(crate) queue: PartitionQueue,
    pub(super) of_any_topic: Notify,
    pub(super) of_internal_topic: Notify,
}

impl RoleChanges {
    /// Makes the fetchers check [`Partition::followed_leader`].
    pub(crate) fn add(&self, partition: &Arc<Partition>) {
        self.queue.add(partition);
    }

    /// Wakes the requests and coordinators that wait for a role.
    pub(crate) fn notify(&self, partition: &Partition) {
        self.of_any_topic.notify_waiters();
        if partition.name().topic.is_internal() {
            self.of_internal_topic.notify_waiters();
        }
    }
}

/// A queue of partitions that another task handles. A partition is in the queue at most once.
#[derive(Debug, Default)]
pub struct PartitionQueue {
    waiting: Mutex<BTreeMap<(TopicId, PartitionId), Arc<Partition>>>,
    wake: Notify,
}

impl PartitionQueue {
    pub(crate) fn add(&self, partition: &Arc<Partition>) {
        let name = partition.name();
        self.lock().insert((name.topic_id, name.partition), Arc::clone(partition));
        self.wake.notify_one();
    }

    /// Waits until the queue is non-empty and takes all of its partitions. Cancel safe.
    pub async fn take(&self) -> Vec<Arc<Partition>> {
        loop {
            let waiting = std::mem::take(&mut *self.lock());
            if !waiting.is_empty() {
                return waiting.into_values().collect();
            }
            self.wake.notified().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(TopicId, PartitionId), Arc<Partition>>> {
        abort_if_poisoned(self.waiting.lock())
    }
}
