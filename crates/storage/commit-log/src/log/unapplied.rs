//! Handles batches that were lost before they were applied to the derived state.
//!
//! This happens if recovery finds bit rot after the recovery point. The derived state then lacks
//! the producers, epochs and transactions of these batches, and a retried batch might be appended
//! twice. Once the missing offsets have been filled from another replica, the derived state is
//! recomputed.
//!
//! **Crash safety.** The checkpoint contains the state before the first lost batch. It is
//! made durable before the recovery point moves past the loss, and is removed once a checkpoint
//! contains the corrected state.

use std::ops::Range;

use common::Offset;
use record_batch::binary::Reader;

use super::{Log, compaction::forget_transactions_without_marker};
use crate::{
    checkpoint::{decode_derived, encode_derived},
    derived::DerivedState,
    error::LogError,
};

/// The derived state before the first lost batch that was never applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UnappliedLoss {
    /// The offset of this state.
    pub(crate) from: Offset,
    pub(crate) derived: DerivedState,
}

impl UnappliedLoss {
    /// Whether any of the missing ranges lies after this state's offset.
    pub(super) fn affects(&self, missing: &[Range<Offset>]) -> bool {
        missing.iter().any(|missing| missing.end > self.from)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        [&self.from.0.to_be_bytes()[..], &encode_derived(&self.derived)].concat()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let from = Offset(reader.i64()?);
        let derived = decode_derived(reader.take_slice(reader.len())?)?;
        Some(Self { from, derived })
    }
}

impl Log {
    /// Whether some missing batches were never applied to the derived state. Until they are filled,
    /// the sequence numbers of their producers are unknown: a retried batch may be appended twice,
    /// and a new one may be rejected.
    pub fn has_unapplied_loss(&self) -> bool {
        self.unapplied.as_ref().is_some_and(|unapplied| unapplied.affects(&self.missing))
    }

    /// Whether another replica may restore batches that were never applied. Until then, it is
    /// unknown which transactions ended after the lost batches: if an abort marker was lost, the
    /// producer's next commit would make the aborted records readable.
    pub fn awaits_restore(&self) -> bool {
        !self.loss_accepted && self.has_unapplied_loss()
    }

    /// Records that no other replica can restore the lost batches. Consumers can read the remaining
    /// ones. Transactions whose marker was lost stay open until an operator aborts them.
    pub fn accept_loss(&mut self) {
        self.loss_accepted = true;
    }

    /// Applies all batches between `from` and `end` to the derived state at `from`.
    pub(super) fn derived_since(
        &self,
        from: Offset,
        mut derived: DerivedState,
        end: Offset,
    ) -> Result<DerivedState, LogError> {
        for segment in self.segments.iter().filter(|segment| segment.end > from && segment.base < end) {
            self.replay(segment, from..end, &mut derived)?;
        }
        derived.advance_start(self.log_start().min(end));
        if self.compaction.was_ever_compacted {
            forget_transactions_without_marker(&self.files, &self.segments, &self.missing, &mut derived)?;
        }
        Ok(derived)
    }

    /// Recomputes the derived state if all unapplied batches have been filled. `missing` contains
    /// the ranges that are still missing.
    pub(super) fn reapply_after_fill(&mut self, missing: &[Range<Offset>]) -> Result<(), LogError> {
        let complete = self.unapplied.as_deref().filter(|unapplied| !unapplied.affects(missing));
        let Some(UnappliedLoss { from, derived }) = complete.cloned() else { return Ok(()) };
        self.derived = self.derived_since(from, derived, self.log_end())?;
        // Later snapshots are based on the incomplete state.
        let outdated_snapshots = self.snapshots.retain(|base| base <= from);
        self.flush()?;
        self.fence_on_error(|| self.remove_snapshots(&outdated_snapshots))?;
        self.write_recovery_point()
    }

    /// Forgets the loss when it is repaired and stored, or when the missing offsets were deleted.
    pub(super) fn forget_unapplied(&mut self) {
        if self.unapplied.take_if(|unapplied| !unapplied.affects(&self.missing)).is_some() {
            self.queue_change(|context| context.checkpoint.write(|next| next.unapplied = None));
        }
    }
}
