//! Closes the log of a replica, to replace it or to move it to another data directory.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use common::Partition as Metadata;
use replica::PartitionMetadata;

use super::{Partition, PartitionError, state::Stage};

impl Partition {
    /// Closes the log permanently if an empty one can replace it without losing records. That is
    /// the case if a leader has all the records and ignores this replica's earlier fetches, or if
    /// this is the only replica and the object store has all the records. `current` is the latest
    /// metadata. Returns whether the log is closed.
    pub(crate) fn close_if_replaceable(self: &Arc<Self>, current: &Metadata) -> bool {
        let me = self.services.settings.broker_id;
        let metadata = PartitionMetadata { partition: current.clone(), online: BTreeMap::new() };
        let Some(opening) = self.try_opening() else { return false };
        let mut state = self.lock();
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
        let mut state = self.lock();
        let stored = state.running().ok().filter(|it| it.log.fence().is_none()).and_then(|it| it.to_stored());
        let stored = stored.ok_or_else(|| io::Error::other("its log is not open, or accepts no records"))?;
        let Stage::Running(running) = std::mem::replace(&mut state.stage, Stage::Opening) else {
            return Err(io::Error::other("its log is not open"));
        };
        state.acks.fail(&PartitionError::NotLeader);
        drop(state);
        self.services.role_changes.add(self);
        self.wake_readers();
        let dir = running.log.dir().to_owned();
        let (dir, result) = match running.log.close() {
            Ok(()) => move_files(&dir),
            Err(error) => (dir, Err(io::Error::other(error.to_string()))),
        };
        drop(opening);
        self.open(&dir, stored);
        result
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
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
}
