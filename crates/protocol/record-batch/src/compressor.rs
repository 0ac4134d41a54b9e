//! Compresses records incrementally into a buffer of limited size.

use std::io::{self, Write};

use crate::{Compression, memory_limit::zstd_level_max, snappy::SnappyWriter};

/// Compresses all bytes that are written to it.
pub(super) enum Compressor {
    Plain(BoundedBuffer),
    Gzip(flate2::write::GzEncoder<BoundedBuffer>),
    Snappy(SnappyWriter<BoundedBuffer>),
    Lz4(Box<lz4_flex::frame::FrameEncoder<BoundedBuffer>>),
    Zstd(zstd::stream::write::Encoder<'static, BoundedBuffer>),
}

/// A buffer that returns an error instead of growing beyond its limit.
#[derive(Debug)]
pub(super) struct BoundedBuffer {
    bytes: Vec<u8>,
    limit: usize,
}

impl Compressor {
    /// Creates a compressor whose output is at most `limit` bytes. The range of `level` depends on
    /// the codec: 1 to 9 for gzip, -131072 to 22 for zstd. Other codecs ignore it. `None` and
    /// levels that gzip does not support select the default.
    pub(super) fn new(codec: Compression, level: Option<i32>, limit: usize) -> io::Result<Self> {
        let out = BoundedBuffer { bytes: Vec::new(), limit };
        Ok(match codec {
            Compression::None => Self::Plain(out),
            Compression::Gzip => {
                let level = level.and_then(|level| u32::try_from(level).ok()).filter(|level| *level <= 9);
                let level = level.map_or_else(flate2::Compression::default, flate2::Compression::new);
                Self::Gzip(flate2::write::GzEncoder::new(out, level))
            }
            Compression::Snappy => Self::Snappy(SnappyWriter::new(out)?),
            Compression::Lz4 => Self::Lz4(Box::new(lz4_flex::frame::FrameEncoder::new(out))),
            Compression::Zstd => {
                let level = level.unwrap_or(zstd::DEFAULT_COMPRESSION_LEVEL).min(zstd_level_max());
                Self::Zstd(zstd::stream::write::Encoder::new(out, level)?)
            }
        })
    }

    /// Returns the compressed bytes.
    pub(super) fn finish(self) -> io::Result<Vec<u8>> {
        let out = match self {
            Self::Plain(out) => out,
            Self::Gzip(encoder) => encoder.finish()?,
            Self::Snappy(encoder) => encoder.finish()?,
            Self::Lz4(encoder) => encoder.finish()?,
            Self::Zstd(encoder) => encoder.finish()?,
        };
        Ok(out.bytes)
    }

    fn writer(&mut self) -> &mut dyn Write {
        match self {
            Self::Plain(out) => out,
            Self::Gzip(encoder) => encoder,
            Self::Snappy(encoder) => encoder,
            Self::Lz4(encoder) => encoder,
            Self::Zstd(encoder) => encoder,
        }
    }
}

impl Write for Compressor {
    fn write(&mut self, plain: &[u8]) -> io::Result<usize> {
        self.writer().write(plain)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer().flush()
    }
}

impl Write for BoundedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if bytes.len() > self.limit.saturating_sub(self.bytes.len()) {
            return Err(io::Error::new(
                io::ErrorKind::FileTooLarge,
                "the compressed records exceed the limit",
            ));
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl std::fmt::Debug for Compressor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Compressor").finish_non_exhaustive()
    }
}
