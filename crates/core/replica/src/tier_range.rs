//! The rules that relate a partition's copied records to its local log.

use std::ops::Range;

use common::{LeaderEpoch, Offset, TierPointer};

/// A leader's knowledge of the start of its partition, beyond the metadata.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TierStart {
    /// The offset below which a client has asked to delete records. The controllers store it first.
    pub requested: Option<Offset>,
    pub search: TierSearch,
}

/// The progress of a leader's search for objects that recovered metadata does not list.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TierSearch {
    #[default]
    Pending,
    /// The search cannot succeed, because an object is lost.
    Lost,
    Done,
}

/// The records of a partition that were copied to object storage, and the topic's tiering settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TierRange {
    pub pointer: Option<TierPointer>,
    /// Whether new records are copied to object storage.
    pub copies: bool,
    /// Whether the copied records have to be deleted, because tiered storage was disabled.
    pub is_disabled: bool,
}

/// Whether a log that begins at `start` shows records that another one, at `other`, has deleted.
/// With objects, the pointer decides that, and each replica deletes its copies in its own time.
pub(crate) fn revives(pointer: Option<&TierPointer>, start: Offset, other: Offset) -> bool {
    start < other && pointer.is_none_or(|pointer| !pointer.has_objects() && pointer.start < other)
}

impl TierRange {
    /// Disables copying if this broker has no object storage.
    #[must_use]
    pub fn with_storage(self, has_storage: bool) -> Self {
        Self { copies: self.copies && has_storage, ..self }
    }

    /// The pointer, if there are copied records.
    pub fn copied(&self) -> Option<TierPointer> {
        self.pointer.filter(TierPointer::has_objects)
    }

    /// Whether the partition uses tiered storage, or has to delete copied records.
    pub fn is_used(&self) -> bool {
        self.copies || self.copied().is_some()
    }

    /// Returns the first offset that clients can read. `local` is the start of the local log.
    pub fn log_start(&self, local: Offset) -> Offset {
        match self.pointer {
            // With no gap between them, the two parts form one log.
            Some(pointer) if pointer.has_objects() && local <= pointer.end => pointer.start,
            Some(pointer) => pointer.start.max(local),
            None => local,
        }
    }

    /// Returns the offset at which the next copy begins. `local` is the start of the local log.
    pub fn copied_end(&self, local: Offset) -> Offset {
        self.copied().map_or_else(|| self.log_start(local), |pointer| pointer.end)
    }

    /// Whether a new leader's empty log would begin at `log_end`.
    pub fn restarts_at(&self, log_end: Offset) -> bool {
        match self.pointer {
            Some(pointer) => pointer.end == log_end && !(self.is_disabled && pointer.has_objects()),
            None => log_end == Offset(0),
        }
    }

    /// Whether the local log continues the copied records: it begins at their end, or contains the
    /// last of them. This can be false after an unclean election, or if the metadata was recovered
    /// from an old copy. In that case, nothing is copied or deleted, so that an operator can
    /// decide.
    pub fn is_continued_by(
        &self,
        log: &Range<Offset>,
        epoch_at: impl Fn(Offset) -> Option<LeaderEpoch>,
    ) -> bool {
        let Some(pointer) = self.copied() else { return true };
        let has_last = log.start < pointer.end && pointer.end <= log.end;
        log.start == pointer.end || has_last && epoch_at(Offset(pointer.end.0 - 1)) == Some(pointer.end_epoch)
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    const EPOCH: LeaderEpoch = LeaderEpoch(4);

    fn tier(start: i64, end: i64) -> TierRange {
        let pointer = TierPointer {
            manifest: Uuid::from_u128(1),
            manifest_epoch: EPOCH,
            start: Offset(start),
            end: Offset(end),
            end_epoch: EPOCH,
        };
        TierRange { pointer: Some(pointer), copies: true, is_disabled: false }
    }

    fn empty(start: i64) -> TierRange {
        TierRange { pointer: Some(TierPointer::empty(Offset(start))), ..tier(0, 1) }
    }

    const NONE: TierRange = TierRange { pointer: None, copies: true, is_disabled: false };

    #[test]
    fn the_log_begins_with_the_copied_records() {
        let start = |tier: TierRange, local| tier.log_start(Offset(local)).0;
        assert_eq!([start(NONE, 7), start(tier(3, 50), 20), start(tier(3, 50), 50)], [7, 3, 3]);
        // Deleted records stay deleted, also on a disk that still has them.
        assert_eq!([start(tier(30, 50), 20), start(empty(30), 20), start(empty(30), 40)], [30, 30, 40]);
        // Clients do not read across a gap.
        assert_eq!(start(tier(3, 50), 51), 51);
    }

    #[test]
    fn a_log_with_other_records_does_not_continue_the_copies() {
        let continues = |tier: TierRange, start, epoch| {
            tier.is_continued_by(&(Offset(start)..Offset(100)), |_| Some(LeaderEpoch(epoch)))
        };
        assert!(continues(tier(3, 50), 7, 4));
        assert!(!continues(tier(3, 50), 7, 5));
        assert!(!continues(tier(3, 101), 7, 4));
        assert!(!continues(tier(3, 50), 60, 4));
        assert!(continues(tier(3, 50), 50, 5), "all copied records were deleted here");
    }
}
