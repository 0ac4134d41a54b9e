//! The buffers of a replication connection. A frame is a four-byte length and that many bytes.
//!
//! Many small frames share one system call. Large records are not copied when they are sent, and
//! are received into buffers that are used again.

use std::{
    collections::VecDeque,
    io::{self, IoSlice},
};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use transport::WriteHalf;

const LENGTH_BYTES: usize = 4;

/// Received frames up to this size share a buffer, which a frame that is kept for long would pin.
pub(super) const SMALL_FRAME_BYTES: usize = 64 << 10;

/// The total size of the buffers that are kept for large frames.
const SPARE_BYTES_MAX: usize = 6 << 20;

/// Pieces up to this size are copied, which is cheaper than another slice in the system call.
const COPIED_BYTES_MAX: usize = 2 << 10;

/// The maximum number of slices in one system call.
const SLICES_MAX: usize = 64;

pub(super) fn invalid_message() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "received an invalid replication message")
}

/// Splits received bytes into frames.
#[derive(Debug)]
pub(super) struct Inbox {
    frame_bytes_max: usize,
    shared: BytesMut,
    /// The length and the received part of a large frame.
    large: Option<(usize, BytesMut)>,
    /// The buffers of recent large frames with their sizes. Each is free once its frame is dropped.
    spares: VecDeque<(usize, BytesMut)>,
}

impl Inbox {
    pub(super) fn new(frame_bytes_max: usize) -> Self {
        Self { frame_bytes_max, shared: BytesMut::new(), large: None, spares: VecDeque::new() }
    }

    /// Waits for more bytes after [`next_frame`](Self::next_frame) returned `None`. Cancel safe.
    pub(super) async fn read(&mut self, socket: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
        let (room, buffer) = match &mut self.large {
            Some((length, buffer)) => (length.saturating_sub(buffer.len()), buffer),
            None => (SMALL_FRAME_BYTES, &mut self.shared),
        };
        buffer.reserve(room);
        match socket.read_buf(&mut buffer.limit(room)).await? {
            0 => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the broker closed the connection")),
            _ => Ok(()),
        }
    }

    /// Returns the next complete frame without its length.
    pub(super) fn next_frame(&mut self) -> io::Result<Option<Bytes>> {
        if let Some((length, mut buffer)) = self.large.take_if(|(length, buffer)| buffer.len() >= *length) {
            let frame = buffer.split().freeze();
            self.spares.push_back((buffer_bytes(length), buffer));
            while self.spares.iter().map(|(bytes, _)| bytes).sum::<usize>() > SPARE_BYTES_MAX {
                self.release_spare();
            }
            return Ok(Some(frame));
        }
        let Some((length, rest)) = self.shared.split_first_chunk::<LENGTH_BYTES>() else { return Ok(None) };
        let length = u32::from_be_bytes(*length) as usize;
        if length > self.frame_bytes_max {
            return Err(invalid_message());
        }
        if length <= rest.len() {
            self.shared.advance(LENGTH_BYTES);
            return Ok(Some(self.shared.split_to(length).freeze()));
        }
        if length > SMALL_FRAME_BYTES {
            let bytes = buffer_bytes(length);
            let free = self.spares.iter_mut().rposition(|(size, it)| *size == bytes && it.try_reclaim(bytes));
            let spare = free.and_then(|index| self.spares.remove(index));
            let mut buffer = spare.map_or_else(|| BytesMut::with_capacity(bytes), |(_, buffer)| buffer);
            buffer.extend_from_slice(rest);
            self.shared.clear();
            self.large = Some((length, buffer));
        }
        Ok(None)
    }

    /// Frees the oldest spare buffer. Call it periodically, so that an idle connection has none.
    pub(super) fn release_spare(&mut self) {
        self.spares.pop_front();
    }
}

/// Rounds a length up, so that frames of similar size can use the same buffer.
fn buffer_bytes(length: usize) -> usize {
    if length <= 1 << 20 { length.next_power_of_two() } else { length.next_multiple_of(256 << 10) }
}

/// Frames that are not sent yet.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    pieces: VecDeque<Bytes>,
    /// The bytes after `pieces`.
    tail: BytesMut,
    len: usize,
}

impl Outbox {
    /// Returns the number of unsent bytes.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Adds a frame with the bytes that `encode` writes, followed by `records`.
    pub(super) fn push(&mut self, encode: impl FnOnce(&mut BytesMut), records: Vec<Bytes>) {
        let start = self.tail.len();
        self.tail.put_u32(0);
        encode(&mut self.tail);
        let length = self.tail.len() - start - LENGTH_BYTES + records.iter().map(Bytes::len).sum::<usize>();
        if let Some(mut prefix) = self.tail.get_mut(start..) {
            prefix.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
        }
        self.len += LENGTH_BYTES + length;
        for piece in records {
            if piece.len() <= COPIED_BYTES_MAX {
                self.tail.extend_from_slice(&piece);
            } else {
                self.close_tail();
                self.pieces.push_back(piece);
            }
        }
    }

    /// Sends as much as the socket accepts now. Returns whether that was everything.
    pub(super) fn send(&mut self, socket: &WriteHalf<'_>) -> io::Result<bool> {
        match self.write_with(|slices| socket.try_write_vectored(slices)).and_then(|()| socket.try_flush()) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
            result => result.map(|()| true),
        }
    }

    pub(super) fn write_with(
        &mut self,
        mut write: impl FnMut(&[IoSlice<'_>]) -> io::Result<usize>,
    ) -> io::Result<()> {
        self.close_tail();
        while !self.pieces.is_empty() {
            let slices: Vec<_> =
                self.pieces.iter().take(SLICES_MAX).map(|piece| IoSlice::new(piece)).collect();
            let mut written = write(&slices)?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.len -= written;
            while let Some(first) = self.pieces.front_mut() {
                if written < first.len() {
                    first.advance(written);
                    break;
                }
                written -= first.len();
                self.pieces.pop_front();
            }
        }
        Ok(())
    }

    fn close_tail(&mut self) {
        if !self.tail.is_empty() {
            self.pieces.push_back(self.tail.split().freeze());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn receive(inbox: &mut Inbox, wire: &mut &[u8]) -> io::Result<Bytes> {
        loop {
            match inbox.next_frame()? {
                Some(frame) => return Ok(frame),
                None => inbox.read(wire).await?,
            }
        }
    }

    #[tokio::test]
    async fn frames_survive_partial_writes_and_reuse_free_buffers() {
        let sizes = [0, 3_000, SMALL_FRAME_BYTES - 1, SMALL_FRAME_BYTES, 900_000, 5, 800_000, 700_000];
        let mut outbox = Outbox::default();
        let mut wire = Vec::new();
        for (tag, size) in (0..).zip(sizes.into_iter().chain([1 << 20])) {
            outbox.push(|out| out.put_u8(tag), vec![vec![tag; size].into()]);
        }
        outbox
            .write_with(|slices| io::Write::write(&mut wire, &slices[0][..slices[0].len().min(999)]))
            .unwrap();
        assert_eq!(outbox.len(), 0);
        let mut inbox = Inbox::new(1 << 20);
        let mut wire = &wire[..];
        for (tag, size) in (0..).zip(sizes) {
            assert!(receive(&mut inbox, &mut wire).await.unwrap() == vec![tag; size + 1]);
        }
        assert_eq!(inbox.spares.iter().filter(|(bytes, _)| *bytes == 1 << 20).count(), 1);
        assert_eq!(receive(&mut inbox, &mut wire).await.unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
