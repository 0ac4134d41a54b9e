//! Closes a partition after a panic. The thread that panicked held the lock, so the log and the
//! role in memory may be inconsistent. They are not used again: clients receive
//! `KAFKA_STORAGE_ERROR`, the replica leaves the ISR if others are in sync, and the status and
//! `/readyz` report the reason. A restart reads the log from disk and verifies it.
//!
//! The process keeps running. Otherwise a request that causes the panic would crash every broker
//! that leads the partition.

use std::sync::MutexGuard;

use super::{
    Partition, PartitionError,
    state::{PartitionState, Stage},
};
use crate::recovery::full_or_failed_disk::OpenFailure;

const REASON: &str =
    "a thread panicked while it changed the partition: restart the broker to read the log from disk";

impl Partition {
    /// Closes the partition, whose state may be inconsistent.
    pub(crate) fn close_after_panic<'a>(
        &self,
        mut state: MutexGuard<'a, PartitionState>,
    ) -> MutexGuard<'a, PartitionState> {
        tracing::error!(event = "partition.closed_by_panic", partition = %self.name(), "{REASON}");
        if !matches!(state.stage, Stage::Removed) {
            let inconsistent =
                std::mem::replace(&mut state.stage, Stage::Failed(OpenFailure::until_restart(REASON)));
            // Leak the state, because its destructors assume that it is consistent.
            std::mem::forget(inconsistent);
        }
        state.closed_by_panic = true;
        let mut acks = std::mem::take(&mut state.acks);
        acks.fail(&PartitionError::Storage(REASON.to_owned()));
        self.notify_role_change();
        self.wake_readers();
        state
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use commit_log::disk::sim::SimDisk;
    use common::Offset;
    use record_batch::BatchBuilder;
    use replica::Acks;

    use super::*;
    use crate::testing::{leader, leader_with};

    fn produce(partition: &Arc<Partition>) -> Result<Offset, PartitionError> {
        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        Ok(partition.produce(batch, Acks::All)?.appended.base_offset)
    }

    /// A thread panics between two changes of the state.
    fn panic_under_the_lock(partition: &Arc<Partition>) {
        let other = Arc::clone(partition);
        let thread = std::thread::spawn(move || {
            let mut state = other.lock();
            state.running().unwrap().in_role_since_ms = i64::MAX;
            panic!("between two changes");
        });
        assert!(thread.join().is_err());
    }

    #[test]
    fn a_partition_is_closed_after_a_panic_under_its_lock() {
        let disk = SimDisk::new();
        let partition = leader_with(&disk, &[], &[1, 2, 3]);
        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        let mut ack = partition.produce(batch, Acks::All).unwrap().ack.expect("it waits for the others");
        panic_under_the_lock(&partition);
        for _ in 0..2 {
            assert!(matches!(produce(&partition), Err(PartitionError::NothingAppended(_))));
        }
        assert!(matches!(ack.try_recv(), Ok(Err(PartitionError::Storage(_)))));
        assert!(partition.storage_error().unwrap().contains("panicked"));
        let members = partition.isr_proposal().expect("the replica leaves the ISR").new_isr;
        assert_eq!(members.iter().map(|member| member.broker_id.0).collect::<Vec<_>>(), [2, 3]);
        partition.reopen_if_fenced();
        assert_eq!(partition.take_due_open(), None);
        assert!(produce(&partition).is_err(), "only a restart reads the log again");
        assert!(partition.close().is_ok());
    }

    #[test]
    fn a_restart_opens_the_log_again() {
        let disk = SimDisk::new();
        let partition = leader(&disk, &[]);
        assert_eq!(produce(&partition), Ok(Offset(0)));
        while partition.flush() {}
        panic_under_the_lock(&partition);
        assert!(produce(&partition).is_err());
        drop(partition);
        assert_eq!(produce(&leader(&disk, &[])), Ok(Offset(1)));
    }
}
