//! Restores the batches that the journal has for a log, as part of its recovery.
//!
//! When the scan of a segment reaches the first offset of an entry, the entry's batches are written
//! at that position. Nothing is truncated, so an interrupted replay can be repeated. Entries also
//! prove that all earlier offsets were durable: damage there is bit rot and not a torn tail.

use std::{collections::BTreeMap, ops::Range, path::Path, sync::Arc};

use common::{Mutant, Offset};
use record_batch::Batch;

use super::{
    deferred_syncs::DropMark,
    journal_flush::{JournalUse, store_incarnation},
    state::JobContext,
};
use crate::{error::DiskError, journal::JournalLink, open_files::OpenFiles, segment::Segment};

/// The entries of a log above its recovery point.
#[derive(Debug, Default)]
pub(super) struct Replay {
    pub(super) link: Option<JournalLink>,
    /// The incarnation of the log on disk.
    pub(super) incarnation: i64,
    /// The highest incarnation of any entry. It is higher if the log is an older copy.
    highest_incarnation: i64,
    /// By base offset.
    segments: BTreeMap<Offset, SegmentEntries>,
    /// The end of all entries, including those that may never have been synced.
    written_end: Offset,
    /// Whether the log's own files were not sufficient, so that recovery must sync them.
    pub(super) needs_sync: bool,
    /// The intact batches of the current segment that follow a gap. Its salvage includes them.
    pub(super) after_damage: Vec<BatchCopy>,
}

#[derive(Debug, Default)]
struct SegmentEntries {
    copies: Vec<BatchCopy>,
    durable_end: Offset,
}

/// The batches of consecutive entries.
#[derive(Debug)]
pub(super) struct BatchCopy {
    pub(super) offsets: Range<Offset>,
    pub(super) batches: Vec<u8>,
}

impl Replay {
    pub(super) fn new(link: Option<JournalLink>) -> Self {
        Self { link, ..Self::default() }
    }

    /// Reads the entries that end above `recovery_point`.
    pub(super) fn load(&mut self, recovery_point: Offset) -> Result<(), DiskError> {
        let Some(link) = &self.link else { return Ok(()) };
        let mut entries = link.read_entries(|entry| {
            self.highest_incarnation = self.highest_incarnation.max(entry.incarnation);
            (entry.incarnation == self.incarnation || Mutant::ReplayAcrossTruncation.is_active())
                && entry.offsets.end > recovery_point
        })?;
        entries.sort_by_key(|loaded| loaded.entry.offsets.start);
        // The file of a torn entry. The later entries of the same flush prove nothing.
        let mut torn = None;
        for loaded in entries {
            let (base, offsets) = (loaded.entry.segment, loaded.entry.offsets);
            self.written_end = self.written_end.max(offsets.end);
            if !loaded.was_synced && (loaded.batches.is_none() || torn == Some(loaded.file)) {
                torn = Some(loaded.file);
                continue;
            }
            let segment = self.segments.entry(base).or_default();
            segment.durable_end = segment.durable_end.max(offsets.end);
            let Some(batches) = loaded.batches else { continue };
            match segment.copies.last_mut() {
                Some(last) if last.offsets.end == offsets.start => {
                    last.offsets.end = offsets.end;
                    last.batches.extend(batches);
                }
                _ => segment.copies.push(BatchCopy { offsets, batches }),
            }
        }
        Ok(())
    }

    /// Returns the base offsets of the segments that have entries.
    pub(super) fn bases(&self) -> Vec<Offset> {
        self.segments.keys().copied().collect()
    }

    /// Returns the offset up to which the entries show that the log was durable.
    pub(super) fn durable_end(&self) -> Offset {
        self.segments.values().next_back().map_or(Offset(0), |segment| segment.durable_end)
    }

    /// Like [`durable_end`](Self::durable_end), for the entries of one segment.
    pub(super) fn durable_end_of(&self, base: Offset) -> Offset {
        self.segments.get(&base).map_or(base, |segment| segment.durable_end)
    }

    /// Returns the intact batches of a segment, in ascending order.
    pub(super) fn take_copies(&mut self, base: Offset) -> Vec<BatchCopy> {
        self.segments.get_mut(&base).map(|segment| std::mem::take(&mut segment.copies)).unwrap_or_default()
    }

    /// Whether damage to the journal may have cost a log that ends at `end` its last records.
    pub(super) fn may_lack_records(&self, end: Offset) -> bool {
        self.written_end > end
    }

    /// Begins a new incarnation if entries could contradict the batches that will follow `end`.
    /// All earlier batches must be durable in the log's own files.
    pub(super) fn finish(&mut self, files: &OpenFiles, dir: &Path, end: Offset) -> Result<(), DiskError> {
        if self.may_lack_records(end) || self.highest_incarnation > self.incarnation {
            let new = self.highest_incarnation.max(self.incarnation).saturating_add(1);
            store_incarnation(files, dir, self.incarnation, new)?;
            self.incarnation = new;
        }
        Ok(())
    }

    pub(super) fn into_use(self, context: &Arc<JobContext>) -> Option<JournalUse> {
        let link = self.link?;
        Some(JournalUse { link, incarnation: self.incarnation, _mark: DropMark(Arc::clone(context)) })
    }
}

impl BatchCopy {
    /// Writes the batches that follow those of `segment`. Returns the position after them, and
    /// whether the file had other bytes there.
    pub(super) fn write_after(&self, files: &OpenFiles, segment: &Segment) -> Result<(u64, bool), DiskError> {
        let batches = Batch::all(&self.batches).map_while(Result::ok);
        let known = batches.take_while(|batch| batch.header().base_offset < segment.end);
        let known_bytes: usize = known.map(|batch| batch.bytes().len()).sum();
        let new = self.batches.get(known_bytes..).unwrap_or_default();
        let (path, position) = (segment.log_path(), u64::from(segment.size));
        let mut found = vec![0; new.len()];
        let read = segment.open_log(files)?.read_at(&mut found, position);
        found.truncate(read.map_err(DiskError::during("read", &path))?);
        let differs = found != new;
        if differs {
            let written = files.disk().open_to_overwrite(&path).and_then(|file| file.write_at(new, position));
            written.map_err(DiskError::during("write", &path))?;
        }
        Ok((position + new.len() as u64, differs))
    }
}
