//! [`Frame`]: a frame to send, in several pieces if it contains records.

use bytes::Bytes;

use crate::{codec::Insert, records::Records};

/// A complete frame, including its length.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    /// Everything except the records.
    encoded: Bytes,
    /// The records, sorted by their position in `encoded`.
    inserts: Vec<Insert>,
}

/// A part of a frame. Parts are sent in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    /// Bytes to send.
    Bytes(Bytes),
    /// A placeholder for the next [`Records::Deferred`], in message order. The sender must send
    /// exactly this many bytes here.
    Deferred(u32),
}

impl Frame {
    pub(crate) fn of_parts(encoded: Vec<u8>, inserts: Vec<Insert>) -> Self {
        Self { encoded: encoded.into(), inserts }
    }

    /// Returns the total number of bytes to send.
    pub fn len(&self) -> usize {
        self.encoded.len() + self.inserts.iter().map(|insert| insert.records.len()).sum::<usize>()
    }

    /// Whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the pieces in order. None of them is empty, and no bytes are copied.
    pub fn pieces(&self) -> Vec<Piece> {
        let mut pieces = Vec::with_capacity(2 * self.inserts.len() + 1);
        let mut sent = 0;
        for Insert { at, records } in &self.inserts {
            pieces.push(Piece::Bytes(self.encoded.slice(sent..*at)));
            sent = *at;
            match records {
                Records::Bytes(bytes) => pieces.push(Piece::Bytes(bytes.clone())),
                Records::Pieces(parts) => pieces.extend(parts.iter().cloned().map(Piece::Bytes)),
                Records::Deferred(length) => pieces.push(Piece::Deferred(*length)),
            }
        }
        pieces.push(Piece::Bytes(self.encoded.slice(sent..)));
        pieces.retain(|piece| !matches!(piece, Piece::Bytes(bytes) if bytes.is_empty()));
        pieces
    }

    /// Returns the whole frame as one buffer, which requires a copy if it contains records. Returns
    /// `None` if any records are deferred.
    pub fn into_bytes(self) -> Option<Bytes> {
        if self.inserts.is_empty() {
            return Some(self.encoded);
        }
        let mut whole = Vec::with_capacity(self.len());
        for piece in self.pieces() {
            match piece {
                Piece::Bytes(bytes) => whole.extend_from_slice(&bytes),
                Piece::Deferred(_) => return None,
            }
        }
        Some(whole.into())
    }
}
