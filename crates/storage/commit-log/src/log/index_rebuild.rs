//! Rebuilds the damaged index of a segment. The batches are read without access to the log.

use std::sync::Arc;

use common::Offset;

use super::{Log, read::rebuild_index};
use crate::{
    error::{Damage, LogError},
    open_files::OpenFiles,
    segment::{ScanEnd, Segment},
};

/// Rebuilds the index of a segment from its batches.
#[derive(Debug)]
pub struct IndexRebuildJob {
    files: Arc<OpenFiles>,
    segment: Segment,
}

/// The result of an [`IndexRebuildJob`].
#[derive(Debug)]
#[must_use = "pass it to `Log::install_index`"]
pub struct RebuiltIndex(Segment);

impl IndexRebuildJob {
    /// Reads the batches and rebuilds the index in memory.
    ///
    /// # Errors
    /// Returns an error if the batches are damaged too, or the disk failed.
    pub fn run(self) -> Result<RebuiltIndex, LogError> {
        rebuild_index(&self.files, &self.segment).map(RebuiltIndex)
    }
}

impl Log {
    /// Creates a job that rebuilds the index of the segment at `base`. Returns `None` if there is
    /// no such segment.
    pub fn plan_index_rebuild(&self, base: Offset) -> Option<IndexRebuildJob> {
        let index = self.segments.binary_search_by_key(&base, |segment| segment.base).ok()?;
        let segment = self.segments.get(index)?.clone();
        Some(IndexRebuildJob { files: Arc::clone(&self.files), segment })
    }

    /// Stores a rebuilt index. Returns `false` and does nothing if the segment was replaced or
    /// truncated meanwhile.
    ///
    /// # Errors
    /// Returns an error if batches that were appended meanwhile are damaged, or the disk failed.
    pub fn install_index(&mut self, rebuilt: RebuiltIndex) -> Result<bool, LogError> {
        self.finish_swap()?;
        self.context.write_queued()?;
        let RebuiltIndex(mut rebuilt) = rebuilt;
        let found = self.segments.binary_search_by_key(&rebuilt.base, |segment| segment.base);
        let Some(segment) = found.ok().and_then(|index| self.segments.get_mut(index)) else {
            return Ok(false);
        };
        if !segment.is_same_segment(&rebuilt) || segment.size < rebuilt.size {
            return Ok(false);
        }
        if rebuilt.size < segment.size {
            let file = rebuilt.open_log(&self.files)?;
            let end = rebuilt.extend_from_log(file, u64::from(segment.size), |_, _| Ok(Ok(())))?;
            if end != ScanEnd::Done || rebuilt.listing() != segment.listing() {
                let range = rebuilt.end.min(segment.end)..segment.end;
                let reason = "the last batches are damaged".to_owned();
                return Err(Damage { segment: segment.base, range, reason }.into());
            }
        }
        rebuilt.synced = segment.synced;
        rebuilt.replace_frames(&self.files).map_err(|error| self.context.fence(error))?;
        *segment = rebuilt;
        Ok(true)
    }

    /// Rebuilds the index of the segment at `base` immediately.
    pub(super) fn rebuild_index(&mut self, base: Offset) -> Result<(), LogError> {
        if let Some(job) = self.plan_index_rebuild(base) {
            self.install_index(job.run()?)?;
        }
        Ok(())
    }
}
