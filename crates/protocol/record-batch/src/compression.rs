//! The compression codecs of record batches.

use std::{
    borrow::Cow,
    fmt,
    io::{self, Write},
};

use crate::{BatchError, compressor::Compressor, decompressor::Decompressor, framing::Framing};

/// A compression codec. The codes are defined by Kafka's format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Compression {
    #[default]
    None,
    /// gzip (RFC 1952).
    Gzip,
    /// snappy. Written with Xerial (snappy-java) framing; read with or without it.
    Snappy,
    /// The LZ4 frame format.
    Lz4,
    /// Zstandard (RFC 8878, KIP-110).
    Zstd,
}

impl Compression {
    /// Returns the codec for a code, as stored in the lowest three bits of the attributes.
    pub fn from_code(code: i16) -> Result<Self, BatchError> {
        match code {
            0 => Ok(Self::None),
            1 => Ok(Self::Gzip),
            2 => Ok(Self::Snappy),
            3 => Ok(Self::Lz4),
            4 => Ok(Self::Zstd),
            other => Err(BatchError::UnknownCodec(other)),
        }
    }

    pub fn code(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Gzip => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            Self::Zstd => 4,
        }
    }

    /// Compresses `plain`.
    pub fn compress(self, plain: &[u8]) -> io::Result<Vec<u8>> {
        let mut compressor = Compressor::new(self, None, usize::MAX)?;
        compressor.write_all(plain)?;
        compressor.finish()
    }

    /// Decompresses `compressed`.
    ///
    /// # Errors
    /// Returns an error if the bytes are invalid, or the output exceeds `limit` bytes. Memory does
    /// not grow beyond the limit.
    pub fn decompress(self, compressed: &[u8], limit: usize) -> Result<Cow<'_, [u8]>, BatchError> {
        let mut decompressor = Decompressor::new(self, compressed, limit, Framing::Lenient)?;
        decompressor.fill(usize::MAX)?;
        Ok(decompressor.into_ready())
    }
}

impl fmt::Display for Compression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "uncompressed",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        })
    }
}
