//! Removes the clean-shutdown mark before the first append.
//!
//! The removal must be durable before the log changes. A caller that must not wait for the disk
//! lets another thread remove the mark first. This happens once for each partition after a restart.

use std::sync::Arc;

use crate::partition::Partition;

/// A log with a clean-shutdown mark. Its next append would have to wait for the disk.
#[derive(Debug)]
pub struct MarkedLog(Arc<Partition>);

impl MarkedLog {
    /// Returns `None` if the log has no mark. Needs no lock.
    pub fn of(partition: &Arc<Partition>) -> Option<Self> {
        partition.clean_mark.is_set().then(|| Self(Arc::clone(partition)))
    }

    /// Removes the clean-shutdown mark. Blocks, without holding the lock. If it fails, the next
    /// append tries again and returns the error.
    pub fn remove_mark(self) {
        let job = self.0.lock().running().ok().and_then(|running| running.log.plan_clean_mark_removal());
        let Some(job) = job else { return };
        let done = job.run();
        let mut state = self.0.lock();
        let Ok(running) = state.running() else { return };
        if let Ok(Some(done)) = done {
            running.log.complete_clean_mark_removal(done);
        }
        self.0.clean_mark.update(&running.log);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use commit_log::{Log, disk::sim::SimDisk};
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
        partition.open(Path::new("orders-0"), Default::default());
        partition
    }

    #[test]
    fn an_append_does_not_sync_once_the_mark_is_removed() {
        let disk = SimDisk::new();
        let partition = restarted(&disk);
        assert!(partition.clean_mark.is_set());
        let other = Arc::clone(&partition);
        disk.interrupt_after(2, move || assert!(other.state_is_free(), "the lock is free during the sync"));
        MarkedLog::of(&partition).unwrap().remove_mark();
        assert!(!disk.cancel_interruption() && !partition.clean_mark.is_set());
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
        let marked = MarkedLog::of(&partition).unwrap();
        produce(&partition);
        assert!(!partition.clean_mark.is_set());
        marked.remove_mark();
    }
}
