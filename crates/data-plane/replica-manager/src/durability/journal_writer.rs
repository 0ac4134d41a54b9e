//! The thread that writes the groups of a journal.
//!
//! All partitions of a disk depend on it, so it waits for nothing but its own write and sync. Large
//! flushes go to the flush threads.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use commit_log::{
    DiskError, FlushResult,
    journal::{Group, WrittenGroup},
};
use tokio::time::Instant;

use super::{
    flush::Flush,
    group_pace::GroupPace,
    journals::DirectoryJournal,
    waits::{self, Waits},
};
use crate::partition::Partition;

/// See the [module](self).
pub(super) struct JournalWriter {
    directory: Arc<DirectoryJournal>,
    group: Group,
    /// The partitions with a flush in the group.
    members: Vec<Arc<Partition>>,
    pace: GroupPace,
    waits: Waits,
}

impl JournalWriter {
    pub(super) fn new(directory: Arc<DirectoryJournal>, waits: Waits) -> Self {
        let group = Group::new(Arc::clone(&directory.journal));
        let pace = GroupPace::new(directory.paced_partitions);
        Self { directory, group, members: Vec::new(), pace, waits }
    }

    pub(super) async fn run(mut self) {
        while let Some(first) = self.waits.next(&self.directory.disk.group).await {
            let started = Instant::now();
            let interval = self.write_group(first).await;
            self.waits.pause_until(&self.directory.disk.group, started + interval).await;
        }
    }

    /// Returns the minimum time between the starts of this group and the next one.
    async fn write_group(&mut self, first: Arc<Partition>) -> Duration {
        self.collect(first);
        let interval = self.pace.interval_after(self.members.iter().map(|it| it.name().id()), Instant::now());
        // With smaller groups, a pause in the replication would only add latency.
        let is_large = self.members.len() >= self.directory.paced_partitions / 3;
        self.directory.disk.is_busy.store(is_large && !interval.is_zero(), Ordering::Relaxed);
        let interval = if self.group.is_full() { Duration::ZERO } else { interval };
        let operation = self.directory.disk.begin_sync();
        let written = self.group.write();
        waits::before_sync().await;
        let results = sync(written);
        drop(operation);
        self.complete(results);
        interval
    }

    /// Starts the flushes of the queued partitions, until the group is full.
    fn collect(&mut self, first: Arc<Partition>) {
        let mut next = Some(first);
        while let Some(partition) = next {
            self.add(partition);
            next = if self.group.is_full() { None } else { self.directory.disk.group.pop() };
        }
    }

    fn add(&mut self, partition: Arc<Partition>) {
        let added =
            partition.lock().running().map(|running| running.log.start_journal_flush(&mut self.group));
        match added {
            Ok(Ok(true)) => self.members.push(partition),
            // The flush threads also handle logs that are closed, fenced, moved or already durable.
            _ => partition.disk().flushes.push(Arc::clone(&partition)),
        }
    }

    /// Completes the flushes of the group. Those without a result sync their segments instead.
    fn complete(&mut self, results: Vec<FlushResult>) {
        let mut results = results.into_iter();
        for partition in self.members.drain(..) {
            let Some(result) = results.next() else {
                partition.disk().flushes.push(Arc::clone(&partition));
                continue;
            };
            let mut state = partition.lock();
            if Flush::complete(&partition, &mut state, result) {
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
    use futures_util::FutureExt as _;
    use record_batch::BatchBuilder;
    use replica::Acks;
    use runtime::StopSignal;
    use tokio::time::timeout;

    use super::*;
    use crate::{
        partition::PendingAck,
        testing::{SyncNow as _, leader},
    };

    /// Returns leaders that share a journal with one file, and its writer.
    fn leaders(disk: &SimDisk, count: u128) -> (Vec<Arc<Partition>>, JournalWriter) {
        let root = tempfile::tempdir().unwrap();
        let model = leader(disk, &[]);
        disk.create_dir(root.path()).unwrap();
        let directory = DirectoryJournal::new(root.path(), Arc::new(disk.clone()), 1, Default::default());
        model.services.syncs.set_disks(vec![(Arc::clone(&directory.journal), Arc::clone(&directory.disk))]);
        directory.journal.grow().unwrap();
        let open = |id| {
            let dir = root.path().join(format!("orders-{id}"));
            fs::create_dir(&dir).and_then(|()| disk.create_dir(&dir)).unwrap();
            fs::write(dir.join("partition.metadata"), LogId(id).to_line()).unwrap();
            let name = model.name().clone();
            let desired = model.lock().desired.clone();
            let partition = Arc::new(Partition::new(name, desired, Arc::clone(&model.services)));
            partition.open(&dir, Default::default());
            partition
        };
        ((0..count).map(open).collect(), JournalWriter::new(directory, Waits::Blocking))
    }

    fn produce(partition: &Arc<Partition>, bytes: usize) -> PendingAck {
        let batch = BatchBuilder::default().record(0, None, Some(&vec![7; bytes])).build(Offset(0)).unwrap();
        partition.produce(batch.into(), Acks::All).unwrap().ack.unwrap()
    }

    fn write_group(writer: &mut JournalWriter) {
        writer.write_group(writer.directory.disk.group.pop().unwrap()).now_or_never().unwrap();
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
        partitions[0].disk().flushes.pop().unwrap().flush();
        assert_eq!(large.try_recv(), Ok(Ok(())));
    }

    #[test]
    fn a_checked_out_log_does_not_delay_the_others() {
        let (partitions, mut writer) = leaders(&SimDisk::new(), 2);
        let [mut first, mut second] = [0, 1].map(|index| produce(&partitions[index], 100));
        partitions[0]
            .check_out(partitions[0].lock(), |_| {
                write_group(&mut writer);
                partitions[0].disk().flushes.pop().unwrap().flush();
            })
            .unwrap();
        assert_eq!(second.try_recv(), Ok(Ok(())));

        writer.collect(writer.directory.disk.group.pop().unwrap());
        let mut during_sync = produce(&partitions[0], 100);
        let results = sync(writer.group.write());
        partitions[0].check_out(partitions[0].lock(), |_| writer.complete(results)).unwrap();

        assert_eq!((first.try_recv(), during_sync.try_recv().is_err()), (Ok(Ok(())), true));
        write_group(&mut writer);
        assert_eq!(during_sync.try_recv(), Ok(Ok(())));
    }

    #[tokio::test(start_paused = true)]
    async fn a_simulated_writer_paces_its_groups() {
        let (partitions, mut writer) = leaders(&SimDisk::new(), 1);
        writer.waits = Waits::Simulated { stop: StopSignal::never() };
        writer.pace = GroupPace::new(1);

        let started = Instant::now();

        let produce_all = async {
            for _ in 0..70 {
                assert_eq!(produce(&partitions[0], 100).await, Ok(Ok(())));
            }
        };
        tokio::select! {
            () = writer.run() => panic!("the workers have stopped"),
            done = timeout(Duration::from_secs(1), produce_all) => done.unwrap(),
        }
        assert!(started.elapsed() > Duration::from_millis(400));
    }

    #[test]
    fn a_failed_group_is_acknowledged_only_after_a_sync_of_the_segment() {
        let disk = SimDisk::new();
        let (partitions, mut writer) = leaders(&disk, 1);
        drop(produce(&partitions[0], 100));
        write_group(&mut writer);
        disk.fail_after(1, Fault::Broken);
        // The second group must not use the failed file.
        for _ in 0..2 {
            let mut ack = produce(&partitions[0], 100);
            write_group(&mut writer);
            assert!(ack.try_recv().is_err());
            partitions[0].disk().flushes.pop().unwrap().flush();
            assert_eq!(ack.try_recv(), Ok(Ok(())));
        }
    }
}
