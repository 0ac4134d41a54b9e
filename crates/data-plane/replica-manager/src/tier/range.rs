//! The rules that relate a partition's copied records to its local log.

use std::ops::Range;

use common::{LeaderEpoch, Offset, TierPointer};

use crate::{partition::state::DesiredState, serve::offsets::OffsetLookup};

/// The records of a partition that were copied to object storage, and the topic's tiering settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TierRange {
    pointer: Option<TierPointer>,
    /// Whether new records are copied to object storage.
    pub(super) copies: bool,
    /// Whether the copied records have to be deleted, because tiered storage was disabled.
    pub(super) is_disabled: bool,
}

impl TierRange {
    /// Returns the range according to the cluster metadata.
    pub(crate) fn of(desired: &DesiredState) -> Self {
        let config = &desired.config;
        let is_frozen = config.remote_log_copy_disable || config.read_only;
        Self {
            pointer: desired.metadata.partition.tier.as_deref().copied(),
            // The topic can inherit `cleanup.policy=compact` from the cluster default.
            copies: config.remote_storage_enable && !config.cleanup_policy.compact && !is_frozen,
            is_disabled: config.deletes_tier(),
        }
    }

    /// Disables copying if this broker has no object storage.
    #[must_use]
    pub(crate) fn with_storage(self, has_storage: bool) -> Self {
        Self { copies: self.copies && has_storage, ..self }
    }

    /// The pointer in the cluster metadata.
    pub(super) fn pointer(&self) -> Option<TierPointer> {
        self.pointer
    }

    /// Replaces the pointer with a newer one.
    pub(super) fn set_pointer(&mut self, pointer: TierPointer) {
        self.pointer = Some(pointer);
    }

    /// The pointer, if there are copied records.
    pub(crate) fn copied(&self) -> Option<TierPointer> {
        self.pointer.filter(TierPointer::has_objects)
    }

    /// Whether the partition uses tiered storage, or has to delete copied records.
    pub(crate) fn is_used(&self) -> bool {
        self.copies || self.copied().is_some()
    }

    /// Returns the first offset that clients can read. `local` is the start of the local log.
    pub(crate) fn log_start(&self, local: Offset) -> Offset {
        match self.pointer {
            // With no gap between them, the two parts form one log.
            Some(pointer) if pointer.has_objects() && local <= pointer.end => pointer.start,
            Some(pointer) => pointer.start.max(local),
            None => local,
        }
    }

    /// Looks up the last copied record.
    pub(crate) fn last_copied(&self) -> OffsetLookup {
        self.copied().map_or(OffsetLookup::NONE, |pointer| {
            OffsetLookup::Known(Offset(pointer.end.0 - 1), Some(pointer.end_epoch))
        })
    }

    /// Looks up the first record that is not copied yet.
    pub(crate) fn first_not_copied(&self, local: Offset) -> OffsetLookup {
        if !self.copies {
            return OffsetLookup::NONE;
        }
        OffsetLookup::Known(self.copied_end(local), None)
    }

    /// Returns the offset at which the next copy begins. `local` is the start of the local log.
    pub(super) fn copied_end(&self, local: Offset) -> Offset {
        self.copied().map_or_else(|| self.log_start(local), |pointer| pointer.end)
    }

    /// Whether a new leader's empty log would begin at `log_end`; see
    /// [`election`](crate::tier::election).
    pub(crate) fn restarts_at(&self, log_end: Offset) -> bool {
        match self.pointer {
            Some(pointer) => pointer.end == log_end && !(self.is_disabled && pointer.has_objects()),
            None => log_end == Offset(0),
        }
    }

    /// Whether the local log continues the copied records: it begins at their end, or contains the
    /// last of them. This can be false after an unclean election, or if the metadata was recovered
    /// from an old copy. In that case, nothing is copied or deleted, so that an operator can
    /// decide.
    pub(super) fn is_continued_by(
        &self,
        log: &Range<Offset>,
        epoch_at: impl Fn(Offset) -> Option<LeaderEpoch>,
    ) -> bool {
        let Some(pointer) = self.copied() else { return true };
        let has_last = log.start < pointer.end && pointer.end <= log.end;
        log.start == pointer.end || has_last && epoch_at(Offset(pointer.end.0 - 1)) == Some(pointer.end_epoch)
    }

    /// Returns the offset below which local retention may delete records, at most `high_watermark`.
    /// Only records that have been copied, or that clients can no longer read, qualify. If copying
    /// has stopped, the remaining records qualify too, but only after the copied ones are gone.
    pub(crate) fn deletable_end(
        &self,
        log: &Range<Offset>,
        high_watermark: Offset,
        epoch_at: impl Fn(Offset) -> Option<LeaderEpoch>,
    ) -> Offset {
        match self.copied() {
            Some(pointer) if self.is_continued_by(log, epoch_at) => pointer.end.min(high_watermark),
            Some(_) => log.start,
            None if self.copies => self.log_start(log.start).min(high_watermark),
            None => high_watermark,
        }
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

    /// The offset below which a log from `start` to 100 can be deleted.
    fn deletable(tier: TierRange, start: i64, epoch: i32) -> i64 {
        tier.deletable_end(&(Offset(start)..Offset(100)), Offset(90), |_| Some(LeaderEpoch(epoch))).0
    }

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
    fn only_copied_records_are_deleted() {
        assert_eq!(
            [deletable(NONE, 7, 4), deletable(empty(3), 7, 4), deletable(tier(3, 50), 7, 4)],
            [7, 7, 50]
        );
        assert_eq!(deletable(tier(3, 95), 7, 4), 90, "the high watermark limits it");
        assert_eq!(deletable(empty(30), 7, 4), 30, "the others were deleted for clients");
    }

    #[test]
    fn nothing_is_deleted_if_the_log_has_other_records() {
        assert_eq!(deletable(tier(3, 50), 7, 5), 7);
        assert_eq!(deletable(tier(3, 101), 7, 4), 7);
        assert_eq!(deletable(tier(3, 50), 60, 4), 60);
        assert_eq!(deletable(tier(3, 50), 50, 5), 50, "all copied records were deleted here");
    }

    #[test]
    fn without_copies_the_limits_of_the_topic_apply() {
        let frozen = |tier: TierRange| tier.with_storage(false);
        assert_eq!([deletable(frozen(NONE), 7, 4), deletable(frozen(empty(3)), 7, 4)], [90, 90]);
        assert_eq!(deletable(frozen(tier(3, 50)), 7, 4), 50, "the copied records are older");
    }
}
