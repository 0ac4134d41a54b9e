//! Syncs appended records. A flush is planned under the lock of the partition and runs without it.
//!
//! Records that are appended during a sync share the next one. A busy partition therefore runs its
//! syncs back to back, one at a time, regardless of the number of producers.

use std::sync::Arc;

use commit_log::{FlushJob, FlushResult};
use common::Offset;

use super::checkpoint::Checkpoint;
use crate::partition::{Partition, PartitionError, state::PartitionState};

/// A planned sync of the files of one log.
pub(crate) struct Flush<'a> {
    partition: &'a Arc<Partition>,
    job: FlushJob,
}

impl<'a> Flush<'a> {
    /// Syncs everything that was appended before the sync begins. Returns whether another sync is
    /// due immediately. Blocks.
    pub(crate) fn run_next(partition: &Arc<Partition>) -> bool {
        Flush::plan(partition).is_some_and(Flush::run)
    }

    /// Makes the records below `end` durable, regardless of the flush policy. Blocks.
    pub(crate) fn sync_until(partition: &Arc<Partition>, end: Offset) -> Result<(), PartitionError> {
        // Two callers would cancel each other's flushes, and a reopening would miss a failed sync.
        let _opening = partition.opening();
        let mut state = partition.lock_with_log();
        while let log = &mut state.running()?.log
            && log.durable().offset() < end
            && let Some(job) = log.restart_flush()?
        {
            drop(state);
            let done = job.run();
            state = partition.lock_with_log();
            let completed = state.running()?.log.complete_flush(done);
            completed.inspect_err(|error| partition.storage_failed(&mut state, error))?;
            Checkpoint::queue_if_due(partition, &mut state);
            partition.handle_append(&mut state);
        }
        Ok(())
    }

    fn plan(partition: &'a Arc<Partition>) -> Option<Self> {
        let mut state = partition.lock();
        let planned = state.running().map_or(Ok(None), |running| running.log.start_flush());
        if let Ok(Some(job)) = planned {
            return Some(Self { partition, job });
        }
        state.flush_queued = false;
        match planned {
            // The log syncs itself when it confirms or repairs damage. Producers and the fetcher
            // still wait for this call.
            Ok(_) => partition.handle_log_change(&mut state),
            Err(error) => partition.storage_failed(&mut state, &error),
        }
        None
    }

    fn run(self) -> bool {
        let Self { partition, job } = self;
        let done = job.run();
        let mut state = partition.lock();
        let again = Self::complete(partition, &mut state, done);
        if again && state.running().is_ok_and(|running| running.log.journal_for_flush().is_some()) {
            partition.queue_flush(&mut state);
            return false;
        }
        again
    }

    /// Advances the durable offset. Returns whether the caller must queue another flush.
    pub(super) fn complete(
        partition: &Arc<Partition>,
        state: &mut PartitionState,
        done: FlushResult,
    ) -> bool {
        if state.is_checked_out() {
            partition.run_or_defer(state, |partition, state| {
                if Flush::complete(partition, state, done) {
                    partition.queue_flush(state);
                }
            });
            return false;
        }
        let Ok(running) = state.running() else {
            state.flush_queued = false;
            return false;
        };
        if let Err(error) = running.log.complete_flush(done) {
            state.flush_queued = false;
            partition.storage_failed(state, &error);
            return false;
        }
        let again = state.is_sync_due(|| partition.services.monotonic_ms());
        Checkpoint::queue_if_due(partition, state);
        state.flush_queued = again;
        partition.handle_log_change(state);
        again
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
        partition::{PartitionEvent, state::Stage},
        replication::follow::NextFetch,
        testing::{self, ME, SyncNow as _, leader},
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
        assert_eq!(disk.calls(), calls + 2, "one write and one sync");
        assert!(acks.iter_mut().all(|ack| ack.try_recv() == Ok(Ok(()))));
    }

    /// Runs the queued sync after the log has synced itself, as it does to repair damage.
    fn flush_after_the_log(partition: &Arc<Partition>) {
        assert!(partition.lock().flush_queued);
        let mut state = partition.lock();
        let Stage::Running(mut running) = std::mem::replace(&mut state.stage, Stage::Opening) else {
            panic!("the log is open")
        };
        drop(state);
        running.log.flush().unwrap();
        partition.lock().stage = Stage::Running(running);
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
                let mut ack = produced.ack.unwrap();
                assert!(ack.try_recv().is_err(), "a killed process would lose the batch");
                partition.write();
                assert_eq!(ack.try_recv(), Ok(Ok(())));
            };
            large();
            assert!(!partition.lock().flush_queued, "a few records can wait");
            while partition.flush() {}
            (0..5).for_each(|_| large());
            assert!(partition.lock().flush_queued, "many records cannot wait");
            let other = Arc::clone(&partition);
            disk.interrupt_after(0, move || {
                let last = produce(&other);
                other.write();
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
