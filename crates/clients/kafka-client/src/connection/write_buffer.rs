//! A write buffer that queues frames without copying their bytes.

use std::{collections::VecDeque, io::IoSlice};

use bytes::{Buf, Bytes};
use kafka_wire::{Frame, Piece};

/// Frames to write with as few system calls as possible.
#[derive(Debug, Default)]
pub(super) struct WriteBuffer {
    pieces: VecDeque<Bytes>,
    length: usize,
}

impl WriteBuffer {
    pub(super) fn push(&mut self, frame: &Frame) {
        for piece in frame.pieces() {
            // Only broker responses contain records by reference.
            if let Piece::Bytes(bytes) = piece {
                self.length += bytes.len();
                self.pieces.push_back(bytes);
            }
        }
    }
}

impl Buf for WriteBuffer {
    fn remaining(&self) -> usize {
        self.length
    }

    fn chunk(&self) -> &[u8] {
        self.pieces.front().map_or(&[], |piece| piece)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let filled = slices.iter_mut().zip(&self.pieces).map(|(slice, piece)| *slice = IoSlice::new(piece));
        filled.count()
    }

    fn advance(&mut self, mut count: usize) {
        self.length = self.length.saturating_sub(count);
        while let Some(piece) = self.pieces.front_mut() {
            if piece.len() > count {
                piece.advance(count);
                return;
            }
            count -= piece.len();
            self.pieces.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_are_written_in_order_for_any_step_size() {
        let buffer = || WriteBuffer {
            pieces: ["abc", "d", "efgh"].map(|text| Bytes::from_static(text.as_bytes())).into(),
            length: 8,
        };
        for step in 1..=8 {
            let mut rest = buffer();
            let mut written = Vec::new();
            while rest.has_remaining() {
                let mut slices = [IoSlice::new(&[]); 2];
                let count = rest.chunks_vectored(&mut slices);
                let chunk: Vec<u8> = slices.iter().take(count).flat_map(|slice| slice.to_vec()).collect();
                let length = step.min(chunk.len());
                written.extend_from_slice(&chunk[..length]);
                rest.advance(length);
            }
            assert_eq!(written, b"abcdefgh", "step {step}");
        }
    }
}
