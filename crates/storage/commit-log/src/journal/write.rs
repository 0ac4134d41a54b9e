//! Writes the flushes of many logs as one group, with one write and one sync.
//!
//! A failed write or sync is never retried, and its file is never written again. The batches are
//! still in their logs, which can sync their own files instead.

use std::{io, sync::Arc};

use common::Mutant;

use super::{
    Entry, Journal, LogId,
    format::{FileName, GroupHeader, GroupNumber, group_bytes},
    state::{ActiveFile, SealedFile},
};
use crate::{FlushJob, FlushResult, disk::DiskFile, error::DiskError, log::UncachedBatches};

/// Collects flushes. A journal must have only one, which is used for all its groups.
#[derive(Debug)]
pub struct Group {
    pub(crate) journal: Arc<Journal>,
    pub(crate) jobs: Vec<(LogId, FlushJob)>,
    /// They get their checksums when the group is written.
    pub(crate) entries: Vec<Entry>,
    pub(crate) batches: Vec<u8>,
    pub(crate) uncached: Vec<UncachedBatches>,
    encoded: Vec<u8>,
    /// The bytes that the last group has left in its file.
    room: usize,
}

/// A group that is not synced yet.
#[derive(Debug)]
#[must_use = "sync it"]
pub struct WrittenGroup<'a> {
    journal: &'a Journal,
    name: FileName,
    file: Arc<dyn DiskFile>,
    bytes: usize,
    jobs: Vec<(LogId, FlushJob)>,
    next: GroupNumber,
}

impl Group {
    pub fn new(journal: Arc<Journal>) -> Self {
        Self {
            journal,
            jobs: Vec::new(),
            entries: Vec::new(),
            batches: Vec::new(),
            uncached: Vec::new(),
            encoded: Vec::new(),
            room: 0,
        }
    }

    /// Whether the group should be written before more flushes are added.
    pub fn is_full(&self) -> bool {
        let file_bytes = self.journal.options.file_bytes;
        let room = if self.room >= file_bytes / 2 { self.room } else { file_bytes };
        // The largest flush must still fit, with its entries.
        let needed = group_bytes(self.entries.len(), self.batches.len()) + file_bytes / 16;
        needed as u64 + self.journal.flush_bytes_max() >= room as u64
    }

    /// Writes the group, which is empty afterwards. Returns `None` if it was empty or the journal
    /// has no room. Then, and after an error, the flushes are canceled.
    pub fn write(&mut self) -> Result<Option<WrittenGroup<'_>>, DiskError> {
        let journal = &*self.journal;
        let jobs = std::mem::take(&mut self.jobs);
        let mut entries = std::mem::take(&mut self.entries);
        self.jobs.reserve(jobs.len());
        self.entries.reserve(entries.len());
        let read = self.uncached.drain(..).try_for_each(|it| it.read_into(&mut self.batches));
        read.inspect_err(|_| self.batches.clear())?;
        let mut rest = self.batches.as_slice();
        for entry in &mut entries {
            entry.crc = crc_fast::crc32_iscsi(rest.split_off(..entry.bytes as usize).unwrap_or_default());
        }
        let bytes =
            group_bytes(entries.len(), self.batches.len()).next_multiple_of(journal.options.block_bytes);
        let Some((place, number)) = journal.reserve(&jobs, bytes) else {
            self.batches.clear();
            return Ok(None);
        };
        let ActiveFile { name, file, used_bytes } = place;
        self.room = journal.options.file_bytes - used_bytes - bytes;
        GroupHeader { number, bytes, entries }.encode(name.salt, &self.batches, &mut self.encoded);
        self.batches.clear();
        let file = file
            .map_or_else(|| journal.disk.open_to_overwrite(&journal.path(name)), Ok)
            .and_then(|file| file.write_at(&self.encoded, used_bytes as u64).map(|()| file))
            .map_err(|error| journal.fail("write", name, jobs.len(), error))?;
        let next = GroupNumber { sequence: number.sequence + 1, ..number };
        Ok(Some(WrittenGroup { journal, name, file, bytes, jobs, next }))
    }
}

impl WrittenGroup<'_> {
    /// Syncs the group. Returns the results of its flushes, in the order in which they were added.
    /// After an error, the flushes are canceled.
    pub fn sync(self) -> Result<Vec<FlushResult>, DiskError> {
        let Self { journal, name, file, bytes, jobs, next } = self;
        // With the bug, each other group becomes durable only with its successor.
        if !(Mutant::AcknowledgeBeforeJournalSync.is_active() && next.sequence % 2 == 1) {
            file.sync().map_err(|error| journal.fail("sync", name, jobs.len(), error))?;
        }
        let mut state = journal.state();
        state.next_group = Some(next);
        if let Some(active) = &mut state.active {
            active.file = Some(file);
        }
        state.stats.groups += 1;
        state.stats.flushes += jobs.len() as u64;
        state.stats.written_bytes += bytes as u64;
        drop(state);
        Ok(jobs.into_iter().map(|(_, job)| job.into_result()).collect())
    }
}

impl Journal {
    /// Returns the place and the number of a group, and notes that its logs depend on the journal.
    fn reserve(&self, jobs: &[(LogId, FlushJob)], bytes: usize) -> Option<(ActiveFile, GroupNumber)> {
        jobs.first()?;
        let state = &mut *self.state();
        state.is_needed = true;
        let has_room = |active: &ActiveFile| active.used_bytes + bytes <= self.options.file_bytes;
        if !state.active.as_ref().is_some_and(has_room) && !state.is_closed {
            state.seal(SealedFile::Full);
            state.active = state.spare.pop_front().map(|name| ActiveFile { name, file: None, used_bytes: 0 });
        }
        let Some(active) = state.active.as_mut().filter(|active| has_room(active)) else {
            state.stats.refused_flushes += jobs.len() as u64;
            return None;
        };
        // The job of a dropped log must not displace the log that was opened in its place.
        for (log, job) in jobs.iter().filter(|(_, job)| !job.is_canceled()) {
            state.dirty.insert(*log, (Arc::clone(job.context()), state.round));
        }
        let place = ActiveFile { file: active.file.take(), ..*active };
        active.used_bytes += bytes;
        // Only a successful sync continues the run.
        let number = state.next_group.take().unwrap_or(GroupNumber { run: place.name.number, sequence: 0 });
        Some((place, number))
    }

    fn fail(&self, action: &'static str, name: FileName, flushes: usize, error: io::Error) -> DiskError {
        let mut state = self.state();
        state.seal(SealedFile::Failed);
        state.stats.refused_flushes += flushes as u64;
        DiskError::during(action, &self.path(name))(error)
    }
}
