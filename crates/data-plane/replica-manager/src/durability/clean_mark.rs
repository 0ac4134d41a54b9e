//! Removes the clean-shutdown mark before the first append.
//!
//! The removal must be durable before the log changes. A caller that must not wait for the disk
//! lets another thread remove the mark first. This happens once for each partition after a restart.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use commit_log::Log;

use crate::partition::Partition;

/// Whether the log has a clean-shutdown mark. Readable without the partition lock.
#[derive(Debug, Default)]
pub(crate) struct CleanMark(AtomicBool);

impl CleanMark {
    pub(crate) fn update(&self, log: &Log) {
        self.0.store(log.is_clean(), Ordering::Relaxed);
    }
}

impl Partition {
    /// Whether the next append would have to wait for the disk. If so, call
    /// [`remove_clean_mark`](Self::remove_clean_mark) first.
    pub fn has_clean_mark(&self) -> bool {
        self.clean_mark.0.load(Ordering::Relaxed)
    }

    /// Removes the clean-shutdown mark. Blocks, without holding the lock. If it fails, the next
    /// append tries again and returns the error.
    pub fn remove_clean_mark(self: &Arc<Self>) {
        let job = self.lock().running().ok().and_then(|running| running.log.plan_clean_mark_removal());
        let Some(job) = job else { return };
        let done = job.run();
        let mut state = self.lock();
        let Ok(running) = state.running() else { return };
        if let Ok(Some(done)) = done {
            running.log.complete_clean_mark_removal(done);
        }
        self.clean_mark.update(&running.log);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use commit_log::disk::sim::SimDisk;
    use common::Offset;
    use record_batch::BatchBuilder;
    use replica::Acks;

    use super::*;
    use crate::testing::leader;

    fn produce(partition: &Arc<Partition>) {
        let batch = BatchBuilder::default().record(0, None, Some(&[7; 200])).build(Offset(0)).unwrap().into();
        partition.produce(batch, Acks::Leader).unwrap();
    }

    /// A partition whose log has records and was closed cleanly.
    fn restarted(disk: &SimDisk) -> Arc<Partition> {
        let partition = leader(disk, &[]);
        produce(&partition);
        partition.close().unwrap();
        partition.open(Path::new("orders-0"), Offset(0));
        partition
    }

    #[test]
    fn an_append_does_not_sync_once_the_mark_is_removed() {
        let disk = SimDisk::new();
        let partition = restarted(&disk);
        assert!(partition.has_clean_mark());
        let other = Arc::clone(&partition);
        disk.interrupt_after(2, move || assert!(other.state_is_free(), "the lock is free during the sync"));
        partition.remove_clean_mark();
        assert!(!disk.cancel_interruption() && !partition.has_clean_mark());
        let calls = disk.calls();
        produce(&partition);
        let first = disk.calls() - calls;
        produce(&partition);
        assert!(
            first <= disk.calls() - calls - first + 1,
            "the first append only opens the file: {first} calls"
        );
        // A crash is now recognized as such.
        disk.reboot(1);
        let (log, recovered) =
            Log::open(Path::new("orders-0"), Arc::clone(&partition.services.files), Default::default())
                .unwrap();
        assert!(!recovered.clean && !log.is_clean());
    }

    #[test]
    fn an_append_removes_the_mark_itself_if_necessary() {
        let disk = SimDisk::new();
        let partition = restarted(&disk);
        produce(&partition);
        assert!(!partition.has_clean_mark());
        partition.remove_clean_mark();
    }
}
