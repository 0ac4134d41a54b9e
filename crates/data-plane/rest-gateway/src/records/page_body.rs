//! The body of a response with a page of records.
//!
//! A page can have tens of megabytes. One growing buffer would need up to twice that size, would
//! leave its earlier copies with the allocator, and would be freed only after its last byte is
//! sent. With small pieces of equal size, the memory in use matches the reservation.

use std::{collections::VecDeque, convert::Infallible, io, mem};

use axum::{
    body::Body,
    http::{HeaderValue, header},
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use futures_util::stream;
use replica_manager::ReservedMemory;

/// Size of each piece except the last one, in bytes.
const PIECE_BYTES: usize = 64 << 10;

/// Collects the bytes that are written to it, and frees each piece after it is sent.
pub(super) struct PageBody {
    full: VecDeque<Bytes>,
    last: Vec<u8>,
    memory: Option<ReservedMemory>,
}

impl PageBody {
    /// `memory` is the reservation of the page. It shrinks to the bytes that are not sent yet.
    pub(super) fn new(memory: Option<ReservedMemory>) -> Self {
        Self { full: VecDeque::new(), last: Vec::new(), memory }
    }

    fn len(&self) -> usize {
        self.full.len() * PIECE_BYTES + self.last.len()
    }

    fn shrink_reservation(&mut self) {
        let unsent = self.len();
        if let Some(memory) = &mut self.memory {
            memory.shrink_to(unsent);
        }
    }
}

impl io::Write for PageBody {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.last.len() == PIECE_BYTES {
            self.full.push_back(mem::replace(&mut self.last, Vec::with_capacity(PIECE_BYTES)).into());
        }
        let fitting = bytes.get(..PIECE_BYTES - self.last.len()).unwrap_or(bytes);
        self.last.extend_from_slice(fitting);
        Ok(fitting.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl IntoResponse for PageBody {
    fn into_response(mut self) -> Response {
        if self.full.is_empty() {
            return Body::from(self.last).into_response();
        }
        self.shrink_reservation();
        let length = [(header::CONTENT_LENGTH, HeaderValue::from(self.len()))];
        let pieces = std::iter::from_fn(move || {
            let piece = self.full.pop_front().unwrap_or_else(|| mem::take(&mut self.last).into());
            self.shrink_reservation();
            (!piece.is_empty()).then_some(Ok::<_, Infallible>(piece))
        });
        (length, Body::from_stream(stream::iter(pieces))).into_response()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use futures_util::TryStreamExt as _;

    use super::*;

    #[tokio::test]
    async fn all_bytes_are_sent_in_small_pieces() {
        for size in [0, 1, PIECE_BYTES - 1, PIECE_BYTES, PIECE_BYTES + 1, 3 * PIECE_BYTES] {
            let bytes: Vec<u8> = (0..=250).cycle().take(size).collect();
            let mut body = PageBody::new(None);
            bytes.chunks(1_000).for_each(|chunk| body.write_all(chunk).unwrap());
            let sent = body.into_response().into_body().into_data_stream();
            let pieces: Vec<Bytes> = sent.try_collect().await.unwrap();
            assert_eq!(pieces.len(), size.div_ceil(PIECE_BYTES));
            assert_eq!(pieces.concat(), bytes);
        }
    }
}
