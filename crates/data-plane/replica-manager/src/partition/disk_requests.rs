//! The requests that wait for a disk. All disks share the threads of the runtime, so clients that
//! retry against a disk that hangs must not be able to take all of them.

use std::{pin::pin, sync::Arc};

use runtime::blocking;
use tokio::{sync::Notify, time::timeout};

use super::{
    Partition, PartitionError, PartitionEvent,
    disk_queues::{Patience, STALL_CHECKS},
};

impl Partition {
    /// Waits while too many batches in memory wait for the disk of this replica. The wait also
    /// ends if the disk makes no progress for a session timeout, or if this replica no longer
    /// leads. An append then fails, so that the producer can turn to the new leader.
    pub async fn wait_for_disk(&self) {
        if !self.disk().is_congested(Patience::Producer) {
            return;
        }
        let changed = Arc::new(Notify::new());
        let _watch = self.watch(PartitionEvent::Committed, &changed);
        while self.leader_epoch().is_some_and(|(_, leads)| leads) {
            tokio::select! {
                biased;
                () = self.disk().wait_for_room(Patience::Producer) => return,
                () = changed.notified() => {}
            }
        }
    }

    /// Runs `work`, which may wait for the disk of this replica, on another thread.
    ///
    /// # Errors
    /// Returns [`PartitionError::Storage`] if the disk stalls. The work may still complete later.
    pub async fn run_on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, PartitionError> + Send + 'static,
    ) -> Result<T, PartitionError> {
        let disk = Arc::clone(self.disk());
        self.run_watched(move || disk.probe_during(work)).await
    }

    /// Like [`run_on_disk`](Self::run_on_disk), for work that reports its own disk operations.
    pub(crate) async fn run_watched<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, PartitionError> + Send + 'static,
    ) -> Result<T, PartitionError> {
        let disk = self.disk();
        let mut running = pin!(async {
            let permit = Arc::clone(&disk.request_threads).acquire_owned().await;
            blocking::run(move || {
                let _permit = permit;
                work()
            })
            .await
        });
        loop {
            // Reads often still work on a disk whose writes hang, so each request gets a chance.
            match timeout(self.services.settings.session_timeout / STALL_CHECKS, &mut running).await {
                Ok(result) => return result,
                Err(_) if disk.is_stalled() => return Err(self.stall_error()),
                Err(_) => {}
            }
        }
    }

    pub(crate) fn stall_error(&self) -> PartitionError {
        PartitionError::Storage(format!(
            "a disk of broker {} does not respond; the log event `data_dir.hangs` names it",
            self.services.settings.broker_id
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering::Relaxed;

    use commit_log::disk::sim::SimDisk;
    use common::{BrokerId, LeaderEpoch};
    use futures_util::{FutureExt as _, future::join_all};
    use tokio::sync::RwLock;

    use super::*;
    use crate::{
        partition::disk_queues::REQUEST_THREADS,
        testing::{leader, leader_with},
    };

    #[test]
    fn a_producer_does_not_wait_for_the_disk_of_a_former_leader() {
        let partition = leader_with(&SimDisk::new(), &[], &[1, 2]);
        partition.disk().unwritten_bytes.store(usize::MAX, Relaxed);
        let mut wait = pin!(partition.wait_for_disk());
        partition.wake_readers();
        assert!(wait.as_mut().now_or_never().is_none());

        let mut desired = partition.lock().desired.clone();
        desired.metadata.partition.leader = Some(BrokerId(2));
        desired.metadata.partition.leader_epoch = LeaderEpoch(1);
        partition.assign(desired);
        assert!(wait.now_or_never().is_some());
    }

    #[tokio::test]
    async fn requests_for_a_stalled_disk_fail_and_take_only_its_threads() {
        let partition = leader(&SimDisk::new(), &[]);
        let disk = partition.disk();
        disk.watch(|| while disk.check_progress().is_none() {});
        let gate = Arc::new(RwLock::new(0));
        let hang = gate.write().await;
        let request = || {
            let gate = Arc::clone(&gate);
            partition.run_on_disk(move || Ok(*gate.blocking_read()))
        };
        let results = join_all((0..2 * REQUEST_THREADS).map(|_| request())).await;
        assert!(results.into_iter().all(|result| result == Err(partition.stall_error())));
        assert_eq!(Arc::strong_count(&gate), 1 + REQUEST_THREADS);
        assert_eq!(partition.ack_timeout_error(), partition.stall_error());
        drop(hang);
    }
}
