//! Selects and groups consecutive batches by their headers, for backups and mirrors.

use std::ops::Range;

use common::{LeaderEpoch, Offset};

use crate::Batch;

/// Consecutive batches in a buffer.
#[derive(Debug)]
pub struct BatchRun {
    /// Their positions in the buffer.
    pub bytes: Range<usize>,
    /// The offset after the last record.
    pub end: Offset,
    pub first_epoch: LeaderEpoch,
    pub last_epoch: LeaderEpoch,
}

impl BatchRun {
    /// Splits batches into runs of at most `bytes_max` bytes. A larger batch is a run of its own.
    pub fn split(batches: &[u8], bytes_max: usize) -> Vec<Self> {
        let mut runs: Vec<Self> = Vec::new();
        for batch in Batch::all(batches).flatten() {
            let size = batch.bytes().len();
            let end = batch.header().next_offset();
            let epoch = batch.header().leader_epoch;
            match runs.last_mut() {
                Some(last) if last.bytes.len() + size <= bytes_max => {
                    last.bytes.end += size;
                    last.end = end;
                    last.last_epoch = epoch;
                }
                last => {
                    let start = last.map_or(0, |last| last.bytes.end);
                    runs.push(Self {
                        bytes: start..start + size,
                        end,
                        first_epoch: epoch,
                        last_epoch: epoch,
                    });
                }
            }
        }
        runs
    }
}

/// The batches in a buffer that overlap a range of offsets.
#[derive(Debug)]
pub struct BatchSelection {
    /// Their positions in the buffer.
    pub bytes: Range<usize>,
    /// The offset after the last batch, or the start of the range if there is none.
    pub end: Offset,
    /// Whether any offset from the start of the range to `end` has no record.
    pub has_gaps: bool,
}

impl BatchSelection {
    /// Selects the batches that overlap `offsets`.
    ///
    /// # Errors
    /// Returns the first batch that is larger than `batch_bytes_max`.
    pub fn of(batches: &[u8], offsets: Range<Offset>, batch_bytes_max: usize) -> Result<Self, Batch<'_>> {
        let mut selected = Self { bytes: 0..0, end: offsets.start, has_gaps: false };
        for batch in Batch::all(batches).flatten() {
            let header = batch.header();
            let size = batch.bytes().len();
            if header.base_offset >= offsets.end {
                break;
            }
            if size > batch_bytes_max {
                return Err(batch);
            }
            selected.bytes.end += size;
            if header.next_offset() > selected.end {
                selected.has_gaps |=
                    header.base_offset > selected.end || header.record_count <= header.last_offset_delta;
                selected.end = header.next_offset();
            } else if selected.bytes.len() == size {
                // The first batches end before the range.
                selected.bytes.start = selected.bytes.end;
            }
        }
        Ok(selected)
    }
}
