//! The files of deleted segments. They remain for `file.delete.delay.ms` under different names,
//! which the log ignores. The next open removes them immediately.

use std::{collections::VecDeque, path::PathBuf, sync::Arc};

use super::{Log, state::JobContext};
use crate::{
    error::{DiskError, LogError},
    segment::Segment,
};

/// The suffix appended to the names of deleted files.
pub(super) const DELETED_SUFFIX: &str = ".deleted";

/// Deleted files in order of deletion, each with the time at which [`Log::plan_file_removal`]
/// first saw it.
pub(super) type DeletedFiles = VecDeque<(PathBuf, Option<i64>)>;

/// Removes deleted files, without access to the log.
#[derive(Debug)]
#[must_use = "the files remain until this job has run"]
pub struct FileRemoval {
    context: Arc<JobContext>,
    paths: Vec<PathBuf>,
}

impl FileRemoval {
    /// Removes the files. An error does not affect the log. Call [`Log::postpone_removal`] then.
    pub fn run(&self) -> Result<(), LogError> {
        // The files may not have these names yet. A fenced log must still free its space.
        let _ = self.context.write_queued();
        for path in self.paths.iter().take_while(|_| !self.context.is_dropped()) {
            self.context.files.remove(path).map_err(DiskError::during("remove", path))?;
        }
        Ok(())
    }
}

impl Log {
    /// Returns the number of segments, including deleted ones whose two files remain.
    pub fn stored_segment_count(&self) -> usize {
        self.segments.len() + self.deleted.len() / 2
    }

    pub(super) fn has_many_segments(&self) -> bool {
        self.stored_segment_count() >= self.options.small_segments_max
    }

    /// Queues the removal or renaming of the files of these segments.
    pub(super) fn queue_deletion(&mut self, segments: Vec<Segment>) {
        let is_delayed = self.options.file_delete_delay_ms != 0 && !self.has_many_segments();
        for segment in segments {
            if is_delayed {
                for mut path in [segment.frames_path(), segment.log_path()] {
                    path.as_mut_os_string().push(DELETED_SUFFIX);
                    self.deleted.push_back((path, None));
                }
            }
            self.queue_change(move |JobContext { files, .. }| {
                segment.retire(files)?;
                if is_delayed {
                    segment.rename_files(files, DELETED_SUFFIX)
                } else {
                    segment.remove_files(files)
                }
            });
        }
    }

    /// Ends the delay of all files that were deleted so far, because their space is needed.
    pub fn expire_deleted_files(&mut self) {
        for (_, since_ms) in &mut self.deleted {
            *since_ms = Some(i64::MIN);
        }
    }

    /// Plans to remove up to `files_max` files whose delay has passed. Call this method regularly.
    /// `now_ms` is the monotonic clock.
    pub fn plan_file_removal(&mut self, now_ms: i64, files_max: usize) -> Option<FileRemoval> {
        let delay_ms = self.options.file_delete_delay_ms;
        for (_, since_ms) in &mut self.deleted {
            since_ms.get_or_insert(now_ms);
        }
        let due = |(_, since_ms): &(PathBuf, Option<i64>)| {
            since_ms.is_some_and(|since_ms| now_ms.saturating_sub(since_ms) >= delay_ms)
        };
        let count = self.deleted.iter().take(files_max).take_while(|file| due(file)).count();
        let paths = self.deleted.drain(..count).map(|(path, _)| path).collect();
        (count > 0).then(|| FileRemoval { context: Arc::clone(&self.context), paths })
    }

    /// Removes the files of a failed job after another delay.
    pub fn postpone_removal(&mut self, failed: FileRemoval) {
        self.deleted.extend(failed.paths.into_iter().map(|path| (path, None)));
    }
}
