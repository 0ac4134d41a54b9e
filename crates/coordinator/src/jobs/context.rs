//! The state shared by all queues in a partition, and the decision in progress.

use std::collections::BTreeMap;

use super::{JobKey, JobRecord, Reply};
use crate::{MemoryBudget, Now, Token, memory::MemoryShare};

/// Records to append, and replies to send once they are committed.
#[derive(Debug, Default, PartialEq)]
pub struct JobsDecision {
    /// The records, in this order.
    pub records: Vec<JobRecord>,
    /// The replies to this request and to earlier ones.
    pub replies: Vec<(Token, Reply)>,
}

/// Everything that a queue needs in addition to its own state.
#[derive(Debug)]
pub(super) struct QueueContext {
    /// The time of the current request.
    pub(super) now: Now,
    /// The memory budget for all jobs on the broker.
    pub(super) budget: MemoryBudget,
    /// The portion of the budget that this partition's jobs use.
    pub(super) memory: MemoryShare,
    pub(super) timers: JobTimers,
    /// The sequence number for the next job, queue or schedule.
    pub(super) next_number: u64,
    pub(super) decision: JobsDecision,
}

impl QueueContext {
    pub(super) fn record(&mut self, record: JobRecord) {
        self.decision.records.push(record);
    }

    pub(super) fn reply(&mut self, token: Token, reply: Reply) {
        self.decision.replies.push((token, reply));
    }

    pub(super) fn take_decision(&mut self) -> JobsDecision {
        std::mem::take(&mut self.decision)
    }

    /// Returns a number that no other job in the partition has.
    pub(super) fn take_number(&mut self) -> u64 {
        let number = self.next_number;
        self.next_number = number.saturating_add(1);
        number
    }
}

/// The timers of jobs and schedules. Each has at most one entry. The keys are the due time in ms
/// and the job number.
#[derive(Debug, Default)]
pub(super) struct JobTimers {
    /// Jobs that become ready or expire, by wall time.
    pub(super) jobs: BTreeMap<(i64, u64), JobKey>,
    /// Leases, by monotonic time.
    pub(super) leases: BTreeMap<(i64, u64), JobKey>,
    /// Finished jobs, by the wall time at which their ids are forgotten.
    pub(super) finished: BTreeMap<(i64, u64), JobKey>,
    /// Schedules, by wall time.
    pub(super) schedules: BTreeMap<(i64, u64), JobKey>,
}

impl JobTimers {
    /// Returns the earliest deadline of a job or schedule, on the wall clock.
    pub(super) fn first_wall_ms(&self) -> Option<i64> {
        let first = |timers: &BTreeMap<(i64, u64), JobKey>| timers.keys().next().map(|(ms, _)| *ms);
        [&self.jobs, &self.schedules].into_iter().filter_map(first).min()
    }

    /// Returns the earliest lease expiry on the monotonic clock.
    pub(super) fn first_lease_ms(&self) -> Option<i64> {
        self.leases.keys().next().map(|(ms, _)| *ms)
    }
}

/// Removes the first entry if it is due at `now_ms`. Returns the number and the key.
pub(super) fn take_due(timers: &mut BTreeMap<(i64, u64), JobKey>, now_ms: i64) -> Option<(u64, JobKey)> {
    let first = timers.first_entry()?;
    if first.key().0 > now_ms {
        return None;
    }
    let ((_, number), key) = first.remove_entry();
    Some((number, key))
}
