//! Reads frames from memory or from the `.frames` file, and rebuilds them from the batches.

use std::{fmt::Display, sync::Arc};

use common::Offset;
use record_batch::{Batch, HEADER_BYTES};

use super::{
    Frame, OwnerTag, Segment,
    frame::FRAME_BYTES,
    scan::{ScanEnd, Scanner},
    search::PAGE_FRAMES,
};
use crate::{
    derived::EpochLink,
    disk::{DiskFile, read_exact_at},
    error::{Damage, DiskError, IndexError, LogError},
    open_files::OpenFiles,
};

/// Maximum size of a batch after decompression, when its timestamps are read.
const DECOMPRESSED_BYTES_MAX: usize = 64 << 20;

/// `Err` contains the reason why a batch is not accepted.
pub(crate) type BatchCheck = Result<(), String>;

impl Segment {
    /// Loads a segment from disk. Its end is taken from the last frame. Returns
    /// `IndexError::Damaged` if the index does not match the file sizes.
    pub(crate) fn load_from_index(
        mut self,
        files: &OpenFiles,
        log_bytes: u64,
        frames_bytes: u64,
    ) -> Result<Self, IndexError> {
        self.stored = u32::try_from(frames_bytes / FRAME_BYTES as u64).unwrap_or(u32::MAX);
        let Some(last) = self.stored.checked_sub(1) else {
            return if log_bytes == 0 { Ok(self) } else { Err(IndexError::Damaged(0)) };
        };
        let frame = self.frame(files, last)?;
        let exact = frames_bytes.is_multiple_of(FRAME_BYTES as u64) && frame.end_position() == log_bytes;
        self.set_end_to(&frame);
        if exact { Ok(self) } else { Err(IndexError::Damaged(last)) }
    }

    /// Sets the end of the segment to that of `frame`, its last stored frame.
    fn set_end_to(&mut self, frame: &Frame) {
        self.size = u32::try_from(frame.end_position()).unwrap_or(u32::MAX);
        self.synced = self.size;
        self.end = self.base + i64::from(frame.last_delta) + 1;
        self.max_timestamp_ms = frame.max_timestamp_ms;
        self.header_check = frame.header_check;
    }

    /// Returns the segment with only its first `count` frames.
    pub(crate) fn truncated_to_frames(&self, files: &OpenFiles, count: u32) -> Result<Self, IndexError> {
        let mut cut = Self::empty(Arc::clone(&self.dir), self.base);
        let Some(last) = count.checked_sub(1) else { return Ok(cut) };
        let frame = self.frame(files, last)?;
        cut.link = self.link;
        cut.owner = self.owner;
        cut.writes.clone_from(&self.writes);
        cut.stored = count.min(self.stored);
        let in_tail = usize::try_from(count - cut.stored).unwrap_or(0);
        cut.tail = Arc::new(self.tail.iter().take(in_tail).copied().collect());
        cut.set_end_to(&frame);
        cut.synced = cut.size.min(self.synced);
        Ok(cut)
    }

    /// Loads all frames into memory, so that the file can be written again.
    pub(crate) fn load_all_frames(&mut self, files: &OpenFiles) -> Result<(), LogError> {
        let frames = self.frames(files, 0, self.frame_count()).map_err(|error| self.index_error(error))?;
        (self.stored, self.tail) = (0, Arc::new(frames));
        Ok(())
    }

    /// Converts an index error for cases in which rebuilding the index would not help.
    pub(crate) fn index_error(&self, error: IndexError) -> LogError {
        match error {
            IndexError::Disk(error) => error.into(),
            IndexError::Damaged(_) => {
                LogError::Format { path: self.frames_path(), reason: error.to_string() }
            }
        }
    }

    /// Reports an index error as damage to all batches, so that the owner checks the segment again.
    pub(crate) fn index_damage(&self, error: IndexError) -> LogError {
        match error {
            IndexError::Disk(error) => error.into(),
            IndexError::Damaged(_) => LogError::Damaged(self.unreadable(&error)),
        }
    }

    /// Returns the error for an unreadable batch. The reported damage covers the whole segment.
    pub(crate) fn unreadable(&self, reason: &impl Display) -> Damage {
        Damage { segment: self.base, range: self.base..self.end, reason: reason.to_string() }
    }

    /// Returns the segment with only the batches that end below `offset`.
    pub(crate) fn truncated_below(&self, files: &OpenFiles, offset: Offset) -> Result<Self, IndexError> {
        let count = self.find_offset(files, offset)?;
        self.truncated_to_frames(files, count)
    }

    /// Compares `batch`, this segment's next batch, with its frame in `indexed`. A batch without a
    /// frame is accepted.
    pub(crate) fn check_header(
        &self,
        files: &OpenFiles,
        indexed: &Self,
        batch: &Batch<'_>,
    ) -> Result<BatchCheck, DiskError> {
        let index = self.frame_count();
        if index >= indexed.frame_count() {
            return Ok(Ok(()));
        }
        let frame = match indexed.frame(files, index) {
            Ok(frame) => frame,
            Err(IndexError::Disk(error)) => return Err(error),
            Err(error @ IndexError::Damaged(_)) => return Ok(Err(error.to_string())),
        };
        let header = batch.bytes().get(..HEADER_BYTES).unwrap_or_default();
        let check = crc32c::crc32c_append(self.header_check, header);
        Ok(if frame.position == self.size && frame.header_check == check {
            Ok(())
        } else {
            Err(format!("the header of batch {index} was altered"))
        })
    }

    /// Loads the segment up to the first invalid frame, for recovery. `synced` is the durable size
    /// recorded in the last valid frame.
    pub(crate) fn load_valid_frames(
        mut self,
        files: &OpenFiles,
        frames_bytes: u64,
    ) -> Result<Self, DiskError> {
        let all = u32::try_from(frames_bytes / FRAME_BYTES as u64).unwrap_or(u32::MAX);
        let mut valid = Self::empty(Arc::clone(&self.dir), self.base);
        self.stored = all;
        while valid.stored < all {
            let first = valid.stored;
            let page = match self.frames(files, first, all.min(first.saturating_add(PAGE_FRAMES))) {
                // The frames before the damage are valid.
                Err(IndexError::Damaged(index)) => self.frames(files, first, index),
                page => page,
            };
            let page = match page {
                Ok(page) => page,
                Err(IndexError::Damaged(_)) => break,
                Err(IndexError::Disk(error)) => return Err(error),
            };
            for frame in &page {
                if frame.position != valid.size {
                    return Ok(valid);
                }
                valid.stored += 1;
                valid.set_end_to(frame);
                valid.synced = frame.synced;
            }
            if valid.stored < all.min(first.saturating_add(PAGE_FRAMES)) {
                break;
            }
        }
        Ok(valid)
    }

    /// Reads the link and the owner in the first frame, which must have been validated.
    pub(crate) fn stored_origin(
        &self,
        files: &OpenFiles,
    ) -> Result<(EpochLink, Option<OwnerTag>), DiskError> {
        let mut words = [[0; 4]; 4];
        if self.stored > 0 {
            let read = self.open_frames(files).and_then(|file| file.read_at(words.as_flattened_mut(), 0));
            read.map_err(DiskError::during("read", &self.frames_path()))?;
        }
        let [link, .., owner] = words.map(u32::from_be_bytes);
        Ok((EpochLink(link), OwnerTag::decode(owner)))
    }

    /// Reads the frame with this zero-based number.
    pub(crate) fn frame(&self, files: &OpenFiles, index: u32) -> Result<Frame, IndexError> {
        self.frames(files, index, index.saturating_add(1))?.first().copied().ok_or(IndexError::Damaged(index))
    }

    /// Returns the maximum timestamp of the first batch in ms. Returns `None` if the segment is
    /// empty, the batch has no timestamp, or its frame is damaged.
    pub(crate) fn first_timestamp_ms(&self, files: &OpenFiles) -> Result<Option<i64>, DiskError> {
        match self.frame(files, 0) {
            Ok(frame) => Ok(Some(frame.max_timestamp_ms).filter(|timestamp_ms| *timestamp_ms >= 0)),
            Err(IndexError::Damaged(_)) => Ok(None),
            Err(IndexError::Disk(error)) => Err(error),
        }
    }

    /// Reads the frames `from..until`.
    pub(crate) fn frames(&self, files: &OpenFiles, from: u32, until: u32) -> Result<Vec<Frame>, IndexError> {
        let mut frames = Vec::with_capacity(usize::try_from(until.saturating_sub(from)).unwrap_or(0));
        let stored = from..until.min(self.stored);
        if !stored.is_empty() {
            let path = self.frames_path();
            let len = stored.len() * FRAME_BYTES;
            let bytes = self
                .open_frames(files)
                .and_then(|file| read_exact_at(&*file, u64::from(from) * FRAME_BYTES as u64, len));
            let bytes = match bytes {
                Ok(bytes) => bytes,
                Err(error)
                    if matches!(
                        error.kind(),
                        std::io::ErrorKind::UnexpectedEof | std::io::ErrorKind::NotFound
                    ) =>
                {
                    return Err(IndexError::Damaged(from));
                }
                Err(error) => return Err(DiskError::during("read", &path)(error).into()),
            };
            for (index, bytes) in stored.zip(bytes.as_chunks::<FRAME_BYTES>().0) {
                frames.push(Frame::decode(bytes, self.base, index).ok_or(IndexError::Damaged(index))?);
            }
        }
        let skip = usize::try_from(from.saturating_sub(self.stored)).unwrap_or(usize::MAX);
        let take = usize::try_from(until.saturating_sub(self.stored.max(from))).unwrap_or(usize::MAX);
        frames.extend(self.tail.iter().skip(skip).take(take));
        match frames.iter().zip(frames.iter().skip(1)).position(|(frame, next)| !next.follows(frame)) {
            Some(index) => {
                let index = u32::try_from(index).unwrap_or(u32::MAX);
                Err(IndexError::Damaged(from.saturating_add(index).saturating_add(1)))
            }
            None => Ok(frames),
        }
    }

    /// Reads and validates all frames.
    pub(crate) fn check_index(&self, files: &OpenFiles) -> Result<(), IndexError> {
        let count = self.frame_count();
        let mut next = 0;
        while next < count {
            // Include the last frame of the previous page to check that the pages are contiguous.
            let until = count.min(next.saturating_add(PAGE_FRAMES));
            self.frames(files, next.saturating_sub(1), until)?;
            next = until;
        }
        Ok(())
    }

    /// Rebuilds the index from the valid batches. All frames of the result are in memory. Also
    /// returns why the scan ended.
    pub(crate) fn with_rebuilt_index(&self, files: &OpenFiles) -> Result<(Self, ScanEnd), DiskError> {
        let mut segment = Self::empty(Arc::clone(&self.dir), self.base);
        segment.link = self.link;
        segment.owner = self.owner;
        segment.retired = Arc::clone(&self.retired);
        segment.writes.clone_from(&self.writes);
        let file = self.open_log(files)?;
        let end = segment.extend_from_log(file, u64::from(self.size), |_, _| Ok(Ok(())))?;
        segment.synced = segment.size.min(self.synced);
        Ok((segment, end))
    }

    /// Adds the batches that follow in the file, up to `until` or to the first one that is invalid
    /// or rejected by `check`. A disk error is returned to the caller, because it does not mean
    /// that the batch is invalid.
    pub(crate) fn extend_from_log(
        &mut self,
        file: Arc<dyn DiskFile>,
        until: u64,
        mut check: impl FnMut(&Self, &Batch<'_>) -> Result<BatchCheck, DiskError>,
    ) -> Result<ScanEnd, DiskError> {
        let mut scanner = Scanner::new(file, self.log_path(), u64::from(self.size), until);
        loop {
            let end = match scanner.next_batch()? {
                Ok(batch) => {
                    let follows = batch.header().base_offset >= self.end;
                    let checked = if follows {
                        check(self, &batch)?
                    } else {
                        Err(format!("base offset {} is below {}", batch.header().base_offset, self.end))
                    };
                    match (checked, batch.bytes().first_chunk::<HEADER_BYTES>()) {
                        (Ok(()), Some(head)) => {
                            let header =
                                batch.header().with_corrected_max_timestamp(&batch, DECOMPRESSED_BYTES_MAX);
                            self.push(head, &header);
                            continue;
                        }
                        (Err(reason), _) => ScanEnd::Invalid(reason),
                        (Ok(()), None) => ScanEnd::Invalid("the batch has no header".to_owned()),
                    }
                }
                Err(end) => end,
            };
            return Ok(end);
        }
    }
}
