//! Decompresses records in a small window, so that memory does not grow with the size of the batch.

use std::{
    borrow::Cow,
    fmt,
    io::{self, Write},
};

use crate::{
    BatchError, Compression,
    binary::Reader,
    buffer_bytes_max,
    compressor::Compressor,
    decoder::Decoder,
    framing::{Framing, Lz4Blocks},
    scratch::Scratch,
};

/// Size of the window. It grows only for a record that does not fit.
pub(super) const WINDOW_BYTES: usize = 64 * 1024;

/// Largest window that a zstd frame may request: 2^27 bytes, the default limit of the library.
const ZSTD_WINDOW_LOG_MAX: u32 = 27;

/// Windows up to this size are always accepted: 2^23 bytes. Only the first frame is inspected, and
/// later frames may need larger windows.
const ZSTD_WINDOW_LOG_MIN: u32 = 23;

/// The flag of a zstd frame that has no window descriptor.
const ZSTD_SINGLE_SEGMENT: u8 = 0x20;

/// The uncompressed bytes of a batch, which are decompressed on demand.
pub(super) struct Decompressor<'a> {
    codec: Compression,
    /// `None` for uncompressed batches, at the end of the compressed bytes and after an error.
    decoder: Option<Decoder<'a>>,
    window: Window<'a>,
    /// Start and end of the part of the window that is decompressed but not consumed.
    start: usize,
    end: usize,
    /// Number of bytes that may still be decompressed.
    left: usize,
    limit: usize,
    /// Recompresses all consumed bytes. See [`Self::copy_to`].
    copy: Option<Compressor>,
    /// The error that stopped `copy`. It also stops decompression.
    copy_error: Option<io::Error>,
    /// Position in the window up to which bytes were copied.
    copied: usize,
}

enum Window<'a> {
    /// An uncompressed batch is used in place.
    Whole(&'a [u8]),
    Buffer(Scratch),
}

impl Drop for Window<'_> {
    fn drop(&mut self) {
        if let Self::Buffer(scratch) = self {
            scratch.release();
        }
    }
}

impl Window<'_> {
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Whole(bytes) => bytes,
            Self::Buffer(scratch) => &scratch.window,
        }
    }
}

impl<'a> Decompressor<'a> {
    /// Decompresses at most `limit` bytes. The limit does not apply to uncompressed batches,
    /// because they are already in memory.
    ///
    /// zstd touches only as much of its window as it has decompressed. A frame that requests more
    /// than [`buffer_bytes_max`] is therefore readable up to that size.
    pub(super) fn new(
        codec: Compression,
        compressed: &'a [u8],
        limit: usize,
        framing: Framing,
    ) -> Result<Self, BatchError> {
        let failed = |error: io::Error| BatchError::Decompress { codec, reason: error.to_string() };
        let exceeds_buffer =
            codec == Compression::Zstd && 1 << zstd_window_log(compressed) > buffer_bytes_max();
        let limit = if exceeds_buffer { limit.min(buffer_bytes_max()) } else { limit };
        let decoder = Decoder::new(codec, compressed, limit, framing).map_err(failed)?;
        let (window, end) = match (codec, compressed) {
            (Compression::None, _) => (Window::Whole(compressed), compressed.len()),
            (Compression::Zstd, &[_, _, _, _, descriptor, window, ..])
                if descriptor & ZSTD_SINGLE_SEGMENT == 0 =>
            {
                (Window::Buffer(Scratch::acquire((codec, Some(window)))), 0)
            }
            _ => (Window::Buffer(Scratch::acquire((codec, None))), 0),
        };
        Ok(Self {
            codec,
            decoder,
            window,
            start: 0,
            end,
            left: limit,
            limit,
            copy: None,
            copy_error: None,
            copied: 0,
        })
    }

    /// Compresses all bytes that are consumed from now on with `compressor`.
    pub(super) fn copy_to(&mut self, compressor: Compressor) {
        (self.copy, self.copied) = (Some(compressor), self.start);
    }

    /// Finishes the copy and returns the recompressed bytes.
    pub(super) fn finish_copy(&mut self) -> io::Result<Vec<u8>> {
        self.write_copy()?;
        self.copy.take().map_or_else(|| Ok(Vec::new()), Compressor::finish)
    }

    /// Returns the compressor's error, if that is what stopped decompression.
    pub(super) fn take_copy_error(&mut self) -> Option<io::Error> {
        self.copy_error.take()
    }

    fn write_copy(&mut self) -> io::Result<()> {
        if let Some(copy) = &mut self.copy {
            copy.write_all(self.window.bytes().get(self.copied..self.start).unwrap_or_default())?;
        }
        self.copied = self.start;
        Ok(())
    }

    /// Returns the number of decompressed bytes; 0 for uncompressed batches.
    pub(super) fn decompressed_bytes(&self) -> usize {
        self.limit - self.left
    }

    /// Returns the bytes that are decompressed but not consumed.
    pub(super) fn ready(&self) -> &[u8] {
        self.window.bytes().get(self.start..self.end).unwrap_or_default()
    }

    /// Decompresses until `needed` bytes are ready. Returns `false` if the input ends first. The
    /// window grows only as bytes arrive, so a forged length does not allocate memory.
    #[inline]
    pub(super) fn fill(&mut self, needed: usize) -> Result<bool, BatchError> {
        while self.end - self.start < needed {
            if !self.decompress(needed)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Decompresses the next chunk. Returns `false` at the end of the input.
    fn decompress(&mut self, needed: usize) -> Result<bool, BatchError> {
        if self.decoder.is_none() {
            return Ok(false);
        }
        if let Err(error) = self.write_copy() {
            let failed = self.failed(&error);
            self.copy_error = Some(error);
            return Err(failed);
        }
        let (Some(decoder), Window::Buffer(scratch)) = (&mut self.decoder, &mut self.window) else {
            return Ok(false);
        };
        let window = &mut scratch.window;
        window.copy_within(self.start..self.end, 0);
        (self.start, self.end, self.copied) = (0, self.end - self.start, 0);
        if self.end == window.len() {
            let larger = window.len().saturating_mul(2).min(needed.max(WINDOW_BYTES));
            window.resize(larger, 0);
        }
        // One byte above the limit is enough to detect that the limit is exceeded.
        let until = window.len().min(self.end.saturating_add(self.left).saturating_add(1));
        let read = decoder.read(scratch, self.end..until);
        if !matches!(read, Ok(1..)) {
            self.decoder = None;
        }
        let len = read.map_err(|error| self.failed(&error))?;
        if len > self.left {
            self.left = 0;
            return Err(BatchError::DecompressedTooLarge { codec: self.codec, limit: self.limit });
        }
        self.left -= len;
        self.end += len;
        Ok(len > 0)
    }

    fn failed(&self, error: &io::Error) -> BatchError {
        if error.kind() == io::ErrorKind::FileTooLarge {
            BatchError::DecompressedTooLarge { codec: self.codec, limit: self.limit.min(buffer_bytes_max()) }
        } else {
            BatchError::Decompress { codec: self.codec, reason: error.to_string() }
        }
    }

    #[cfg(test)]
    pub(super) fn window_bytes(&self) -> usize {
        self.window.bytes().len()
    }

    /// Consumes up to `len` bytes that are ready. Returns their position in the window.
    pub(super) fn consume(&mut self, len: usize) -> std::ops::Range<usize> {
        let from = self.start;
        self.start = self.end.min(from.saturating_add(len));
        from..self.start
    }

    /// Returns consumed bytes. They are valid until more bytes are decompressed.
    pub(super) fn consumed(&self, range: std::ops::Range<usize>) -> &[u8] {
        self.window.bytes().get(range).unwrap_or_default()
    }

    /// Consumes `len` bytes without keeping them in memory. Returns `false` if the input ends
    /// first.
    pub(super) fn skip(&mut self, mut len: usize) -> Result<bool, BatchError> {
        loop {
            len -= self.consume(len).len();
            if len == 0 {
                return Ok(true);
            }
            if !self.decompress(0)? {
                return Ok(false);
            }
        }
    }

    /// Returns all bytes that are ready.
    pub(super) fn into_ready(mut self) -> Cow<'a, [u8]> {
        match self.window {
            Window::Whole(bytes) => Cow::Borrowed(bytes.get(self.start..self.end).unwrap_or_default()),
            Window::Buffer(_) if self.end <= WINDOW_BYTES => Cow::Owned(self.ready().to_vec()),
            Window::Buffer(ref mut scratch) => {
                let mut bytes = std::mem::take(&mut scratch.window);
                bytes.truncate(self.end);
                bytes.drain(..self.start);
                Cow::Owned(bytes)
            }
        }
    }
}

impl fmt::Debug for Decompressor<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decompressor")
            .field("codec", &self.codec)
            .field("window", &self.window.bytes().len())
            .field("left", &self.left)
            .finish_non_exhaustive()
    }
}

/// Returns the maximum memory for decompressing these bytes, excluding the largest record.
pub(super) fn decompression_memory_bytes(codec: Compression, compressed: &[u8]) -> usize {
    let codec_bytes = match codec {
        Compression::None => return 0,
        Compression::Gzip => 64 * 1024,
        Compression::Lz4 => match Lz4Blocks::new(compressed, Framing::Lenient) {
            Some(blocks) => blocks.block_bytes_max,
            // Two decompressed blocks of the maximum size and one compressed block.
            None => (16 << 20) + compressed.len(),
        },
        // The whole batch can be a single block.
        Compression::Snappy => {
            compressed.len().saturating_mul(super::snappy::RATIO_MAX).min(buffer_bytes_max())
        }
        Compression::Zstd => buffer_bytes_max().min(1 << zstd_window_log(compressed)),
    };
    codec_bytes + WINDOW_BYTES
}

/// Returns the binary logarithm of the largest window that the decoder may allocate: the window
/// size of the first frame, within bounds. See RFC 8878, section 3.1.1.1.
pub(super) fn zstd_window_log(compressed: &[u8]) -> u32 {
    let window = zstd_window_bytes(compressed).unwrap_or(1 << ZSTD_WINDOW_LOG_MAX);
    let log = window.checked_next_power_of_two().map_or(ZSTD_WINDOW_LOG_MAX, u64::trailing_zeros);
    log.clamp(ZSTD_WINDOW_LOG_MIN, ZSTD_WINDOW_LOG_MAX)
}

fn zstd_window_bytes(compressed: &[u8]) -> Option<u64> {
    let mut reader = Reader::new(compressed);
    if reader.take()? != [0x28, 0xb5, 0x2f, 0xfd] {
        return None;
    }
    let [descriptor] = reader.take()?;
    if descriptor & ZSTD_SINGLE_SEGMENT == 0 {
        let [window] = reader.take()?;
        let base = 1_u64 << (10 + (window >> 3));
        return Some(base + base / 8 * u64::from(window & 7));
    }
    // In a single-segment frame, the window size equals the content size.
    let dictionary_id_bytes = match descriptor & 3 {
        3 => 4,
        bytes => usize::from(bytes),
    };
    reader.take_slice(dictionary_id_bytes)?;
    match descriptor >> 6 {
        0 => reader.take().map(u8::from_le_bytes).map(u64::from),
        1 => reader.take().map(u16::from_le_bytes).map(|bytes| u64::from(bytes) + 256),
        2 => reader.take().map(u32::from_le_bytes).map(u64::from),
        _ => reader.take().map(u64::from_le_bytes),
    }
}
