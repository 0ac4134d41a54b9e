//! Caches the latest batches in memory, so that consumers that keep up are served without disk
//! reads.

use std::{collections::VecDeque, ops::Range};

use bytes::Bytes;
use common::Offset;

/// The memory of a cached batch without its bytes: its entry in a queue that can be half empty, and
/// its allocations.
const ENTRY_BYTES: usize = 192;

/// The number of batches that a read searches from the end.
const RECENT_BATCHES: usize = 32;

/// A batch as it is written, in one or two parts.
#[derive(Debug, Clone)]
pub(super) struct EncodedBatch {
    pub(super) end: Offset,
    pub(super) head: Bytes,
    /// Empty if the batch is small enough for one part.
    pub(super) body: Bytes,
}

impl EncodedBatch {
    pub(super) fn len(&self) -> usize {
        self.head.len() + self.body.len()
    }
}

/// Consecutive batches up to the end of the log.
#[derive(Debug)]
pub(super) struct Tail {
    batches: VecDeque<EncodedBatch>,
    /// End offset of the batch before the first one.
    from: Offset,
    bytes: usize,
    bytes_max: usize,
}

impl Tail {
    /// Creates an empty tail at the end of a log.
    pub(super) fn new(end: Offset, bytes_max: usize) -> Self {
        Self { batches: VecDeque::new(), from: end, bytes: 0, bytes_max }
    }

    pub(super) fn set_max(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
        self.shrink();
        self.batches.shrink_to_fit();
    }

    pub(super) fn push(&mut self, batch: EncodedBatch) {
        self.bytes += ENTRY_BYTES + batch.len();
        self.batches.push_back(batch);
        self.shrink();
        if self.batches.is_empty() {
            self.batches.shrink_to_fit();
        }
    }

    fn shrink(&mut self) {
        let bytes_max = self.bytes_max;
        self.remove_while(|bytes, _| bytes > bytes_max);
    }

    fn remove_while(&mut self, must_go: impl Fn(usize, &EncodedBatch) -> bool) {
        while let Some(oldest) = self.batches.pop_front_if(|oldest| must_go(self.bytes, oldest)) {
            self.bytes -= ENTRY_BYTES + oldest.len();
            self.from = oldest.end;
        }
    }

    pub(super) fn clear(&mut self) {
        if let Some(last) = self.batches.back() {
            self.from = last.end;
        }
        self.batches = VecDeque::new();
        self.bytes = 0;
    }

    /// Discards all batches and continues at `end`, after a truncation or another change.
    pub(super) fn restart(&mut self, end: Offset) {
        self.clear();
        self.from = end;
    }

    /// Discards the batches below `end`.
    pub(super) fn remove_below(&mut self, end: Offset) {
        self.remove_while(|_, oldest| oldest.end <= end);
    }

    /// Returns the batches that end within `offsets`, or `None` if the first is not in memory.
    pub(super) fn range(&self, offsets: Range<Offset>) -> Option<impl Iterator<Item = &EncodedBatch>> {
        let Range { start, end } = offsets;
        if start < self.from {
            return None;
        }
        // Most reads are at the end, and each step of a binary search would miss the CPU cache.
        let first = match self.batches.iter().rev().take(RECENT_BATCHES).position(|batch| batch.end <= start)
        {
            Some(later) => self.batches.len() - later,
            None => self.batches.partition_point(|batch| batch.end <= start),
        };
        Some(self.batches.range(first..).take_while(move |batch| batch.end <= end))
    }

    /// Returns the batches starting with the one that contains `from`, and their end offset. They
    /// end below `limit` and total at most `bytes_max`, but there is always at least one. Returns
    /// `None` if the first of them is not in memory.
    pub(super) fn read(&self, from: Offset, limit: Offset, bytes_max: usize) -> Option<(Vec<Bytes>, Offset)> {
        let mut pieces = Vec::new();
        let mut end = from;
        let mut bytes = 0;
        for batch in self.range(from..limit)? {
            bytes += batch.len();
            if bytes > bytes_max && !pieces.is_empty() {
                break;
            }
            pieces.push(batch.head.clone());
            pieces.extend(Some(&batch.body).filter(|body| !body.is_empty()).cloned());
            end = batch.end;
        }
        Some((pieces, end))
    }
}
