//! The task that runs periodic work for all partitions. It is separate from the reconciler, so that
//! a disk that is slow to delete files or to open logs does not delay role changes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use commit_log::LogOptions;
use replica::{Replica, StoredWatermark};
use runtime::{StopSignal, TaskHandle, TaskKind, Tasks, blocking};
use tokio::time::{Instant, MissedTickBehavior, timeout};

use crate::{
    Partitions,
    cleanup::{eviction::evict_producers, segment_limit::SegmentCounts},
    durability::high_watermarks::HighWatermarks,
    metrics::PartitionCollector,
    partition::{
        Partition, PartitionError, Services,
        activity::Sweep,
        name::ReplicaId,
        state::{LogView, PartitionState, Running},
    },
};

/// The interval between rounds.
const INTERVAL: Duration = Duration::from_secs(1);

/// The pause after an eviction of producers, which visits all of them.
const EVICTION_PAUSE: Duration = Duration::from_millis(20);

/// High watermarks are stored every few rounds, or in each round if few have changed. After
/// a power failure they show whether a leader has all committed records, so they should be recent.
const ROUNDS_PER_WRITE: u32 = 5;

/// With more partitions than this, half of the cache is reserved for those that receive records.
const FEW_PARTITIONS: usize = 1_000;

/// The maximum memory for caching a partition's most recent batches, in bytes. More would not help.
const TAIL_BYTES_MAX: usize = 1 << 20;

/// A partition keeps its larger share of the cache for this many rounds after a commit.
const WRITING_ROUNDS: u32 = 3;

/// How many small segments all logs together may end in one round soon after their predecessors.
const RAPID_SEGMENTS_PER_ROUND: usize = 128;

/// The maximum number of segment files that are deleted for one partition in one round.
const DELETED_FILES_PER_ROUND: usize = 16;

/// A log with no appends for this long releases its memory and closes its file.
const IDLE_MS: i64 = 60_000;

/// Runs periodic work for the partitions of a broker.
#[derive(Debug)]
pub(crate) struct MaintenanceTask {
    partitions: Partitions,
    services: Arc<Services>,
    high_watermarks: HighWatermarks,
    retention_at: Instant,
    /// The partitions that the latest retention check has not reached. Among many partitions, it
    /// reaches the idle ones with the sweep.
    unchecked: BTreeSet<ReplicaId>,
    rounds: u32,
    sweep: Sweep,
    metrics: PartitionCollector,
    segments: SegmentCounts,
    /// The partitions with recent commits, and the last round that found one.
    writing: BTreeMap<ReplicaId, u32>,
}

impl MaintenanceTask {
    pub(crate) fn start(
        tasks: &Tasks,
        partitions: &Partitions,
        high_watermarks: HighWatermarks,
    ) -> TaskHandle {
        let task = Self::new(partitions, high_watermarks);
        tasks.spawn(TaskKind::LogFlush, "partition.maintenance", move |stop| task.run(stop))
    }

    fn new(partitions: &Partitions, high_watermarks: HighWatermarks) -> Self {
        let services = Arc::clone(partitions.services());
        Self {
            partitions: partitions.clone(),
            high_watermarks,
            retention_at: Instant::now() + services.settings.retention_check_interval,
            services,
            unchecked: BTreeSet::new(),
            rounds: 0,
            sweep: Sweep::default(),
            metrics: PartitionCollector(partitions.clone()),
            segments: SegmentCounts::default(),
            writing: BTreeMap::new(),
        }
    }

    async fn run(mut self, stop: StopSignal) {
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let is_round = stop.or(async {
                tokio::select! {
                    biased;
                    _ = ticks.tick() => true,
                    () = self.services.producers.exceeded.notified() => false,
                }
            });
            let Some(is_round) = is_round.await else { return };
            if !is_round {
                let partitions = self.partitions.clone();
                blocking::run(move || evict_producers(&partitions)).await;
                tokio::time::sleep(EVICTION_PAUSE).await;
                continue;
            }
            let retain = self.retention_at <= Instant::now() || self.services.disks.is_any_short();
            if retain {
                self.retention_at = Instant::now() + self.services.settings.retention_check_interval;
            }
            let partitions = self.partitions.clone();
            let mut round = blocking::run(move || self.run_round(retain));
            self = loop {
                if let Ok(task) = timeout(INTERVAL, &mut round).await {
                    break task;
                }
                // The round may be waiting for a disk that hangs.
                let partitions = partitions.clone();
                blocking::run(move || {
                    partitions.active().iter().for_each(|it| it.tick(&mut it.lock()));
                    evict_producers(&partitions);
                })
                .await;
            };
        }
    }

    /// Returns the partitions that the next round visits, including removed ones.
    fn select(&mut self, needs_all: bool) -> BTreeSet<ReplicaId> {
        let mut ids = self.services.activity.active().clone();
        ids.extend(self.writing.keys());
        ids.extend(self.sweep.advance(|| {
            let mut all = self.partitions.ids();
            // A broker that is still starting has logs that are not in the table yet.
            if self.partitions.is_loaded.load(Ordering::Relaxed) {
                let removed: Vec<_> =
                    self.high_watermarks.ids().filter(|id| all.binary_search(id).is_err()).collect();
                all.extend(removed);
            }
            all
        }));
        if needs_all {
            ids.extend(self.partitions.ids());
        }
        ids
    }

    /// Returns a partition, or forgets it if it was removed.
    fn find(&mut self, id: ReplicaId) -> Option<Arc<Partition>> {
        // Under this lock, a replica that is created again cannot lose its activation.
        let mut active = self.services.activity.active();
        let found = self.partitions.get_by_id(id.0, id.1);
        if found.is_none() {
            active.remove(&id);
            self.segments.remove(id);
            self.partitions.open_transactions().0.remove(id);
            self.high_watermarks.set(id, StoredWatermark::default());
        }
        found
    }

    /// Returns a partition's share of the cache for recent batches.
    fn tail_bytes(&self, id: ReplicaId, partitions: usize, writers: usize) -> usize {
        // Powers of two, so that the share rarely changes.
        let shares = match partitions {
            0..=FEW_PARTITIONS => partitions.max(1),
            _ if self.writing.contains_key(&id) => 2 * writers.next_power_of_two(),
            _ => 2 * partitions.next_power_of_two(),
        };
        (self.services.settings.cache_bytes / shares).min(TAIL_BYTES_MAX)
    }

    /// Records the state of a partition. Each later change activates it again.
    fn end_visit(&mut self, partition: &Arc<Partition>) {
        let id = partition.name().id();
        let mut state = partition.peek();
        if let Ok(running) = state.running() {
            let before = self.high_watermarks.get(id.0, id.1);
            let current = running.stored_watermark().unwrap_or(before);
            if current.offset > before.offset {
                self.writing.insert(id, self.rounds);
            }
            self.high_watermarks.set(id, current);
            self.segments.visit(id, &mut running.log);
        }
        if let Ok(running) = state.running() {
            self.partitions.open_transactions().watch(partition, running, self.services.monotonic_ms());
        }
        self.services
            .activity
            .deactivate_if_idle(id, &mut state, |state| self.metrics.summarize(partition, state));
    }

    fn run_round(mut self, retain: bool) -> Self {
        if retain {
            self.unchecked.extend(self.partitions.ids());
            self.partitions.tiers().prune();
        }
        let has_few = self.partitions.count() <= FEW_PARTITIONS;
        let ids = self.select(retain && has_few);
        self.writing.retain(|_, round| self.rounds.wrapping_sub(*round) <= WRITING_ROUNDS);
        let count = self.partitions.count();
        let writers = self.writing.len();
        self.services.files.allow_rapid_segments(RAPID_SEGMENTS_PER_ROUND);
        for id in ids {
            let is_unchecked = self.unchecked.remove(&id);
            let Some(partition) = self.find(id) else { continue };
            partition.run_periodic(self.tail_bytes(id, count, writers));
            if is_unchecked || partition.peek().has_deleted_records() {
                self.partitions.cleaner().run_retention_passes(&partition);
            }
            self.end_visit(&partition);
        }
        self.partitions.cleaner().segments.update(&mut self.segments, count);
        // Slow rounds leave no time between them.
        evict_producers(&self.partitions);
        self.rounds = self.rounds.wrapping_add(1);
        if self.high_watermarks.has_few_changes() || self.rounds.is_multiple_of(ROUNDS_PER_WRITE) {
            self.high_watermarks.write();
        }
        self
    }
}

impl Partition {
    /// Runs the periodic work on which producers and the ISR depend. Never waits for a disk.
    fn tick(self: &Arc<Self>, state: &mut PartitionState) {
        let now = self.services.now();
        state.acks.remove_abandoned();
        self.queue_write(state, true);
        let queued = state.flush_queued;
        let Ok(running) = state.running() else { return };
        let can_flush = !queued && running.log.fence().is_none();
        running.apply_heartbeats();
        let Running { log, replica, .. } = running;
        if let Replica::Leader(leader) = replica {
            leader.set_in_session(self.services.has_session());
            let is_cut_off = leader.is_cut_off(now.monotonic_ms);
            let effects = leader.tick(&LogView(log), now.monotonic_ms);
            self.apply_effects(state, effects);
            if is_cut_off {
                // Clients would otherwise wait for a follower that may never come back.
                state.acks.fail(&PartitionError::NotLeader);
                self.wake_readers();
            }
        }
        if can_flush && state.is_sync_due(|| now.monotonic_ms) {
            self.queue_flush(state);
        }
    }

    /// Runs the periodic work that does not delete records. `tail_bytes` is the partition's share
    /// of the cache for recent batches.
    pub(crate) fn run_periodic(self: &Arc<Self>, tail_bytes: usize) {
        let now = self.services.now();
        let mut state = self.lock();
        self.tick(&mut state);
        let replicas = state.desired.metadata.partition.replicas.len();
        let Ok(running) = state.running() else { return };
        let high_watermark = running.replica.high_watermark();
        running.producers.sweep(&self.services.producers, &running.log, high_watermark, now.monotonic_ms);
        if running.accept_final_loss(self.name(), replicas, now.monotonic_ms) {
            self.wake_readers();
        }
        if running.log.options().tail_bytes != tail_bytes {
            running.log.set_options(LogOptions { tail_bytes, ..running.log.options().clone() });
        }
        let idle_files = running.log.release_memory_if_idle(now.monotonic_ms, IDLE_MS);
        if self.services.is_short_of_space(running.log.dir()) {
            running.log.expire_deleted_files();
        }
        let removal = running.log.plan_file_removal(now.monotonic_ms, DELETED_FILES_PER_ROUND);
        drop(state);
        drop(idle_files);
        if let Some(removal) = removal
            && let Err(error) = removal.run()
        {
            tracing::warn!(event = "partition.not_removed", partition = %self.name(), "{error}");
            if let Ok(running) = self.lock_with_log().running() {
                running.log.postpone_removal(removal);
            }
        }
    }
}

#[cfg(test)]
mod tests;
