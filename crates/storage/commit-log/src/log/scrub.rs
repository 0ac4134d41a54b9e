//! Searches for bit rot in the background. Each job checks a small part of the log, so that the
//! owner controls the speed and the log can change in between.

use std::sync::Arc;

use common::Offset;

use super::{Log, read::with_index};
use crate::{
    error::{Damage, LogError},
    open_files::OpenFiles,
    segment::Segment,
};

/// Checks a part of the log, without access to the log.
#[derive(Debug)]
pub struct ScrubJob {
    files: Arc<OpenFiles>,
    segment: Segment,
    from: Offset,
    max_bytes: usize,
}

/// The result of a [`ScrubJob`].
#[derive(Debug)]
pub struct ScrubResult {
    /// Start offset of the next part.
    pub next: Offset,
    /// Size of the batches that were read.
    pub bytes: usize,
    /// Damaged batches. Pass them to [`Log::confirm_damage`].
    pub damages: Vec<Damage>,
    /// A segment whose index is damaged and must be [rebuilt](Log::plan_index_rebuild).
    pub damaged_index: Option<Offset>,
}

impl Log {
    /// Plans a check of at most `max_bytes`, but at least one batch, starting at `from`. A single
    /// check stays within one segment. Missing offsets are skipped. Returns `None` at the end of
    /// the log.
    pub fn plan_scrub(&self, from: Offset, max_bytes: usize) -> Option<ScrubJob> {
        let from = from.max(self.log_start());
        let from =
            self.missing.iter().find(|missing| missing.contains(&from)).map_or(from, |missing| missing.end);
        let segment = self.segments.iter().skip(self.segment_of(from)).find(|segment| segment.end > from)?;
        Some(ScrubJob { files: Arc::clone(&self.files), segment: segment.clone(), from, max_bytes })
    }
}

impl ScrubJob {
    /// Reads and validates the batches.
    ///
    /// # Errors
    /// Returns an error if the disk failed, or the segment was deleted.
    pub fn run(self) -> Result<ScrubResult, LogError> {
        let Self { files, mut segment, from, max_bytes } = self;
        let mut damaged_indexes = Vec::new();
        let whole = segment.size as usize;
        let located = with_index(&files, &mut segment, &mut damaged_indexes, |segment| {
            segment.locate(&files, from, segment.end, max_bytes)
        });
        let damaged_index = damaged_indexes.pop();
        match located {
            Ok(Some(located)) => {
                let next = located.end();
                let damages = segment.check_between(&files, from, next)?;
                Ok(ScrubResult { next, bytes: located.size(), damages, damaged_index })
            }
            // The rest of the segment contains no batches.
            Ok(None) => Ok(ScrubResult { next: segment.end, bytes: 0, damages: Vec::new(), damaged_index }),
            // Neither the index nor the batches show which offsets are affected.
            Err(LogError::Damaged(damage)) => Ok(ScrubResult {
                next: segment.end,
                bytes: whole,
                damages: vec![damage],
                damaged_index: None,
            }),
            Err(error) => Err(error),
        }
    }
}
