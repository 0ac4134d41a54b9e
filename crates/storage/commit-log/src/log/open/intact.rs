//! Creates and opens logs without a sync of their own, for brokers with many partitions.
//!
//! The owner syncs the file system once for all logs. If recovery then finds nothing to repair, it
//! leaves the files as they are, and the log continues with its old recovery point.

use std::{path::Path, sync::Arc};

use common::Offset;

use super::{Log, LogRecovery, RecoveryReport, Sizes};
use crate::{
    checkpoint::{CHECKPOINT_NAME, State},
    disk::FileEntry,
    error::LogError,
    journal::JournalLink,
    open_files::OpenFiles,
    options::LogOptions,
    segment::Segment,
};

/// The files of a log without records. All of them are empty, so they take no blocks.
pub const NEW_LOG_FILES: [&str; 2] = [CHECKPOINT_NAME, "00000000000000000000.log"];

/// Reading this many bytes again at the next start costs less than a checkpoint.
const RESCAN_BYTES_MAX: u64 = 256 << 10;

/// The state of a log's files, as far as its owner knows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum LogFiles {
    /// Parts of them may exist only in the page cache.
    #[default]
    Unknown,
    /// All files and their names are durable.
    Synced,
    /// They are the [`NEW_LOG_FILES`], are durable, and were never opened.
    New,
}

pub(super) fn new_entries() -> Vec<FileEntry> {
    NEW_LOG_FILES.map(|name| FileEntry { name: name.to_owned(), size: 0 }).into()
}

impl Log {
    /// Like [`open_existing`](Self::open_existing), without the work that `known` saves.
    pub fn open_known(
        dir: &Path,
        files: Arc<OpenFiles>,
        options: LogOptions,
        journal: Option<JournalLink>,
        known: LogFiles,
    ) -> Result<(Self, RecoveryReport), LogError> {
        let mut recovery = match known {
            LogFiles::Unknown => return Self::open_existing(dir, files, options, journal),
            LogFiles::Synced => LogRecovery::new(dir, files, journal)?,
            LogFiles::New => LogRecovery { is_new: true, ..LogRecovery::unread(dir, files, journal) },
        };
        recovery.is_synced = recovery.checkpoint.state == State::Open;
        recovery.run(options)
    }

    /// Whether dropping the log instead of [closing](Self::close) it loses no records, and leaves
    /// little to read for the next start.
    pub fn can_skip_close(&self) -> bool {
        self.durable().offset() == self.log_end()
            && self.recovery.bytes_behind() <= RESCAN_BYTES_MAX
            && self.snapshots.pending.is_empty()
            && self.swap.is_none()
    }
}

impl LogRecovery {
    /// Whether the segment before `next` was probably durable, although the checkpoint does not
    /// show it. Damage can also leave the file empty, but snapshots come with a checkpoint.
    pub(super) fn was_checkpointed_before(&self, next: Offset) -> bool {
        self.has_empty_checkpoint && self.snapshots.iter().any(|base| *base >= next)
    }

    /// Whether the files can stay as they are. All batches of the last segment are valid.
    pub(super) fn is_intact(&self, last: &Segment, sizes: Sizes) -> bool {
        let needs_repair = self.was_fenced
            || self.checkpoint.segments.is_none()
            || self.replay.needs_sync
            || self.replay.next_incarnation(self.checkpoint.incarnation, last.end)
                != self.checkpoint.incarnation
            || !self.checkpoint.missing.is_empty()
            || !self.report.indexes_rebuilt.is_empty()
            || self.checkpoint.log_start > last.end
            || self.snapshots.iter().any(|base| *base > last.base)
            || last.frames_file_bytes() != sizes.has_frames.then_some(sizes.frames);
        self.is_synced && !needs_repair && self.report.scanned_bytes <= RESCAN_BYTES_MAX
    }
}
