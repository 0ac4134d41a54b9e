//! Compacts the logs of topics with `cleanup.policy=compact`, one partition at a time. The crate
//! `commit-log` decides which records to keep; this file decides when to compact.

use std::{sync::Arc, time::Duration};

use commit_log::{CompactionJob, CompactionOptions, LogError};
use common::Offset;
use futures_util::future::join_all;
use replica::{Deletion, deletion_limit};
use runtime::{StopSignal, TaskKind, Tasks, blocking, memory::MemoryShare};
use settings::{broker_config, topic_config::TopicConfig};
use tokio::time::{Instant, timeout};

use super::cleaner::Cleaner;
use crate::{
    disk_space::admission::{compaction_bytes_max, is_compaction_urgent},
    durability::checkpoint::Checkpoint,
    partition::{COMPACTED_TIMESTAMP, Partition, PartitionTable},
};

/// The number of partitions whose other replicas are queried together.
const QUERIES_MAX: usize = 64;

/// The minimum interval between rounds, even if `log.cleaner.backoff.ms` is smaller. The cost of a
/// round grows with the number of partitions.
const BACKOFF_MIN: Duration = Duration::from_millis(100);

impl Cleaner {
    pub(super) fn start_compaction(self: &Arc<Self>, tasks: &Tasks, partitions: &PartitionTable) {
        let cleaner = Arc::clone(self);
        let partitions = partitions.clone();
        tasks.spawn(TaskKind::Background, "partition.compact", move |stop| async move {
            let pause =
                || partitions.services().config.get(broker_config::LOG_CLEANER_BACKOFF_MS).max(BACKOFF_MIN);
            while stop.or(tokio::time::sleep(pause())).await.is_some() {
                cleaner.compact_all(partitions.compacted_or_tiered(), &stop).await;
                partitions.services().integrity().compaction_rounds.inc();
            }
        });
    }

    async fn compact_all(self: &Arc<Self>, mut partitions: Vec<Arc<Partition>>, stop: &StopSignal) {
        let cleaner = Arc::clone(self);
        // These plans are discarded: the settings can change before a partition has its turn.
        let due = blocking::run(move || {
            partitions.retain(|partition| partition.peek().desired.config.cleanup_policy.compact);
            partitions.iter().for_each(close_segment_if_urgent);
            partitions.retain(|partition| cleaner.plan_compaction(partition).is_some());
            partitions
        });
        for due in due.await.chunks(QUERIES_MAX) {
            let queries = due.iter().cloned().map(|partition| async move {
                let limit = partition.services.settings.session_timeout;
                let progress = timeout(limit, compacted_on_other_replicas(&partition)).await;
                (partition, progress.ok().flatten())
            });
            let Some(due) = stop.or(join_all(queries)).await else { return };
            let stop = stop.clone();
            let cleaner = Arc::clone(self);
            let compactions = blocking::run(move || {
                for (partition, on_others) in due {
                    cleaner.compact(&partition, on_others, &stop);
                }
            });
            compactions.await;
        }
    }

    /// Plans a compaction if the topic requires one and there is enough to remove. Blocks.
    fn plan_compaction(&self, partition: &Arc<Partition>) -> Option<(CompactionJob, CompactionOptions)> {
        let now = partition.services.now();
        let mut state = partition.peek();
        let settings = compaction_options(partition, &state.desired.config);
        // Read under the lock, so that every job stops at a high watermark from before the pause.
        let is_backup_running = self.compaction_pauses().is_paused();
        let facts = state.deletion_facts(partition, Deletion::Compaction { is_backup_running })?;
        let (limit, _) = self.holds().release(partition.name(), &state.desired, facts);
        if limit == Offset(0) {
            return None;
        }
        let log = &mut state.running().ok()?.log;
        let min_dirty_ratio =
            if is_compaction_urgent(partition, log) { 0.0 } else { settings.min_dirty_ratio };
        let options = CompactionOptions { min_dirty_ratio, ..settings };
        let planned = log.propose_compaction(&options, now.wall.confirmed_ms(), limit);
        drop(state);
        let planned = planned.and_then(|job| job.map_or(Ok(None), CompactionJob::if_due));
        if let Err(LogError::Damaged(damage)) = &planned {
            partition.report_damage(damage);
        }
        // A fenced log does not change. The reason was logged when it was fenced.
        planned.ok()?.map(|job| (job, settings))
    }

    /// A job can take minutes, in which a reader may arrive or an operator may revert a setting.
    fn is_still_allowed(&self, partition: &Partition, planned: &CompactionOptions, end: Offset) -> bool {
        let state = partition.lock();
        // A backup that began after the plan includes all records of the job.
        let facts = state.deletion_facts(partition, Deletion::Compaction { is_backup_running: false });
        facts.is_some_and(|facts| self.holds().limit(partition.name(), &state.desired, facts).0 >= end)
            && compaction_options(partition, &state.desired.config) == *planned
    }

    /// Compacts the log if that is due. All other replicas are compacted up to `on_others`. Holds
    /// the lock only briefly. Blocks.
    pub(crate) fn compact(&self, partition: &Arc<Partition>, on_others: Option<Offset>, stop: &StopSignal) {
        let Some((mut job, planned)) = self.plan_compaction(partition) else { return };
        let tombstones = Deletion::Tombstones { compacted_on_others: on_others };
        let Some(facts) = partition.peek().deletion_facts(partition, tombstones) else { return };
        let (tombstone_limit, _) = deletion_limit(&facts);
        job.keep_for_replicas(tombstone_limit);
        let mut read_bytes = 0;
        let mut kept_bytes = 0;
        while !stop.is_requested() {
            job.limit_output(compaction_bytes_max(partition));
            let Some(step) = blocking::at_low_priority(|| job.next_step()) else { break };
            let mut step = match step {
                Ok(step) => step,
                Err(LogError::Damaged(damage)) => return partition.report_damage(&damage),
                Err(error) => {
                    let partition = partition.name();
                    tracing::error!(
                        event = "partition.not_compacted", %partition,
                        "compaction failed: {error}",
                    );
                    return;
                }
            };
            read_bytes += step.read_bytes;
            kept_bytes += step.kept_bytes;
            let _swapping = self.holds().begin_swap(partition.name());
            if !self.is_still_allowed(partition, &planned, job.end()) {
                step.cancel();
            }
            let mut state = partition.lock_with_log();
            let Ok(running) = state.running() else { return };
            let swap = match running.log.start_swap(step) {
                Ok(Some(swap)) => swap,
                // The log was truncated, or the step was canceled. The next round starts over.
                Ok(None) => return partition.queue_write(&mut state, true),
                Err(error) => return partition.storage_failed(&mut state, &error),
            };
            drop(state);
            let swapped = swap.run();
            let mut state = partition.lock_with_log();
            let Ok(running) = state.running() else { return };
            if let Err(error) = swapped.map(|()| running.log.complete_swap()) {
                return partition.storage_failed(&mut state, &error);
            }
        }
        let partition = partition.name();
        tracing::info!(
            event = "partition.compacted", %partition, read_bytes, kept_bytes,
            keeps_tombstones = tombstone_limit == Offset(0),
            "compacted the log",
        );
    }
}

/// Makes the latest records available to compaction, which skips the active segment. Blocks.
fn close_segment_if_urgent(partition: &Arc<Partition>) {
    let mut state = partition.peek();
    let Ok(running) = state.running() else { return };
    // A log that cannot be changed is already fenced.
    if is_compaction_urgent(partition, &running.log) && running.log.retire_last_segment().is_ok() {
        drop(state);
        while Checkpoint::run_next(partition) {}
    }
}

/// Returns the offset up to which all other replicas are compacted. `None` if it is unknown.
async fn compacted_on_other_replicas(partition: &Partition) -> Option<Offset> {
    let known = partition.lock().desired.metadata.partition.clone();
    if known.isr.len() < known.replicas.len() {
        return None;
    }
    let peers = partition.services.peers()?;
    let mut others = known.replicas.clone();
    others.retain(|id| *id != partition.services.settings.broker_id);
    let mut lowest = Offset(i64::MAX);
    // After its response, a replica can restore obsolete records from one that compacts them
    // before its own response. The second round detects this.
    for _ in 0..2 {
        let query = |id: &_| peers.offset(*id, partition.name(), known.leader_epoch, COMPACTED_TIMESTAMP);
        let queries: Vec<_> = others.iter().map(query).collect();
        for offset in join_all(queries).await {
            lowest = lowest.min(offset?);
        }
    }
    // A replica that was added or emptied in the meantime may have copied older records.
    let latest = peers.latest_metadata(partition.name(), Instant::now()).await?;
    (latest.partition_epoch == known.partition_epoch).then_some(lowest)
}

fn compaction_options(partition: &Partition, config: &TopicConfig) -> CompactionOptions {
    let buffer_bytes = partition.services.config.get(broker_config::LOG_CLEANER_DEDUPE_BUFFER_SIZE);
    // 32 MiB holds 1.2 million keys. A smaller buffer only takes more rounds.
    let buffer_bytes = buffer_bytes.min(MemoryShare::CompactionKeys.bytes());
    CompactionOptions {
        delete_retention_ms: config.delete_retention_ms,
        min_lag_ms: config.min_compaction_lag_ms,
        max_lag_ms: config.max_compaction_lag_ms,
        min_dirty_ratio: config.min_cleanable_dirty_ratio,
        buffer_bytes,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use commit_log::disk::sim::SimDisk;
    use record_batch::{BatchBuilder, ProducerId, ProducerStamp};
    use replica::Acks;

    use super::*;
    use crate::testing::{SyncNow as _, leader};

    fn batch(key: &[u8], value: &[u8]) -> Bytes {
        BatchBuilder::default().record(0, Some(key), Some(value)).build(Offset(0)).unwrap().into()
    }

    #[test]
    fn compaction_keeps_the_newest_record_of_each_key() {
        let partition = leader(&SimDisk::new(), &[("cleanup.policy", "compact"), ("segment.bytes", "1024")]);
        for round in 0..100_u8 {
            for key in [b"a", b"b"] {
                partition.produce(batch(key, &[round; 50]), Acks::All).unwrap();
            }
        }
        while partition.flush() {}
        assert!(!partition.checkpoint());
        let before = partition.lock().running().unwrap().log.size_bytes();
        Cleaner::default().compact(&partition, Some(Offset(i64::MAX)), &StopSignal::never());
        let mut state = partition.lock();
        let log = &state.running().unwrap().log;
        assert!(log.size_bytes() * 4 < before, "{} of {before} bytes are left", log.size_bytes());
        assert_eq!(log.log_end(), Offset(200), "offsets do not change");
    }

    #[test]
    fn a_retry_is_judged_by_its_timestamp_only_if_its_records_are_gone() {
        let partition = leader(&SimDisk::new(), &[("cleanup.policy", "compact"), ("segment.bytes", "1024")]);
        let stamped = |id, time_ms, key: &[u8]| -> Bytes {
            let stamp = ProducerStamp { id: ProducerId(id), epoch: 0, base_sequence: 0 };
            let mut builder = BatchBuilder::default().producer(stamp);
            builder.record(time_ms, Some(key), Some(b"value")).build(Offset(0)).unwrap().into()
        };
        let newer = (0..100).map(|round| batch(b"a", &[round; 50]));
        for batch in [stamped(1, 5, b"a"), stamped(2, 5, b"b")].into_iter().chain(newer) {
            partition.produce(batch, Acks::All).unwrap();
        }
        while partition.flush() {}
        assert!(!partition.checkpoint());
        Cleaner::default().compact(&partition, Some(Offset(i64::MAX)), &StopSignal::never());
        let log = partition.take_log().unwrap().log;
        let is_retry = |id, time_ms, key| log.is_true_retry(&stamped(id, time_ms, key), Offset(0));
        assert!(is_retry(1, 5, b"a") && !is_retry(1, 6, b"a"));
        assert!(is_retry(2, 6, b"b") && !is_retry(2, 5, b"c"));
    }

    /// Checks that a compaction removes nothing if `event` occurs while it runs.
    fn assert_canceled_by(event: fn(&Cleaner, &Arc<Partition>)) {
        let disk = SimDisk::new();
        let partition = leader(&disk, &[("cleanup.policy", "compact"), ("segment.bytes", "1024")]);
        for round in 0..100_u8 {
            partition.produce(batch(b"a", &[round; 50]), Acks::All).unwrap();
        }
        while partition.flush() {}
        assert!(!partition.checkpoint());
        let size = || partition.lock().running().unwrap().log.size_bytes();
        let before = size();
        let other = Arc::clone(&partition);
        let cleaner = Arc::new(Cleaner::default());
        let shared = Arc::clone(&cleaner);
        disk.interrupt_after(1, move || event(&shared, &other));
        cleaner.compact(&partition, Some(Offset(i64::MAX)), &StopSignal::never());
        assert!(!disk.cancel_interruption());
        assert_eq!(size(), before);
    }

    #[test]
    fn a_running_compaction_keeps_the_records_of_a_new_reader() {
        assert_canceled_by(|cleaner, it| cleaner.holds().hold_for_read(it.name(), Offset(0)));
    }

    #[test]
    fn compaction_removes_nothing_without_a_session() {
        assert_canceled_by(|_, it| it.services.session.set_end(None));
    }

    #[test]
    fn a_running_compaction_stops_when_the_cleanup_is_paused() {
        assert_canceled_by(|_, it| Arc::make_mut(&mut it.lock().desired.config).is_cleanup_paused = true);
    }

    #[test]
    fn compacted_topics_refuse_records_without_a_key() {
        let partition = leader(&SimDisk::new(), &[("cleanup.policy", "compact")]);
        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        assert!(partition.produce(batch, Acks::All).is_err());
    }
}
