//! Hands the entries of a journal to logs that are opened.
//!
//! Entries are *pending* if an earlier process wrote them, or if the sync of their segment has
//! failed. Their files stay until the recovery of the log has made the batches durable.

use std::{collections::BTreeSet, io, sync::Arc};

use common::CollectTree;

use super::{
    Entry, Journal, JournalReport, LogId,
    format::FileName,
    scan::StoredEntry,
    state::{SealedFile, lock},
};
use crate::{
    disk::{DiskFile, read_exact_at},
    error::DiskError,
};

/// Connects a log with the journal of its data directory.
#[derive(Debug, Clone)]
pub struct JournalLink {
    pub journal: Arc<Journal>,
    /// The id of the log. It must be durable before the first append.
    pub log: LogId,
}

/// An entry that was read for a replay.
#[derive(Debug)]
pub(crate) struct LoadedEntry {
    pub(crate) entry: Entry,
    /// `None` if the batches are damaged.
    pub(crate) batches: Option<Vec<u8>>,
    /// Whether a later group proves that the entry was synced.
    pub(crate) was_synced: bool,
    /// The number of its file.
    pub(crate) file: u64,
}

impl Journal {
    /// Reads the files that the previous process left, unless that is done. Returns their content.
    pub fn load(&self) -> Result<JournalReport, DiskError> {
        if let Some(found) = self.state().found.clone() {
            return Ok(found);
        }
        let _scanning = lock(&self.scanning);
        if let Some(found) = self.state().found.clone() {
            return Ok(found);
        }
        let files = match self.disk.list(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            files => files.map_err(DiskError::during("list", &self.dir))?,
        };
        let names: Vec<_> = files.iter().filter_map(|file| FileName::parse(&file.name)).collect();
        let scan = self.scan(&names)?;
        lock(&self.naming).last_number = names.last().map_or(0, |name| name.number);
        let mut state = self.state();
        state.sealed = names.into_iter().map(|name| (name, SealedFile::Inherited)).collect_tree();
        for stored in scan.entries {
            state.pending.entry(stored.entry.log).or_default().push(stored);
        }
        Ok(state.found.insert(scan.report).clone())
    }

    /// Whether some logs must be opened before all files can be freed.
    pub fn awaits_logs(&self) -> bool {
        !self.state().pending.is_empty()
    }

    /// Whether this log is one of them.
    pub fn awaits(&self, log: LogId) -> bool {
        self.state().pending.contains_key(&log)
    }

    /// Stops waiting for deleted logs. `existing` must contain all logs of the data directory.
    pub fn forget_deleted(&self, existing: &BTreeSet<LogId>) {
        let mut state = self.state();
        state.pending.retain(|log, _| existing.contains(log));
        state.in_doubt.retain(|log| existing.contains(log));
    }

    /// Makes the entries of logs pending whose segments may lack them after a failed write or sync.
    pub(super) fn pin_logs_in_doubt(&self) -> Result<(), DiskError> {
        let _scanning = lock(&self.scanning);
        let state = self.state();
        let in_doubt = state.dirty.iter().filter(|(_, (log, _))| log.needs_replay());
        let mut logs: BTreeSet<LogId> = in_doubt.map(|(id, _)| *id).collect_tree();
        let mut names: Vec<_> = state.sealed.keys().copied().collect();
        names.extend(state.active.as_ref().map(|active| active.name));
        drop(state);
        if logs.is_empty() {
            return Ok(());
        }
        names.sort();
        let scan = self.scan(&names)?;
        let mut state = self.state();
        // A log may have been opened again meanwhile.
        logs.retain(|id| state.dirty.get(id).is_some_and(|(log, _)| log.needs_replay()));
        for id in &logs {
            if state.dirty.remove(id).is_some_and(|(log, _)| log.is_in_doubt()) {
                state.in_doubt.insert(*id);
            }
        }
        for stored in scan.entries.into_iter().filter(|stored| logs.contains(&stored.entry.log)) {
            state.pending.entry(stored.entry.log).or_default().push(stored);
        }
        Ok(())
    }
}

impl JournalLink {
    /// Reads the pending entries of the log for which `is_needed` holds.
    pub(crate) fn read_entries(
        &self,
        mut is_needed: impl FnMut(&Entry) -> bool,
    ) -> Result<Vec<LoadedEntry>, DiskError> {
        let journal = &self.journal;
        journal.load()?;
        let previous = journal.state().dirty.get(&self.log).map(|(log, _)| Arc::clone(log));
        if let Some(previous) = previous {
            previous.discard_writes();
            // Linux reports an error to only one sync, so no checkpoint may sync these files later.
            previous.sync_for_journal();
            if previous.needs_replay() {
                journal.pin_logs_in_doubt()?;
            }
        }
        let pending = journal.state().pending.get(&self.log).cloned().unwrap_or_default();
        let mut open: Option<(FileName, Arc<dyn DiskFile>)> = None;
        let mut loaded = Vec::new();
        for stored in pending.into_iter().filter(|stored| is_needed(&stored.entry)) {
            let failed = |error| DiskError::during("read", &journal.path(stored.file))(error);
            let file = match open.take() {
                Some((name, file)) if name == stored.file => file,
                _ => journal.disk.open_to_read(&journal.path(stored.file)).map_err(failed)?,
            };
            let bytes = read_exact_at(&*file, stored.position as u64, stored.entry.bytes as usize);
            let batches = Some(bytes.map_err(failed)?).filter(|it| crc32c::crc32c(it) == stored.entry.crc);
            open = Some((stored.file, file));
            let StoredEntry { entry, was_synced, file, .. } = stored;
            loaded.push(LoadedEntry { entry, batches, was_synced, file: file.number });
        }
        Ok(loaded)
    }

    /// Whether the log has pending entries because a sync of this process has failed.
    pub(crate) fn follows_failed_sync(&self) -> bool {
        self.journal.state().in_doubt.contains(&self.log)
    }

    /// Notes that the recovery of the log has made all its entries obsolete.
    pub(crate) fn release(&self) {
        let mut state = self.journal.state();
        state.pending.remove(&self.log);
        state.in_doubt.remove(&self.log);
        state.dirty.remove(&self.log);
    }
}
