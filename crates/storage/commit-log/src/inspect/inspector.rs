//! Lists the content of a log directory.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use common::Offset;

use super::report::{
    CheckpointReport, CheckpointState, DerivedStateReport, EpochStart, Finding, FindingKind, IndexState,
    Inspection, OtherFile, RecoveryPreview, SegmentReport,
};
use crate::{
    Log, LogError, OPEN_FILES_DEFAULT, OpenFiles, RecoveryReport,
    checkpoint::{CHECKPOINT_NAME, CheckpointFile, State},
    disk::{Disk, FileEntry, Overlay, ReadOnlyDisk},
    error::{Damage, DiskError, IndexError},
    journal::JournalLink,
    log::{MARK_SUFFIX, OLD_SUFFIX, is_small_file},
    segment::{Segment, file_name, parse_file_name},
};

/// Examines one log directory. See the [module](super).
#[derive(Debug)]
pub struct Inspector {
    pub(super) dir: PathBuf,
    /// Read-only access to the original files.
    pub(super) files: OpenFiles,
    disk: Arc<dyn Disk>,
    journal: Option<JournalLink>,
}

/// Sizes of the files of a segment.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sizes {
    pub(super) log: Option<u64>,
    pub(super) frames: u64,
}

/// The files of a log directory, grouped by purpose.
#[derive(Debug, Default)]
pub(super) struct Listing {
    pub(super) segments: BTreeMap<Offset, Sizes>,
    pub(super) others: Vec<OtherFile>,
    pub(super) has_checkpoint: bool,
    /// An empty file is the checkpoint of a new log.
    pub(super) has_empty_checkpoint: bool,
}

impl Inspector {
    /// Creates an inspector for a local directory. It needs only read permissions.
    pub fn new(dir: &Path) -> Self {
        Self::on(Arc::new(ReadOnlyDisk), dir)
    }

    /// Creates an inspector for a directory on `disk`, which is only read.
    pub fn on(disk: Arc<dyn Disk>, dir: &Path) -> Self {
        let files = OpenFiles::new(Arc::clone(&disk), OPEN_FILES_DEFAULT);
        Self { dir: dir.to_owned(), files, disk, journal: None }
    }

    /// Includes the log's entries in the journal of its data directory. Without them, a log can
    /// lack durable records after a power failure.
    #[must_use]
    pub fn with_journal(self, journal: Option<JournalLink>) -> Self {
        Self { journal, ..self }
    }

    /// Describes the directory's contents and what the next startup would find.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be read, or the log cannot be opened.
    pub fn inspect(&self) -> Result<Inspection, LogError> {
        let listing = self.list()?;
        let checkpoint = self.checkpoint(&listing)?;
        let mut segments = Vec::new();
        for (base, sizes) in &listing.segments {
            segments.push(self.segment(*base, *sizes)?);
        }
        let (log, recovered) = self.open()?;
        Ok(Inspection {
            dir: self.dir.clone(),
            checkpoint,
            segments,
            other_files: listing.others,
            recovery: RecoveryPreview::of(&log, &recovered),
            knowledge: DerivedStateReport::of(&log),
        })
    }

    /// Opens the log as the next startup would. All changes are temporary.
    pub(super) fn open(&self) -> Result<(Log, RecoveryReport), LogError> {
        let overlay = Overlay::new(Arc::clone(&self.disk));
        let files = Arc::new(OpenFiles::new(Arc::new(overlay), OPEN_FILES_DEFAULT));
        Log::preview(&self.dir, files, self.journal.clone())
    }

    /// If a crash interrupted a segment swap, returns an inspector for the directory as it will be
    /// once the swap completes.
    pub(super) fn after_swap(&self) -> Result<Self, LogError> {
        let overlay: Arc<dyn Disk> = Arc::new(Overlay::new(Arc::clone(&self.disk)));
        if let Some(swap) = CheckpointFile::read(&self.files, &self.dir)?.and_then(|it| it.swap) {
            swap.finish(&OpenFiles::new(Arc::clone(&overlay), OPEN_FILES_DEFAULT), &self.dir)?;
        }
        Ok(Self::on(overlay, &self.dir))
    }

    pub(super) fn list(&self) -> Result<Listing, LogError> {
        let entries = self.disk.list(&self.dir).map_err(DiskError::during("list", &self.dir))?;
        let mut listing = Listing::default();
        for FileEntry { name, size } in entries {
            match parse_file_name(&name) {
                Some((base, "log")) => listing.segments.entry(base).or_default().log = Some(size),
                Some((base, "frames")) => listing.segments.entry(base).or_default().frames = size,
                _ if name == CHECKPOINT_NAME && size == 0 => listing.has_empty_checkpoint = true,
                _ if name == CHECKPOINT_NAME => listing.has_checkpoint = true,
                _ => {
                    let purpose = purpose(&name);
                    listing.others.push(OtherFile { name, bytes: size, purpose });
                }
            }
        }
        Ok(listing)
    }

    pub(super) fn checkpoint(&self, listing: &Listing) -> Result<CheckpointReport, LogError> {
        let Some(checkpoint) = CheckpointFile::read(&self.files, &self.dir)? else {
            let state = if listing.has_checkpoint {
                CheckpointState::Damaged
            } else if listing.has_empty_checkpoint && listing.segments.contains_key(&Offset(0)) {
                CheckpointState::Open
            } else {
                CheckpointState::Missing
            };
            return Ok(CheckpointReport { state, ..CheckpointReport::default() });
        };
        let state = match checkpoint.state {
            State::Open | State::Truncating => CheckpointState::Open,
            State::Clean => CheckpointState::Clean,
            State::Emptying | State::StartingOver => CheckpointState::Emptying,
        };
        Ok(CheckpointReport {
            state,
            log_start: checkpoint.log_start,
            recovery_point: checkpoint.recovery_point,
            missing: checkpoint.missing,
        })
    }

    /// Describes a segment according to its index, without reading its batches.
    pub(super) fn segment(&self, base: Offset, sizes: Sizes) -> Result<SegmentReport, LogError> {
        let log_bytes = sizes.log.unwrap_or(0);
        let indexed = self.indexed(base, sizes)?;
        let whole = Segment::empty(self.dir.as_path().into(), base);
        let index = match whole.load_from_index(&self.files, log_bytes, sizes.frames) {
            Ok(_) => IndexState::Good,
            Err(IndexError::Disk(error)) => return Err(error.into()),
            Err(IndexError::Damaged(_)) if sizes.frames == 0 => IndexState::Missing,
            Err(IndexError::Damaged(_)) => {
                let all_good = u64::from(indexed.frame_count()) * 32 == sizes.frames;
                if all_good && u64::from(indexed.size) < log_bytes {
                    IndexState::Behind
                } else {
                    IndexState::Damaged
                }
            }
        };
        Ok(SegmentReport {
            base_offset: base,
            end_offset: indexed.end,
            log_bytes,
            index_bytes: sizes.frames,
            index,
            indexed_batches: indexed.frame_count(),
            indexed_bytes: indexed.size,
            durable_bytes: indexed.synced,
            max_timestamp_ms: indexed.max_timestamp_ms,
        })
    }

    /// Loads a segment up to the first invalid entry of its index.
    pub(super) fn indexed(&self, base: Offset, sizes: Sizes) -> Result<Segment, DiskError> {
        Segment::empty(self.dir.as_path().into(), base).load_valid_frames(&self.files, sizes.frames)
    }
}

/// Describes the purpose of a file that is not a `.log` file, an index or the checkpoint.
fn purpose(name: &str) -> &'static str {
    match parse_file_name(name).map_or("", |(_, suffix)| suffix) {
        "snapshot" => "the derived state at this offset",
        "damaged" => "a damaged or outdated segment, kept for analysis; can be deleted",
        "torn" => "a segment without its `.owner` file, kept for analysis; can be deleted",
        "log.new" | "frames.new" => "a new segment file; the next start installs or removes it",
        _ if is_small_file(name) => "written by release 0.2.0; the next start moves it into the checkpoint",
        _ if name.ends_with(OLD_SUFFIX) => "the old copy of a replica; removed when the new one is complete",
        _ if name.ends_with(MARK_SUFFIX) => "shows that the segment belongs to this log",
        _ if name == "fenced" => {
            "a write or sync failed; the next start copies records that may not be durable"
        }
        _ if name == "partition.metadata" => "the topic of the partition; written by the broker",
        _ if name.ends_with(".deleted") => {
            "a file of a deleted segment; removed after `file.delete.delay.ms` or at the next start"
        }
        _ if name.ends_with(".tmp") => "left by a crash; the next start removes it",
        _ => "not a file of the log",
    }
}

impl RecoveryPreview {
    fn of(log: &Log, recovered: &RecoveryReport) -> Self {
        Self {
            clean: recovered.clean,
            log_start: log.log_start(),
            log_end: log.log_end(),
            scanned_bytes: recovered.scanned_bytes,
            cut_bytes: recovered.cut_bytes,
            replayed_bytes: recovered.replayed_bytes,
            indexes_rebuilt: recovered.indexes_rebuilt.clone(),
            damage: recovered.damage.iter().map(Finding::from).collect(),
            inconsistency: log.inconsistency().map(str::to_owned),
        }
    }
}

impl DerivedStateReport {
    fn of(log: &Log) -> Self {
        Self {
            leader_epochs: log
                .epochs()
                .iter()
                .map(|(epoch, start_offset)| EpochStart { epoch: *epoch, start_offset: *start_offset })
                .collect(),
            producers: log.producers(),
            aborted_transactions: log.aborted_transactions(&(log.log_start()..log.log_end())),
        }
    }
}

impl From<&Damage> for Finding {
    fn from(damage: &Damage) -> Self {
        Self::new(FindingKind::Batches, file_name(damage.segment, "log"), damage.reason.clone())
            .at(damage.range.clone())
    }
}
