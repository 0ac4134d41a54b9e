//! Reads batches. A read is planned with access to the log, and performed without it.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use record_batch::{Batch, RecordPosition};

use super::Log;
use crate::{
    disk::DiskFile,
    error::{Damage, IndexError, LogError},
    open_files::OpenFiles,
    segment::{ScanEnd, Segment, Span},
};

/// Maximum number of bytes that a search by timestamp decompresses. Beyond that, it relies on the
/// headers of compressed batches.
const DECOMPRESSED_BYTES_MAX: usize = 512 << 20;

/// Number of bytes to read at a time when searching a whole segment.
const READ_BYTES: usize = 1 << 20;

/// The result of a read.
#[derive(Debug, Clone, Default)]
pub struct ReadResult {
    /// Complete batches in order, in one or more parts.
    pub pieces: Vec<Bytes>,
    /// Offset for the next read. Equal to the requested offset if nothing was found.
    pub next: Offset,
    /// Segments whose index is damaged. The read used a temporary index instead. The owner should
    /// [rebuild](Log::plan_index_rebuild) these indexes.
    pub damaged_indexes: Vec<Offset>,
}

impl ReadResult {
    /// Returns the size of all batches.
    pub fn size_bytes(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum()
    }
}

/// A part of a file that contains complete batches.
#[derive(Debug, Clone)]
pub struct FileRange {
    /// The `.log` file. It can be read even after the segment was deleted.
    pub file: Arc<dyn DiskFile>,
    /// Position of the first byte.
    pub position: u64,
    /// Number of bytes.
    pub len: usize,
}

/// A planned read. It reads the log as of the moment when it was planned, without access to the
/// log.
#[derive(Debug, Clone)]
pub struct ReadPlan {
    files: Arc<OpenFiles>,
    segments: Vec<Segment>,
    from: Offset,
    limit: Offset,
    max_bytes: usize,
    /// The last offset that the reader needs.
    last: Option<Offset>,
    /// The result, if all batches are in memory.
    ready: Option<ReadResult>,
}

impl Log {
    /// Plans a read that starts with the batch containing `from`, or with the next batch if
    /// compaction removed that one. The batches end below `limit`, which is the high watermark or
    /// the last stable offset. Their total size is at most `max_bytes`, except that the read
    /// includes at least one batch if any is available.
    pub fn plan_read(&self, from: Offset, limit: Offset, max_bytes: usize) -> Result<ReadPlan, LogError> {
        let range = self.log_start()..self.log_end();
        if from < range.start || from > range.end {
            return Err(LogError::OutOfRange { offset: from, range });
        }
        let limit = self.readable_until(from, limit.min(range.end))?;
        let ready = if limit <= from {
            Some(ReadResult { next: from, ..ReadResult::default() })
        } else {
            self.tail.read(from, limit, max_bytes).map(|(pieces, next)| ReadResult {
                pieces,
                next,
                ..ReadResult::default()
            })
        };
        let mut segments = Vec::new();
        if ready.is_none() {
            let mut bytes = 0_u64;
            for segment in self.segments.iter().skip(self.segment_of(from)) {
                if segment.base >= limit || bytes >= max_bytes as u64 {
                    break;
                }
                // Without its index, it is unknown which part of the first segment is needed.
                bytes += if segments.is_empty() { 0 } else { u64::from(segment.size) };
                segments.push(segment.clone());
            }
        }
        Ok(ReadPlan { files: Arc::clone(&self.files), segments, from, limit, max_bytes, last: None, ready })
    }

    /// Returns `limit`, or the start of the next missing range if that is lower.
    fn readable_until(&self, from: Offset, limit: Offset) -> Result<Offset, LogError> {
        match self.missing.iter().find(|missing| missing.end > from) {
            Some(missing) if missing.start <= from && from < limit => Err(LogError::Damaged(Damage {
                segment: self.segments.get(self.segment_of(from)).map_or(from, |segment| segment.base),
                range: missing.clone(),
                reason: "the records were lost and have not been repaired yet".to_owned(),
            })),
            Some(missing) => Ok(limit.min(missing.start.max(from))),
            None => Ok(limit),
        }
    }

    /// Plans a search by timestamp in the records below `limit` (ListOffsets).
    pub fn plan_timestamp(&self, spec: TimestampSpec, limit: Offset) -> TimestampQuery {
        let segments = self.segments.iter().filter(|segment| segment.base < limit && !segment.is_empty());
        let segments = match spec {
            TimestampSpec::At(timestamp_ms) => {
                segments.filter(|segment| segment.max_timestamp_ms >= timestamp_ms).cloned().collect()
            }
            TimestampSpec::Max => segments.cloned().collect(),
        };
        TimestampQuery {
            files: Arc::clone(&self.files),
            segments,
            spec,
            range: self.log_start()..limit.min(self.log_end()),
            decompressed_bytes_left: DECOMPRESSED_BYTES_MAX,
        }
    }
}

/// Rebuilds the index of a segment in memory. Returns an error if the batches are damaged too.
pub(super) fn rebuild_index(files: &OpenFiles, segment: &Segment) -> Result<Segment, LogError> {
    let (rebuilt, end) = segment.with_rebuilt_index(files)?;
    match end {
        ScanEnd::Done if rebuilt.listing() == segment.listing() => Ok(rebuilt),
        end => {
            let reason = match end {
                ScanEnd::Invalid(reason) => reason,
                ScanEnd::Done => "batches are missing or were altered".to_owned(),
            };
            // If the batch offsets exceed those in the index, the offsets themselves are corrupt,
            // and none of them is reliable.
            let from = if rebuilt.end < segment.end { rebuilt.end } else { segment.base };
            Err(Damage { segment: segment.base, range: from..segment.end, reason }.into())
        }
    }
}

/// Calls `find`. If the index is damaged, rebuilds it and calls `find` again.
pub(super) fn with_index<T>(
    files: &OpenFiles,
    segment: &mut Segment,
    damaged: &mut Vec<Offset>,
    find: impl Fn(&Segment) -> Result<T, IndexError>,
) -> Result<T, LogError> {
    match find(segment) {
        Ok(found) => Ok(found),
        Err(IndexError::Disk(error)) => Err(error.into()),
        Err(IndexError::Damaged(_)) => {
            *segment = rebuild_index(files, segment)?;
            damaged.push(segment.base);
            find(segment).map_err(|error| match error {
                IndexError::Disk(error) => error.into(),
                IndexError::Damaged(_) => LogError::Damaged(Damage {
                    segment: segment.base,
                    range: segment.base..segment.end,
                    reason: error.to_string(),
                }),
            })
        }
    }
}

impl ReadPlan {
    /// Whether all batches are in memory, so that [`ReadPlan::read`] needs no I/O.
    pub fn is_ready(&self) -> bool {
        self.ready.is_some()
    }

    /// Ends a read from disk after the batch that contains `last`. Batches in memory are cheap to
    /// read, so a read from memory may return more.
    pub fn stop_after(&mut self, last: Offset) {
        self.last = Some(last.max(self.from));
    }

    /// Returns an offset that [`ReadResult::next`] will not exceed.
    pub fn end_max(&self) -> Offset {
        match (&self.ready, self.segments.last()) {
            (Some(ready), _) => ready.next,
            (None, Some(last)) => last.end.min(self.limit),
            (None, None) => self.from,
        }
    }

    /// Reads the batches. Damaged batches are never returned.
    pub fn read(mut self) -> Result<ReadResult, LogError> {
        if let Some(ready) = self.ready {
            return Ok(ready);
        }
        let mut read = ReadResult { next: self.from, ..ReadResult::default() };
        let located = self
            .locate(&mut read.damaged_indexes, Segment::locate, |located| (located.size(), located.end()))?;
        for (segment, located) in located {
            let bytes = match segment.read(&self.files, &located) {
                Ok(bytes) => bytes,
                // Return the batches before the damage. The next read begins with the damage.
                Err(_) if !read.pieces.is_empty() => break,
                Err(LogError::Damaged(damage)) => {
                    match segment.read_before(&self.files, &located, &damage)? {
                        Some((bytes, next)) => {
                            read.pieces.push(bytes.into());
                            read.next = next;
                            break;
                        }
                        None => return Err(damage.into()),
                    }
                }
                Err(error) => return Err(error),
            };
            read.pieces.push(bytes.into());
            read.next = located.end();
        }
        Ok(read)
    }

    /// Returns the batches' positions on disk, so that they can be sent without being read. Only
    /// the index is validated. Batches from an append that is still in progress are never included.
    pub fn ranges(mut self) -> Result<Vec<FileRange>, LogError> {
        self.ready = None;
        let spans = self.locate(&mut Vec::new(), Segment::span, |span| (span.len, span.end))?;
        let range = |(segment, span): (Segment, Span)| {
            let file = segment.open_log(&self.files)?;
            Ok(FileRange { file, position: span.position, len: span.len })
        };
        spans.into_iter().map(range).collect()
    }

    /// Calls `find` for each segment to find the batches to read. `extent` returns their size and
    /// their end offset.
    fn locate<T>(
        &mut self,
        damaged: &mut Vec<Offset>,
        find: impl Fn(&Segment, &OpenFiles, Offset, Offset, usize) -> Result<Option<T>, IndexError>,
        extent: impl Fn(&T) -> (usize, Offset),
    ) -> Result<Vec<(Segment, T)>, LogError> {
        if let Some(last) = self.last
            && let Some(segment) = self.segments.iter_mut().find(|segment| segment.end > last)
        {
            let end = with_index(&self.files, segment, damaged, |it| it.find_batch_end(&self.files, last))?;
            self.limit = end.map_or(self.limit, |end| end.min(self.limit));
        }
        let mut all = Vec::new();
        let mut next = self.from;
        let mut left = self.max_bytes;
        for segment in &mut self.segments {
            if segment.end <= next {
                continue;
            }
            let found = with_index(&self.files, segment, damaged, |segment| {
                find(segment, &self.files, next, self.limit, left)
            })?;
            let Some(found) = found else { continue };
            let (size, end) = extent(&found);
            if !all.is_empty() && size > left {
                break;
            }
            (next, left) = (end, left.saturating_sub(size));
            let continues = end == segment.end && left > 0;
            all.push((segment.clone(), found));
            if !continues {
                break;
            }
        }
        Ok(all)
    }
}

/// The record to search for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimestampSpec {
    /// The first record with this timestamp or a later one, in ms.
    At(i64),
    /// The first record with the maximum timestamp (KIP-734).
    Max,
}

/// The result of a search by timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampMatch {
    pub offset: Offset,
    /// The timestamp of the record in ms.
    pub timestamp_ms: i64,
    pub leader_epoch: LeaderEpoch,
}

/// A planned search by timestamp. It needs no access to the log.
#[derive(Debug, Clone)]
pub struct TimestampQuery {
    files: Arc<OpenFiles>,
    segments: Vec<Segment>,
    spec: TimestampSpec,
    range: Range<Offset>,
    decompressed_bytes_left: usize,
}

impl TimestampQuery {
    /// Searches the log. Usually, this takes one index lookup and one batch read. It reads more if
    /// it finds records outside the readable range.
    pub fn find(mut self) -> Result<Option<TimestampMatch>, LogError> {
        match self.spec {
            TimestampSpec::At(timestamp_ms) => {
                let mut segments = std::mem::take(&mut self.segments);
                for segment in &mut segments {
                    let found = self.first_since(segment, timestamp_ms)?;
                    if found.is_some() {
                        return Ok(found);
                    }
                }
                Ok(None)
            }
            TimestampSpec::Max => self.max(),
        }
    }

    fn max(mut self) -> Result<Option<TimestampMatch>, LogError> {
        let mut best: Option<TimestampMatch> = None;
        let mut segments = std::mem::take(&mut self.segments);
        for segment in &mut segments {
            if best.is_some_and(|best| best.timestamp_ms >= segment.max_timestamp_ms) {
                continue;
            }
            let found = self.max_in(segment)?;
            if let Some(found) = found
                && best.is_none_or(|best| found.timestamp_ms > best.timestamp_ms)
            {
                best = Some(found);
            }
        }
        Ok(best)
    }

    fn first_since(
        &mut self,
        segment: &mut Segment,
        timestamp_ms: i64,
    ) -> Result<Option<TimestampMatch>, LogError> {
        let files = &Arc::clone(&self.files);
        let first = with_index(files, segment, &mut Vec::new(), |segment| {
            Ok(segment
                .find_timestamp(files, timestamp_ms)?
                .max(segment.find_offset(files, self.range.start)?))
        })?;
        for index in first..segment.frame_count() {
            let bytes =
                with_index(files, segment, &mut Vec::new(), |segment| segment.read_one(files, index))??;
            let (batch, _) = Batch::split_first(&bytes).map_err(|error| segment.unreadable(&error))?;
            if batch.header().base_offset >= self.range.end {
                break;
            }
            if batch.header().max_timestamp_ms < timestamp_ms && !batch.header().understates_max_timestamp() {
                continue;
            }
            if let Some(found) = self.find_in(&batch, timestamp_ms, TimestampSpec::At(timestamp_ms)) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Returns the first or the latest matching record of a batch. If the records cannot be read,
    /// or the search has decompressed too much, the header is used instead. In that case, the
    /// result is the batch's first readable offset.
    fn find_in(
        &mut self,
        batch: &Batch<'_>,
        mut since_ms: i64,
        spec: TimestampSpec,
    ) -> Option<TimestampMatch> {
        let header = batch.header();
        let leader_epoch = header.leader_epoch;
        let by_header = TimestampMatch {
            offset: header.base_offset.max(self.range.start),
            timestamp_ms: header.max_timestamp_ms,
            leader_epoch,
        };
        let Ok(mut records) = batch.stream(self.decompressed_bytes_left) else { return Some(by_header) };
        let mut best = None;
        while let Some(record) = records.next_position() {
            let Ok(RecordPosition { offset, timestamp_ms, .. }) = record else {
                self.decompressed_bytes_left -= records.decompressed_bytes();
                return Some(by_header);
            };
            if timestamp_ms >= since_ms && self.range.contains(&offset) {
                best = Some(TimestampMatch { offset, timestamp_ms, leader_epoch });
                if spec != TimestampSpec::Max {
                    break;
                }
                since_ms = timestamp_ms.saturating_add(1);
            }
        }
        self.decompressed_bytes_left -= records.decompressed_bytes();
        best
    }

    fn max_in(&mut self, segment: &mut Segment) -> Result<Option<TimestampMatch>, LogError> {
        let files = &Arc::clone(&self.files);
        let last = with_index(files, segment, &mut Vec::new(), |segment| {
            let readable = segment.find_offset(files, self.range.end)?;
            readable.checked_sub(1).map(|last| segment.frame(files, last)).transpose()
        })?;
        let Some(last) = last else { return Ok(None) };
        let found = self.first_since(segment, last.max_timestamp_ms)?;
        if found.is_some() || segment.base >= self.range.start {
            return Ok(found);
        }
        // The maximum timestamp belongs to a deleted record, and the index does not store the
        // maximum of the remaining records.
        self.max_by_reading(segment)
    }

    /// Reads all batches in the readable range of a segment.
    fn max_by_reading(&mut self, segment: &mut Segment) -> Result<Option<TimestampMatch>, LogError> {
        let files = &Arc::clone(&self.files);
        let Range { start: mut next, end } = self.range.clone();
        let mut best: Option<TimestampMatch> = None;
        while let Some(located) = with_index(files, segment, &mut Vec::new(), |segment| {
            segment.locate(files, next, end, READ_BYTES)
        })? {
            let bytes = segment.read(files, &located)?;
            for batch in Batch::all(&bytes) {
                let batch = batch.map_err(|error| segment.unreadable(&error))?;
                let header = batch.header();
                let is_older = best.is_some_and(|best| header.max_timestamp_ms <= best.timestamp_ms);
                if is_older && !header.understates_max_timestamp() {
                    continue;
                }
                let later = best.map_or(i64::MIN, |best| best.timestamp_ms.saturating_add(1));
                best = self.find_in(&batch, later, TimestampSpec::Max).or(best);
            }
            next = located.end();
        }
        Ok(best)
    }
}
