//! Acknowledgements: consumers finish, release, reject or keep the records that they hold.

use common::Offset;
use thiserror::Error;

use super::{
    Owner, ShareConfig, SharePartition, WriteId,
    runs::{Decision, Lock, Run, Status},
    share_partition::release_state,
};
use crate::DeliveryState;

/// The type of acknowledgement that a consumer gives a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcknowledgeKind {
    /// The log has no record at this offset.
    Gap,
    /// The record was processed successfully.
    Accept,
    /// The record can be delivered again.
    Release,
    /// The record cannot be processed and is not delivered again.
    Reject,
    /// The consumer needs more time.
    Renew,
}

impl AcknowledgeKind {
    /// Returns the kind with this number in Kafka's protocol.
    pub fn from_number(number: i8) -> Option<Self> {
        match number {
            0 => Some(Self::Gap),
            1 => Some(Self::Accept),
            2 => Some(Self::Release),
            3 => Some(Self::Reject),
            4 => Some(Self::Renew),
            _ => None,
        }
    }
}

/// An acknowledgement of consecutive records, with inclusive offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcknowledgedRange {
    pub first: Offset,
    pub last: Offset,
    pub kind: AcknowledgeKind,
}

/// The reason why acknowledgements are rejected. None of them takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum AcknowledgeError {
    /// INVALID_REQUEST (42): the ranges are not ascending.
    #[error("the acknowledged ranges are not in ascending order")]
    Order,
    /// INVALID_REQUEST (42): the record was never delivered.
    #[error("offset {offset} has not been delivered yet; the next one is {end}")]
    BeyondWindow { offset: Offset, end: Offset },
    /// INVALID_RECORD_STATE (121): another consumer may hold the record.
    #[error("the consumer does not hold the record at offset {0}")]
    NotHeld(Offset),
}

impl SharePartition {
    /// Applies acknowledgements, atomically. Returns the write that stores them, or `None` if
    /// nothing has to be stored. Respond to the consumer after that write.
    pub fn acknowledge(
        &mut self,
        owner: &Owner,
        ranges: &[AcknowledgedRange],
        config: &ShareConfig,
        now_ms: i64,
    ) -> Result<Option<WriteId>, AcknowledgeError> {
        self.check(owner, ranges)?;
        let deadline_ms = now_ms.saturating_add(config.record_lock_duration_ms);
        let mut is_stored = false;
        for range in ranges {
            let first = range.first.0.max(self.start);
            let last = range.last.0;
            if first > last {
                continue;
            }
            is_stored |= range.kind != AcknowledgeKind::Renew;
            self.runs.change(first, last, |run| {
                (run.deliveries, acknowledged(run, range.kind, deadline_ms, config))
            });
        }
        Ok(is_stored.then(|| self.next_write()))
    }

    /// Checks that the consumer holds all the acknowledged records. Records before the start offset
    /// are finished.
    fn check(&self, owner: &Owner, ranges: &[AcknowledgedRange]) -> Result<(), AcknowledgeError> {
        let mut next = Offset(0);
        for range in ranges {
            if range.first < next || range.last < range.first {
                return Err(AcknowledgeError::Order);
            }
            if range.last.0 >= self.end {
                return Err(AcknowledgeError::BeyondWindow { offset: range.last, end: Offset(self.end) });
            }
            next = range.last + 1;
            let first = range.first.0.max(self.start);
            if first > range.last.0 {
                continue;
            }
            for (run_first, run) in self.runs.overlapping(first, range.last.0) {
                if !matches!(&run.status, Status::Acquired(lock) if lock.owner == *owner) {
                    return Err(AcknowledgeError::NotHeld(Offset(run_first.max(first))));
                }
            }
        }
        Ok(())
    }
}

/// Returns the status of a run after its owner has acknowledged it.
fn acknowledged(run: &Run, kind: AcknowledgeKind, deadline_ms: i64, config: &ShareConfig) -> Status {
    let Status::Acquired(lock) = &run.status else { return run.status.clone() };
    let state = match kind {
        AcknowledgeKind::Accept => DeliveryState::Acknowledged,
        AcknowledgeKind::Gap => DeliveryState::Archived,
        AcknowledgeKind::Reject => config.archived(),
        AcknowledgeKind::Release => release_state(run.deliveries, config),
        AcknowledgeKind::Renew => return Status::Acquired(Lock { deadline_ms, ..lock.clone() }),
    };
    Status::Deciding(Decision { state, lock: Some(lock.clone()), is_in_flight: false })
}
