//! The files of deleted segments. They remain for `file.delete.delay.ms` under different names,
//! which the log ignores. The next open removes them immediately.

use std::{collections::VecDeque, path::PathBuf};

use super::Log;
use crate::{
    error::{DiskError, LogError},
    segment::Segment,
};

/// The suffix appended to the names of deleted files.
pub(super) const DELETED_SUFFIX: &str = ".deleted";

/// Deleted files in order of deletion, each with the time at which [`Log::remove_deleted_files`]
/// first saw it.
pub(super) type DeletedFiles = VecDeque<(PathBuf, Option<i64>)>;

impl Log {
    /// Returns the number of segments, including deleted ones whose two files remain.
    pub fn stored_segment_count(&self) -> usize {
        self.segments.len() + self.deleted.len() / 2
    }

    pub(super) fn has_many_segments(&self) -> bool {
        self.stored_segment_count() >= self.options.small_segments_max
    }

    /// Removes or renames the files of a segment. Returns the renamed files.
    pub(super) fn delete_files(&self, segment: &Segment) -> Result<Vec<PathBuf>, DiskError> {
        if self.options.file_delete_delay_ms == 0 || self.has_many_segments() {
            segment.remove_files(&self.files)?;
            return Ok(Vec::new());
        }
        segment.rename_files(&self.files, DELETED_SUFFIX)
    }

    /// Ends the delay of all files that were deleted so far, because their space is needed.
    pub fn expire_deleted_files(&mut self) {
        for (_, since_ms) in &mut self.deleted {
            *since_ms = Some(i64::MIN);
        }
    }

    /// Removes up to `files_max` files whose delay has passed. Call this method regularly. `now_ms`
    /// is the monotonic clock.
    ///
    /// # Errors
    /// Returns an error if the disk failed. This does not affect the log, and the file is removed
    /// after another delay.
    pub fn remove_deleted_files(&mut self, now_ms: i64, files_max: usize) -> Result<(), LogError> {
        let delay_ms = self.options.file_delete_delay_ms;
        for (_, since_ms) in &mut self.deleted {
            since_ms.get_or_insert(now_ms);
        }
        let due = |(_, since_ms): &(PathBuf, Option<i64>)| {
            since_ms.is_some_and(|since_ms| now_ms.saturating_sub(since_ms) >= delay_ms)
        };
        for _ in 0..files_max {
            if !self.deleted.front().is_some_and(due) {
                break;
            }
            let Some((path, _)) = self.deleted.pop_front() else { break };
            if let Err(error) = self.files.remove(&path) {
                let failed = DiskError::during("remove", &path)(error);
                self.deleted.push_back((path, Some(now_ms)));
                return Err(failed.into());
            }
        }
        Ok(())
    }
}
