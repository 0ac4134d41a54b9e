//! Converts stored batches to records in JSON.

use bytes::Bytes;
use common::{Offset, PartitionId};
use http_api::records::{JsonBytes, ReadRecord, RecordHeader, RequestedFormat};
use record_batch::{AbortedFilter, Batch, BatchError, ProducerId, Record, buffer_bytes_max};

use crate::{
    condition::Condition,
    decoding::{PageDecoder, RecordView},
};

/// Maximum size of a batch after decompression, in bytes. It bounds the duration of a read, not its
/// memory usage.
pub const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;

/// Maximum size of a record after decompression, in bytes. It equals the maximum size of a request
/// that writes records.
pub const RECORD_BYTES_MAX: usize = 16 << 20;

/// Maximum size of a record in JSON, in bytes. Control characters take six times their size.
const RECORD_JSON_BYTES_MAX: usize = 2 * RECORD_BYTES_MAX;

/// Maximum size of a record that a poll returns alone, in bytes: enough for a 64 MiB value, a key
/// and headers.
const LARGE_RECORD_BYTES_MAX: usize = 65 << 20;

/// Maximum size of such a record in JSON, in bytes.
const LARGE_RECORD_JSON_BYTES_MAX: usize = 96 << 20;

/// A page ends with the record that takes its JSON size past this many bytes.
const PAGE_BYTES: usize = 8 << 20;

/// Maximum memory that a page uses while it is created, in bytes.
pub(crate) const PAGE_MEMORY_BYTES: usize = 64 << 20;

/// Fixed memory overhead of each record and header in a response, excluding its text.
const FIELDS_BYTES: usize = 64;

/// The records that a page should contain.
pub struct PageRequest {
    pub partition: PartitionId,
    pub from: Offset,
    pub records_max: usize,
    pub format: RequestedFormat,
    pub filter: RecordFilter,
    /// The producer and the first offset of each aborted transaction whose records are hidden.
    pub aborted: Vec<(ProducerId, Offset)>,
}

/// Selects records.
#[derive(Clone, Default)]
pub struct RecordFilter {
    /// The key must equal this text.
    pub key: Option<String>,
    /// The value must contain this text.
    pub contains: Option<String>,
    pub condition: Option<Condition>,
}

impl RecordFilter {
    /// Whether any record can be left out.
    pub fn is_set(&self) -> bool {
        self.key.is_some() || self.contains.is_some() || self.condition.is_some()
    }

    /// Whether a record meets all conditions.
    pub fn selects(&self, record: &Record<'_>) -> bool {
        let has_text = |text: &String| {
            let text = text.as_bytes();
            let value = record.value.unwrap_or_default();
            text.is_empty() || value.windows(text.len()).any(|part| part == text)
        };
        self.key.as_ref().is_none_or(|key| record.key == Some(key.as_bytes()))
            && self.contains.as_ref().is_none_or(has_text)
            && self.condition.as_ref().is_none_or(|condition| condition.selects(record))
    }
}

/// The records in a page, and the offset at which the next page starts.
pub struct ConvertedPage {
    pub records: Vec<ReadRecord>,
    pub next: Offset,
    /// The size of the records in JSON.
    pub bytes: usize,
}

/// A record or batch that cannot be converted, and the offset after it.
#[derive(Debug)]
pub struct UnreadableRecord {
    pub error: BatchError,
    pub next: Offset,
}

/// Converts the records of whole batches, in order. A page ends before a record that cannot be
/// converted. Such a record causes an error only if it would be the first on the page.
pub(crate) fn convert_page(
    pieces: &[Bytes],
    request: &PageRequest,
    decoder: &mut PageDecoder,
) -> Result<ConvertedPage, UnreadableRecord> {
    let mut page = ConvertedPage { records: Vec::new(), next: request.from, bytes: 0 };
    let mut bytes = 0;
    let mut aborted = AbortedFilter::new(request.aborted.iter().copied());
    for batch in pieces.iter().flat_map(|piece| Batch::all(piece)) {
        let batch = batch.map_err(|error| UnreadableRecord { error, next: request.from })?;
        let next = batch.header().next_offset();
        let ended = match aborted.hides(&batch, DECOMPRESSED_BYTES_MAX) {
            Ok(true) => Ok(true),
            Ok(false) => add(&batch, request, decoder, &mut page, &mut bytes),
            Err(error) => Err(error),
        };
        match ended {
            Ok(true) => page.next = page.next.max(next),
            Ok(false) => break,
            Err(_) if page.next > request.from => break,
            Err(BatchError::RecordTooLarge { offset, size, limit }) => {
                let error = BatchError::RecordTooLarge { offset, size, limit };
                return Err(UnreadableRecord { error, next: offset + 1 });
            }
            Err(error) => return Err(UnreadableRecord { error, next }),
        }
    }
    Ok(ConvertedPage { bytes, ..page })
}

/// Adds the records of a batch to a page. Returns `false` if the page is full.
fn add(
    batch: &Batch<'_>,
    request: &PageRequest,
    decoder: &mut PageDecoder,
    page: &mut ConvertedPage,
    bytes: &mut usize,
) -> Result<bool, BatchError> {
    let mut records = batch.stream(DECOMPRESSED_BYTES_MAX)?.with_record_bytes_max(RECORD_BYTES_MAX);
    records.skip_to(request.from)?;
    while records.peek().transpose()?.is_some() {
        if page.records.len() == request.records_max || *bytes > PAGE_BYTES.min(buffer_bytes_max() / 4) {
            return Ok(false);
        }
        let Some(record) = records.next() else { break };
        let record = record?;
        let Some(view) = RecordView::new(record, decoder) else { return Ok(false) };
        if !view.is_selected_by(&request.filter) {
            page.next = record.offset + 1;
            continue;
        }
        *bytes += check_size(&record)? + view.decoded_bytes();
        page.next = record.offset + 1;
        page.records.push(view.into_json(request.partition, request.format));
    }
    Ok(true)
}

/// The part of a large record that is converted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordPart {
    /// Everything except the key and the value.
    Headers,
    /// The whole record, if it fits into a response.
    ForPoll,
    /// The whole record, so that it can be written to another topic.
    All,
}

/// Converts the record at `offset`, which is too large for a page. Returns `None` if the batches do
/// not contain it.
pub(crate) fn convert_large(
    pieces: &[Bytes],
    offset: Offset,
    partition: PartitionId,
    format: RequestedFormat,
    part: RecordPart,
) -> Result<Option<ReadRecord>, BatchError> {
    let (bytes_max, json_bytes_max) = match part {
        RecordPart::ForPoll => (LARGE_RECORD_BYTES_MAX, LARGE_RECORD_JSON_BYTES_MAX),
        // Tiny headers grow the most.
        RecordPart::Headers | RecordPart::All => (DECOMPRESSED_BYTES_MAX, 2 * DECOMPRESSED_BYTES_MAX),
    };
    let mut batches = pieces.iter().flat_map(|piece| Batch::all(piece)).flatten();
    let Some(batch) = batches.find(|batch| batch.header().last_offset() >= offset) else { return Ok(None) };
    let mut records = batch.stream(DECOMPRESSED_BYTES_MAX)?.with_record_bytes_max(bytes_max);
    records.skip_to(offset)?;
    let Some(record) = records.next().transpose()? else { return Ok(None) };
    let record =
        if part == RecordPart::Headers { Record { key: None, value: None, ..record } } else { record };
    let format = format_within(&record, format, json_bytes_max)?;
    Ok(Some(to_json(&record, partition, format)))
}

/// Returns a format in which the record's JSON fits in `limit` bytes. Text with many escapes is
/// smaller in base64.
pub(crate) fn format_within(
    record: &Record<'_>,
    requested: RequestedFormat,
    limit: usize,
) -> Result<RequestedFormat, BatchError> {
    let limit = fit_json_limit(record, limit);
    if json_size(record, text_size) <= limit {
        return Ok(requested);
    }
    let size = json_size(record, |bytes| bytes.len() + bytes.len() / 3);
    if size <= limit {
        Ok(RequestedFormat::Base64)
    } else {
        Err(BatchError::RecordTooLarge { offset: record.offset, size, limit })
    }
}

/// Returns an upper bound for the size of a record in JSON, or an error if it is too large.
pub fn check_size(record: &Record<'_>) -> Result<usize, BatchError> {
    let size = json_size(record, text_size);
    let limit = fit_json_limit(record, RECORD_JSON_BYTES_MAX);
    if size <= limit {
        Ok(size)
    } else {
        Err(BatchError::RecordTooLarge { offset: record.offset, size, limit })
    }
}

/// Lowers a limit for the JSON of a record if the broker has little memory. A key and a value that
/// are already in memory still fit in base64.
fn fit_json_limit(record: &Record<'_>, limit: usize) -> usize {
    let data_bytes = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
    limit.min(data_bytes.max(buffer_bytes_max()).saturating_mul(2))
}

/// Returns the size of a record in JSON. `data_size` returns the size of a key or a value.
fn json_size(record: &Record<'_>, data_size: impl Fn(&[u8]) -> usize) -> usize {
    let data = |bytes: Option<&[u8]>| data_size(bytes.unwrap_or_default());
    let headers =
        record.headers.iter().map(|header| FIELDS_BYTES + text_size(header.key) + data(header.value));
    FIELDS_BYTES + data(record.key) + data(record.value) + headers.sum::<usize>()
}

/// Returns an upper bound for the size of bytes in JSON.
fn text_size(bytes: &[u8]) -> usize {
    let escaped = bytes.iter().filter(|byte| **byte < b' ' || matches!(byte, b'"' | b'\\')).count();
    // Bytes that are not UTF-8 text are encoded in base64.
    bytes.len() + (5 * escaped).max(bytes.len() / 3)
}

/// Converts one record.
pub fn to_json(record: &Record<'_>, partition: PartitionId, format: RequestedFormat) -> ReadRecord {
    let (key, key_format) = JsonBytes::encode(record.key, format).unzip();
    let (value, value_format) = JsonBytes::encode(record.value, format).unzip();
    let header = |header: record_batch::RecordHeader<'_>| RecordHeader {
        key: String::from_utf8_lossy(header.key).into_owned(),
        value: JsonBytes::encode(header.value, format).map(|(data, _)| data),
    };
    ReadRecord {
        partition,
        offset: record.offset,
        timestamp: record.timestamp_ms,
        key,
        key_format,
        value,
        value_format,
        key_schema: None,
        value_schema: None,
        headers: record.headers.iter().map(header).collect(),
    }
}

#[cfg(test)]
mod tests {
    use record_batch::{BatchBuilder, Compression};

    use super::*;

    fn batch(base: i64, values: &[usize]) -> Bytes {
        let mut builder = BatchBuilder::new(Compression::Zstd);
        for bytes in values {
            builder.record(0, None, Some(&vec![b'x'; *bytes]));
        }
        builder.build(Offset(base)).unwrap().into()
    }

    fn page(pieces: &[Bytes], from: i64) -> Result<(usize, i64), (bool, i64)> {
        let partition = PartitionId(0);
        let from = Offset(from);
        let records_max = 100;
        let format = RequestedFormat::Auto;
        let filter = RecordFilter::default();
        let aborted = Vec::new();
        let request = PageRequest { partition, from, records_max, format, filter, aborted };
        match convert_page(pieces, &request, &mut None) {
            Ok(page) => Ok((page.records.len(), page.next.0)),
            Err(UnreadableRecord { error, next }) => {
                Err((matches!(error, BatchError::RecordTooLarge { .. }), next.0))
            }
        }
    }

    #[test]
    fn page_ends_by_size_and_the_next_one_continues_in_the_batch() {
        let pieces = [batch(0, &[3 << 20; 8])];
        assert_eq!(page(&pieces, 0), Ok((2, 2)));
        assert_eq!(page(&pieces, 2), Ok((2, 4)));
        assert_eq!(page(&pieces, 7), Ok((1, 8)));
    }

    #[test]
    fn too_large_record_is_an_error_with_the_next_offset() {
        let pieces = [batch(0, &[1, RECORD_BYTES_MAX + 1, 1]), batch(3, &[1])];
        assert_eq!(page(&pieces, 0), Ok((1, 1)), "the page contains the records before it");
        assert_eq!(page(&pieces, 1), Err((true, 2)));
        assert_eq!(page(&pieces, 2), Ok((2, 4)));
    }

    #[test]
    fn an_invalid_record_in_the_middle_of_a_batch_is_not_skipped() {
        let mut builder = BatchBuilder::default();
        builder.record(0, None, None).record(0, None, None).record(0, None, None);
        let mut bytes = builder.build(Offset(0)).unwrap();
        // Each record has 7 bytes. The fourth is its offset delta, which becomes 63.
        let second_delta = bytes.len() - 2 * 7 + 3;
        bytes[second_delta] = 126;
        let pieces = [bytes.into(), batch(3, &[1])];
        assert_eq!(page(&pieces, 0), Ok((1, 1)));
        assert_eq!(page(&pieces, 1), Err((false, 3)));
    }

    #[test]
    fn records_are_selected_by_key_and_text() {
        let mut builder = BatchBuilder::new(Compression::Zstd);
        for (key, value) in [("a", "one two"), ("b", "two"), ("a", "three")] {
            builder.record(0, Some(key.as_bytes()), Some(value.as_bytes()));
        }
        let pieces = [Bytes::from(builder.build(Offset(5)).unwrap())];
        let find = |key: Option<&str>, contains: Option<&str>| {
            let key = key.map(str::to_owned);
            let contains = contains.map(str::to_owned);
            let filter = RecordFilter { key, contains, condition: None };
            let partition = PartitionId(0);
            let from = Offset(5);
            let records_max = 100;
            let format = RequestedFormat::Auto;
            let aborted = Vec::new();
            let request = PageRequest { partition, from, records_max, format, filter, aborted };
            let page = convert_page(&pieces, &request, &mut None).unwrap();
            assert_eq!(page.next, Offset(8));
            page.records.iter().map(|record| record.offset.0).collect::<Vec<_>>()
        };
        assert_eq!(find(Some("a"), None), [5, 7]);
        assert_eq!(find(None, Some("two")), [5, 6]);
        assert_eq!(find(Some("a"), Some("two")), [5]);
        assert_eq!(find(Some("c"), Some("")), [0; 0]);
    }

    #[test]
    fn a_large_record_with_many_escapes_is_encoded_in_base64() {
        let format = |byte: u8, limit: usize| {
            let bytes =
                BatchBuilder::default().record(0, None, Some(&[byte; 3_000])).build(Offset(0)).unwrap();
            let (batch, _) = Batch::split_first(&bytes).unwrap();
            let mut records = batch.stream(DECOMPRESSED_BYTES_MAX).unwrap();
            let record = records.next().unwrap().unwrap();
            format_within(&record, RequestedFormat::Auto, limit).ok()
        };
        assert_eq!(format(b'x', 4_100), Some(RequestedFormat::Auto));
        assert_eq!(format(0, 4_100), Some(RequestedFormat::Base64));
        assert_eq!(format(0, 4_000), None);
    }

    #[test]
    fn control_characters_count_with_their_size_in_json() {
        let mut builder = BatchBuilder::new(Compression::Zstd);
        builder.record(0, None, Some(&vec![0; RECORD_BYTES_MAX / 2]));
        let pieces = [Bytes::from(builder.build(Offset(0)).unwrap())];
        assert_eq!(page(&pieces, 0), Err((true, 1)));
    }
}
