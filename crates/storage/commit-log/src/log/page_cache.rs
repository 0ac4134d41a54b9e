//! Removes durable batches from the page cache, for logs that are written but not read.
//!
//! Later appends reuse the freed pages, which costs less CPU time than new or reclaimed ones. This
//! is only a hint to the kernel, so errors are ignored.

use std::{ops::Range, sync::Arc};

use super::{CheckpointJob, Log};
use crate::{open_files::OpenFiles, segment::Segment};

/// Ranges of segments that should leave the page cache. Run it on any thread, after its checkpoint.
#[derive(Debug)]
pub struct CacheRelease {
    files: Arc<OpenFiles>,
    pub(super) ranges: Vec<(Segment, Range<u64>)>,
}

impl Log {
    /// Plans to release as many bytes as the running `checkpoint` covers, so that `kept_bytes` stay
    /// cached below it. Each batch is released once: it stays cached if a reader loads it again.
    pub fn plan_cache_release(&self, checkpoint: &CheckpointJob, kept_bytes: u64) -> CacheRelease {
        // Both are distances from the end of the current segment.
        let mut to_start = self.recovery.bytes_behind().saturating_add(kept_bytes);
        let mut to_end = self.recovery.bytes_after(checkpoint).saturating_add(kept_bytes);
        let mut ranges = Vec::new();
        for segment in self.segments.iter().rev() {
            let size = u64::from(segment.size);
            let range = size.saturating_sub(to_start)..size.saturating_sub(to_end);
            if !range.is_empty() {
                ranges.push((segment.snapshot_for_sync(), range));
            }
            if to_start <= size {
                break;
            }
            (to_start, to_end) = (to_start - size, to_end.saturating_sub(size));
        }
        CacheRelease { files: Arc::clone(&self.files), ranges }
    }
}

impl CacheRelease {
    /// Releases the ranges. Blocks.
    pub fn run(self) {
        for (segment, range) in self.ranges {
            if let Ok(file) = segment.open_log(&self.files) {
                file.release_cache(range);
            }
        }
    }
}
