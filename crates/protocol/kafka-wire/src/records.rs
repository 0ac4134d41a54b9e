//! [`Records`]: the record batches of a partition inside a message. This crate does not interpret
//! them.

use bytes::Bytes;

/// The record batches of a partition, in the same format as in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Records {
    /// The batches. After decoding, this is a slice of the received frame.
    Bytes(Bytes),
    /// The batches in several consecutive pieces. Never the result of decoding.
    Pieces(Vec<Bytes>),
    /// A known number of bytes that the frame's sender supplies, for example directly from a file.
    /// See [`crate::Piece::Deferred`]. Never the result of decoding.
    Deferred(u32),
}

impl Records {
    /// Returns the number of bytes.
    pub fn len(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::Pieces(pieces) => pieces.iter().map(Bytes::len).sum(),
            Self::Deferred(length) => *length as usize,
        }
    }

    /// Whether the number of bytes is 0.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the bytes if they are in one piece, as after decoding.
    pub fn bytes(&self) -> Option<&Bytes> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            Self::Pieces(_) | Self::Deferred(_) => None,
        }
    }
}

impl Default for Records {
    fn default() -> Self {
        Self::Bytes(Bytes::new())
    }
}

impl From<Bytes> for Records {
    fn from(bytes: Bytes) -> Self {
        Self::Bytes(bytes)
    }
}

impl From<Vec<Bytes>> for Records {
    fn from(pieces: Vec<Bytes>) -> Self {
        Self::Pieces(pieces)
    }
}
