//! Copies one record to a batch of its own, without holding the record in memory.

use std::io::Write as _;

use common::{LeaderEpoch, Offset};

use crate::{
    Attributes, Batch, BatchError, BatchHeader, ProducerStamp, RecordHeader, buffer_bytes_max,
    builder::encode_batch,
    compressor::Compressor,
    decompressor::Decompressor,
    record::{TOO_LONG, put_headers, put_len},
};

/// The attributes, the timestamp delta and the offset delta of a batch's first record.
const FIRST_HEAD: [u8; 3] = [0; 3];

/// A copy of a record with the same key, value, headers and codec.
#[derive(Debug, Clone, Copy)]
pub struct RecordCopy<'a> {
    /// The offset of the original. The source must have a record there.
    pub offset: Offset,
    pub timestamp_ms: i64,
    /// Headers that follow those of the original.
    pub added_headers: &'a [RecordHeader<'a>],
    pub producer: ProducerStamp,
}

impl RecordCopy<'_> {
    /// Encodes the batch. It decompresses at most `limit` bytes of `source`, twice, because the
    /// length of the copy precedes its content.
    ///
    /// # Errors
    /// Returns an error if the record cannot be read, or if the copy would exceed the size of
    /// `source` by more than [`buffer_bytes_max`].
    pub fn build(&self, source: &Batch<'_>, limit: usize) -> Result<Vec<u8>, BatchError> {
        let open = || {
            let mut records = source.stream(limit)?;
            records.skip_to(self.offset).map(|()| records)
        };
        let truncated = BatchError::InvalidRecord { index: 0, reason: TOO_LONG };
        let layout = open()?.next_layout().unwrap_or(Err(truncated))?;
        let mut start = Vec::new();
        let mut count = Vec::new();
        let mut added = Vec::new();
        put_len(&mut count, layout.header_count + self.added_headers.len());
        put_headers(&mut added, self.added_headers.iter().copied());
        put_len(
            &mut start,
            FIRST_HEAD.len() + layout.data_bytes + count.len() + layout.headers_bytes + added.len(),
        );
        start.extend(FIRST_HEAD);

        let codec = source.header().attributes.compression()?;
        let too_large = || BatchError::DecompressedTooLarge { codec, limit: buffer_bytes_max() };
        let bytes_max = source.bytes().len().saturating_add(buffer_bytes_max());
        let mut out = Compressor::new(codec, None, bytes_max).map_err(|_| too_large())?;
        let mut write = |bytes: &[u8]| out.write_all(bytes).map_err(|_| too_large());
        let mut records = open()?;
        let parts = [
            (layout.head_bytes, start, layout.data_bytes),
            (layout.count_bytes, count, layout.headers_bytes),
        ];
        for (replaced_bytes, replacement, copied_bytes) in parts {
            records.decompressor().skip(replaced_bytes)?;
            write(&replacement)?;
            copy(records.decompressor(), copied_bytes, &mut write)?;
        }
        write(&added)?;
        let header = BatchHeader {
            base_offset: Offset(0),
            leader_epoch: LeaderEpoch(-1),
            attributes: Attributes::default().with_compression(codec),
            last_offset_delta: 0,
            base_timestamp_ms: self.timestamp_ms,
            max_timestamp_ms: self.timestamp_ms,
            producer_id: self.producer.id.0,
            producer_epoch: self.producer.epoch,
            base_sequence: self.producer.base_sequence,
            record_count: 1,
            ..*source.header()
        };
        encode_batch(header, &out.finish().map_err(|_| too_large())?).map_err(|_| too_large())
    }
}

/// Passes the next `len` bytes to `write`, one window at a time.
fn copy(
    input: &mut Decompressor<'_>,
    mut len: usize,
    write: &mut impl FnMut(&[u8]) -> Result<(), BatchError>,
) -> Result<(), BatchError> {
    while len > 0 && input.fill(1)? {
        let range = input.consume(len);
        len -= range.len();
        write(input.consumed(range))?;
    }
    Ok(())
}
