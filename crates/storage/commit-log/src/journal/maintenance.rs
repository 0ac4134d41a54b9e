//! Creates journal files on demand, and frees them with checkpoints. Both can run while groups are
//! written.
//!
//! A new file is filled with zeros, so that the sync of a group allocates no blocks.
//! A checkpoint syncs the logs that have entries, and then renames the sealed files. The new salt
//! invalidates their content. If a log cannot be synced, its files stay until it is opened again.

use std::{
    collections::BTreeSet,
    io::{self, IoSlice},
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use common::{CollectTree, Mutant};

use super::{
    Journal,
    format::FileName,
    state::{JournalState, SealedFile, lock},
};
use crate::{error::DiskError, log::JobContext};

/// The largest number of files that are created in advance.
const SPARE_FILES_MAX: usize = 4;

/// A checkpoint in progress. A journal must have only one at a time.
#[derive(Debug)]
#[must_use = "finish it"]
pub struct JournalCheckpoint {
    journal: Arc<Journal>,
    /// The files that were sealed at the start.
    files: BTreeSet<FileName>,
    /// Entries of later rounds are not in these files.
    round: u64,
    logs: Vec<Arc<JobContext>>,
    /// Number of logs whose separate sync was attempted.
    attempted: AtomicUsize,
    /// The logs for which it failed, or which were dropped and may have another path now.
    unsynced: Mutex<Vec<Arc<JobContext>>>,
}

impl JournalState {
    /// Returns the sealed files that no log has to replay.
    fn unpinned(&self) -> Vec<(FileName, SealedFile)> {
        let mut pinned = BTreeSet::new();
        pinned.extend(self.pending.values().flatten().map(|stored| stored.file));
        let sealed = self.sealed.iter().map(|(name, kind)| (*name, *kind));
        sealed.filter(|(name, _)| !pinned.contains(name)).collect()
    }
}

impl Journal {
    /// Whether [`grow`](Self::grow) should be called.
    pub fn needs_file(&self) -> bool {
        let state = self.state();
        let used = state.used_files();
        let spare = state.spare.len();
        let wanted = used.clamp(1, SPARE_FILES_MAX);
        state.is_needed && !state.is_closed && spare < wanted && used + spare < self.options.files_max
    }

    /// Creates a spare file, unless the journal has its maximum size.
    ///
    /// # Errors
    /// Returns an error if the disk is full or fails. The journal then continues with its files.
    pub fn grow(&self) -> Result<(), DiskError> {
        self.load()?;
        let mut names = lock(&self.naming);
        let state = self.state();
        if state.is_closed || state.used_files() + state.spare.len() >= self.options.files_max {
            return Ok(());
        }
        let is_first = state.witness.is_none();
        drop(state);
        if is_first {
            // The sync fails if the data directory is missing. It must not be created again.
            let created = self.disk.sync_dir(self.data_dir()).and_then(|()| self.disk.create_dir(&self.dir));
            created.map_err(DiskError::during("create", &self.dir))?;
        }
        let name = names.take();
        let path = self.path(name);
        let file = self.disk.create(&path).map_err(DiskError::during("create", &path))?;
        // Small writes keep the units of the page cache small. A sync scans each changed unit.
        let zeros = vec![0; self.options.file_bytes.min(32 << 10)];
        let filled = (0..self.options.file_bytes).step_by(zeros.len()).try_for_each(|position| {
            let part = zeros.get(..self.options.file_bytes - position).unwrap_or(&zeros);
            file.append(&mut [IoSlice::new(part)])
        });
        if let Err(error) = filled.and_then(|()| file.sync()).and_then(|()| self.disk.sync_dir(&self.dir)) {
            if self.disk.remove(&path).is_err() {
                self.state().sealed.insert(name, SealedFile::Failed);
            }
            return Err(DiskError::during("fill", &path)(error));
        }
        let mut state = self.state();
        state.spare.push_back(name);
        state.witness.get_or_insert(file);
        Ok(())
    }

    /// Returns how full the journal is, in percent of its maximum size.
    pub fn used_percent(&self) -> usize {
        self.state().sealed.len() * 100 / self.options.files_max.max(1)
    }

    /// Starts a checkpoint. Returns `None` if it could not free a file.
    pub fn start_checkpoint(self: &Arc<Self>) -> Option<JournalCheckpoint> {
        let mut state = self.state();
        let files: BTreeSet<_> = state.unpinned().into_iter().map(|(name, _)| name).collect_tree();
        files.first()?;
        let round = state.round;
        state.round += 1;
        let mut logs: Vec<_> = state.dirty.values().map(|(log, _)| Arc::clone(log)).collect();
        if Mutant::ReuseJournalEarly.is_active() {
            logs.clear();
        }
        let journal = Arc::clone(self);
        Some(JournalCheckpoint {
            journal,
            files,
            round,
            logs,
            attempted: AtomicUsize::new(0),
            unsynced: Mutex::default(),
        })
    }

    /// Refuses further groups, and removes all files that no log has to replay.
    pub fn close(self: &Arc<Self>) -> Result<(), DiskError> {
        let names = lock(&self.naming);
        let mut state = self.state();
        state.is_closed = true;
        state.seal(SealedFile::Full);
        let spare = std::mem::take(&mut state.spare);
        state.sealed.extend(spare.into_iter().map(|name| (name, SealedFile::Full)));
        drop((state, names));
        self.start_checkpoint().map_or(Ok(()), JournalCheckpoint::finish)
    }

    /// Reuses or removes those of `files` that no log has to replay.
    fn free(&self, files: &BTreeSet<FileName>) -> Result<(), DiskError> {
        let _scanning = lock(&self.scanning);
        let mut names = lock(&self.naming);
        let state = self.state();
        let unpinned = state.unpinned();
        let is_closed = state.is_closed;
        drop(state);
        let mut renamed = Vec::new();
        for (name, kind) in unpinned.into_iter().filter(|(name, _)| files.contains(name)) {
            let path = self.path(name);
            let new = (kind == SealedFile::Full && !is_closed).then(|| names.take());
            let freed = match new {
                Some(new) => self.disk.rename(&path, &self.path(new)),
                None => self.disk.remove(&path),
            };
            let new = match freed {
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                freed => freed.map(|()| new).map_err(DiskError::during("free", &path))?,
            };
            let mut state = self.state();
            state.sealed.remove(&name);
            // The file must not be written before its name is durable.
            state.sealed.extend(new.map(|new| (new, SealedFile::Failed)));
            renamed.extend(new);
        }
        self.disk.sync_dir(&self.dir).map_err(DiskError::during("sync", &self.dir))?;
        let mut state = self.state();
        state.sealed.retain(|name, _| !renamed.contains(name));
        state.spare.extend(renamed);
        state.stats.checkpoints += 1;
        Ok(())
    }

    /// Syncs all files of the disk. Returns whether that has made the batches of `round` durable.
    fn sync_file_system(&self, round: u64) -> bool {
        let witness = self.state().witness.clone();
        let is_synced = witness.is_some_and(|file| file.sync_file_system().is_ok());
        let mut state = self.state();
        if !is_synced {
            state.syncfs_doubted_until = Some(state.round);
        }
        state.syncfs_doubted_until < Some(round)
    }
}

impl JournalCheckpoint {
    /// Returns the number of logs that the checkpoint syncs.
    pub fn log_count(&self) -> usize {
        self.logs.len()
    }

    /// Syncs one log, so that the caller can set the pace. Returns `false` if only
    /// [`finish`](Self::finish) remains. Several threads can call this at the same time.
    pub fn step(&self) -> bool {
        self.logs.len() <= self.journal.options.separate_syncs_max && self.sync_next()
    }

    fn sync_next(&self) -> bool {
        let Some(log) = self.logs.get(self.attempted.fetch_add(1, Ordering::Relaxed)) else { return false };
        if !log.sync_for_journal() {
            lock(&self.unsynced).push(Arc::clone(log));
        }
        true
    }

    /// Syncs the remaining logs and frees the files. A log whose sync fails is fenced.
    ///
    /// # Errors
    /// Returns an error if the files of the journal cannot be read or renamed.
    pub fn finish(self) -> Result<(), DiskError> {
        while self.step() {}
        let remaining = self.logs.get(self.attempted.load(Ordering::Relaxed)..).unwrap_or_default();
        for log in remaining {
            // After an error, the log needs a replay.
            let _ = log.write_queued();
        }
        if !remaining.is_empty() || lock(&self.unsynced).iter().any(|log| !log.needs_replay()) {
            if self.journal.sync_file_system(self.round) {
                lock(&self.unsynced).clear();
            } else {
                // The error can belong to any file. Separate syncs show which logs are affected.
                while self.sync_next() {}
            }
        }
        lock(&self.unsynced).iter().filter(|log| !log.needs_replay()).for_each(|log| log.set_in_doubt());
        self.journal.pin_logs_in_doubt()?;
        self.journal.state().dirty.retain(|_, (_, round)| *round > self.round);
        self.journal.free(&self.files)
    }
}
