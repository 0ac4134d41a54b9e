//! The files of a journal, and the logs that depend on them.
//!
//! A file is *spare* after its creation, *active* while groups are written to it, and then
//! *sealed*. A checkpoint turns sealed files into spare ones.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use common::SplitMix64;

use super::{
    JournalReport, LogId,
    format::{FileName, GroupNumber, SECTOR_BYTES},
    scan::StoredEntry,
};
use crate::{
    disk::{Disk, DiskFile},
    log::JobContext,
};

/// Name of the journal's directory within a data directory.
pub const JOURNAL_DIR: &str = "journal";

/// The largest size of a file.
pub(super) const FILE_BYTES_MAX: usize = 2 << 20;

/// The sizes of a journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JournalOptions {
    pub(super) file_bytes: usize,
    pub(super) files_max: usize,
    /// Groups are padded to a multiple of this size. A write of whole pages needs no read.
    pub(super) block_bytes: usize,
    /// A checkpoint of more logs syncs the whole file system, which can merge its writes.
    pub(crate) separate_syncs_max: usize,
}

impl JournalOptions {
    /// Returns the sizes of a journal that grows to at most `bytes_max`.
    pub fn within(bytes_max: usize) -> Self {
        const PAGE_BYTES: usize = 4_096;
        let file_bytes = (bytes_max / 8).clamp(PAGE_BYTES, FILE_BYTES_MAX) / PAGE_BYTES * PAGE_BYTES;
        let block_bytes = if file_bytes >= 32 * PAGE_BYTES { PAGE_BYTES } else { SECTOR_BYTES };
        Self { file_bytes, files_max: bytes_max / file_bytes, block_bytes, separate_syncs_max: 1_024 }
    }
}

/// Figures for the metrics. Counters begin when the journal is created in memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct JournalStats {
    /// Groups that were synced.
    pub groups: u64,
    /// Flushes in these groups.
    pub flushes: u64,
    /// Size of these groups.
    pub written_bytes: u64,
    /// Flushes that found no room, or whose group failed.
    pub refused_flushes: u64,
    /// Completed checkpoints.
    pub checkpoints: u64,
    /// Size of the files that contain groups.
    pub used_bytes: u64,
}

/// The journal of a data directory. See the [module](super).
pub struct Journal {
    pub(super) dir: PathBuf,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) options: JournalOptions,
    /// Never locked during I/O.
    state: Mutex<JournalState>,
    /// Locked while whole files are read or freed.
    pub(super) scanning: Mutex<()>,
    /// Locked while files get their numbers, so that they become spare in that order.
    pub(super) naming: Mutex<FileNames>,
}

#[derive(Default)]
pub(super) struct JournalState {
    /// The content that the previous process left. `None` until it is read.
    pub(super) found: Option<JournalReport>,
    pub(super) spare: VecDeque<FileName>,
    pub(super) active: Option<ActiveFile>,
    pub(super) sealed: BTreeMap<FileName, SealedFile>,
    /// Whether a flush has tried to use the journal. Until then, it creates no files.
    pub(super) is_needed: bool,
    pub(super) is_closed: bool,
    /// The number of the next group. `None` begins a new run.
    pub(super) next_group: Option<GroupNumber>,
    /// Counts the starts of checkpoints.
    pub(super) round: u64,
    /// Logs whose segments may lack entries, each with the round of its last entry.
    pub(super) dirty: BTreeMap<LogId, (Arc<JobContext>, u64)>,
    /// The entries of logs that must be opened before their files can be freed.
    pub(super) pending: BTreeMap<LogId, Vec<StoredEntry>>,
    /// Those of them whose page cache may differ from the disk.
    pub(super) in_doubt: BTreeSet<LogId>,
    /// A file that was opened before the first entry. `syncfs` reports all errors since then.
    pub(super) witness: Option<Arc<dyn DiskFile>>,
    /// The last round that may have a write whose error a failed `syncfs` has already reported.
    pub(super) syncfs_doubted_until: Option<u64>,
    pub(super) stats: JournalStats,
}

pub(super) struct ActiveFile {
    pub(super) name: FileName,
    /// `None` until the first write.
    pub(super) file: Option<Arc<dyn DiskFile>>,
    pub(super) used_bytes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SealedFile {
    /// This process has filled the file, and can reuse it.
    Full,
    /// A write or sync has failed.
    Failed,
    /// An earlier process has left the file.
    Inherited,
}

pub(super) struct FileNames {
    pub(super) last_number: u64,
    salts: SplitMix64,
}

impl FileNames {
    pub(super) fn take(&mut self) -> FileName {
        self.last_number = self.last_number.saturating_add(1);
        // New files contain zeros.
        FileName { number: self.last_number, salt: self.salts.next_u64().max(1) }
    }
}

impl JournalState {
    pub(super) fn seal(&mut self, kind: SealedFile) {
        self.sealed.extend(self.active.take().map(|active| (active.name, kind)));
    }

    /// Returns the number of files that contain groups.
    pub(super) fn used_files(&self) -> usize {
        self.sealed.len() + usize::from(self.active.is_some())
    }
}

impl Journal {
    /// Creates the journal of `data_dir` in memory. Its files are read at the first use. Clients
    /// must be unable to guess `seed`.
    pub fn new(data_dir: &Path, disk: Arc<dyn Disk>, options: JournalOptions, seed: u64) -> Self {
        Self {
            dir: data_dir.join(JOURNAL_DIR),
            disk,
            options,
            state: Mutex::default(),
            scanning: Mutex::default(),
            naming: Mutex::new(FileNames { last_number: 0, salts: SplitMix64::new(seed) }),
        }
    }

    pub fn data_dir(&self) -> &Path {
        self.dir.parent().unwrap_or(&self.dir)
    }

    /// Returns the figures for the metrics.
    pub fn stats(&self) -> JournalStats {
        let state = self.state();
        JournalStats { used_bytes: (state.used_files() * self.options.file_bytes) as u64, ..state.stats }
    }

    /// Returns the size of the largest flush that uses the journal. Larger ones sync their
    /// segments, so that bulk data is written only once.
    pub(crate) fn flush_bytes_max(&self) -> u64 {
        (self.options.file_bytes as u64 / 4).min(256 << 10)
    }

    pub(super) fn path(&self, name: FileName) -> PathBuf {
        self.dir.join(name.to_string())
    }

    pub(super) fn state(&self) -> MutexGuard<'_, JournalState> {
        lock(&self.state)
    }
}

impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Journal").field("dir", &self.dir).finish_non_exhaustive()
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
