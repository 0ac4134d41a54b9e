//! The syncs that a log has omitted because the journal has its batches.
//!
//! They run before anything relies on the log's own files: a direct flush, a new recovery point, a
//! truncation, and a checkpoint of the journal.

use std::{
    io,
    ops::Range,
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use common::Mutant;
use common::Offset;

use super::state::JobContext;
use crate::{
    disk::DiskFile,
    error::DiskError,
    segment::{ScanEnd, Scanner, Segment, file_name},
};

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct DeferredSyncs {
    files: Mutex<UnsyncedFiles>,
    /// Locked during the syncs. Contains their first error, because a retry would prove nothing.
    syncing: Mutex<Option<Box<DiskError>>>,
    /// Whether the files may lack batches that no later sync writes.
    is_in_doubt: AtomicBool,
    /// Whether the log was dropped. Its path may then belong to another log.
    is_dropped: AtomicBool,
}

#[derive(Debug, Default)]
pub(super) struct UnsyncedFiles {
    segments: Vec<UnsyncedSegment>,
    pub(super) dir: bool,
}

#[derive(Debug)]
struct UnsyncedSegment {
    base: Offset,
    bytes: Range<u32>,
    with_frames: bool,
}

impl UnsyncedFiles {
    /// Adds the batches of `segment` that are not durable yet.
    pub(super) fn add(&mut self, segment: &Segment, with_frames: bool) {
        if let Some(known) = self.segments.iter_mut().rfind(|known| known.base == segment.base) {
            known.bytes.end = segment.size;
            known.with_frames |= with_frames;
            return;
        }
        let bytes = segment.synced..segment.size;
        self.segments.reserve_exact(1);
        self.segments.push(UnsyncedSegment { base: segment.base, bytes, with_frames });
    }

    pub(super) fn contains(&self, base: Offset) -> bool {
        self.segments.iter().any(|segment| segment.base == base)
    }
}

impl DeferredSyncs {
    pub(super) fn files(&self) -> MutexGuard<'_, UnsyncedFiles> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[cfg(test)]
    pub(super) fn is_syncing(&self) -> bool {
        self.syncing.try_lock().is_err()
    }
}

impl JobContext {
    /// Applies the queued changes and runs the deferred syncs, or waits for the thread that does.
    /// Returns the files that this call has synced. After an error, the caller fences the log.
    pub(super) fn sync_deferred(&self) -> Result<UnsyncedFiles, DiskError> {
        let mut failure = self.deferred.syncing.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(error) = failure.as_deref() {
            return Err(error.clone());
        }
        let files = std::mem::take(&mut *self.deferred.files());
        let mut synced = self.writes.write(&self.files, &self.dir, false);
        if !files.segments.is_empty() {
            synced = synced
                .and_then(|()| self.check_path())
                .and_then(|()| self.sync_files(&files))
                .and_then(|()| self.check_path());
        }
        if let Err(error) = synced {
            self.note_error(&error);
            *failure = Some(Box::new(error.clone()));
            return Err(error);
        }
        Ok(files)
    }

    /// Ends all writes, because the log is dropped.
    pub(super) fn detach(&self) {
        self.deferred.is_dropped.store(true, Ordering::SeqCst);
        self.discard_writes();
    }

    pub(crate) fn discard_writes(&self) {
        self.writes.discard(&self.dir);
    }

    /// Notes whether `error` may have cost the files some batches.
    pub(super) fn note_error(&self, error: &DiskError) {
        let was_moved = self.is_dropped() && error.source.kind() == io::ErrorKind::NotFound;
        if error.leaves_cache_in_doubt() && !was_moved {
            self.set_in_doubt();
        }
    }

    /// Fails if the path of the log may belong to another log by now.
    pub(super) fn check_path(&self) -> Result<(), DiskError> {
        if self.is_dropped() {
            return Err(DiskError::during("use", &self.dir)(io::ErrorKind::NotFound.into()));
        }
        Ok(())
    }

    fn sync_files(&self, files: &UnsyncedFiles) -> Result<(), DiskError> {
        let sync = |path: &Path| {
            let file = self.files.open(path).map_err(DiskError::during("open", path))?;
            file.sync().map(|()| file).map_err(DiskError::during("sync", path))
        };
        for segment in &files.segments {
            let path = self.dir.join(file_name(segment.base, "log"));
            let still_open = self.writes.open_since(segment.base, segment.bytes.start.into());
            let file = sync(&path)?;
            if still_open.is_none() {
                read_back(file, &path, &segment.bytes)?;
            }
            if segment.with_frames {
                sync(&self.dir.join(file_name(segment.base, "frames")))?;
            }
        }
        if files.dir {
            self.files.disk().sync_dir(&self.dir).map_err(DiskError::during("sync", &self.dir))?;
        }
        Ok(())
    }

    /// Runs the deferred syncs for the journal. Returns whether the log's files have all entries.
    pub(crate) fn sync_for_journal(&self) -> bool {
        if self.is_in_doubt() {
            return false;
        }
        if Mutant::FreeJournalBeforeWrite.is_active() && !self.writes.is_empty() {
            return true;
        }
        let Err(error) = self.sync_deferred() else { return true };
        if !self.is_dropped() {
            self.fence(error);
        }
        false
    }

    pub(super) fn is_dropped(&self) -> bool {
        self.deferred.is_dropped.load(Ordering::SeqCst)
    }

    /// Whether only a replay can make the log's entries durable in its files.
    pub(crate) fn needs_replay(&self) -> bool {
        self.is_in_doubt() || self.writes.was_interrupted()
    }

    /// Whether the page cache may have batches that no sync writes.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.deferred.is_in_doubt.load(Ordering::SeqCst)
    }

    pub(crate) fn set_in_doubt(&self) {
        self.deferred.is_in_doubt.store(true, Ordering::SeqCst);
    }
}

/// Validates synced batches in a file that was closed meanwhile. Linux forgets a write error when
/// it evicts such a file. It then also drops the cached pages, so a read shows the loss.
fn read_back(file: Arc<dyn DiskFile>, path: &Path, bytes: &Range<u32>) -> Result<(), DiskError> {
    let mut scanner = Scanner::new(file, path.to_owned(), bytes.start.into(), bytes.end.into());
    loop {
        match scanner.next_batch()? {
            Ok(_) => {}
            Err(ScanEnd::Done) => return Ok(()),
            Err(ScanEnd::Invalid(reason)) => {
                return Err(DiskError::during("sync", path)(io::Error::other(reason)));
            }
        }
    }
}
