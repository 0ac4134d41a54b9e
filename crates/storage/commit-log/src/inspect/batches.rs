//! Reads the batches of a directory, including damaged ones.

use std::{collections::VecDeque, sync::Arc};

use common::Offset;
use record_batch::{Batch, BatchError, BatchHeader, HEADER_BYTES};
use serde::Serialize;

use super::{Inspector, inspector::Sizes};
use crate::{
    LogError,
    disk::{DiskFile, read_exact_at},
    error::{DiskError, IndexError},
    segment::{Frame, Segment},
};

/// Iterates over the batches starting at an offset. One batch is in memory at a time.
#[derive(Debug)]
pub struct Batches<'a> {
    inspector: &'a Inspector,
    left: VecDeque<(Offset, Sizes)>,
    from: Offset,
    current: Option<SegmentReader>,
}

/// An item of a `.log` file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogItem {
    /// A batch with a valid CRC.
    Batch(BatchReport),
    /// Bytes that do not form a valid batch.
    Damaged(DamagedBytes),
}

/// A batch with a valid CRC.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchReport {
    /// Base offset of the segment.
    pub segment: Offset,
    /// Position in the `.log` file.
    pub position: u64,
    pub header: BatchHeader,
    /// All bytes of the batch. Use [`Batch::split_first`] to read the records.
    pub bytes: Vec<u8>,
    /// Whether the index matches the batch.
    pub frame: FrameState,
}

/// Bytes that are not a valid batch. They extend to the next batch in the index or to the end of
/// the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamagedBytes {
    /// Base offset of the segment.
    pub segment: Offset,
    /// Position in the `.log` file.
    pub position: u64,
    pub len: u64,
    pub reason: String,
}

/// Whether the index matches a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum FrameState {
    /// The index contains this batch with the same header.
    Agrees,
    /// The index is missing or does not contain the batch.
    Missing,
    /// The index contains a different header: the offset, epoch or size of the batch was altered.
    Disagrees,
}

/// The progress in one segment.
#[derive(Debug)]
struct SegmentReader {
    indexed: Segment,
    file: Arc<dyn DiskFile>,
    log_bytes: u64,
    position: u64,
    /// Number of the first frame at or after `position`.
    frame: u32,
}

impl Inspector {
    /// Iterates over the batches, starting with the one that contains `from`, or with the next one
    /// if none does.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be read.
    pub fn batches(&self, from: Offset) -> Result<Batches<'_>, LogError> {
        let segments = self.list()?.segments;
        let first = segments.range(..=from).next_back().map_or(Offset(0), |(base, _)| *base);
        let left = segments.range(first..).filter(|(_, sizes)| sizes.log.is_some());
        let left = left.map(|(base, sizes)| (*base, *sizes)).collect();
        Ok(Batches { inspector: self, left, from, current: None })
    }
}

impl Iterator for Batches<'_> {
    type Item = Result<LogItem, LogError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.advance().transpose().inspect(|found| {
            if found.is_err() {
                (self.current, self.left) = (None, VecDeque::new());
            }
        })
    }
}

impl Batches<'_> {
    fn advance(&mut self) -> Result<Option<LogItem>, LogError> {
        loop {
            if let Some(reader) = &mut self.current {
                match reader.next(self.inspector)? {
                    Some(LogItem::Batch(batch)) if batch.header.next_offset() <= self.from => continue,
                    Some(found) => return Ok(Some(found)),
                    None => self.current = None,
                }
            }
            let Some((base, sizes)) = self.left.pop_front() else { return Ok(None) };
            self.current = Some(SegmentReader::new(self.inspector, base, sizes, self.from)?);
        }
    }
}

impl SegmentReader {
    fn new(inspector: &Inspector, base: Offset, sizes: Sizes, from: Offset) -> Result<Self, LogError> {
        let indexed = inspector.indexed(base, sizes)?;
        let file = indexed.open_log(&inspector.files)?;
        let mut frame = 0;
        let mut position = 0;
        if from > base
            && let Ok(index) = indexed.find_offset(&inspector.files, from)
        {
            // If `from` is beyond the index, begin with the last batch in the index.
            let index = index.min(indexed.frame_count().saturating_sub(1));
            if let Ok(found) = indexed.frame(&inspector.files, index) {
                (frame, position) = (index, u64::from(found.position));
            }
        }
        Ok(Self { indexed, file, log_bytes: sizes.log.unwrap_or(0), position, frame })
    }

    fn next(&mut self, inspector: &Inspector) -> Result<Option<LogItem>, LogError> {
        let segment = self.indexed.base;
        let position = self.position;
        let left = self.log_bytes.saturating_sub(position);
        if left == 0 {
            return Ok(None);
        }
        self.skip_frames(inspector)?;
        let bytes = match self.read(left)? {
            Ok(bytes) => bytes,
            Err(error) => return self.skip_damage(inspector, error.to_string()).map(Some),
        };
        let checked = Batch::split_first(&bytes).and_then(|(batch, _)| {
            batch.check_crc()?;
            batch.header().check_offsets()?;
            Ok(*batch.header())
        });
        let header = match checked {
            Ok(header) => header,
            Err(error) => return self.skip_damage(inspector, error.to_string()).map(Some),
        };
        let frame = self.compare_frame(inspector, &bytes)?;
        self.position += bytes.len() as u64;
        Ok(Some(LogItem::Batch(BatchReport { segment, position, header, bytes, frame })))
    }

    /// Reads the batch at the current position, if the file is large enough for it.
    fn read(&self, left: u64) -> Result<Result<Vec<u8>, BatchError>, DiskError> {
        let path = self.indexed.log_path();
        let left = usize::try_from(left).unwrap_or(usize::MAX);
        let read = |len| read_exact_at(&*self.file, self.position, len);
        let head = read(left.min(HEADER_BYTES)).map_err(DiskError::during("read", &path))?;
        let size = match BatchHeader::parse(&head) {
            Ok(header) => header.size_bytes(),
            Err(error) => return Ok(Err(error)),
        };
        if size > left {
            return Ok(Err(BatchError::Truncated { needed: size, have: left }));
        }
        read(size).map(Ok).map_err(DiskError::during("read", &path))
    }

    /// Reads the frame with this number, if the index contains it.
    fn frame(&self, inspector: &Inspector, index: u32) -> Result<Option<Frame>, LogError> {
        if index >= self.indexed.frame_count() {
            return Ok(None);
        }
        match self.indexed.frame(&inspector.files, index) {
            Ok(frame) => Ok(Some(frame)),
            Err(IndexError::Disk(error)) => Err(error.into()),
            Err(IndexError::Damaged(_)) => Ok(None),
        }
    }

    fn skip_frames(&mut self, inspector: &Inspector) -> Result<(), LogError> {
        while self
            .frame(inspector, self.frame)?
            .is_some_and(|frame| u64::from(frame.position) < self.position)
        {
            self.frame += 1;
        }
        Ok(())
    }

    fn compare_frame(&self, inspector: &Inspector, bytes: &[u8]) -> Result<FrameState, LogError> {
        let Some(frame) = self.frame(inspector, self.frame)? else { return Ok(FrameState::Missing) };
        let before = match self.frame.checked_sub(1) {
            Some(before) => self.frame(inspector, before)?.map_or(0, |before| before.header_check),
            None => 0,
        };
        let head = bytes.get(..HEADER_BYTES).unwrap_or_default();
        let check_header = u64::from(frame.position) == self.position
            && usize::try_from(frame.size) == Ok(bytes.len())
            && frame.header_check == crc32c::crc32c_append(before, head);
        Ok(if check_header { FrameState::Agrees } else { FrameState::Disagrees })
    }

    /// Skips damaged bytes up to the next batch in the index.
    fn skip_damage(&mut self, inspector: &Inspector, reason: String) -> Result<LogItem, LogError> {
        let segment = self.indexed.base;
        let position = self.position;
        let mut next = self.log_bytes;
        while let Some(frame) = self.frame(inspector, self.frame)? {
            if u64::from(frame.position) > position {
                next = u64::from(frame.position).min(self.log_bytes);
                break;
            }
            self.frame += 1;
        }
        self.position = next;
        Ok(LogItem::Damaged(DamagedBytes { segment, position, len: next - position, reason }))
    }
}
