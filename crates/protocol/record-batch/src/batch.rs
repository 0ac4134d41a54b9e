//! A batch: header and records.

use common::Offset;

use crate::{
    BatchError, BatchHeader, HEADER_BYTES, Payload, ProducerStamp, RecordStream,
    decompressor::decompression_memory_bytes, framing::Framing, header::HEADER_BYTES_OUTSIDE_CRC,
};

/// A complete batch, borrowed from a byte slice.
///
/// Its magic is 2 and no bytes are missing. Call [`Batch::check_crc`] to verify the content.
#[derive(Debug, Clone, Copy)]
pub struct Batch<'a> {
    header: BatchHeader,
    bytes: &'a [u8],
}

impl<'a> Batch<'a> {
    /// Splits `bytes` into the first batch and the rest.
    pub fn split_first(bytes: &'a [u8]) -> Result<(Self, &'a [u8]), BatchError> {
        let header = BatchHeader::parse(bytes)?;
        let size = header.size_bytes();
        let (batch, rest) =
            bytes.split_at_checked(size).ok_or(BatchError::Truncated { needed: size, have: bytes.len() })?;
        Ok((Self { header, bytes: batch }, rest))
    }

    /// Whether any offset from `next` to the end of the batches in `bytes` has no record, as after
    /// a compaction.
    pub fn has_gaps(mut next: Offset, bytes: &'a [u8]) -> bool {
        Self::all(bytes).flatten().any(|Self { header, .. }| {
            let expected = std::mem::replace(&mut next, header.next_offset());
            header.base_offset > expected || header.record_count <= header.last_offset_delta
        })
    }

    /// Iterates over all batches in `bytes`. The iterator ends after the first error.
    pub fn all(bytes: &'a [u8]) -> impl Iterator<Item = Result<Self, BatchError>> {
        let mut rest = bytes;
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            match Self::split_first(rest) {
                Ok((batch, next)) => {
                    rest = next;
                    Some(Ok(batch))
                }
                Err(error) => {
                    rest = &[];
                    Some(Err(error))
                }
            }
        })
    }

    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns all bytes, including the header.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Verifies the content against the CRC-32C in the header.
    pub fn check_crc(&self) -> Result<(), BatchError> {
        let computed = crc_fast::crc32_iscsi(self.bytes.get(HEADER_BYTES_OUTSIDE_CRC..).unwrap_or_default());
        if computed == self.header.crc {
            Ok(())
        } else {
            Err(BatchError::CrcMismatch { stored: self.header.crc, computed })
        }
    }

    /// Copies the batch with a different producer id, epoch and sequence number.
    pub fn with_producer(&self, stamp: ProducerStamp) -> Vec<u8> {
        let payload = self.bytes.get(HEADER_BYTES..).unwrap_or_default();
        let mut header = self.header;
        header.producer_id = stamp.id.0;
        header.producer_epoch = stamp.epoch;
        header.base_sequence = stamp.base_sequence;
        header.crc = header.compute_crc(payload);
        let mut out = Vec::with_capacity(self.bytes.len());
        out.extend_from_slice(&header.encode());
        out.extend_from_slice(payload);
        out
    }

    /// Iterates over the records. At most `limit` bytes are decompressed, and only a small part of
    /// them is in memory at a time.
    ///
    /// # Errors
    /// Returns an error if the codec is unknown.
    pub fn stream(&self, limit: usize) -> Result<RecordStream<'a>, BatchError> {
        self.stream_with(limit, Framing::Lenient)
    }

    pub(super) fn stream_with(&self, limit: usize, framing: Framing) -> Result<RecordStream<'a>, BatchError> {
        let compressed = self.bytes.get(HEADER_BYTES..).unwrap_or_default();
        RecordStream::new(&self.header, compressed, limit, framing)
    }

    /// Returns the maximum memory that [`stream`](Self::stream) needs, excluding the largest
    /// record.
    pub fn decompression_memory_bytes(&self) -> usize {
        let codec = self.header.attributes.compression().unwrap_or_default();
        decompression_memory_bytes(codec, self.bytes.get(HEADER_BYTES..).unwrap_or_default())
    }

    /// Decompresses all records into memory. Use it only for batches that are known to be small.
    ///
    /// # Errors
    /// Returns an error if the records cannot be decompressed, or exceed `limit` bytes.
    pub fn payload(&self, limit: usize) -> Result<Payload<'a>, BatchError> {
        Payload::open(&self.header, self.bytes.get(HEADER_BYTES..).unwrap_or_default(), limit)
    }
}
