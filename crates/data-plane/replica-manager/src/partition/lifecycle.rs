//! Replaces the log of a replica, or moves it to another data directory.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use commit_log::Log;
use common::{Partition as Metadata, TierPointer};
use replica::PartitionMetadata;

use super::{
    Partition, PartitionError,
    state::{DesiredState, Running, Stage},
};

impl Partition {
    /// Closes the log permanently if an empty one can replace it without losing records. That is
    /// the case if a leader has all the records and ignores this replica's earlier fetches, or if
    /// this is the only replica and the object store has all the records. `current` is the latest
    /// metadata. Returns whether the log is closed.
    pub(crate) fn close_if_replaceable(self: &Arc<Self>, current: &Metadata) -> bool {
        let me = self.services.settings.broker_id;
        let metadata = PartitionMetadata::new(current.clone(), BTreeMap::new());
        let Some(opening) = self.try_opening() else { return false };
        let mut state = self.lock();
        if state.is_checked_out() {
            return false;
        }
        let is_replaceable = metadata.may_reset(me, state.fetched_in)
            || current.replicas.len() == 1 && state.is_copied_completely();
        if is_replaceable {
            self.remove_log(state);
        }
        drop(opening);
        is_replaceable
    }

    /// Returns the directory of the log. `None` if it is not open.
    pub fn log_dir(&self) -> Option<PathBuf> {
        Some(self.peek().running().ok()?.log.dir().to_owned())
    }

    /// Closes the log, calls `move_files` with its directory, and opens the log in the directory
    /// that `move_files` returns. In the meantime, clients receive retriable errors. Blocks.
    ///
    /// # Errors
    /// Returns an error if the log is not open, or if it stays in its directory.
    pub(crate) fn relocate(
        self: &Arc<Self>,
        move_files: impl FnOnce(&Path) -> (PathBuf, io::Result<()>),
    ) -> io::Result<()> {
        let opening = self.opening();
        let mut state = self.lock_with_log();
        let stored = state.running().ok().filter(|it| it.log.fence().is_none()).and_then(|it| it.to_stored());
        let stored = stored.ok_or_else(|| io::Error::other("its log is not open, or accepts no records"))?;
        let Stage::Running(running) = std::mem::replace(&mut state.stage, Stage::Opening) else {
            return Err(io::Error::other("its log is not open"));
        };
        state.acks.fail(&PartitionError::NotLeader);
        drop(state);
        self.services.role_changes.add(self);
        self.wake_readers();
        // Followers may have the unwritten batches, and only an open log continues a failed write.
        if let Err(error) = running.log.start_write().run() {
            let mut state = self.lock();
            state.stage = Stage::Running(running);
            self.storage_failed(&mut state, &error);
            self.services.role_changes.add(self);
            self.refresh_role(&mut state);
            return Err(io::Error::other(error.to_string()));
        }
        let dir = running.log.dir().to_owned();
        let (dir, result) = match running.log.close() {
            Ok(()) => move_files(&dir),
            Err(error) => (dir, Err(io::Error::other(error.to_string()))),
        };
        drop(opening);
        self.open(&dir, stored);
        result
    }

    /// Whether the log lacks the most recently copied records. The replica then leads only after
    /// [`continue_after_copied`](Self::continue_after_copied).
    ///
    /// After an unclean election, or with an empty disk, new records would otherwise get offsets
    /// that the object store already contains.
    pub(super) fn lacks_copied(&self, desired: &DesiredState, log: &Log) -> bool {
        let tier = desired.tier();
        let Some(pointer) = tier.pointer else { return false };
        if pointer.has_objects() && self.services.tier.reader().is_none() {
            tracing::error!(
                event = "tier.no_storage", partition = %self.name(),
                "this broker has no `remote.storage.url`: clients cannot read records in object \
                 storage, and records that are not yet copied stay on the local disk",
            );
        }
        if log.fence().is_some() || log.log_end() >= pointer.end && !is_replaced(log, &pointer) {
            return false;
        }
        // The copies of a disabled tier are about to be deleted, and records of a later leader
        // epoch were never copied.
        let has_others = tier.is_disabled || log.latest_epoch() > Some(pointer.end_epoch);
        !(pointer.has_objects() && has_others)
    }

    /// Empties the log of an elected replica that lacks copied records, so that it starts after
    /// them. They remain readable in object storage. Blocks.
    pub(crate) fn continue_after_copied(self: &Arc<Self>) {
        let mut state = self.lock();
        let Some(pointer) = state.desired.tier().pointer else { return };
        let Ok(Running { log, lacks_copied: true, .. }) = state.running() else { return };
        tracing::warn!(
            event = "tier.log_replaced", partition = %self.name(), log_end = %log.log_end(),
            copied_end = %pointer.end,
            "the new leader's log is missing records that are in object storage; the log now \
             starts after them",
        );
        // After an error, the log is fenced and will be reopened later.
        let _ = self.check_out(state, |running| running.log.reset(pointer.end));
    }
}

/// Whether a later leader has replaced the last records of this log. The leader epochs in a log
/// never decrease, so the records at and after the last copied one were not committed.
fn is_replaced(log: &Log, pointer: &TierPointer) -> bool {
    let is_older = log.latest_epoch().is_some_and(|latest| latest < pointer.end_epoch);
    // Damaged records can be fetched from other replicas.
    pointer.has_objects() && log.log_start() < pointer.end && log.missing().is_empty() && is_older
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::{Fault, SimDisk};
    use common::Offset;
    use record_batch::BatchBuilder;
    use replica::Acks;

    use super::*;
    use crate::testing::{SyncNow as _, leader};

    #[test]
    fn a_relocated_leader_continues_at_the_same_offset() {
        let partition = leader(&SimDisk::new(), &[]);
        let produce = || {
            let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
            partition.produce(batch, Acks::All).map(|produced| produced.appended.base_offset)
        };
        assert_eq!(produce(), Ok(Offset(0)));
        partition.flush();
        let result = partition.relocate(|dir| {
            assert_eq!(produce(), Err(PartitionError::NotLeader), "the log is closed");
            (dir.to_owned(), Err(io::Error::other("the target is full")))
        });
        assert_eq!(result.unwrap_err().to_string(), "the target is full");
        assert_eq!((produce(), partition.high_watermark()), (Ok(Offset(1)), Some(Offset(1))));
    }

    #[test]
    fn a_move_keeps_the_batches_that_cannot_be_written() {
        let disk = SimDisk::new();
        let partition = leader(&disk, &[]);
        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap();
        partition.produce(batch.into(), Acks::All).unwrap();
        disk.fail_after(0, Fault::Full);
        assert!(partition.relocate(|_| panic!("the files are incomplete")).is_err());
        assert_eq!(partition.lock().running().unwrap().log.log_end(), Offset(1));
    }
}
