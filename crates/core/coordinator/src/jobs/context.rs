//! The state shared by all queues in a partition, and the decision in progress.

use std::{collections::BTreeMap, sync::Arc};

use access::WorkOwner;

use super::{JobKey, JobRecord, OwnerRules, Reply, memory::JobMemory};
use crate::{Now, Token};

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
    /// The user who has sent the current request. `None` for timers and for brokers.
    pub(super) sender: Option<Arc<WorkOwner>>,
    /// `None` if users have all permissions and no quotas.
    pub(super) rules: Option<Arc<dyn OwnerRules>>,
    pub(super) memory: JobMemory,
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
        self.sender = None;
        self.memory.flush();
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
    /// Finished jobs whose owners lack memory, by the monotonic time at which they are forgotten.
    /// They are also in `finished`.
    pub(super) finished_early: BTreeMap<(i64, u64), JobKey>,
    /// Schedules, by wall time.
    pub(super) schedules: BTreeMap<(i64, u64), JobKey>,
}

impl JobTimers {
    /// Returns the earliest deadline of a job or schedule, on the wall clock.
    pub(super) fn first_wall_ms(&self) -> Option<i64> {
        let first = |timers: &BTreeMap<(i64, u64), JobKey>| timers.keys().next().map(|(ms, _)| *ms);
        [&self.jobs, &self.schedules].into_iter().filter_map(first).min()
    }

    /// Returns the earliest deadline on the monotonic clock.
    pub(super) fn first_monotonic_ms(&self) -> Option<i64> {
        [&self.leases, &self.finished_early].into_iter().filter_map(|it| Some(it.keys().next()?.0)).min()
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
