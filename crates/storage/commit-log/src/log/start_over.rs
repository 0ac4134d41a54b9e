//! The two remedies for [inconsistent](super::consistency) files: copy the log again, or keep it.
//!
//! **Crash safety.** Starting over is a reset that renames the segments instead of removing them.
//! It has happened once the checkpoint says so, and the next open finishes it.

use common::Offset;

use super::{Log, compaction::CleanedOffsets};
use crate::{
    checkpoint::{CHECKPOINT_NAME, State},
    derived::DerivedState,
    error::{DiskError, LogError},
};

/// The suffix appended to the names of the old copy's files.
pub(crate) const OLD_SUFFIX: &str = ".old";

impl Log {
    /// Returns the reason why the files may be from different times. Such a log can have wrong
    /// records. The reason is durable until [`Log::start_over`] or [`Log::accept_files`].
    pub fn inconsistency(&self) -> Option<&str> {
        self.inconsistency.as_deref()
    }

    /// Clears the inconsistency and keeps the records, because no other replica exists.
    pub fn accept_files(&mut self) -> Result<(), LogError> {
        if self.inconsistency.is_some() {
            self.change_checkpoint(|next| next.inconsistency = None)?;
            self.inconsistency = None;
        }
        Ok(())
    }

    /// Leaves an empty, consistent log at offset 0. The segments become the old copy. If there
    /// already is one, it remains, and the segments are removed.
    pub fn start_over(&mut self) -> Result<(), LogError> {
        self.finish_swap()?;
        let keeps_copy = !self.has_old_copy && self.size_bytes() > 0;
        if keeps_copy {
            // The old copy must not depend on the journal.
            self.flush()?;
            let path = self.dir.join(format!("{CHECKPOINT_NAME}{OLD_SUFFIX}"));
            let bytes = self.context.checkpoint.current().encode();
            self.fence_on_error(|| {
                self.files.replace(&path, &bytes).map_err(DiskError::during("replace", &path))
            })?;
        }
        self.empty(Offset(0), DerivedState::default(), |next| {
            next.state = if keeps_copy { State::StartingOver } else { State::Emptying };
            (next.inconsistency, next.cleaned) = (None, None);
        })?;
        (self.compaction.cleaned, self.compaction.was_ever_compacted) = (CleanedOffsets::default(), false);
        (self.inconsistency, self.loss_accepted) = (None, false);
        self.has_old_copy |= keeps_copy;
        Ok(())
    }

    /// Whether the directory has segments that [`Log::start_over`] has kept.
    pub fn has_old_copy(&self) -> bool {
        self.has_old_copy
    }

    /// Removes these segments. This needs no space, so it also works while the log is fenced.
    pub fn remove_old_copy(&mut self) -> Result<(), LogError> {
        let disk = self.files.disk();
        let dir = &self.dir;
        let entries = disk.list(dir).map_err(DiskError::during("list", dir))?;
        for entry in entries.iter().filter(|entry| entry.name.ends_with(OLD_SUFFIX)) {
            let path = dir.join(&entry.name);
            self.files.remove(&path).map_err(DiskError::during("remove", &path))?;
        }
        disk.sync_dir(dir).map_err(|error| self.context.fence(DiskError::during("sync", dir)(error)))?;
        self.has_old_copy = false;
        Ok(())
    }
}
