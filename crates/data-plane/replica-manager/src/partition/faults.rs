//! Records the faults that requests find: disk errors, bit rot and panics.
//!
//! A replica whose disk keeps failing leaves the ISR, whether it leads or follows. Producers then
//! no longer wait for it (Kafka: offline log directories, KIP-112 and KIP-858). The last member
//! stays, so that consumers can read from it.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use commit_log::{Damage, LogError};
use common::Offset;
use replica::IsrProposal;

use super::{
    Partition, PartitionError, Services,
    state::{DesiredState, OpenFailure, PartitionState, Running, Stage},
};

const REASON: &str =
    "a thread panicked while it changed the partition: restart the broker to read the log from disk";

impl Partition {
    /// Fails all waiting producers after a write or sync failed, because their records may be lost.
    pub(crate) fn storage_failed(&self, state: &mut PartitionState, error: &LogError) {
        tracing::error!(
            event = "partition.storage_failed", partition = %self.name(),
            "the log accepts no more records: {error}",
        );
        state.acks.fail(&PartitionError::Storage(error.to_string()));
        self.wake_readers();
    }

    /// Returns the disk error after which the replica stopped accepting records. `None` if the disk
    /// works, or if the next attempt to reopen the log may still succeed.
    pub fn storage_error(&self) -> Option<String> {
        self.peek().storage_error().map(str::to_owned)
    }

    /// Records that the replica's data directory was missing at startup.
    pub(crate) fn record_missing(&self) {
        let partition = self.name();
        let reason = "its directory is missing; mount its disk, or see the log event `replica.lost`";
        tracing::error!(event = "partition.failed", %partition, "cannot open the log: {reason}");
        self.record_data_dir_failure(reason);
        self.lock().stage = Stage::Failed(OpenFailure::until_restart(reason));
    }

    /// Records that the data directory of the replica has failed. The log stays open until the
    /// replica can be [replaced](Self::close_if_replaceable).
    pub(crate) fn record_data_dir_failure(&self, reason: &str) {
        self.lock().data_dir_failure = Some(reason.to_owned());
    }

    /// Returns the data directory of the log if the log has a disk error. Does not wait for a disk.
    pub(crate) fn refused_data_dir(&self) -> Option<PathBuf> {
        let state = self.peek();
        state.storage_error()?;
        let dir = match &state.stage {
            Stage::Running(running) => running.log.dir(),
            Stage::Failed(failure) => failure.dir.as_deref()?,
            Stage::CheckedOut(_) | Stage::Opening | Stage::Removed => return None,
        };
        dir.parent().map(Path::to_owned)
    }

    /// Handles damage found by a read. The range is checked again, and if the damage is confirmed,
    /// its records are marked as missing and fetched from another replica. Blocks.
    pub(crate) fn report_damage(self: &Arc<Self>, damage: &Damage) {
        let mut state = self.lock_with_log();
        let Ok(Running { log, .. }) = state.running() else { return };
        let is_known =
            log.missing().iter().any(|it| it.start <= damage.range.start && damage.range.end <= it.end);
        if is_known || log.fence().is_some() {
            return;
        }
        let Ok(confirmed) = self.check_out(state, |running| running.log.confirm_damage(damage)) else {
            return;
        };
        match confirmed {
            Err(LogError::Fenced(_)) => {}
            Ok(found) if found.is_empty() => {}
            Ok(found) => {
                tracing::error!(
                    event = "partition.damaged", partition = %self.name(), ?found,
                    "records are damaged on disk; fetching them from another replica: {damage}",
                );
                self.services.integrity.damages.inc_by(found.len() as u64);
                self.services.repairs.add(self);
            }
            Err(error) => self.storage_failed(&mut self.lock(), &error),
        }
    }

    /// Rebuilds the index of a segment after a read found it damaged. Reads work without the index.
    /// Blocks.
    pub(crate) fn rebuild_index(self: &Arc<Self>, segment: Offset) {
        let Some(job) =
            self.lock().running().ok().and_then(|running| running.log.plan_index_rebuild(segment))
        else {
            return;
        };
        // The partition serves requests while the segment is read.
        let installed = job.run().and_then(|rebuilt| {
            let mut state = self.lock_with_log();
            if state.running().is_ok_and(|running| running.log.fence().is_some()) {
                return Ok(false);
            }
            self.check_out(state, |running| running.log.install_index(rebuilt)).unwrap_or(Ok(false))
        });
        match installed {
            Ok(_) | Err(LogError::Fenced(_)) => {}
            Err(error) => {
                tracing::warn!(
                    event = "partition.index", partition = %self.name(),
                    "cannot rebuild the index: {error}",
                );
            }
        }
    }

    /// Closes the partition until a restart, because the log and the role in memory may be
    /// inconsistent. The process keeps running. Otherwise, a request that causes the panic would
    /// crash every broker that leads the partition.
    pub(crate) fn close_after_panic(&self, state: &mut PartitionState) {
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
        self.services.role_changes.notify(self);
        self.wake_readers();
    }
}

impl PartitionState {
    /// Whether the recovery task has work.
    pub(crate) fn needs_recovery(&self) -> bool {
        match &self.stage {
            Stage::Running(running) => {
                self.storage_error().is_some()
                    || running.log.fence().is_some()
                    || running.log.has_old_copy()
                    || running.lacks_copied
                    || !running.completeness.is_settled()
            }
            Stage::CheckedOut(_) => self.storage_error().is_some(),
            Stage::Opening => self.data_dir_failure.is_some(),
            Stage::Failed(_) => true,
            Stage::Removed => false,
        }
    }

    /// Returns the disk error after which the replica stopped accepting records.
    pub(crate) fn storage_error(&self) -> Option<&str> {
        match &self.stage {
            Stage::Failed(failure) => Some(&failure.reason),
            Stage::Running(running) => running.disk_error.as_deref().or(self.data_dir_failure.as_deref()),
            Stage::CheckedOut(checkout) => {
                checkout.disk_error.as_deref().or(self.data_dir_failure.as_deref())
            }
            Stage::Opening | Stage::Removed => None,
        }
    }

    /// Whether a new log would start where this one ends, because object storage has all records.
    pub(super) fn is_copied_completely(&mut self) -> bool {
        let tier = self.desired.tier();
        self.running().is_ok_and(|running| tier.restarts_at(running.log.log_end()))
    }

    /// Returns the ISR change with which this replica gives up its place or its leadership.
    pub(crate) fn request_to_leave(&self, services: &Services) -> Option<IsrProposal> {
        let me = services.settings.broker_id;
        let DesiredState { metadata, config } = &self.desired;
        if let Stage::Running(running) = &self.stage
            && let Some(proposal) = running.completeness.proposal(
                &services.replica_settings(config, metadata),
                metadata,
                self.fetched_in,
            )
        {
            return Some(proposal);
        }
        if self.data_dir_failure.is_some() && !metadata.partition.isr.contains(&me) {
            return metadata.reset_request(me, self.fetched_in);
        }
        self.storage_error()?;
        metadata.isr_without(me)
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
    use crate::testing::{SyncNow as _, leader, leader_with};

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
        crate::recovery::reopen::Reopener::new(&partition).reopen_if_fenced();
        assert_eq!(crate::recovery::reopen::Reopener::new(&partition).take_due_open(), None);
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
