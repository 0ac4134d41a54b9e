//! Records that borrow the bytes of their batch.

use std::borrow::Cow;

use common::Offset;

use crate::{
    BatchError, BatchHeader, TimestampType,
    binary::{Reader, length, put_varlong},
};

/// One record. Its key, value and headers are slices of the decompressed batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record<'a> {
    pub offset: Offset,
    /// The time in ms when the record was created or appended. See [`TimestampType`].
    pub timestamp_ms: i64,
    /// The key. `None` and an empty key are different.
    pub key: Option<&'a [u8]>,
    /// The value. In a compacted topic, `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// The headers in their original order. Names can repeat.
    pub headers: Headers<'a>,
}

/// A header of a record: a name with a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordHeader<'a> {
    /// The name. Validation requires UTF-8, but stored and mirrored records can have any bytes.
    pub key: &'a [u8],
    pub value: Option<&'a [u8]>,
}

/// The headers of a record. They are parsed during iteration, so copies are cheap.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Headers<'a> {
    /// Already validated by a first parse.
    bytes: &'a [u8],
    count: usize,
}

/// The content of a record for [`BatchBuilder::push`](crate::BatchBuilder::push).
#[derive(Debug, Clone, Copy, Default)]
pub struct NewRecord<'a> {
    pub timestamp_ms: i64,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: &'a [RecordHeader<'a>],
}

/// The decompressed records of a batch, all in memory. Use it only for small batches; see
/// [`RecordStream`](crate::RecordStream).
#[derive(Debug)]
pub struct Payload<'a> {
    header: BatchHeader,
    bytes: Cow<'a, [u8]>,
}

impl<'a> Payload<'a> {
    pub(super) fn open(header: &BatchHeader, compressed: &'a [u8], limit: usize) -> Result<Self, BatchError> {
        let bytes = header.attributes.compression()?.decompress(compressed, limit)?;
        Ok(Self { header: *header, bytes })
    }

    /// Iterates over the records. Yields an error as the last item if the record count does not
    /// match the header or the offsets are not increasing.
    pub fn records(&self) -> Records<'_> {
        Records {
            header: &self.header,
            rest: Reader::new(&self.bytes),
            index: 0,
            count: usize::try_from(self.header.record_count).unwrap_or(0),
            next_delta: 0,
        }
    }
}

/// Iterator over the records of a batch. It ends after the first error.
#[derive(Debug, Clone)]
pub struct Records<'a> {
    header: &'a BatchHeader,
    rest: Reader<'a>,
    index: usize,
    count: usize,
    /// Smallest valid offset delta of the next record.
    next_delta: i32,
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        let index = self.index;
        if index > self.count {
            return None;
        }
        self.index += 1;
        let result = if index < self.count {
            self.parse()
        } else if self.rest.is_empty() {
            return None;
        } else {
            Err(TRAILING_BYTES)
        };
        Some(result.map_err(|reason| {
            self.index = self.count + 1;
            BatchError::InvalidRecord { index, reason }
        }))
    }
}

impl<'a> Records<'a> {
    fn parse(&mut self) -> Result<Record<'a>, &'static str> {
        let len = self.rest.varint().and_then(length).ok_or(INVALID_LENGTH)?;
        let body = self.rest.take_slice(len).ok_or(TOO_LONG)?;
        Record::parse(body, self.header, &mut self.next_delta)
    }
}

pub(super) const INVALID_LENGTH: &str = "its length is invalid";
pub(super) const TOO_LONG: &str = "it is longer than the rest of the batch";
pub(super) const TRAILING_BYTES: &str = "the batch has more bytes after its last record";
const NO_OFFSET: &str = "it ends before its offset";
const WRONG_OFFSET: &str = "its offset is not between those of its neighbors";

/// The fields of a record before its key.
#[derive(Debug, Clone, Copy)]
pub(super) struct Head {
    pub(super) offset_delta: i32,
    pub(super) timestamp_ms: i64,
}

impl Head {
    /// Parses the fields. `next_delta` is this record's smallest valid offset delta, and is updated
    /// for the next record.
    #[inline(always)]
    pub(super) fn parse(
        body: &mut Reader<'_>,
        header: &BatchHeader,
        next_delta: &mut i32,
    ) -> Result<Self, &'static str> {
        let _attributes = body.i8().ok_or(NO_OFFSET)?;
        let timestamp_delta = body.varlong().ok_or(NO_OFFSET)?;
        let offset_delta = body.varint().ok_or(NO_OFFSET)?;
        if offset_delta < *next_delta || offset_delta > header.last_offset_delta {
            return Err(WRONG_OFFSET);
        }
        *next_delta = offset_delta.saturating_add(1);
        let timestamp_ms = match header.attributes.timestamp_type() {
            TimestampType::CreateTime => header.base_timestamp_ms.saturating_add(timestamp_delta),
            TimestampType::LogAppendTime => header.max_timestamp_ms,
        };
        Ok(Self { offset_delta, timestamp_ms })
    }
}

impl<'a> Record<'a> {
    /// Parses a record without its length prefix. See [`Head::parse`].
    #[inline(always)]
    pub(super) fn parse(
        body: &'a [u8],
        header: &BatchHeader,
        next_delta: &mut i32,
    ) -> Result<Self, &'static str> {
        let mut body = Reader::new(body);
        let head = Head::parse(&mut body, header, next_delta)?;
        let key = nullable(&mut body).ok_or("its key is longer than the record")?;
        let value = nullable(&mut body).ok_or("its value is longer than the record")?;
        let headers = Headers::parse(&mut body).ok_or("its headers are invalid")?;
        if !body.is_empty() {
            return Err("it has trailing bytes after its headers");
        }
        Ok(Self {
            offset: header.base_offset + i64::from(head.offset_delta),
            timestamp_ms: head.timestamp_ms,
            key,
            value,
            headers,
        })
    }
}

/// Parses a byte string that can be null. Returns `None` if it is invalid.
#[allow(clippy::option_option, reason = "null is a valid value, not an error")]
#[inline(always)]
fn nullable<'a>(body: &mut Reader<'a>) -> Option<Option<&'a [u8]>> {
    match body.varint()? {
        -1 => Some(None),
        len => Some(Some(body.take_slice(length(len)?)?)),
    }
}

impl<'a> Headers<'a> {
    #[inline(always)]
    fn parse(body: &mut Reader<'a>) -> Option<Self> {
        let count = length(body.varint()?)?;
        let mut walk = *body;
        for _ in 0..count {
            header(&mut walk)?;
        }
        let bytes = body.take_slice(body.len() - walk.len())?;
        Some(Self { bytes, count })
    }

    pub fn len(&self) -> usize {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Whether all names are UTF-8.
    #[inline(always)]
    pub(super) fn have_utf8_names(&self) -> bool {
        self.iter().all(|header| header.key.is_ascii() || str::from_utf8(header.key).is_ok())
    }

    /// Iterates over the headers in their original order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = RecordHeader<'a>> + use<'a> {
        let mut rest = Reader::new(self.bytes);
        (0..self.count).map(move |_| header(&mut rest).unwrap_or(RecordHeader { key: &[], value: None }))
    }
}

fn header<'a>(body: &mut Reader<'a>) -> Option<RecordHeader<'a>> {
    let key_len = length(body.varint()?)?;
    let key = body.take_slice(key_len)?;
    Some(RecordHeader { key, value: nullable(body)? })
}

/// Appends an encoded record to an uncompressed payload.
pub(super) fn encode<'a>(
    out: &mut Vec<u8>,
    offset_delta: i32,
    timestamp_delta: i64,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: impl ExactSizeIterator<Item = RecordHeader<'a>>,
) {
    let mut body = Vec::with_capacity(
        32 + key.map_or(0, <[u8]>::len) + value.map_or(0, <[u8]>::len) + 16 * headers.len(),
    );
    body.push(0);
    put_varlong(&mut body, timestamp_delta);
    put_varlong(&mut body, i64::from(offset_delta));
    put_nullable(&mut body, key);
    put_nullable(&mut body, value);
    put_len(&mut body, headers.len());
    put_headers(&mut body, headers);
    put_len(out, body.len());
    out.extend_from_slice(&body);
}

/// Appends headers without their number.
pub(super) fn put_headers<'a>(out: &mut Vec<u8>, headers: impl Iterator<Item = RecordHeader<'a>>) {
    for header in headers {
        put_len(out, header.key.len());
        out.extend_from_slice(header.key);
        put_nullable(out, header.value);
    }
}

fn put_nullable(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        None => put_varlong(out, -1),
        Some(bytes) => {
            put_len(out, bytes.len());
            out.extend_from_slice(bytes);
        }
    }
}

pub(super) fn put_len(out: &mut Vec<u8>, len: usize) {
    put_varlong(out, i64::try_from(len).unwrap_or(i64::MAX));
}
