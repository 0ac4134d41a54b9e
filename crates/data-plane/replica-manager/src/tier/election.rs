//! Makes a new leader's log resume after the records that were copied to object storage.
//!
//! Copied records are committed, so a new leader usually has the last ones. After an unclean
//! election, or with an empty disk, its log can end before them. New records would then get offsets
//! that the object store already contains. The log can also contain different records at these
//! offsets, which were never committed.

use commit_log::Log;
use common::TierPointer;

use super::range::TierRange;
use crate::partition::{Partition, state::DesiredState};

impl Partition {
    /// If the log lacks the most recently copied records, empties it so that it starts after them.
    /// They remain readable in object storage. Call this before the replica becomes the leader.
    pub(crate) fn continue_after_copied(&self, desired: &DesiredState, log: &mut Log) {
        let tier = TierRange::of(desired);
        let Some(pointer) = tier.pointer() else { return };
        if pointer.has_objects() && self.services.tier_reader().is_none() {
            tracing::error!(
                event = "tier.no_storage", partition = %self.name(),
                "this broker has no `remote.storage.url`: clients cannot read records in object \
                 storage, and records that are not yet copied stay on the local disk",
            );
        }
        if log.fence().is_some() || log.log_end() >= pointer.end && !is_replaced(log, &pointer) {
            return;
        }
        // The copies of a disabled tier are about to be deleted, and records of a later leader
        // epoch were never copied.
        let has_others = tier.is_disabled || log.latest_epoch() > Some(pointer.end_epoch);
        if pointer.has_objects() && has_others {
            return;
        }
        tracing::warn!(
            event = "tier.log_replaced", partition = %self.name(), log_end = %log.log_end(),
            copied_end = %pointer.end,
            "the new leader's log is missing records that are in object storage; the log now \
             starts after them",
        );
        if let Err(error) = log.reset(pointer.end) {
            // The log is now fenced and will be reopened later.
            tracing::error!(
                event = "partition.storage_failed", partition = %self.name(),
                "the log accepts no more records: {error}",
            );
        }
        self.clean_mark.update(log);
    }
}

/// Whether a later leader has replaced the last records of this log. The leader epochs in a log
/// never decrease, so the records at and after the last copied one were not committed.
fn is_replaced(log: &Log, pointer: &TierPointer) -> bool {
    let is_older = log.latest_epoch().is_some_and(|latest| latest < pointer.end_epoch);
    // Damaged records can be fetched from other replicas.
    pointer.has_objects() && log.log_start() < pointer.end && log.missing().is_empty() && is_older
}
