//! Decides whether the files of a log belong together. The functions are pure, and no crash can
//! make one of them report anything.
//!
//! **Below the recovery point**, the checkpoint lists the segments, each with the checksum of all
//! its batch headers. A file without an entry is set aside. An entry without a file, and bit rot
//! under a matching index, are missing offsets. Any other difference is an inconsistency.
//!
//! **Above it**, the leader epochs are the evidence. Two logs with the same epoch at an offset are
//! equal up to there. A batch that continues the epoch therefore belongs to the batches before it.
//! Any other batch needs a frame, whose checksum covers the earlier headers of its segment, or an
//! entry of the journal. Segments and entries name the epoch that precedes them.
//!
//! Files that are all equally old are consistent. Only another replica can show their age.

use std::collections::BTreeMap;

use common::{LeaderEpoch, Offset};
use record_batch::BatchHeader;

use super::open::Sizes;
use crate::{
    checkpoint::{Checkpoint, State},
    derived::EpochLink,
    segment::{Segment, file_name},
};

/// The reason why files may be from different times. An offset is the base of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Inconsistency {
    #[error("the file `{0}` is missing or damaged")]
    Lost(&'static str),
    #[error("`{}` is not the segment that `checkpoint` lists", file_name(*.0, "log"))]
    NotAsListed(Offset),
    #[error("`{}` has batches after the end that `checkpoint` records", file_name(*.0, "log"))]
    AfterCleanEnd(Offset),
    #[error("`{}` was compacted after `checkpoint` was written", file_name(*.0, "log"))]
    CompactedLater(Offset),
    #[error("`{}` overlaps the next segment", file_name(*.0, "log"))]
    Overlap(Offset),
    #[error("batches of `{}` may not belong to those before them", file_name(*.0, "log"))]
    OtherHistory(Offset),
    #[error("the journal shows a truncation after `checkpoint` was written")]
    TruncatedLater,
    #[error("some files belong to another log than `partition.metadata`")]
    OtherLog,
}

/// The result of [`compare_listing`].
#[derive(Debug, Default)]
pub(super) struct ListingVerdict {
    /// Segments that are not part of the log.
    pub(super) unlisted: Vec<Offset>,
    pub(super) inconsistency: Option<Inconsistency>,
}

/// Compares the names and sizes of the segment files with the checkpoint.
pub(super) fn compare_listing(checkpoint: &Checkpoint, files: &BTreeMap<Offset, Sizes>) -> ListingVerdict {
    let mut verdict = ListingVerdict::default();
    let Some(segments) = &checkpoint.segments else { return verdict };
    let point = checkpoint.recovery_point;
    let is_clean = checkpoint.state == State::Clean;
    // If the last segment of a closed log has grown, the checkpoint may be the older file.
    let mut is_continued = false;
    for (&base, sizes) in files {
        let listed = checkpoint.listed(base);
        let is_longer = sizes.log.unwrap_or(0) > listed.map_or(0, |it| it.size.into());
        let mut found = None;
        if base < point && listed.is_none() {
            verdict.unlisted.push(base);
        } else if base < point && listed.as_ref() != segments.last() {
            found = is_longer.then_some(Inconsistency::NotAsListed(base));
        } else if is_clean {
            is_continued |= base < point && is_longer;
            let is_extra = base > point || (base == point && (is_longer || sizes.has_frames));
            verdict.unlisted.extend((is_extra && !is_continued).then_some(base));
            found = is_longer.then_some(Inconsistency::AfterCleanEnd(base));
        }
        verdict.inconsistency = verdict.inconsistency.or(found);
    }
    verdict
}

/// Whether `segment`, which ends at or below the recovery point, has the listed batches.
pub(super) fn is_as_listed(checkpoint: &Checkpoint, segment: &Segment) -> bool {
    checkpoint.listed(segment.base).is_none_or(|listed| listed == segment.listing())
}

/// Judges the valid frames of a segment. `next` is the base offset of the next one.
pub(super) fn judge_frames(
    checkpoint: &Checkpoint,
    described: &Segment,
    next: Option<Offset>,
) -> Option<Inconsistency> {
    if described.is_empty() || described.end <= checkpoint.recovery_point {
        return None;
    }
    if next.is_some_and(|next| described.end > next) {
        return Some(Inconsistency::Overlap(described.base));
    }
    // Compaction stays below the recovery point. Only its frames count their own batch as durable.
    (described.synced == described.size && checkpoint.state != State::Truncating)
        .then_some(Inconsistency::CompactedLater(described.base))
}

/// Judges the first frame of a segment, or an entry of the journal. `latest` is the epoch of the
/// batches that recovery has found before it.
pub(super) fn judge_link(
    link: EpochLink,
    latest: Option<LeaderEpoch>,
    base: Offset,
) -> Option<Inconsistency> {
    (link != EpochLink::UNKNOWN && latest.is_some() && link != EpochLink::after(latest))
        .then_some(Inconsistency::OtherHistory(base))
}

/// Judges a batch after lost offsets that no frame connects with the batches before them.
pub(super) fn judge_after_loss(
    header: &BatchHeader,
    latest: Option<LeaderEpoch>,
    base: Offset,
) -> Option<Inconsistency> {
    judge_link(EpochLink::after(Some(header.leader_epoch)), latest, base)
}

/// Judges the end of the recovered log. If its last batches are lost, only frames or the journal
/// show that they existed. After a truncation, these may describe other batches than the segment.
pub(super) fn judge_end(checkpoint: &Checkpoint, end: Offset, base: Offset) -> Option<Inconsistency> {
    let is_lost = checkpoint.missing.last().is_some_and(|missing| missing.end >= end);
    (is_lost && end > checkpoint.recovery_point && checkpoint.incarnation > 0)
        .then_some(Inconsistency::OtherHistory(base))
}

/// Whether compaction has changed a batch. Only its frame shows whether that was here or on the
/// leader.
pub(super) fn is_compacted(header: &BatchHeader) -> bool {
    header.attributes.has_delete_horizon()
        || i64::from(header.record_count) < header.next_offset() - header.base_offset
}
