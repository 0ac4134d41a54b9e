//! The `checkpoint` file of a log, and the `.snapshot` files of its segments. They are replaced
//! atomically and have a checksum.
//!
//! The checkpoint has all that the batches cannot show, so no part of it can be older than another.
//! A snapshot has the [`DerivedState`] at the offset in its name, without idle times.
//! `docs/develop/data-files.md` describes the bytes.

use std::{
    io,
    ops::Range,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use common::Offset;
use record_batch::binary::Reader;

use crate::{
    derived::DerivedState,
    disk::read_exact_at,
    error::DiskError,
    journal::LogId,
    log::{CleanedOffsets, FileSwap, Leftovers, UnappliedLoss},
    open_files::OpenFiles,
    segment::Segment,
};

const CHECKPOINT_MAGIC: &[u8; 8] = b"dmqlog\0\x03";
const SNAPSHOT_MAGIC: &[u8; 8] = b"dmqsnp\0\x01";

pub(crate) const CHECKPOINT_NAME: &str = "checkpoint";

/// The state of the log when the checkpoint was written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum State {
    /// The log was open. There may be batches after the recovery point.
    #[default]
    Open,
    /// The log was cleanly shut down. It ends at the recovery point.
    Clean,
    /// The log was being emptied. All segments are obsolete, and the log begins at its start
    /// offset.
    Emptying,
    /// Like `Emptying`, but the segments are kept as the old copy.
    StartingOver,
    /// Like `Open`, but the batches after the recovery point may be compacted.
    Truncating,
}

/// The batches that a segment has below the recovery point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ListedSegment {
    pub(crate) base: Offset,
    pub(crate) size: u32,
    /// Chained checksum of their headers, which contain the checksums of the records.
    pub(crate) header_check: u32,
}

/// The content of the file. See the [module](self).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    pub(crate) state: State,
    pub(crate) log_start: Offset,
    /// All batches and frames below this offset are durable. Recovery starts here.
    pub(crate) recovery_point: Offset,
    /// Offsets that were lost to damage and not repaired yet.
    pub(crate) missing: Vec<Range<Offset>>,
    /// The encoded [`DerivedState`] at the recovery point.
    pub(crate) derived: Vec<u8>,
    /// The segments that begin below the recovery point, in order. `None` only during the recovery
    /// of a log whose checkpoint was lost or had format 1.
    pub(crate) segments: Option<Vec<ListedSegment>>,
    /// Increases with each truncation. Only journal entries with this number apply.
    pub(crate) incarnation: u32,
    /// `None` if the log was never compacted.
    pub(crate) cleaned: Option<CleanedOffsets>,
    /// A replacement that `segments` includes, but whose files may not be renamed yet.
    pub(crate) swap: Option<Box<FileSwap>>,
    pub(crate) unapplied: Option<Box<UnappliedLoss>>,
    /// See [`Log::inconsistency`](crate::Log::inconsistency).
    pub(crate) inconsistency: Option<Box<str>>,
    /// The log that these files belong to. `None` if its directory has no id.
    pub(crate) owner: Option<LogId>,
    /// Whether the file had format 1 when the log was opened.
    pub(crate) is_format_1: bool,
}

/// The checkpoint on disk. The owner of the log and its jobs write it, one at a time. The current
/// content can be read during a write.
#[derive(Debug)]
pub(crate) struct CheckpointFile {
    files: Arc<OpenFiles>,
    dir: Arc<Path>,
    /// Locked only briefly.
    known: Mutex<Known>,
    /// Locked while files are written.
    writing: Mutex<()>,
}

#[derive(Debug)]
struct Known {
    /// The content of the file.
    current: Arc<Checkpoint>,
    /// The number of truncations so far. A job planned before the latest truncation must not write.
    generation: u64,
}

impl CheckpointFile {
    /// Reads the file. Returns `None` if it is missing or damaged.
    pub(crate) fn read(files: &OpenFiles, dir: &Path) -> Result<Option<Checkpoint>, DiskError> {
        let bytes = read_small(files, &dir.join(CHECKPOINT_NAME), *CHECKPOINT_MAGIC)?;
        Ok(bytes.and_then(|bytes| Checkpoint::decode(&bytes)))
    }

    pub(crate) fn new(files: Arc<OpenFiles>, dir: &Arc<Path>, current: Checkpoint) -> Self {
        let known = Mutex::new(Known { current: Arc::new(current), generation: 0 });
        Self { files, dir: Arc::clone(dir), known, writing: Mutex::default() }
    }

    pub(crate) fn current(&self) -> Arc<Checkpoint> {
        Arc::clone(&lock(&self.known).current)
    }

    pub(crate) fn generation(&self) -> u64 {
        lock(&self.known).generation
    }

    /// Changes the checkpoint durably. Waits for a job that is writing.
    pub(crate) fn write(&self, change: impl FnOnce(&mut Checkpoint)) -> Result<(), DiskError> {
        let _writing = lock(&self.writing);
        self.replace(change)
    }

    /// Changes the checkpoint durably on behalf of a job. First calls `before`, which writes files
    /// that the new checkpoint depends on. Returns `false` and does nothing if `generation` is
    /// outdated.
    pub(crate) fn write_for_job(
        &self,
        generation: u64,
        before: impl FnOnce() -> Result<(), DiskError>,
        change: impl FnOnce(&mut Checkpoint),
    ) -> Result<bool, DiskError> {
        let _writing = lock(&self.writing);
        if generation != self.generation() {
            return Ok(false);
        }
        before()?;
        self.replace(change).map(|()| true)
    }

    /// Prevents previously planned jobs from writing. Waits for a job that is writing.
    pub(crate) fn invalidate_jobs(&self) {
        let _writing = lock(&self.writing);
        lock(&self.known).generation += 1;
    }

    /// Whether a job is writing, so that another writer would have to wait.
    #[cfg(test)]
    pub(crate) fn is_being_written(&self) -> bool {
        self.writing.try_lock().is_err()
    }

    fn replace(&self, change: impl FnOnce(&mut Checkpoint)) -> Result<(), DiskError> {
        let mut next = Checkpoint::clone(&self.current());
        change(&mut next);
        next.store(&self.files, &self.dir)?;
        lock(&self.known).current = Arc::new(next);
        Ok(())
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Checkpoint {
    /// Replaces the file durably. An open log uses [`CheckpointFile`] instead.
    pub(crate) fn store(&self, files: &OpenFiles, dir: &Path) -> Result<(), DiskError> {
        let path = dir.join(CHECKPOINT_NAME);
        files.replace(&path, &self.encode()).map_err(DiskError::during("replace", &path))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut body = vec![match self.state {
            State::Open => 0,
            State::Clean => 1,
            State::Emptying => 2,
            State::StartingOver => 3,
            State::Truncating => 4,
        }];
        body.extend_from_slice(&self.log_start.0.to_be_bytes());
        body.extend_from_slice(&self.recovery_point.0.to_be_bytes());
        body.extend_from_slice(&u32::try_from(self.missing.len()).unwrap_or(u32::MAX).to_be_bytes());
        for range in &self.missing {
            body.extend_from_slice(&range.start.0.to_be_bytes());
            body.extend_from_slice(&range.end.0.to_be_bytes());
        }
        body.extend_from_slice(&self.incarnation.to_be_bytes());
        for section in [
            self.segments.as_deref().map(encode_segments),
            self.cleaned.map(encode_cleaned),
            self.swap.as_deref().map(FileSwap::encode),
            self.unapplied.as_deref().map(UnappliedLoss::encode),
            self.inconsistency.as_deref().map(|reason| reason.as_bytes().to_vec()),
            self.owner.map(|id| id.0.to_be_bytes().to_vec()),
        ] {
            let len = section.as_ref().map_or(-1, |it| i32::try_from(it.len()).unwrap_or(i32::MAX));
            body.extend_from_slice(&len.to_be_bytes());
            body.extend(section.unwrap_or_default());
        }
        body.extend_from_slice(&self.derived);
        seal(*CHECKPOINT_MAGIC, &body)
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let magic @ [.., format] = *bytes.first_chunk::<8>()?;
        if !has_same_name(*CHECKPOINT_MAGIC, &magic) || magic > *CHECKPOINT_MAGIC {
            return None;
        }
        let is_format_1 = format == 1;
        let mut reader = Reader::new(unseal(magic, bytes)?);
        let state = match reader.take()? {
            [0] => State::Open,
            [1] => State::Clean,
            [2] => State::Emptying,
            [3] => State::StartingOver,
            [4] => State::Truncating,
            _ => return None,
        };
        // A segment can get its name from either offset, and a negative one is not a valid name.
        let mut offset = || reader.i64().filter(|offset| *offset >= 0).map(Offset);
        let (log_start, recovery_point) = (offset()?, offset()?);
        let mut missing = Vec::new();
        for _ in 0..reader.u32()? {
            missing.push(Offset(reader.i64()?)..Offset(reader.i64()?));
        }
        let mut found = Self { state, log_start, recovery_point, missing, is_format_1, ..Self::default() };
        if !is_format_1 {
            found.incarnation = reader.u32()?;
            read_section(&mut reader, &mut found.segments, decode_segments)?;
            read_section(&mut reader, &mut found.cleaned, decode_cleaned)?;
            read_section(&mut reader, &mut found.swap, |it| FileSwap::decode(it).map(Box::new))?;
            read_section(&mut reader, &mut found.unapplied, |it| UnappliedLoss::decode(it).map(Box::new))?;
            read_section(&mut reader, &mut found.inconsistency, |it| str::from_utf8(it).ok().map(Box::from))?;
        }
        if format >= 3 {
            read_section(&mut reader, &mut found.owner, |it| {
                Some(LogId(u128::from_be_bytes(it.try_into().ok()?)))
            })?;
        }
        found.derived = reader.take_slice(reader.len())?.to_vec();
        Some(found)
    }

    pub(crate) fn listed(&self, base: Offset) -> Option<ListedSegment> {
        let segments = self.segments.as_ref()?;
        segments.get(segments.binary_search_by_key(&base, |it| it.base).ok()?).copied()
    }

    /// Moves the recovery point to `end`, where the log consists of `segments`.
    pub(crate) fn end_at<'a>(
        &mut self,
        end: Offset,
        segments: impl IntoIterator<Item = &'a Segment>,
        derived: Vec<u8>,
    ) {
        (self.recovery_point, self.derived, self.segments) = (end, derived, Some(Vec::new()));
        self.relist(|_| false, segments.into_iter().map(Segment::listing));
    }

    /// Removes the entries for whose base offset `is_gone` holds. Then adds or replaces `new` ones.
    pub(crate) fn relist(
        &mut self,
        is_gone: impl Fn(Offset) -> bool,
        new: impl IntoIterator<Item = ListedSegment>,
    ) {
        let Some(segments) = &mut self.segments else { return };
        segments.retain(|it| !is_gone(it.base));
        segments.splice(..0, new.into_iter().filter(|it| it.base < self.recovery_point));
        // The sort is stable, so the new entry remains.
        segments.sort_by_key(|it| it.base);
        segments.dedup_by_key(|it| it.base);
        segments.shrink_to_fit();
    }

    /// Commits a replacement of segments with `new` ones.
    pub(crate) fn begin_swap(&mut self, swap: &FileSwap, new: impl IntoIterator<Item = ListedSegment>) {
        self.relist(|base| swap.old.binary_search(&base).is_ok(), new);
        self.swap = Some(Box::new(swap.clone()));
    }

    /// Invalidates the entries of the journal, before the batches from `end` on are removed.
    pub(crate) fn begin_incarnation(&mut self, end: Offset) {
        self.incarnation = self.incarnation.saturating_add(1);
        self.cleaned = self.cleaned.map(|cleaned| cleaned.truncated(end));
    }

    /// Advances the log start offset to `start` unless it is already there or beyond. Missing
    /// ranges below it are dropped.
    pub(crate) fn advance_start(&mut self, start: Offset) {
        self.log_start = self.log_start.max(start);
        self.missing.retain(|missing| missing.end > start);
    }

    /// Decodes the derived state at the recovery point.
    pub(crate) fn derived(&self) -> Option<DerivedState> {
        decode_derived(&self.derived)
    }
}

/// Reads a length and that many bytes into `value`. The length -1 leaves it absent.
fn read_section<T>(
    reader: &mut Reader<'_>,
    value: &mut Option<T>,
    decode: impl FnOnce(&[u8]) -> Option<T>,
) -> Option<()> {
    if let Ok(len) = usize::try_from(reader.i32()?) {
        *value = Some(decode(reader.take_slice(len)?)?);
    }
    Some(())
}

fn encode_cleaned(CleanedOffsets { until, highest, leftovers }: CleanedOffsets) -> Vec<u8> {
    let mut out = [until.0, highest.0].map(i64::to_be_bytes).concat();
    if leftovers != Leftovers::default() {
        out.extend([leftovers.bytes.to_be_bytes(), leftovers.expire_ms.to_be_bytes()].concat());
    }
    out
}

fn decode_cleaned(bytes: &[u8]) -> Option<CleanedOffsets> {
    let mut reader = Reader::new(bytes);
    let (until, highest) = (Offset(reader.i64()?), Offset(reader.i64()?));
    let mut leftovers = Leftovers::default();
    if !reader.is_empty() {
        leftovers = Leftovers { bytes: u64::from_be_bytes(reader.take()?), expire_ms: reader.i64()? };
    }
    Some(CleanedOffsets { until, highest, leftovers })
}

fn encode_segments(segments: &[ListedSegment]) -> Vec<u8> {
    let mut out = Vec::new();
    for segment in segments {
        out.extend_from_slice(&segment.base.0.to_be_bytes());
        out.extend_from_slice(&segment.size.to_be_bytes());
        out.extend_from_slice(&segment.header_check.to_be_bytes());
    }
    out
}

fn decode_segments(bytes: &[u8]) -> Option<Vec<ListedSegment>> {
    let decode = |mut it: Reader<'_>| {
        Some(ListedSegment { base: Offset(it.i64()?), size: it.u32()?, header_check: it.u32()? })
    };
    bytes.chunks(16).map(Reader::new).map(decode).collect()
}

pub(crate) fn encode_derived(derived: &DerivedState) -> Vec<u8> {
    let mut out = Vec::new();
    derived.encode(&mut out);
    out
}

/// Encodes the derived state with the idle times of producers. Snapshots omit these, so that older
/// versions can read them.
pub(crate) fn encode_derived_with_idle_times(derived: &DerivedState) -> Vec<u8> {
    let mut out = encode_derived(derived);
    derived.producers.encode_idle_times(&mut out);
    out
}

pub(crate) fn decode_derived(bytes: &[u8]) -> Option<DerivedState> {
    let mut reader = Reader::new(bytes);
    let mut derived = DerivedState::decode(&mut reader)?;
    if !reader.is_empty() {
        derived.producers.decode_idle_times(&mut reader)?;
    }
    reader.is_empty().then_some(derived)
}

/// Writes a snapshot durably. It contains the derived state at the base offset of a segment.
pub(crate) fn write_snapshot(files: &OpenFiles, path: &Path, derived: &[u8]) -> Result<(), DiskError> {
    files.replace(path, &seal(*SNAPSHOT_MAGIC, derived)).map_err(DiskError::during("replace", path))
}

/// Reads a snapshot. Returns `None` if it is missing or damaged.
pub(crate) fn read_snapshot(files: &OpenFiles, path: &Path) -> Result<Option<DerivedState>, DiskError> {
    let bytes = read_small(files, path, *SNAPSHOT_MAGIC)?;
    Ok(bytes.and_then(|bytes| decode_derived(unseal(*SNAPSHOT_MAGIC, &bytes)?)))
}

/// Returns the CRC-32C of a file. Starting with version 2, it also covers the magic. Bit rot in the
/// version is therefore not mistaken for a later format.
fn checksum(magic: [u8; 8], body: &[u8]) -> u32 {
    crc32c::crc32c_append(if magic.ends_with(&[0, 1]) { 0 } else { crc32c::crc32c(&magic) }, body)
}

/// Encodes a file: the magic, the checksum, and the body.
pub(crate) fn seal(magic: [u8; 8], body: &[u8]) -> Vec<u8> {
    [&magic[..], &checksum(magic, body).to_be_bytes(), body].concat()
}

/// Decodes a file produced by [`seal`]. Returns `None` if it is damaged.
pub(crate) fn unseal(magic: [u8; 8], bytes: &[u8]) -> Option<&[u8]> {
    let mut reader = Reader::new(bytes);
    let found = reader.take::<8>()?;
    let crc = reader.u32()?;
    let body = reader.take_slice(reader.len())?;
    (found == magic && crc == checksum(magic, body)).then_some(body)
}

/// Returns the format version if a later release wrote the file. Without this check, such a file
/// would look damaged and be replaced.
fn later_format(magic: [u8; 8], bytes: &[u8]) -> Option<u16> {
    let mut reader = Reader::new(bytes);
    let found = reader.take::<8>()?;
    let crc = reader.u32()?;
    let body = reader.take_slice(reader.len())?;
    let [.., high, low] = found;
    let is_later = has_same_name(magic, &found) && found > magic;
    let is_valid = crc == checksum(found, body);
    (is_later && is_valid).then(|| u16::from_be_bytes([high, low]))
}

/// Whether a file begins with this magic, apart from the format version.
fn has_same_name(magic: [u8; 8], found: &[u8]) -> bool {
    found.first_chunk::<6>() == magic.first_chunk::<6>()
}

/// Files larger than this have their magic checked before they are read into memory.
const UNCHECKED_BYTES_MAX: usize = 1 << 20;

/// Reads a file. Returns `None` if it is missing, or if it is large and has the wrong magic.
///
/// # Errors
/// Returns an error if the disk fails, or if a later release wrote the file in an unsupported
/// format.
pub(crate) fn read_small(
    files: &OpenFiles,
    path: &Path,
    magic: [u8; 8],
) -> Result<Option<Vec<u8>>, DiskError> {
    let read = || {
        let file = files.disk().open(path)?;
        let size = usize::try_from(file.size()?).map_err(io::Error::other)?;
        if size > UNCHECKED_BYTES_MAX && !has_same_name(magic, &read_exact_at(&*file, 0, magic.len())?) {
            return Ok(None);
        }
        let bytes = read_exact_at(&*file, 0, size)?;
        match later_format(magic, &bytes) {
            Some(version) => Err(io::Error::other(format!(
                "its format is {version}, which this release does not support; install the release that \
                 wrote it, or a later one"
            ))),
            None => Ok(Some(bytes)),
        }
    };
    match read() {
        Ok(bytes) => Ok(bytes),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(DiskError::during("read", path)(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_times_are_stored_in_checkpoints_only() {
        let mut derived = DerivedState::default();
        let stamp =
            record_batch::ProducerStamp { id: record_batch::ProducerId(7), epoch: 0, base_sequence: 0 };
        let mut builder = record_batch::BatchBuilder::default().producer(stamp);
        let bytes = builder.record(-1, None, None).build(Offset(0)).unwrap();
        let (batch, _) = record_batch::Batch::split_first(&bytes).unwrap();
        derived.apply(&crate::derived::BatchSummary::of(&batch).unwrap());
        assert_eq!(
            encode_derived_with_idle_times(&derived),
            encode_derived(&derived),
            "the producer is not idle"
        );
        for _ in 0..3 {
            derived.expire_producers(40, 100);
        }
        let mut restored = decode_derived(&encode_derived_with_idle_times(&derived)).unwrap();
        let mut from_snapshot = decode_derived(&encode_derived(&derived)).unwrap();
        restored.expire_producers(40, 100);
        from_snapshot.expire_producers(40, 100);
        assert_eq!((restored.producers.len(), from_snapshot.producers.len()), (0, 1));
    }

    #[test]
    fn a_checkpoint_with_a_negative_offset_is_damaged() {
        for (start, end, is_valid) in [(0, 0, true), (-1, 0, false), (0, -1, false)] {
            let (log_start, recovery_point) = (Offset(start), Offset(end));
            let bytes = Checkpoint { log_start, recovery_point, ..Checkpoint::default() }.encode();
            assert_eq!(Checkpoint::decode(&bytes).is_some(), is_valid);
        }
    }

    #[test]
    fn files_of_later_formats_are_not_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let magic = b"dmqlog\0\x04";
        let body = b"unknown";
        let crc = crc32c::crc32c(&[&magic[..], &body[..]].concat());
        let path = dir.path().join(CHECKPOINT_NAME);
        std::fs::write(&path, [&magic[..], &crc.to_be_bytes(), &body[..]].concat()).unwrap();
        let files = OpenFiles::new(Arc::new(crate::disk::RealDisk), 8);
        let error = CheckpointFile::read(&files, dir.path()).unwrap_err().to_string();
        assert!(error.contains("checkpoint") && error.contains("its format is 4"), "{error}");
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let checkpoint = Checkpoint {
            state: State::Clean,
            log_start: Offset(3),
            recovery_point: Offset(9),
            missing: vec![Offset(4)..Offset(6)],
            derived: encode_derived(&DerivedState::default()),
            segments: Some(vec![ListedSegment { base: Offset(2), size: 70, header_check: 5 }]),
            incarnation: 7,
            cleaned: Some(CleanedOffsets {
                until: Offset(1),
                highest: Offset(2),
                leftovers: Leftovers { bytes: 3, expire_ms: 4 },
            }),
            swap: Some(Box::new(FileSwap {
                old: vec![Offset(2), Offset(7)],
                new: vec![Offset(2)],
                keep_damaged: false,
            })),
            unapplied: Some(Box::new(UnappliedLoss { from: Offset(4), derived: DerivedState::default() })),
            inconsistency: Some("reason".into()),
            owner: Some(LogId(9)),
            is_format_1: false,
        };
        let bytes = checkpoint.encode();
        assert_eq!(Checkpoint::decode(&bytes), Some(checkpoint));
        for bit in 0..bytes.len() * 8 {
            let mut bytes = bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Checkpoint::decode(&bytes), None, "bit {bit}");
            assert_eq!(later_format(*CHECKPOINT_MAGIC, &bytes), None, "bit {bit}");
        }
        for len in 0..bytes.len() {
            assert_eq!(Checkpoint::decode(&bytes[..len]), None);
        }
    }
}
