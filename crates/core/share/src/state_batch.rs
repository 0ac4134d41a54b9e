//! The stored state of consecutive records.

use common::Offset;

/// The maximum number of batches in a state. It limits the size of the state record.
pub(crate) const STATE_BATCHES_MAX: usize = 20_000;

/// The processing state of a record. Records that a consumer holds are stored as available.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryState {
    /// The record can be delivered.
    Available,
    /// A consumer has processed the record.
    Acknowledged,
    /// The record is not delivered again, and its dead letter has not been written yet.
    Archiving,
    /// The record is not delivered again: a consumer rejected it, or it was delivered too many
    /// times.
    Archived,
}

impl DeliveryState {
    /// Returns the number that represents the state in Kafka's protocol and records.
    pub fn number(self) -> i8 {
        match self {
            Self::Available => 0,
            Self::Acknowledged => 2,
            Self::Archiving => 3,
            Self::Archived => 4,
        }
    }

    /// Returns the state with this number. Unknown states count as available, so that no record is
    /// lost.
    pub fn from_number(number: i8) -> Self {
        match number {
            2 => Self::Acknowledged,
            3 => Self::Archiving,
            4 => Self::Archived,
            _ => Self::Available,
        }
    }

    /// Whether nothing is left to do for the record.
    pub fn is_finished(self) -> bool {
        matches!(self, Self::Acknowledged | Self::Archived)
    }
}

/// Consecutive records in the same state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateBatch {
    pub first: Offset,
    /// The last offset, inclusive.
    pub last: Offset,
    pub state: DeliveryState,
    /// The number of times the records were delivered.
    pub delivery_count: i16,
}

impl StateBatch {
    /// Returns the number of offsets.
    pub fn len(&self) -> i64 {
        (self.last - self.first).saturating_add(1)
    }

    /// Whether the range contains no offset. Only malformed batches are empty.
    pub fn is_empty(&self) -> bool {
        self.last < self.first
    }

    /// Whether `next` directly follows and has the same state, so that the two can be merged.
    pub(crate) fn continues_in(&self, next: &Self) -> bool {
        self.last + 1 == next.first && self.state == next.state && self.delivery_count == next.delivery_count
    }
}

/// Returns the number of finished records in ascending batches.
pub fn count_finished(batches: &[StateBatch]) -> i64 {
    let finished = batches.iter().filter(|batch| batch.state.is_finished());
    finished.fold(0, |sum: i64, batch| sum.saturating_add(batch.len()))
}
