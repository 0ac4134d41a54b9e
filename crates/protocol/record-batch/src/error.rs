//! Errors for malformed batches.

use common::Offset;

use crate::Compression;

/// The bytes are not a valid batch.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The bytes end before the batch does.
    #[error("the batch is truncated: {have} of at least {needed} bytes are present")]
    Truncated {
        /// Size of the batch, or of its header if that is truncated.
        needed: usize,
        /// Number of bytes that are present.
        have: usize,
    },
    /// The format version (magic) is not 2.
    #[error("the batch has magic {0}; only magic 2 is supported")]
    UnsupportedMagic(i8),
    /// The length field is too small to cover the header.
    #[error("the batch's length field is {0}; the minimum is 49")]
    InvalidLength(i32),
    /// The checksum does not match: the bytes are damaged.
    #[error("the batch's CRC-32C is {computed:#010x}, but its header contains {stored:#010x}")]
    CrcMismatch {
        /// The CRC-32C in the header.
        stored: u32,
        /// The CRC-32C of the bytes.
        computed: u32,
    },
    /// An offset is negative or exceeds the range of offsets.
    #[error("base offset {base} with last offset delta {delta} is outside the valid offset range")]
    OffsetOutOfRange {
        base: Offset,
        /// Last offset delta.
        delta: i32,
    },
    /// The code does not identify a known compression codec.
    #[error("compression codec {0} is unknown; the highest known codec is 4")]
    UnknownCodec(i16),
    #[error("the {codec} records cannot be decompressed: {reason}")]
    Decompress {
        codec: Compression,
        /// The decoder's error.
        reason: String,
    },
    #[error("the {codec} records exceed {limit} bytes after decompression")]
    DecompressedTooLarge {
        codec: Compression,
        /// The maximum number of bytes.
        limit: usize,
    },
    /// A record exceeds the caller's limit.
    #[error("the record at offset {offset} is {size} bytes long; the maximum is {limit}")]
    RecordTooLarge {
        offset: Offset,
        /// Size of the record's key, value and headers.
        size: usize,
        limit: usize,
    },
    /// A record is invalid, or the record count does not match the header.
    #[error("record {index} is invalid: {reason}")]
    InvalidRecord {
        /// Zero-based index of the record in the batch.
        index: usize,
        reason: &'static str,
    },
}
