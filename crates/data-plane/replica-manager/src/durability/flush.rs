//! Syncs appended records, and moves the recovery point of the log afterwards. Both are planned
//! under the lock of the partition and run without it.
//!
//! Records that are appended during a sync share the next one. A busy partition therefore runs its
//! syncs back to back, one at a time, regardless of the number of producers.
//!
//! A checkpoint moves the recovery point. It is due after a few MiB of durable records or a full
//! segment. A partition runs one checkpoint at a time, and a broker runs at most
//! [`CHECKPOINT_THREADS`]. If checkpoints fall behind, only the next recovery takes longer.
//! Shutdown needs no checkpoint, because closing a log moves its recovery point to the end.

use std::sync::Arc;

use commit_log::FlushResult;
use replica::Replica;
use settings::broker_config;

use super::sync_threads::SyncThreads;
use crate::partition::{Partition, options::SEGMENTS_PER_PASS, state::PartitionState};

/// The number of checkpoints that are written in parallel.
pub(crate) const CHECKPOINT_THREADS: usize = 2;

impl Partition {
    /// Queues a flush: for the journal if it is small, otherwise for the flush threads. The
    /// partition must not be in either queue.
    pub(crate) fn queue_flush(self: &Arc<Self>, state: &mut PartitionState) {
        state.flush_queued = true;
        self.journal_queue(state).unwrap_or(&self.services.flush).push(Arc::clone(self));
    }

    fn journal_queue(&self, state: &mut PartitionState) -> Option<&SyncThreads> {
        self.services.journals.queue_of(state.running().ok()?.log.journal_for_flush()?)
    }

    /// Syncs everything that was appended before the sync begins. Returns whether another sync is
    /// due immediately. Blocks.
    pub(crate) fn flush(self: &Arc<Self>) -> bool {
        let mut state = self.lock();
        let job = match state.running().map(|running| running.log.start_flush()) {
            Ok(Ok(Some(job))) => job,
            Ok(Ok(None)) | Err(_) => {
                state.flush_queued = false;
                // The log syncs itself when it confirms or repairs damage. Producers and the
                // fetcher still wait for this call.
                self.handle_log_change(&mut state);
                return false;
            }
            Ok(Err(error)) => {
                state.flush_queued = false;
                self.storage_failed(&mut state, &error);
                return false;
            }
        };
        drop(state);
        let done = job.run();
        let mut state = self.lock();
        let again = self.complete_flush(&mut state, done);
        if again && let Some(journal) = self.journal_queue(&mut state) {
            journal.push(Arc::clone(self));
            return false;
        }
        again
    }

    /// Advances the durable offset. Returns whether the caller must queue another flush.
    pub(super) fn complete_flush(self: &Arc<Self>, state: &mut PartitionState, done: FlushResult) -> bool {
        let checkpoint_queued = state.checkpoint_queued;
        let Ok(running) = state.running() else {
            state.flush_queued = false;
            return false;
        };
        if let Err(error) = running.log.complete_flush(done) {
            state.flush_queued = false;
            self.storage_failed(state, &error);
            return false;
        }
        let again = running.is_sync_due(self.services.monotonic_ms());
        if !checkpoint_queued && running.log.checkpoint_due() {
            state.checkpoint_queued = true;
            self.services.checkpoints.push(Arc::clone(self));
        }
        state.flush_queued = again;
        self.handle_log_change(state);
        again
    }

    /// Returns how many bytes the log should leave in the page cache, or `None` if it has readers.
    /// Compaction reads all replicas, and a new coordinator reads its whole log.
    pub(crate) fn take_cache_limit(&self, state: &mut PartitionState) -> Option<u64> {
        let is_read_by_broker =
            state.desired.config.cleanup_policy.compact || self.name().topic.is_internal();
        let running = state.running().ok()?;
        let has_consumers = std::mem::take(&mut running.has_served_consumers)
            || matches!(running.replica, Replica::Leader(_));
        (!has_consumers && !is_read_by_broker)
            .then(|| self.services.config.get(broker_config::FOLLOWER_PAGE_CACHE_BYTES) as u64)
    }

    /// Moves the recovery point if a checkpoint is due. Appends and syncs continue meanwhile.
    /// Returns whether another checkpoint is due immediately. Blocks.
    pub(crate) fn checkpoint(self: &Arc<Self>) -> bool {
        let mut state = self.lock();
        state.checkpoint_queued = false;
        let job = match state.running().map(|running| running.log.start_checkpoint()) {
            Ok(Ok(Some(job))) => job,
            Ok(Ok(None)) | Err(_) => return false,
            Ok(Err(error)) => {
                self.storage_failed(&mut state, &error);
                return false;
            }
        };
        state.checkpoint_queued = true;
        let release = self
            .take_cache_limit(&mut state)
            .and_then(|kept_bytes| Some(state.running().ok()?.log.plan_cache_release(&job, kept_bytes)));
        drop(state);
        let done = job.run();
        if let Some(release) = release {
            release.run();
        }
        let mut state = self.lock();
        state.checkpoint_queued = false;
        let Ok(running) = state.running() else { return false };
        let completed = running.log.complete_checkpoint(done);
        // Segments below the start of the log are kept until recovery no longer needs them.
        match completed.and_then(|()| running.log.delete_obsolete_segments(SEGMENTS_PER_PASS)) {
            Ok(_) => {
                let again = running.log.checkpoint_due();
                state.checkpoint_queued = again;
                again
            }
            Err(error) => {
                self.storage_failed(&mut state, &error);
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::{BrokerId, Offset};
    use futures_util::FutureExt as _;
    use record_batch::BatchBuilder;
    use replica::{Acks, LeaderResponse};
    use settings::Configs;
    use tokio::sync::Notify;

    use super::*;
    use crate::{
        Cleaner,
        partition::PartitionEvent,
        replication::follow::NextFetch,
        testing::{self, ME, leader},
    };

    fn produce(partition: &Arc<Partition>) -> Offset {
        let batch = BatchBuilder::default().record(0, None, Some(&[7; 200])).build(Offset(0)).unwrap().into();
        partition.produce(batch, Acks::All).unwrap().appended.last_offset
    }

    #[test]
    fn waiting_producers_share_a_sync() {
        let disk = SimDisk::new();
        let partition = leader(&disk, &[]);
        let batch =
            || BatchBuilder::default().record(0, None, Some(&[7; 200])).build(Offset(0)).unwrap().into();
        // The first sync of an epoch also covers the index and the directory.
        produce(&partition);
        while partition.flush() {}
        let produced = || partition.produce(batch(), Acks::All).unwrap().ack.unwrap();
        let mut acks: Vec<_> = (0..50).map(|_| produced()).collect();
        assert!(acks.iter_mut().all(|ack| ack.try_recv().is_err()), "no batch is durable yet");
        let calls = disk.calls();
        assert!(!partition.flush());
        assert_eq!(disk.calls(), calls + 1);
        assert!(acks.iter_mut().all(|ack| ack.try_recv() == Ok(Ok(()))));
    }

    /// Runs the queued sync after the log has synced itself, as it does to repair damage.
    fn flush_after_the_log(partition: &Arc<Partition>) {
        assert!(partition.lock().flush_queued);
        partition.lock().running().unwrap().log.flush().unwrap();
        assert!(!partition.flush());
    }

    #[test]
    fn a_sync_without_work_acknowledges_producers() {
        let partition = leader(&SimDisk::new(), &[]);
        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        let mut ack = partition.produce(batch, Acks::All).unwrap().ack.unwrap();
        flush_after_the_log(&partition);
        assert_eq!(ack.try_recv(), Ok(Ok(())));
    }

    #[test]
    fn a_sync_without_work_wakes_the_fetcher() {
        let replicas = [BrokerId(2), ME];
        let follower = testing::partition(&SimDisk::new(), &Configs::default(), &[], &replicas, &replicas);
        let NextFetch::Fetch { position, .. } = follower.next_fetch() else { panic!("the replica follows") };
        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        let response = LeaderResponse::Records { high_watermark: Offset(0), log_start: Offset(0) };
        follower.apply_fetch(&position, &response, &batch).unwrap();
        let news = Arc::new(Notify::new());
        let _watch = follower.watch(PartitionEvent::Appended, &news);
        assert_eq!(follower.next_fetch(), NextFetch::AwaitFlush);
        flush_after_the_log(&follower);
        assert!(news.notified().now_or_never().is_some());
    }

    #[test]
    fn producers_do_not_wait_for_a_checkpoint() {
        let disk = SimDisk::new();
        let partition = leader(&disk, &[("segment.bytes", "1024")]);
        let mut interrupted = 0;
        for calls in 0..20 {
            while !partition.lock().checkpoint_queued {
                produce(&partition);
                while partition.flush() {}
            }
            let other = Arc::clone(&partition);
            disk.interrupt_after(calls, move || {
                let last = produce(&other);
                while other.flush() {}
                assert!(
                    other.high_watermark() > Some(last),
                    "the batch is committed before the checkpoint ends"
                );
                assert!(other.lock().checkpoint_queued, "no second checkpoint is queued");
            });
            while partition.checkpoint() {}
            interrupted += u64::from(!disk.cancel_interruption());
        }
        assert!(interrupted >= 10, "a checkpoint has {interrupted} calls");
        partition.close().unwrap();
    }

    #[test]
    fn producers_do_not_wait_for_syncs_without_flush_policy_ack() {
        for policy in ["os", "interval"] {
            let disk = SimDisk::new();
            let partition = leader(&disk, &[("flush.policy", policy)]);
            let large = || {
                let mut batch = BatchBuilder::default();
                batch.record(0, None, Some(&[7; 900_000]));
                let produced = partition.produce(batch.build(Offset(0)).unwrap().into(), Acks::All).unwrap();
                assert_eq!(produced.ack.unwrap().try_recv(), Ok(Ok(())), "the batch counts as durable");
            };
            large();
            assert!(!partition.lock().flush_queued, "a few records can wait");
            // The first sync of an epoch also writes the index, under the lock.
            while partition.flush() {}
            (0..5).for_each(|_| large());
            assert!(partition.lock().flush_queued, "many records cannot wait");
            let other = Arc::clone(&partition);
            disk.interrupt_after(0, move || {
                let last = produce(&other);
                assert!(other.high_watermark() > Some(last));
            });
            assert!(!partition.flush(), "the records since are few again");
            assert!(!disk.cancel_interruption());
            let mut state = partition.lock();
            let log = &state.running().unwrap().log;
            assert_eq!((log.durable().offset(), log.log_end()), (Offset(6), Offset(7)));
        }
    }

    #[test]
    fn retention_deletes_records_without_flush_policy_ack() {
        for policy in ["os", "interval"] {
            let settings = [("flush.policy", policy), ("segment.bytes", "1000"), ("retention.bytes", "2000")];
            let partition = leader(&SimDisk::new(), &settings);
            for _ in 0..40 {
                produce(&partition);
                if partition.lock().flush_queued {
                    while partition.flush() {}
                }
            }
            while partition.checkpoint() {}
            while Cleaner::default().apply_retention(&partition) {}
            let mut state = partition.lock();
            let log = &state.running().unwrap().log;
            assert!(log.size_bytes() < 4_000, "{} bytes are left", log.size_bytes());
        }
    }
}
