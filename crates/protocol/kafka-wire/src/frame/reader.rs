//! [`FrameReader`]: splits the bytes of a connection into frames.

use bytes::{Buf, BufMut, Bytes, buf::Limit};

/// The size of the buffer for small frames. An idle connection needs no more memory.
const SHARED_BYTES: usize = 4096;

/// The buffer for a large frame grows to at most this multiple of the bytes received so far.
const GROWTH: usize = 4;

/// The size of the length before each frame, in bytes.
const LENGTH_BYTES: usize = 4;

/// Splits the bytes that a connection receives into frames.
///
/// A frame's declared length is validated first and not allocated up front. If a peer declares
/// 100 MiB and sends only 10 bytes, that costs one small buffer.
///
/// Each frame has its own allocation, so holding on to a small request does not pin other requests'
/// memory.
#[derive(Debug)]
pub struct FrameReader {
    frame_bytes_max: usize,
    /// Received bytes that have not been returned in a frame, starting at a length prefix. Empty
    /// while `frame` is set.
    shared: Vec<u8>,
    /// The received part of a frame that does not fit into `shared`.
    frame: Option<Partial>,
}

#[derive(Debug)]
struct Partial {
    length: usize,
    bytes: Vec<u8>,
}

/// The frame length is invalid. The connection must be closed, because the next frame cannot be
/// found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the frame length is {length}; it must be from 0 to {frame_bytes_max}")]
pub struct FrameError {
    /// The invalid length.
    pub length: i32,
    /// The maximum length.
    pub frame_bytes_max: usize,
}

impl FrameReader {
    /// Creates a reader for frames of up to `frame_bytes_max` bytes (`socket.request.max.bytes` in
    /// Kafka).
    pub fn new(frame_bytes_max: usize) -> Self {
        Self { frame_bytes_max, shared: Vec::new(), frame: None }
    }

    /// Changes the maximum size for subsequent frames, for example after authentication.
    pub fn set_frame_bytes_max(&mut self, frame_bytes_max: usize) {
        self.frame_bytes_max = frame_bytes_max;
    }

    /// Returns the buffer into which to read more bytes. It has free space provided that
    /// [`Self::next_frame`] has been called until it returned `None`.
    pub fn space(&mut self) -> Limit<&mut Vec<u8>> {
        let Some(Partial { length, bytes }) = &mut self.frame else {
            self.shared.reserve_exact(SHARED_BYTES.saturating_sub(self.shared.len()));
            let space = SHARED_BYTES.saturating_sub(self.shared.len());
            return (&mut self.shared).limit(space);
        };
        let missing = length.saturating_sub(bytes.len());
        if bytes.len() == bytes.capacity() {
            let grown = bytes.len().saturating_mul(GROWTH).max(SHARED_BYTES * GROWTH);
            bytes.reserve_exact(missing.min(grown - bytes.len()));
        }
        let space = missing.min(bytes.capacity() - bytes.len());
        bytes.limit(space)
    }

    /// Returns the next complete frame without its length, or `None` if more bytes are needed.
    ///
    /// # Errors
    /// Returns an error if the length is negative or above the maximum.
    pub fn next_frame(&mut self) -> Result<Option<Bytes>, FrameError> {
        if let Some(partial) = self.frame.take() {
            if partial.bytes.len() < partial.length {
                self.frame = Some(partial);
                return Ok(None);
            }
            return Ok(Some(partial.bytes.into()));
        }
        let Some((length, rest)) = self.shared.split_first_chunk::<LENGTH_BYTES>() else { return Ok(None) };
        let declared = i32::from_be_bytes(*length);
        let frame_bytes_max = self.frame_bytes_max;
        let length = usize::try_from(declared)
            .ok()
            .filter(|length| *length <= frame_bytes_max)
            .ok_or(FrameError { length: declared, frame_bytes_max })?;
        if let Some(frame) = rest.get(..length) {
            let frame = Bytes::copy_from_slice(frame);
            self.shared.drain(..LENGTH_BYTES + length);
            return Ok(Some(frame));
        }
        if self.shared.len() >= SHARED_BYTES {
            self.frame = Some(Partial { length, bytes: rest.to_vec() });
            self.shared.clear();
        }
        Ok(None)
    }

    /// Returns the length of the incomplete frame once it has outgrown the buffer for small frames.
    /// [`Self::space`] then allocates up to this many bytes.
    pub fn large_frame_bytes(&self) -> Option<usize> {
        self.frame.as_ref().map(|partial| partial.length)
    }

    /// Allocates all of a [large frame](Self::large_frame_bytes), so that it is not copied while it
    /// grows. Call this only after charging its length to the peer.
    pub fn allocate_large_frame(&mut self) {
        if let Some(Partial { length, bytes }) = &mut self.frame {
            bytes.reserve_exact(length.saturating_sub(bytes.len()));
        }
    }

    /// Returns the number of received bytes that are not part of a returned frame, including
    /// lengths.
    pub fn pending_bytes(&self) -> usize {
        self.shared.len() + self.frame.as_ref().map_or(0, |partial| LENGTH_BYTES + partial.bytes.len())
    }

    /// Adds bytes that are already in memory. Returns the complete frames.
    ///
    /// # Errors
    /// Returns the errors of [`Self::next_frame`].
    pub fn push(&mut self, mut received: &[u8]) -> Result<Vec<Bytes>, FrameError> {
        let mut frames = Vec::new();
        loop {
            while let Some(frame) = self.next_frame()? {
                frames.push(frame);
            }
            if received.is_empty() {
                return Ok(frames);
            }
            let mut space = self.space();
            let count = received.len().min(space.remaining_mut());
            space.put((&mut received).take(count));
        }
    }
}
