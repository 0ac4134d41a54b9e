//! Restores the batches that the journal has for a log, as part of its recovery.
//!
//! When the scan of a segment reaches the first offset of an entry, the entry's batches are written
//! at that position. Nothing is truncated, so an interrupted replay can be repeated. Entries also
//! prove that all earlier offsets were durable: damage there is bit rot and not a torn tail.

use std::{collections::BTreeMap, ops::Range};

use common::{Mutant, Offset};
use record_batch::Batch;

use super::{journal_flush::JournalUse, state::JobContext};
use crate::{
    derived::EpochLink, error::DiskError, journal::JournalLink, open_files::OpenFiles, segment::Segment,
};

/// The entries of a log above its recovery point.
#[derive(Debug, Default)]
pub(super) struct Replay {
    pub(super) link: Option<JournalLink>,
    /// The highest incarnation of any entry.
    pub(super) highest_incarnation: u32,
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
    pub(super) link: EpochLink,
    pub(super) batches: Vec<u8>,
}

impl Replay {
    pub(super) fn new(link: Option<JournalLink>) -> Self {
        Self { link, ..Self::default() }
    }

    /// Reads the entries that end above `recovery_point`. `incarnation` defaults to the latest.
    pub(super) fn load(&mut self, recovery_point: Offset, incarnation: Option<u32>) -> Result<(), DiskError> {
        let Some(link) = &self.link else { return Ok(()) };
        let mut entries = link.read_entries(|entry| {
            self.highest_incarnation = self.highest_incarnation.max(entry.incarnation);
            entry.offsets.end > recovery_point
        })?;
        let incarnation = incarnation.unwrap_or(self.highest_incarnation);
        entries
            .retain(|it| it.entry.incarnation == incarnation || Mutant::ReplayAcrossTruncation.is_active());
        entries.sort_by_key(|loaded| loaded.entry.offsets.start);
        // The file of a torn entry. The later entries of the same flush prove nothing.
        let mut torn = None;
        for loaded in entries {
            let base = loaded.entry.segment;
            let offsets = loaded.entry.offsets;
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
                _ => segment.copies.push(BatchCopy { offsets, link: loaded.entry.link, batches }),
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

    /// Whether the entries of a segment begin with this batch.
    pub(super) fn begins_with(&self, base: Offset, batch: &Batch<'_>) -> bool {
        let first = self.segments.get(&base).and_then(|segment| segment.copies.first());
        first.is_some_and(|copy| copy.batches.starts_with(batch.bytes()))
    }

    /// Returns the intact batches of a segment, in ascending order.
    pub(super) fn take_copies(&mut self, base: Offset) -> Vec<BatchCopy> {
        self.segments.get_mut(&base).map(|segment| std::mem::take(&mut segment.copies)).unwrap_or_default()
    }

    /// Returns the incarnation with which a log continues at `end`. It is a new one if entries
    /// could contradict the next batches.
    pub(super) fn next_incarnation(&self, current: u32, end: Offset) -> u32 {
        let is_outdated = self.written_end > end || self.highest_incarnation > current;
        self.highest_incarnation.max(current).saturating_add(is_outdated.into())
    }

    pub(super) fn into_use(self, context: &JobContext) -> Option<JournalUse> {
        let link = self.link?;
        Some(JournalUse { link, incarnation: context.checkpoint.current().incarnation })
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
        let path = segment.log_path();
        let position = u64::from(segment.size);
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
