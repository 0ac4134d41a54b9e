//! The first offset of each leader epoch (KIP-101, KIP-279). Followers truncate to these offsets.

use common::{LeaderEpoch, Offset};
use record_batch::binary::Reader;

use super::{put_count, read_all};

/// The end of a leader epoch, as OffsetForLeaderEpoch returns it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEnd {
    /// The highest epoch in the log that is not above the requested one.
    pub epoch: LeaderEpoch,
    /// The offset after the last record of this epoch.
    pub end: Offset,
}

/// The leader epoch before a segment or a journal entry, in its stored form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EpochLink(pub(crate) u32);

impl EpochLink {
    pub(crate) const UNKNOWN: Self = Self(0);

    /// Returns the link to a log whose last batch has this epoch.
    pub(crate) fn after(latest: Option<LeaderEpoch>) -> Self {
        Self(latest.and_then(|epoch| u32::try_from(epoch.0).ok()).map_or(1, |epoch| epoch + 2))
    }
}

/// A log's leader epochs and their first offsets. Both are strictly increasing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Epochs {
    entries: Vec<(LeaderEpoch, Offset)>,
}

impl Epochs {
    /// Returns the epoch that recovery assumes for the next batch, at `offset`, if it has no frame.
    /// A new log thus needs no `.frames` file for its first batches.
    pub(crate) fn predict(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.latest().or_else(|| (offset == Offset(0)).then_some(LeaderEpoch(0)))
    }

    /// Adds an epoch that begins at `start`, unless the log already has this or a later epoch.
    /// Negative epochs are ignored.
    pub(crate) fn assign(&mut self, epoch: LeaderEpoch, start: Offset) {
        if epoch.0 < 0 || self.latest().is_some_and(|latest| latest >= epoch) {
            return;
        }
        // Remove epochs without records.
        self.entries.retain(|(_, first)| *first < start);
        self.entries.reserve_exact(usize::from(self.entries.is_empty()));
        self.entries.push((epoch, start));
    }

    pub(crate) fn latest(&self) -> Option<LeaderEpoch> {
        self.entries.last().map(|(epoch, _)| *epoch)
    }

    /// Returns the leader epoch of the record at `offset`.
    pub(crate) fn at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let until = self.entries.partition_point(|(_, first)| *first <= offset);
        self.entries.get(until.checked_sub(1)?).map(|(epoch, _)| *epoch)
    }

    /// Returns the end of `epoch` in a log that ends at `log_end`. Returns `None` if the epoch is
    /// newer than the log, or older than its first record.
    pub(crate) fn end_of(&self, epoch: LeaderEpoch, log_end: Offset) -> Option<EpochEnd> {
        if self.latest()? < epoch {
            return None;
        }
        let until = self.entries.partition_point(|(known, _)| *known <= epoch);
        let (epoch, _) = self.entries.get(until.checked_sub(1)?)?;
        let end = self.entries.get(until).map_or(log_end, |(_, first)| *first);
        Some(EpochEnd { epoch: *epoch, end })
    }

    pub(crate) fn entries(&self) -> &[(LeaderEpoch, Offset)] {
        &self.entries
    }

    /// Removes epochs that ended before `start`. The epoch at `start` now begins there.
    pub(crate) fn advance_start(&mut self, start: Offset) {
        let removed = self.entries.partition_point(|(_, first)| *first <= start).saturating_sub(1);
        self.entries.drain(..removed);
        if let Some((_, first)) = self.entries.first_mut() {
            *first = (*first).max(start);
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.entries.len());
        for (epoch, start) in &self.entries {
            out.extend_from_slice(&epoch.0.to_be_bytes());
            out.extend_from_slice(&start.0.to_be_bytes());
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let entries = read_all(reader, |reader| Some((LeaderEpoch(reader.i32()?), Offset(reader.i64()?))))?;
        entries.is_sorted_by(|a, b| a.0 < b.0 && a.1 < b.1).then_some(Self { entries })
    }
}
