//! Binds the segments that no checkpoint lists yet to their log.
//!
//! An earlier topic with the same name had the same paths, offsets and leader epochs, so batches
//! cannot show which log they belong to. Before a segment gets its first batch, the log creates an
//! empty file whose name has a checksum of the log's id and that batch. A name takes no block, and
//! the next flush makes it durable together with the name of the segment.

use std::io::ErrorKind;

use common::Offset;
use record_batch::BatchHeader;

use super::{Log, state::JobContext};
use crate::{
    error::DiskError,
    journal::LogId,
    segment::{file_name, parse_file_name},
};

pub(crate) const MARK_SUFFIX: &str = ".owner";

/// See the [module](self).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SegmentMark {
    base: Offset,
    check: u32,
}

impl SegmentMark {
    /// Covers neither the offset nor the epoch of the batch, so bit rot in them stays repairable.
    pub(super) fn new(log: LogId, base: Offset, first: &BatchHeader) -> Self {
        let id = crc32c::crc32c(&log.0.to_be_bytes());
        Self { base, check: crc32c::crc32c_append(id, &first.crc.to_be_bytes()) }
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        let (base, suffix) = parse_file_name(name)?;
        Some(Self { base, check: u32::from_str_radix(suffix.strip_suffix(MARK_SUFFIX)?, 16).ok()? })
    }

    fn file_name(self) -> String {
        file_name(self.base, &format!("{:08x}{MARK_SUFFIX}", self.check))
    }
}

impl Log {
    /// Marks the last segment if it is empty. Removes the marks of listed and truncated segments.
    pub(super) fn mark_new_segment(&mut self, first: &BatchHeader) {
        let Some(base) = self.segments.last().filter(|it| it.is_empty()).map(|it| it.base) else {
            return;
        };
        let Some(log) = self.journal_link().map(|link| link.log).filter(|id| id.has_marks()) else {
            return;
        };
        let unlisted = self.context.checkpoint.current().recovery_point..base;
        let obsolete: Vec<_> = self.marks.extract_if(.., |it| !unlisted.contains(&it.base)).collect();
        let mark = SegmentMark::new(log, base, first);
        self.queue_change(move |JobContext { files, dir, .. }| {
            for path in obsolete.iter().map(|it| dir.join(it.file_name())) {
                files.remove(&path).map_err(DiskError::during("remove", &path))?;
            }
            let path = dir.join(mark.file_name());
            match files.create(&path) {
                // A failed attempt has created it.
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                created => drop(created.map_err(DiskError::during("create", &path))?),
            }
            files.forget(&path);
            Ok(())
        });
        self.marks.reserve_exact(1);
        self.marks.push(mark);
        self.flush.dir_changed();
    }
}
