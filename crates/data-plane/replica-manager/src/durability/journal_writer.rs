//! The thread that writes the groups of a journal.
//!
//! All partitions of a disk depend on it, so it waits for nothing but its own write and sync. Large
//! flushes go to the flush threads. A partition can stay locked for several syncs, for example
//! during a truncation, so other threads wait for locks.

use std::{
    cell::Cell,
    sync::{Arc, MutexGuard},
    time::Duration,
};

use commit_log::{
    DiskError, FlushResult,
    journal::{Group, WrittenGroup},
};
use runtime::{StopSignal, TaskKind, Tasks, blocking};
use tokio::time::Instant;

use super::{group_pace::GroupPace, journals::DirectoryJournal, sync_threads::SIMULATED_SYNC};
use crate::partition::{Partition, state::PartitionState};

/// See the [module](self).
pub(super) struct JournalWriter {
    directory: Arc<DirectoryJournal>,
    group: Group,
    /// The partitions with a flush in the group.
    members: Vec<Arc<Partition>>,
    pace: GroupPace,
}

/// A partition that was locked when its flush had to be started, or completed with this result.
pub(crate) struct BusyPartition(Arc<Partition>, Cell<Option<FlushResult>>);

impl BusyPartition {
    /// Waits for the lock. Never has more work.
    pub(super) fn resume(&self) -> bool {
        let mut state = self.0.lock();
        if self.1.take().is_none_or(|result| self.0.complete_flush(&mut state, result)) {
            self.0.queue_flush(&mut state);
        }
        false
    }
}

impl JournalWriter {
    pub(super) fn new(directory: Arc<DirectoryJournal>) -> Self {
        let group = Group::new(Arc::clone(&directory.journal));
        Self { directory, group, members: Vec::new(), pace: GroupPace::default() }
    }

    pub(super) fn start(self, tasks: &Tasks) {
        const NAME: &str = "journal.write";
        if blocking::has_threads() {
            self.directory.queue.start_waking(tasks, NAME);
            tasks.spawn_blocking(TaskKind::LogFlush, NAME, move |_stop| self.run());
        } else {
            tasks.spawn(TaskKind::LogFlush, NAME, move |stop| self.run_in_task(stop));
        }
    }

    fn run(mut self) {
        while let Some(first) = self.directory.queue.next() {
            let started = Instant::now();
            let interval = self.write_group(first);
            self.directory.queue.pause((started + interval).saturating_duration_since(Instant::now()));
        }
    }

    /// Replaces the thread in a simulation. Other tasks run between the write and the sync.
    async fn run_in_task(mut self, stop: StopSignal) {
        while let Some(first) = self.directory.queue.next_in_task(&stop).await {
            self.collect(first);
            let written = self.group.write();
            tokio::time::sleep(SIMULATED_SYNC).await;
            let results = sync(written);
            self.complete(results);
        }
    }

    /// Returns the minimum time between the starts of this group and the next one.
    fn write_group(&mut self, first: Arc<Partition>) -> Duration {
        self.collect(first);
        let ids = self.members.iter().map(|it| (it.name().topic_id, it.name().partition));
        let interval = self.pace.interval_after(ids, Instant::now());
        let interval = if self.group.is_full() { Duration::ZERO } else { interval };
        let results = sync(self.group.write());
        self.complete(results);
        interval
    }

    /// Starts the flushes of the queued partitions, until the group is full.
    fn collect(&mut self, first: Arc<Partition>) {
        let (mut next, mut locked) = (Some(first), Vec::new());
        while let Some(partition) = next {
            if partition.try_lock().map(|state| self.add(&partition, state)).is_none() {
                locked.push(partition);
            }
            next = if self.group.is_full() { None } else { self.directory.queue.pop() };
        }
        for partition in locked {
            let state = if self.group.is_full() { None } else { lock_soon(&partition) };
            match state {
                Some(state) => self.add(&partition, state),
                None => hand_over(&partition, None),
            }
        }
    }

    fn add(&mut self, partition: &Arc<Partition>, mut state: MutexGuard<'_, PartitionState>) {
        let flush = state.running().ok().and_then(|running| {
            // The log may have moved to another directory since it was queued.
            running.log.journal_for_flush().filter(|it| Arc::ptr_eq(it, &self.directory.journal))?;
            running.log.start_journal_flush().ok().flatten()
        });
        drop(state);
        match flush.map(|flush| self.group.add(flush)) {
            Some(Ok(())) => self.members.push(Arc::clone(partition)),
            // The flush threads also handle logs that are closed, fenced or already durable.
            _ => partition.services.flush.push(Arc::clone(partition)),
        }
    }

    /// Completes the flushes of the group. Those without a result sync their segments instead.
    fn complete(&mut self, results: Vec<FlushResult>) {
        let mut results = results.into_iter();
        for partition in self.members.drain(..) {
            let Some(result) = results.next() else {
                partition.services.flush.push(Arc::clone(&partition));
                continue;
            };
            let Some(mut state) = lock_soon(&partition) else {
                hand_over(&partition, Some(result));
                continue;
            };
            if partition.complete_flush(&mut state, result) {
                partition.queue_flush(&mut state);
            }
        }
        self.directory.request_maintenance();
    }
}

/// Returns no results if the journal has no room or fails.
fn sync(written: Result<Option<WrittenGroup<'_>>, DiskError>) -> Vec<FlushResult> {
    let synced = written.and_then(|group| group.map_or_else(|| Ok(Vec::new()), WrittenGroup::sync));
    synced.unwrap_or_else(|error| {
        tracing::error!(event = "journal.failed", "{error}; the logs sync their own files instead");
        Vec::new()
    })
}

/// Locks a partition if it becomes free within about the time of an append.
fn lock_soon(partition: &Partition) -> Option<MutexGuard<'_, PartitionState>> {
    (0..200).find_map(|_| {
        std::hint::spin_loop();
        partition.try_lock()
    })
}

fn hand_over(partition: &Arc<Partition>, result: Option<FlushResult>) {
    partition.services.journals.busy.push(BusyPartition(Arc::clone(partition), Cell::new(result)));
}

#[cfg(test)]
mod tests {
    use std::fs;

    use commit_log::{
        disk::{
            Disk,
            sim::{Fault, SimDisk},
        },
        journal::LogId,
    };
    use common::Offset;
    use record_batch::BatchBuilder;
    use replica::Acks;

    use super::*;
    use crate::{partition::PendingAck, testing::leader};

    /// Returns leaders that share a journal with one file, and its writer.
    fn leaders(disk: &SimDisk, count: u128) -> (Vec<Arc<Partition>>, JournalWriter) {
        let (root, model) = (tempfile::tempdir().unwrap(), leader(disk, &[]));
        disk.create_dir(root.path()).unwrap();
        let directory = DirectoryJournal::new(root.path(), Arc::new(disk.clone()));
        model.services.journals.set(&directory);
        directory.journal.grow().unwrap();
        let open = |id| {
            let dir = root.path().join(format!("orders-{id}"));
            fs::create_dir(&dir).and_then(|()| disk.create_dir(&dir)).unwrap();
            fs::write(dir.join("partition.metadata"), LogId(id).to_line()).unwrap();
            let (name, desired) = (model.name().clone(), model.lock().desired.clone());
            let partition = Arc::new(Partition::new(name, desired, Arc::clone(&model.services)));
            partition.open(&dir, Offset(0));
            partition
        };
        ((0..count).map(open).collect(), JournalWriter::new(directory))
    }

    fn produce(partition: &Arc<Partition>, bytes: usize) -> PendingAck {
        let batch = BatchBuilder::default().record(0, None, Some(&vec![7; bytes])).build(Offset(0)).unwrap();
        partition.produce(batch.into(), Acks::All).unwrap().ack.unwrap()
    }

    fn write_group(writer: &mut JournalWriter) {
        writer.write_group(writer.directory.queue.pop().unwrap());
    }

    #[test]
    fn small_appends_share_a_sync_and_a_large_one_does_not_delay_them() {
        let disk = SimDisk::new();
        let (partitions, mut writer) = leaders(&disk, 20);
        partitions.iter().for_each(|partition| drop(produce(partition, 100)));
        write_group(&mut writer);
        let mut acks: Vec<_> = partitions.iter().map(|partition| produce(partition, 100)).collect();
        let mut large = produce(&partitions[0], 300_000);
        assert!(acks.iter_mut().all(|ack| ack.try_recv().is_err()));
        let calls = disk.calls();
        write_group(&mut writer);
        assert_eq!(disk.calls(), calls + 2);
        assert!(acks[1..].iter_mut().all(|ack| ack.try_recv() == Ok(Ok(()))));
        assert!(large.try_recv().is_err());
        partitions[0].services.flush.pop().unwrap().flush();
        assert_eq!(large.try_recv(), Ok(Ok(())));
    }

    #[test]
    fn a_locked_partition_does_not_delay_the_others() {
        let (partitions, mut writer) = leaders(&SimDisk::new(), 2);
        let [mut first, mut second] = [0, 1].map(|index| produce(&partitions[index], 100));
        let busy = &partitions[0].services.journals.busy;
        let locked = partitions[0].lock();
        write_group(&mut writer);
        drop(locked);
        assert_eq!(second.try_recv(), Ok(Ok(())));
        busy.pop().unwrap().resume();
        writer.collect(writer.directory.queue.pop().unwrap());
        let mut during_sync = produce(&partitions[0], 100);
        let (results, locked) = (sync(writer.group.write()), partitions[0].lock());
        writer.complete(results);
        drop(locked);
        busy.pop().unwrap().resume();
        assert_eq!((first.try_recv(), during_sync.try_recv().is_err()), (Ok(Ok(())), true));
        write_group(&mut writer);
        assert_eq!(during_sync.try_recv(), Ok(Ok(())));
    }

    #[test]
    fn a_failed_group_is_acknowledged_only_after_a_sync_of_the_segment() {
        let disk = SimDisk::new();
        let (partitions, mut writer) = leaders(&disk, 1);
        drop(produce(&partitions[0], 100));
        write_group(&mut writer);
        disk.fail_after(2, Fault::Broken);
        // The second group must not use the failed file.
        for _ in 0..2 {
            let mut ack = produce(&partitions[0], 100);
            write_group(&mut writer);
            assert!(ack.try_recv().is_err());
            partitions[0].services.flush.pop().unwrap().flush();
            assert_eq!(ack.try_recv(), Ok(Ok(())));
        }
    }
}
