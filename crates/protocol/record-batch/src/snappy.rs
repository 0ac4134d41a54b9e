//! snappy as Kafka clients use it: blocks with Xerial (snappy-java) framing, or a single block
//! without framing.

use std::io::{self, Write};

use crate::{
    binary::{Reader, length},
    scratch::BlockBuffer,
};

/// Start of a stream with the framing of the Java library (Xerial), which Kafka's Java client uses.
const XERIAL_MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];

/// Size of the two version numbers after the magic.
const XERIAL_VERSIONS_BYTES: usize = 8;

/// Size of an uncompressed block in this framing.
const XERIAL_BLOCK_BYTES: usize = 32 * 1024;

/// Upper bound of the compression ratio. The densest element of the format takes 3 bytes and copies
/// 64 bytes.
pub(super) const RATIO_MAX: usize = 22;

/// Fails for a framing that the Java client refuses because of its version.
pub(super) fn check_version(compressed: &[u8]) -> io::Result<()> {
    match compressed.strip_prefix(&XERIAL_MAGIC).and_then(|rest| Reader::new(rest).i32()) {
        Some(..=0) => Err(io::Error::other("the version of the framing is below 1")),
        _ => Ok(()),
    }
}

/// Decompresses one block at a time.
#[derive(Debug)]
pub(super) struct SnappyBlocks<'a> {
    compressed: &'a [u8],
    /// Position of the next block in `compressed`.
    next: usize,
    is_framed: bool,
    /// Maximum size of a decompressed block.
    block_bytes_max: usize,
}

impl<'a> SnappyBlocks<'a> {
    pub(super) fn new(compressed: &'a [u8], block_bytes_max: usize) -> Self {
        let is_framed = compressed.starts_with(&XERIAL_MAGIC);
        let next = if is_framed { XERIAL_MAGIC.len() + XERIAL_VERSIONS_BYTES } else { 0 };
        Self { compressed, next, is_framed, block_bytes_max }
    }

    /// Decompresses the next block. Returns its size, or `None` at the end.
    pub(super) fn next_block(&mut self, out: &mut BlockBuffer) -> io::Result<Option<usize>> {
        let truncated = || io::Error::new(io::ErrorKind::UnexpectedEof, "the framing is truncated");
        let rest = self.compressed.get(self.next..).ok_or_else(truncated)?;
        if rest.is_empty() {
            return if self.next > 0 { Ok(None) } else { Err(truncated()) };
        }
        let mut reader = Reader::new(rest);
        let block = if self.is_framed {
            let len = reader.i32().and_then(length).ok_or_else(truncated)?;
            reader.take_slice(len).ok_or_else(truncated)?
        } else {
            reader.take_slice(rest.len()).ok_or_else(truncated)?
        };
        let len = snap::raw::decompress_len(block)?;
        if len > self.block_bytes_max {
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, "the block exceeds the limit"));
        }
        if len > block.len().saturating_mul(RATIO_MAX) {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the block length is invalid"));
        }
        self.next += rest.len() - reader.len();
        Ok(Some(snap::raw::Decoder::new().decompress(block, out.first(len))?))
    }
}

/// Compresses blocks with Xerial (snappy-java) framing.
#[derive(Debug)]
pub(super) struct SnappyWriter<W> {
    out: W,
    block: Vec<u8>,
}

impl<W: Write> SnappyWriter<W> {
    pub(super) fn new(mut out: W) -> io::Result<Self> {
        out.write_all(&XERIAL_MAGIC)?;
        out.write_all(&1_i32.to_be_bytes())?;
        out.write_all(&1_i32.to_be_bytes())?;
        Ok(Self { out, block: Vec::with_capacity(XERIAL_BLOCK_BYTES) })
    }

    fn write_block(&mut self) -> io::Result<()> {
        let compressed = snap::raw::Encoder::new().compress_vec(&self.block)?;
        let len = i32::try_from(compressed.len()).map_err(io::Error::other)?;
        self.out.write_all(&len.to_be_bytes())?;
        self.block.clear();
        self.out.write_all(&compressed)
    }

    pub(super) fn finish(mut self) -> io::Result<W> {
        if !self.block.is_empty() {
            self.write_block()?;
        }
        Ok(self.out)
    }
}

impl<W: Write> Write for SnappyWriter<W> {
    fn write(&mut self, plain: &[u8]) -> io::Result<usize> {
        let room = XERIAL_BLOCK_BYTES - self.block.len();
        let taken = plain.get(..room).unwrap_or(plain);
        self.block.extend_from_slice(taken);
        if self.block.len() == XERIAL_BLOCK_BYTES {
            self.write_block()?;
        }
        Ok(taken.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
