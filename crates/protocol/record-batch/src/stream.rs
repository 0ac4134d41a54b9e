//! Iterates over the records of a batch and decompresses them one at a time.

use common::Offset;

use crate::{
    BatchError, BatchHeader, Compression, Record,
    binary::{Reader, length},
    buffer_bytes_max,
    decompressor::Decompressor,
    framing::Framing,
    record::{Head, INVALID_LENGTH, TOO_LONG, TRAILING_BYTES},
};

/// Maximum size of an encoded number.
const NUMBER_BYTES_MAX: usize = 10;

/// Maximum size of the fields before the key: attributes, timestamp and offset.
const HEAD_BYTES_MAX: usize = 1 + 2 * NUMBER_BYTES_MAX;

/// Records longer than this are validated without being kept in memory.
const IN_MEMORY_BYTES_MAX: usize = 32 * 1024;

/// The records of a batch, decompressed while they are read. Only a small window and one record are
/// in memory.
///
/// The stream ends with an error if the record count does not match the header or the offsets are
/// not increasing.
#[derive(Debug)]
pub struct RecordStream<'a> {
    header: BatchHeader,
    decompressor: Decompressor<'a>,
    /// Number of records that were read.
    index: usize,
    count: usize,
    /// Smallest valid offset delta of the next record.
    next_delta: i32,
    record_bytes_max: usize,
}

/// The position, time and size of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordPosition {
    pub offset: Offset,
    pub timestamp_ms: i64,
    /// Size of the decompressed key, value and headers.
    pub size_bytes: usize,
}

/// The properties of a record that are validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Outline {
    pub(super) offset_delta: i32,
    pub(super) timestamp_ms: i64,
    pub(super) has_key: bool,
    pub(super) has_utf8_header_names: bool,
    /// The size without the length prefix.
    pub(super) size_bytes: usize,
}

/// The sizes of the consecutive parts of an encoded record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    /// The length, the attributes, the timestamp and the offset.
    pub(super) head_bytes: usize,
    /// The key and the value.
    pub(super) data_bytes: usize,
    /// The field that contains `header_count`.
    pub(super) count_bytes: usize,
    pub(super) headers_bytes: usize,
    pub(super) header_count: usize,
}

impl<'a> RecordStream<'a> {
    pub(super) fn new(
        header: &BatchHeader,
        compressed: &'a [u8],
        limit: usize,
        framing: Framing,
    ) -> Result<Self, BatchError> {
        let codec = header.attributes.compression()?;
        let decompressor = Decompressor::new(codec, compressed, limit, framing)?;
        let count = usize::try_from(header.record_count).unwrap_or(0);
        Ok(Self {
            header: *header,
            decompressor,
            index: 0,
            count,
            next_delta: 0,
            // An uncompressed record is already in memory.
            record_bytes_max: if codec == Compression::None { usize::MAX } else { buffer_bytes_max() },
        })
    }

    pub(super) fn decompressor(&mut self) -> &mut Decompressor<'a> {
        &mut self.decompressor
    }

    /// Limits the size of records. A larger record ends the stream with an error before it is read
    /// into memory. For compressed records, [`buffer_bytes_max`] also applies.
    #[must_use]
    pub fn with_record_bytes_max(self, record_bytes_max: usize) -> Self {
        Self { record_bytes_max: record_bytes_max.min(self.record_bytes_max), ..self }
    }

    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the number of bytes that were decompressed so far; 0 for an uncompressed batch.
    pub fn decompressed_bytes(&self) -> usize {
        self.decompressor.decompressed_bytes()
    }

    /// Reads the next record.
    #[allow(
        clippy::should_implement_trait,
        reason = "records borrow the stream, which `Iterator` does not support"
    )]
    pub fn next(&mut self) -> Option<Result<Record<'_>, BatchError>> {
        Some(self.next_with_bytes()?.map(|(record, _)| record))
    }

    /// Reads the next record and returns it with its encoded bytes.
    pub fn next_with_bytes(&mut self) -> Option<Result<(Record<'_>, &[u8]), BatchError>> {
        let (prefix, len) = match self.next_length()? {
            Ok(length) => length,
            Err(error) => return Some(Err(error)),
        };
        self.read_record(prefix, len)
    }

    /// Reads the record whose sizes [`next_length`](Self::next_length) has returned.
    #[inline(always)]
    fn read_record(&mut self, prefix: usize, len: usize) -> Option<Result<(Record<'_>, &[u8]), BatchError>> {
        if len > self.record_bytes_max {
            let limit = self.record_bytes_max;
            let offset = self.peek()?.map(|position| position.offset);
            let error = offset.map(|offset| BatchError::RecordTooLarge { offset, size: len, limit });
            return Some(Err(self.end(error.unwrap_or_else(|error| error))));
        }
        let index = self.index;
        self.index += 1;
        let error = match self.decompressor.fill(prefix.saturating_add(len)) {
            Ok(true) => None,
            Ok(false) => Some(BatchError::InvalidRecord { index, reason: TOO_LONG }),
            Err(error) => Some(error),
        };
        if let Some(error) = error {
            return Some(Err(self.end(error)));
        }
        let range = self.decompressor.consume(prefix + len);
        let bytes = self.decompressor.consumed(range);
        let body = bytes.get(prefix..).unwrap_or_default();
        match Record::parse(body, &self.header, &mut self.next_delta) {
            Ok(record) => Some(Ok((record, bytes))),
            Err(reason) => {
                self.index = usize::MAX;
                Some(Err(BatchError::InvalidRecord { index, reason }))
            }
        }
    }

    /// Returns the position of the next record without reading past it.
    pub fn peek(&mut self) -> Option<Result<RecordPosition, BatchError>> {
        let (prefix, len) = match self.next_length()? {
            Ok(length) => length,
            Err(error) => return Some(Err(error)),
        };
        Some(match self.head(prefix, len, self.next_delta) {
            Ok((head, _)) => Ok(RecordPosition {
                offset: self.header.base_offset + i64::from(head.offset_delta),
                timestamp_ms: head.timestamp_ms,
                size_bytes: len,
            }),
            Err(error) => Err(self.end(error)),
        })
    }

    /// Skips the next record and returns its position. Large records are not kept in memory.
    pub fn next_position(&mut self) -> Option<Result<RecordPosition, BatchError>> {
        let position = match self.peek()? {
            Ok(position) => position,
            Err(error) => return Some(Err(error)),
        };
        Some(self.next_outline()?.map(|_| position))
    }

    /// Skips the records below `offset` without keeping them in memory.
    ///
    /// # Errors
    /// Returns an error if one of these records is invalid.
    pub fn skip_to(&mut self, offset: Offset) -> Result<(), BatchError> {
        while let Some(position) = self.peek() {
            if position?.offset >= offset {
                break;
            }
            self.next_outline().transpose()?;
        }
        Ok(())
    }

    /// Validates the next record. Large records are not kept in memory.
    #[inline(always)]
    pub(super) fn next_outline(&mut self) -> Option<Result<Outline, BatchError>> {
        let (prefix, len) = match self.next_length()? {
            Ok(length) => length,
            Err(error) => return Some(Err(error)),
        };
        if len <= IN_MEMORY_BYTES_MAX {
            let base = self.header.base_offset;
            return Some(self.read_record(prefix, len)?.map(|(record, _)| Outline {
                offset_delta: i32::try_from(record.offset - base).unwrap_or(i32::MAX),
                timestamp_ms: record.timestamp_ms,
                has_key: record.key.is_some(),
                has_utf8_header_names: record.headers.have_utf8_names(),
                size_bytes: len,
            }));
        }
        let outline = self.outline(prefix, len);
        self.index += 1;
        Some(outline.map(|(outline, _)| outline).map_err(|error| self.end(error)))
    }

    /// Validates and measures the next record, without keeping it in memory.
    pub(super) fn next_layout(mut self) -> Option<Result<Layout, BatchError>> {
        Some(self.next_length()?.and_then(|(prefix, len)| Ok(self.outline(prefix, len)?.1)))
    }

    fn outline(&mut self, prefix: usize, len: usize) -> Result<(Outline, Layout), BatchError> {
        let index = self.index;
        let (head, head_bytes) = self.head(prefix, len, self.next_delta)?;
        self.next_delta = head.offset_delta.saturating_add(1);
        self.decompressor.consume(prefix + head_bytes);
        let mut body = Body { decompressor: &mut self.decompressor, left: len - head_bytes, index };
        let has_key = body.skip_nullable("its key is longer than the record")?;
        body.skip_nullable("its value is longer than the record")?;
        let headers = "its headers are invalid";
        let after_data = body.left;
        let count =
            length(body.varint(headers)?).ok_or(BatchError::InvalidRecord { index, reason: headers })?;
        let layout = Layout {
            head_bytes: prefix + head_bytes,
            data_bytes: len - head_bytes - after_data,
            count_bytes: after_data - body.left,
            headers_bytes: body.left,
            header_count: count,
        };
        let mut has_utf8_header_names = true;
        for _ in 0..count {
            has_utf8_header_names &= body.skip_text(headers)?;
            body.skip_nullable(headers)?;
        }
        if body.left > 0 {
            return Err(BatchError::InvalidRecord {
                index,
                reason: "it has trailing bytes after its headers",
            });
        }
        let Head { offset_delta, timestamp_ms } = head;
        Ok((Outline { offset_delta, timestamp_ms, has_key, has_utf8_header_names, size_bytes: len }, layout))
    }

    /// Parses the first fields of the next record without consuming them. Also returns their size.
    fn head(&mut self, prefix: usize, len: usize, mut next_delta: i32) -> Result<(Head, usize), BatchError> {
        self.decompressor.fill(prefix + len.min(HEAD_BYTES_MAX))?;
        let ready = self.decompressor.ready().get(prefix..).unwrap_or_default();
        let mut reader = Reader::new(ready.get(..len).unwrap_or(ready));
        let before = reader.len();
        let head = Head::parse(&mut reader, &self.header, &mut next_delta);
        let head = head.map_err(|reason| BatchError::InvalidRecord { index: self.index, reason })?;
        Ok((head, before - reader.len()))
    }

    /// Returns the size of the next record's length prefix and the length itself. Returns `None`
    /// after the last record if no bytes follow.
    #[inline(always)]
    fn next_length(&mut self) -> Option<Result<(usize, usize), BatchError>> {
        if self.index > self.count {
            return None;
        }
        let is_last = self.index == self.count;
        let filled = self.decompressor.fill(if is_last { 1 } else { NUMBER_BYTES_MAX });
        if let Err(error) = filled {
            return Some(Err(self.end(error)));
        }
        let ready = self.decompressor.ready();
        let mut reader = Reader::new(ready);
        let reason = if !is_last {
            match reader.varint().and_then(length) {
                Some(len) => return Some(Ok((ready.len() - reader.len(), len))),
                None => INVALID_LENGTH,
            }
        } else if ready.is_empty() {
            return None;
        } else {
            TRAILING_BYTES
        };
        let error = BatchError::InvalidRecord { index: self.index, reason };
        Some(Err(self.end(error)))
    }

    /// Ends the stream: no record follows an error.
    fn end(&mut self, error: BatchError) -> BatchError {
        self.index = usize::MAX;
        error
    }
}

/// The rest of a record that is too long to keep in memory.
struct Body<'s, 'a> {
    decompressor: &'s mut Decompressor<'a>,
    left: usize,
    index: usize,
}

impl Body<'_, '_> {
    fn varint(&mut self, reason: &'static str) -> Result<i32, BatchError> {
        self.decompressor.fill(self.left.min(NUMBER_BYTES_MAX))?;
        let ready = self.decompressor.ready();
        let ready = ready.get(..self.left).unwrap_or(ready);
        let mut reader = Reader::new(ready);
        let value = reader.varint().ok_or(BatchError::InvalidRecord { index: self.index, reason })?;
        let len = ready.len() - reader.len();
        self.decompressor.consume(len);
        self.left -= len;
        Ok(value)
    }

    /// Checks that the record has `len` more bytes, and assigns them to the current field.
    fn field_bytes(&mut self, len: i32, reason: &'static str) -> Result<usize, BatchError> {
        let len = length(len).filter(|len| *len <= self.left);
        let len = len.ok_or(BatchError::InvalidRecord { index: self.index, reason })?;
        self.left -= len;
        Ok(len)
    }

    fn skip(&mut self, len: usize, reason: &'static str) -> Result<(), BatchError> {
        let is_present = self.decompressor.skip(len)?;
        if is_present { Ok(()) } else { Err(BatchError::InvalidRecord { index: self.index, reason }) }
    }

    /// Skips a byte string. Returns whether it is UTF-8.
    fn skip_text(&mut self, reason: &'static str) -> Result<bool, BatchError> {
        let len = self.varint(reason)?;
        let mut left = self.field_bytes(len, reason)?;
        while left > 0 {
            // The window can end within a character.
            self.decompressor.fill(left.min(char::MAX_LEN_UTF8))?;
            let ready = self.decompressor.ready();
            let text = str::from_utf8(ready.get(..left).unwrap_or(ready));
            let valid_bytes = text.map_or_else(|error| error.valid_up_to(), str::len);
            if valid_bytes == 0 {
                return self.skip(left, reason).map(|()| false);
            }
            self.decompressor.consume(valid_bytes);
            left -= valid_bytes;
        }
        Ok(true)
    }

    /// Skips a byte string that can be null. Returns whether it is present.
    fn skip_nullable(&mut self, reason: &'static str) -> Result<bool, BatchError> {
        match self.varint(reason)? {
            -1 => Ok(false),
            len => {
                let len = self.field_bytes(len, reason)?;
                self.skip(len, reason).map(|()| true)
            }
        }
    }
}
