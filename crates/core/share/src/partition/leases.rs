//! Leases: readers without a session acknowledge the records of one response.
//!
//! The request contains the positions of the records. An acknowledgement therefore remains valid
//! after the lock has expired or the leader has changed, unless another consumer has received the
//! record. A repeated request has no effect.

use common::Offset;

use super::{
    Owner, ShareConfig, SharePartition, WriteId,
    runs::{Decision, Lock, Run, Status, length},
};
use crate::DeliveryState;

/// Consecutive records, with inclusive offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetRange {
    pub first: Offset,
    pub last: Offset,
}

/// A reader's reply for records in its lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseReply {
    /// The records were processed successfully.
    Accept,
    /// The records cannot be processed and are not delivered again.
    Reject,
}

/// The reason why a reply does not finish a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplyRefusal {
    /// An earlier reply or the delivery limit has finished the record.
    Finished,
    /// Another consumer has received the record, or its next state is being stored.
    Lost,
    /// The stored state could become too large.
    NoRoom,
}

/// The result of [`SharePartition::acknowledge_lease`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaseAcknowledgement {
    /// The number of records that this request has finished.
    pub acknowledged: i64,
    /// The number of records that another consumer has received, or that were delivered too many
    /// times.
    pub lost: i64,
    /// All records that this request has not finished.
    pub refused: Vec<(OffsetRange, ReplyRefusal)>,
    /// The write that stores the result. `None` if it is already stored.
    pub write: Option<WriteId>,
}

/// The effect of a reply on a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReplyEffect {
    /// The reply decides the next state.
    Decides,
    /// An identical earlier reply has not been stored yet.
    IsDecided { is_in_flight: bool },
    /// An identical earlier reply has already been stored.
    IsStored,
    /// The reply is too late, or the partition has no room for it.
    Refused(ReplyRefusal),
}

impl LeaseReply {
    fn state(self, config: &ShareConfig) -> DeliveryState {
        match self {
            Self::Accept => DeliveryState::Acknowledged,
            Self::Reject => config.archived(),
        }
    }

    /// Whether a reply of this kind results in `state`.
    fn leads_to(self, state: DeliveryState) -> bool {
        match self {
            Self::Accept => state == DeliveryState::Acknowledged,
            Self::Reject => matches!(state, DeliveryState::Archiving | DeliveryState::Archived),
        }
    }

    /// Determines the reply's effect on a run. `has_room` indicates whether the reply may split
    /// runs that no consumer holds.
    fn effect(self, run: &Run, owner: &Owner, has_room: bool) -> ReplyEffect {
        match &run.status {
            Status::Acquired(lock) if lock.owner == *owner => ReplyEffect::Decides,
            Status::Settled(DeliveryState::Available) if has_room => ReplyEffect::Decides,
            // The lock has expired.
            Status::Deciding(Decision { state: DeliveryState::Available, lock: None, .. }) if has_room => {
                ReplyEffect::Decides
            }
            Status::Deciding(decision)
                if self.leads_to(decision.state) && run.owner().is_none_or(|holder| holder == owner) =>
            {
                ReplyEffect::IsDecided { is_in_flight: decision.is_in_flight }
            }
            Status::Settled(state) if self.leads_to(*state) => ReplyEffect::IsStored,
            Status::Settled(DeliveryState::Available)
            | Status::Deciding(Decision { state: DeliveryState::Available, lock: None, .. }) => {
                ReplyEffect::Refused(ReplyRefusal::NoRoom)
            }
            Status::Settled(_) => ReplyEffect::Refused(ReplyRefusal::Finished),
            Status::Acquired(_) | Status::Deciding(_) => ReplyEffect::Refused(ReplyRefusal::Lost),
        }
    }
}

impl LeaseAcknowledgement {
    /// Marks the records from `first` to `last` as refused. Has no effect if there are none.
    fn refuse(&mut self, first: i64, last: i64, refusal: ReplyRefusal) {
        if first <= last {
            self.refused.push((OffsetRange { first: Offset(first), last: Offset(last) }, refusal));
        }
    }
}

impl SharePartition {
    /// Applies a reader's reply to records in its lease. Respond to the reader after the write.
    ///
    /// All records must be committed, because the window is extended to include them. This is
    /// necessary after a failover, since the previous leader did not store its deliveries.
    pub fn acknowledge_lease(
        &mut self,
        owner: &Owner,
        ranges: &[OffsetRange],
        reply: LeaseReply,
        config: &ShareConfig,
    ) -> LeaseAcknowledgement {
        let mut result = LeaseAcknowledgement::default();
        let unlimited = ShareConfig { runs_max: usize::MAX, stored_ranges_max: usize::MAX, ..*config };
        let mut is_next = false;
        let mut is_in_flight = false;
        for range in ranges {
            let first = range.first.0.max(self.start);
            let last = range.last.0;
            result.refuse(range.first.0, last.min(self.start.saturating_sub(1)), ReplyRefusal::Finished);
            if first > last {
                continue;
            }
            let is_free = reply == LeaseReply::Accept && self.extends_acknowledged(first, last);
            let config = if is_free { &unlimited } else { config };
            let has_room = self.can_grow(config);
            if !self.include(range.last, config) {
                let outside = first.max(self.end);
                result.lost = result.lost.saturating_add(length(outside, last));
                result.refuse(outside, last, ReplyRefusal::NoRoom);
            }
            let mut decides = false;
            for (run_first, run) in self.runs.overlapping(first, last) {
                let run_first = run_first.max(first);
                let run_last = run.last.min(last);
                let records = length(run_first, run_last);
                let refusal = match reply.effect(run, owner, has_room) {
                    ReplyEffect::Decides => {
                        decides = true;
                        result.acknowledged = result.acknowledged.saturating_add(records);
                        continue;
                    }
                    ReplyEffect::IsDecided { is_in_flight: was_in_flight } => {
                        is_in_flight |= was_in_flight;
                        is_next |= !was_in_flight;
                        ReplyRefusal::Finished
                    }
                    ReplyEffect::IsStored => ReplyRefusal::Finished,
                    ReplyEffect::Refused(refusal) => {
                        result.lost = result.lost.saturating_add(records);
                        refusal
                    }
                };
                result.refuse(run_first, run_last, refusal);
            }
            if !decides {
                continue;
            }
            is_next = true;
            let state = reply.state(config);
            self.runs.change(first, last, |run| {
                if reply.effect(run, owner, has_room) != ReplyEffect::Decides {
                    return (run.deliveries, run.status.clone());
                }
                let lock = match &run.status {
                    Status::Acquired(lock) => Some(lock.clone()),
                    Status::Settled(_) | Status::Deciding(_) => None,
                };
                (run.deliveries, Status::Deciding(Decision { state, lock, is_in_flight: false }))
            });
        }
        if is_next && is_in_flight {
            self.keep_decisions(owner, ranges);
        }
        let current_write = is_in_flight.then_some(WriteId(self.writes));
        result.write = if is_next { Some(self.next_write()) } else { current_write };
        result
    }

    /// Whether accepting these records only moves the start offset or extends an acknowledged
    /// range. This adds no stored range, and lets a full window shrink without a delivery.
    fn extends_acknowledged(&self, first: i64, last: i64) -> bool {
        let is_acknowledged = |run: &Run| match run.status {
            Status::Settled(state) | Status::Deciding(Decision { state, lock: None, .. }) => {
                state == DeliveryState::Acknowledged
            }
            Status::Acquired(_) | Status::Deciding(_) => false,
        };
        // Stored ranges merge only if their delivery counts are equal.
        let merges = |run: &Run| run.deliveries == 0 && (run.is_available() || is_acknowledged(run));
        let joins = |offset| {
            self.runs.overlapping(offset, offset).any(|(_, run)| merges(run) && is_acknowledged(run))
        };
        (first == self.start || joins(first.saturating_sub(1)) || joins(last.saturating_add(1)))
            && self.runs.overlapping(first, last).all(|(_, run)| merges(run))
    }

    /// Carries a reader's decisions over to the next write if the current one fails, because the
    /// reader waits only for the next write.
    fn keep_decisions(&mut self, owner: &Owner, ranges: &[OffsetRange]) {
        for range in ranges {
            let first = range.first.0.max(self.start);
            let last = range.last.0.min(self.end.saturating_sub(1));
            if first > last {
                continue;
            }
            self.runs.change(first, last, |run| {
                let status = match &run.status {
                    Status::Deciding(decision) if decision.is_in_flight && run.owner() == Some(owner) => {
                        Status::Deciding(Decision { lock: None, ..decision.clone() })
                    }
                    status => status.clone(),
                };
                (run.deliveries, status)
            });
        }
    }

    /// Returns the number of records in these ranges that a consumer holds.
    pub fn count_held(&self, owner: &Owner, ranges: &[OffsetRange]) -> i64 {
        let mut held = 0_i64;
        for range in ranges {
            let first = range.first.0.max(self.start);
            let last = range.last.0;
            if first > last {
                continue;
            }
            for (run_first, run) in self.runs.overlapping(first, last) {
                if is_held_by(run, owner) {
                    held = held.saturating_add(length(run_first.max(first), run.last.min(last)));
                }
            }
        }
        held
    }

    /// Resets the lock deadline of the records in these ranges that a consumer holds.
    pub fn extend_lease(&mut self, owner: &Owner, ranges: &[OffsetRange], duration_ms: i64, now_ms: i64) {
        let deadline_ms = now_ms.saturating_add(duration_ms);
        for range in ranges {
            let first = range.first.0.max(self.start);
            let last = range.last.0.min(self.end.saturating_sub(1));
            if first > last {
                continue;
            }
            self.runs.change(first, last, |run| {
                let lock = Lock { owner: owner.clone(), deadline_ms };
                let status = if is_held_by(run, owner) { Status::Acquired(lock) } else { run.status.clone() };
                (run.deliveries, status)
            });
        }
    }
}

fn is_held_by(run: &Run, owner: &Owner) -> bool {
    matches!(&run.status, Status::Acquired(lock) if lock.owner == *owner)
}
