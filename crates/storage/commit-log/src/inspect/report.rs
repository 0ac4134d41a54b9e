//! The results of an inspection. `dmq log -o json` prints them in their JSON form.

use std::{fmt, ops::Range, path::PathBuf};

use common::{LeaderEpoch, Offset};
use serde::Serialize;

use crate::{AbortedTransaction, ProducerState};

/// The content of a log directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Inspection {
    pub dir: PathBuf,
    /// The file `checkpoint`.
    pub checkpoint: CheckpointReport,
    /// The segments on disk, sorted by base offset.
    pub segments: Vec<SegmentReport>,
    /// Files that are neither batches nor indexes.
    pub other_files: Vec<OtherFile>,
    /// A preview of recovery at the next startup.
    pub recovery: RecoveryPreview,
    /// The derived state after the next startup.
    pub knowledge: DerivedStateReport,
}

/// The content of the file `checkpoint`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckpointReport {
    pub state: CheckpointState,
    pub log_start: Offset,
    /// The offset where recovery starts. All batches and indexes below it were durable.
    pub recovery_point: Offset,
    /// Offsets that were lost to damage and not repaired yet.
    pub missing: Vec<Range<Offset>>,
}

/// The state of a log according to its checkpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum CheckpointState {
    /// The log has no checkpoint.
    #[default]
    Missing,
    Damaged,
    /// The log is in use, or was not cleanly shut down.
    Open,
    /// The log was shut down cleanly.
    Clean,
    /// The log was being emptied. All segments are obsolete.
    Emptying,
}

/// A segment on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SegmentReport {
    /// First offset that the segment may contain. It is part of the file names.
    pub base_offset: Offset,
    /// Offset after the last batch in the index.
    pub end_offset: Offset,
    /// Size of the `.log` file.
    pub log_bytes: u64,
    /// Size of the `.frames` file.
    pub index_bytes: u64,
    pub index: IndexState,
    pub indexed_batches: u32,
    /// Total size of the indexed batches.
    pub indexed_bytes: u32,
    /// The durable size of the `.log` file, as recorded in the last valid index entry.
    pub durable_bytes: u32,
    /// Maximum timestamp in the index, in ms; -1 without records.
    pub max_timestamp_ms: i64,
}

/// The state of a segment's index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum IndexState {
    /// The index contains all batches.
    Good,
    /// The last batches are not in the index. This is normal while a log is in use and after a
    /// crash.
    Behind,
    /// An entry is damaged or does not match the `.log` file.
    Damaged,
    /// The index is missing although there are batches.
    Missing,
}

/// A file that is neither batches nor an index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OtherFile {
    pub name: String,
    pub bytes: u64,
    pub purpose: &'static str,
}

/// The result of opening the log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryPreview {
    /// The log was cleanly shut down, so no batches would be read.
    pub clean: bool,
    /// Offset of the first record.
    pub log_start: Offset,
    /// Offset of the next record.
    pub log_end: Offset,
    /// Size of the batches that would be read and validated.
    pub scanned_bytes: u64,
    /// Size of the torn tail that would be truncated. It was never durable.
    pub cut_bytes: u64,
    /// Size of the batches that would be restored from the journal.
    pub replayed_bytes: u64,
    /// Segments whose index would be rebuilt.
    pub indexes_rebuilt: Vec<Offset>,
    /// Damage to durable records.
    pub damage: Vec<Finding>,
    /// The reason why the files may be from different times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inconsistency: Option<String>,
}

/// The state derived from the batches.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DerivedStateReport {
    /// All leader epochs with their first offsets, in ascending order.
    pub leader_epochs: Vec<EpochStart>,
    /// The state of idempotent producers, sorted by id.
    pub producers: Vec<ProducerState>,
    /// Aborted transactions, sorted by the offset of their marker.
    pub aborted_transactions: Vec<AbortedTransaction>,
}

/// The start of a leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EpochStart {
    pub epoch: LeaderEpoch,
    /// The offset of its first record.
    pub start_offset: Offset,
}

/// The result of a full verification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Verification {
    pub dir: PathBuf,
    /// No durable data is damaged.
    pub sound: bool,
    /// Offset of the first record.
    pub log_start: Offset,
    /// Offset after the last record.
    pub log_end: Offset,
    /// The segments as they would be after the next startup.
    pub segments: Vec<CheckedSegment>,
    /// All differences from a cleanly closed log. Not all of them indicate damage.
    pub findings: Vec<Finding>,
    /// Number of findings omitted because there were too many.
    pub findings_left_out: u64,
}

/// A segment after all its bytes were read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckedSegment {
    /// First offset that the segment may contain.
    pub base_offset: Offset,
    /// Offset after the last batch.
    pub end_offset: Offset,
    /// Size of the valid batches.
    pub good_bytes: u64,
    /// Number of valid batches.
    pub batches: u64,
    /// Number of records according to the headers.
    pub records: u64,
}

/// A difference from a cleanly closed log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    pub kind: FindingKind,
    /// Whether durable data is damaged.
    pub damage: bool,
    pub file: String,
    /// The affected offsets, if they are known. The end is excluded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offsets: Option<Range<Offset>>,
    pub detail: String,
}

/// The types of findings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum FindingKind {
    /// Batches are damaged. Their offsets must be fetched from another replica.
    Batches,
    /// Batches that an earlier startup found damaged and that have not been repaired yet.
    Missing,
    /// An index is damaged. It can be rebuilt from the batches.
    Index,
    /// The checkpoint is missing or damaged.
    Checkpoint,
    /// The files may be from different times. The whole log must be copied from another replica.
    Inconsistent,
    /// A snapshot is damaged. A truncation that needs it reads batches instead.
    Snapshot,
    /// The log cannot be opened.
    Unopenable,
    /// Not damage: a torn tail after a crash, which was never durable. The next start truncates it.
    TornTail,
    /// Not damage: batches that only the journal has. The next start restores them.
    Journaled,
    /// Not damage: the log is in use, or was not cleanly shut down.
    NotClosed,
    /// Not damage: a write or sync failed. Some data on disk may not be durable.
    Fenced,
    /// Not damage: a file that remains after damage or a crash.
    Leftover,
}

impl FindingKind {
    /// Whether the finding is damage to durable data.
    pub fn is_damage(self) -> bool {
        match self {
            Self::Batches
            | Self::Missing
            | Self::Index
            | Self::Checkpoint
            | Self::Inconsistent
            | Self::Snapshot
            | Self::Unopenable => true,
            Self::TornTail | Self::Journaled | Self::NotClosed | Self::Fenced | Self::Leftover => false,
        }
    }
}

impl Finding {
    pub(super) fn new(kind: FindingKind, file: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { kind, damage: kind.is_damage(), file: file.into(), offsets: None, detail: detail.into() }
    }

    pub(super) fn at(self, offsets: Range<Offset>) -> Self {
        Self { offsets: Some(offsets), ..self }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: ", if self.damage { "damage" } else { "note" }, self.file)?;
        if let Some(offsets) = &self.offsets {
            write!(f, "offsets {} to {}: ", offsets.start, offsets.end)?;
        }
        f.write_str(&self.detail)
    }
}
