//! The changes that a log has made in memory, but not yet to its files.
//!
//! The owner of the log only adds to this queue. Threads that may wait for the disk apply it in
//! order, before anything relies on the files. Readers see a file as if that had already happened.

use std::{
    collections::VecDeque,
    fmt,
    io::{self, IoSlice},
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicUsize, Ordering},
    },
};

use bytes::Bytes;
use common::Offset;

use crate::{
    disk::DiskFile,
    error::DiskError,
    open_files::{HeldFile, OpenFiles},
    segment::file_name,
};

/// The memory of a queued piece without its bytes.
const PIECE_BYTES: usize = 96;

/// The disk starts to write each range of this size once it is complete. A checkpoint would
/// otherwise write many MiB at once, and the syncs of the journal would wait behind them.
const WRITE_BACK_BYTES: u64 = 256 << 10;

/// One of the two files of the segment with this base offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SegmentFile {
    Log(Offset),
    Frames(Offset),
}

/// See the [module](self).
#[derive(Default)]
pub(crate) struct WriteQueue {
    /// Never locked during I/O.
    state: Mutex<QueueState>,
    /// Locked while changes are applied.
    writing: Mutex<()>,
}

#[derive(Default)]
struct QueueState {
    changes: VecDeque<Change>,
    bytes: usize,
    /// The sum of `bytes` over the logs of a disk.
    total: Option<Arc<AtomicUsize>>,
    /// The reason why the first change is not attempted again.
    failure: Option<Box<DiskError>>,
    was_interrupted: bool,
    /// The `.log` file that was written last, unless the logs hold too many files.
    held: Option<(Offset, HeldFile)>,
    /// Written `.log` files, each with the lowest position that went through this descriptor.
    descriptors: Vec<(Offset, u64, Weak<dyn DiskFile>)>,
}

#[derive(Clone)]
enum Change {
    /// Grows only while no writer or reader shares it.
    Append(Arc<FileAppend>),
    Other(Arc<dyn Fn() -> Result<(), DiskError> + Send + Sync>),
}

#[derive(Debug)]
struct FileAppend {
    file: SegmentFile,
    creates_file: bool,
    start: u64,
    end: u64,
    pieces: Vec<Bytes>,
}

impl FileAppend {
    /// Returns the bytes from `position` on.
    fn slices_from(&self, position: u64) -> impl Iterator<Item = &[u8]> {
        let mut skipped = usize::try_from(position.saturating_sub(self.start)).unwrap_or(usize::MAX);
        self.pieces.iter().filter_map(move |piece| {
            let rest = piece.get(skipped..);
            skipped = skipped.saturating_sub(piece.len());
            rest
        })
    }
}

impl QueueState {
    fn set_bytes(&mut self, bytes: usize) {
        let difference = bytes.wrapping_sub(std::mem::replace(&mut self.bytes, bytes));
        if let Some(total) = &self.total {
            total.fetch_add(difference, Ordering::Relaxed);
        }
    }

    fn pop(&mut self) {
        if let Some(Change::Append(done)) = self.changes.pop_front() {
            let bytes: usize = done.pieces.iter().map(|piece| PIECE_BYTES + piece.len()).sum();
            self.set_bytes(self.bytes - bytes);
        }
        if self.changes.is_empty() {
            self.changes = VecDeque::new();
        }
    }
}

impl WriteQueue {
    /// Queues the creation of an empty file.
    pub(crate) fn create(&self, file: SegmentFile) {
        let append = FileAppend { file, creates_file: true, start: 0, end: 0, pieces: Vec::new() };
        self.state().changes.push_back(Change::Append(Arc::new(append)));
    }

    /// Queues bytes for a file that ends at `start`.
    pub(crate) fn append(&self, file: SegmentFile, start: u64, piece: Bytes) {
        let state = &mut *self.state();
        state.set_bytes(state.bytes + PIECE_BYTES + piece.len());
        let end = start + piece.len() as u64;
        // The two files of a segment may be written in any order, as they reach the disk.
        let mut latest = state.changes.iter_mut().rev().take(2).map_while(|change| match change {
            Change::Append(append) => Some(append),
            Change::Other(_) => None,
        });
        if let Some(last) = latest.find(|append| append.file == file).and_then(Arc::get_mut) {
            last.end = end;
            last.pieces.push(piece);
        } else {
            let append = FileAppend { file, creates_file: false, start, end, pieces: vec![piece] };
            state.changes.push_back(Change::Append(Arc::new(append)));
        }
    }

    /// Queues any other change. It can be repeated after an error.
    pub(crate) fn push(&self, change: impl Fn() -> Result<(), DiskError> + Send + Sync + 'static) {
        self.state().changes.push_back(Change::Other(Arc::new(change)));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.state().changes.is_empty()
    }

    /// Returns the memory of the queued appends.
    pub(crate) fn bytes(&self) -> usize {
        self.state().bytes
    }

    pub(crate) fn count_in(&self, total: Arc<AtomicUsize>) {
        let mut state = self.state();
        let bytes = state.bytes;
        state.set_bytes(0);
        state.total = Some(total);
        state.set_bytes(bytes);
    }

    /// Whether a change has ever failed or was discarded.
    pub(crate) fn was_interrupted(&self) -> bool {
        self.state().was_interrupted
    }

    /// Applies the changes that are queued now. After an error, only a call with `is_retry` does.
    pub(crate) fn write(&self, files: &OpenFiles, dir: &Path, is_retry: bool) -> Result<(), DiskError> {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let mut state = self.state();
        let is_retry = is_retry && !state.changes.is_empty();
        state.failure.take_if(|_| is_retry);
        let count = if state.failure.is_none() { state.changes.len() } else { 0 };
        let held = state.held.take_if(|_| is_retry);
        drop((state, held));
        for _ in 0..count {
            // This reference is the last one, so memory and files are released without the lock.
            let Some(change) = self.state().changes.front().cloned() else { break };
            let result = match &change {
                Change::Append(append) => self.write_append(files, dir, append, is_retry),
                Change::Other(change) => change(),
            };
            let mut state = self.state();
            if let Err(error) = result {
                (state.failure, state.was_interrupted) = (Some(Box::new(error)), true);
                drop(state);
                self.release_file();
                break;
            }
            state.pop();
        }
        self.state().failure.as_deref().cloned().map_or(Ok(()), Err)
    }

    fn write_append(
        &self,
        files: &OpenFiles,
        dir: &Path,
        append: &FileAppend,
        is_retry: bool,
    ) -> Result<(), DiskError> {
        // Building the path costs as much as a small write.
        let path = || match append.file {
            SegmentFile::Log(base) => dir.join(file_name(base, "log")),
            SegmentFile::Frames(base) => dir.join(file_name(base, "frames")),
        };
        if is_retry {
            // The disk may have been mounted again.
            files.forget(&path());
        }
        let write = || {
            let file = match self.held_file(append.file) {
                _ if append.creates_file => match files.create(&path()) {
                    Err(_) if is_retry && let Ok(file) = files.open(&path()) => file,
                    created => created?,
                },
                Some(file) => file,
                None => files.open(&path())?,
            };
            // A failed append has written any prefix of its bytes.
            let position = if is_retry { file.size()? } else { append.start };
            if !(append.start..=append.end).contains(&position) {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "its size has changed"));
            }
            if let SegmentFile::Log(base) = append.file {
                self.hold(files, base, position, &file);
            }
            if position < append.end {
                file.append(&mut append.slices_from(position).map(IoSlice::new).collect::<Vec<_>>())?;
            }
            let [start, end] = [position, append.end].map(|it| it - it % WRITE_BACK_BYTES);
            file.start_write_back(start..end);
            Ok(())
        };
        write().map_err(|error| DiskError::during("append to", &path())(error))
    }

    pub(crate) fn held_file(&self, file: SegmentFile) -> Option<Arc<dyn DiskFile>> {
        let state = self.state();
        let (_, held) = state.held.as_ref().filter(|(base, _)| SegmentFile::Log(*base) == file)?;
        Some(Arc::clone(held.file()))
    }

    fn hold(&self, files: &OpenFiles, base: Offset, position: u64, file: &Arc<dyn DiskFile>) {
        if self.held_file(SegmentFile::Log(base)).is_some_and(|held| Arc::ptr_eq(&held, file)) {
            return;
        }
        self.release_file();
        let mut state = self.state();
        state.held = files.hold(file).map(|held| (base, held));
        let file = Arc::downgrade(file);
        state.descriptors.retain(|(.., known)| known.strong_count() > 0);
        if !state.descriptors.iter().any(|(_, since, known)| known.ptr_eq(&file) && *since <= position) {
            state.descriptors.reserve_exact(1);
            state.descriptors.push((base, position, file));
        }
    }

    /// Returns a `.log` file if it has been open since the bytes at `position` were written.
    pub(crate) fn open_since(&self, base: Offset, position: u64) -> Option<Arc<dyn DiskFile>> {
        let state = self.state();
        let mut candidates = state.descriptors.iter().filter(|it| it.0 == base && it.1 <= position);
        candidates.find_map(|(.., file)| file.upgrade())
    }

    /// Stops holding the file that was written last, and returns it.
    pub(crate) fn release_file(&self) -> Option<(Offset, HeldFile)> {
        self.state().held.take()
    }

    /// Discards the changes, because the files may belong to another log from now on.
    pub(crate) fn discard(&self, dir: &Path) {
        self.release_file();
        let mut state = self.state();
        if !std::mem::take(&mut state.changes).is_empty() {
            state.set_bytes(0);
            state.failure = Some(Box::new(DiskError::during("use", dir)(io::ErrorKind::NotFound.into())));
            state.was_interrupted = true;
        }
    }

    /// Whether the file on disk lacks some of its bytes, or does not exist yet.
    pub(crate) fn has_appends(&self, file: SegmentFile) -> bool {
        !self.appends(file).is_empty()
    }

    fn appends(&self, file: SegmentFile) -> Vec<Arc<FileAppend>> {
        let of_file = |change: &Change| match change {
            Change::Append(append) if append.file == file => Some(Arc::clone(append)),
            _ => None,
        };
        self.state().changes.iter().filter_map(of_file).collect()
    }

    /// Returns a file together with its queued bytes. `open` opens the part on disk.
    pub(crate) fn open(
        &self,
        file: SegmentFile,
        open: impl FnOnce() -> io::Result<Arc<dyn DiskFile>>,
    ) -> io::Result<Arc<dyn DiskFile>> {
        let appends = self.appends(file);
        let Some(written_bytes) = appends.first().map(|first| first.start) else { return open() };
        let written = (written_bytes > 0).then(open).transpose()?;
        Ok(Arc::new(PartlyWrittenFile { written, written_bytes, appends }))
    }

    fn state(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for WriteQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WriteQueue").finish_non_exhaustive()
    }
}

/// A snapshot of a file with queued appends. A sync covers only the written part.
#[derive(Debug)]
struct PartlyWrittenFile {
    written: Option<Arc<dyn DiskFile>>,
    written_bytes: u64,
    appends: Vec<Arc<FileAppend>>,
}

impl DiskFile for PartlyWrittenFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.appends.last().map_or(0, |last| last.end))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let on_disk = usize::try_from(self.written_bytes.saturating_sub(position)).unwrap_or(usize::MAX);
        let (front, mut rest) = buffer.split_at_mut(on_disk.min(buffer.len()));
        let file = self.written.as_ref().filter(|_| !front.is_empty());
        let mut filled = file.map_or(Ok(0), |file| file.read_at(front, position))?;
        if filled == front.len() && !rest.is_empty() {
            for slice in self.appends.iter().flat_map(|append| append.slices_from(position)) {
                filled += io::Write::write(&mut rest, slice)?;
            }
        }
        Ok(filled)
    }

    fn append(&self, _parts: &mut [IoSlice<'_>]) -> io::Result<()> {
        Err(io::ErrorKind::ResourceBusy.into())
    }

    fn truncate(&self, _size: u64) -> io::Result<()> {
        Err(io::ErrorKind::ResourceBusy.into())
    }

    fn sync(&self) -> io::Result<()> {
        self.written.as_ref().map_or(Ok(()), |file| file.sync())
    }

    fn release_cache(&self, range: std::ops::Range<u64>) {
        self.written.iter().for_each(|file| file.release_cache(range.clone()));
    }
}
