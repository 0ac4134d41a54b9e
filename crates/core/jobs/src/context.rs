//! The state shared by all queues in a partition, and the decision in progress.

use std::{collections::BTreeMap, sync::Arc};

use access::WorkOwner;
use common::{Now, Token};

use crate::{JobKey, JobRecord, OwnerRules, Reply, memory::JobMemory};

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
pub(crate) struct QueueContext {
    /// The time of the current request.
    pub(crate) now: Now,
    /// The user who has sent the current request. `None` for timers and for brokers.
    pub(crate) sender: Option<Arc<WorkOwner>>,
    /// `None` if users have all permissions and no quotas.
    pub(crate) rules: Option<Arc<dyn OwnerRules>>,
    pub(crate) memory: JobMemory,
    pub(crate) timers: JobTimers,
    /// The sequence number for the next job, queue or schedule.
    pub(crate) next_number: u64,
    pub(crate) decision: JobsDecision,
}

impl QueueContext {
    pub(crate) fn record(&mut self, record: JobRecord) {
        self.decision.records.push(record);
    }

    pub(crate) fn reply(&mut self, token: Token, reply: Reply) {
        self.decision.replies.push((token, reply));
    }

    pub(crate) fn take_decision(&mut self) -> JobsDecision {
        self.sender = None;
        self.memory.flush();
        std::mem::take(&mut self.decision)
    }

    /// Returns a number that no other job in the partition has.
    pub(crate) fn take_number(&mut self) -> u64 {
        let number = self.next_number;
        self.next_number = number.saturating_add(1);
        number
    }
}

/// The timers of jobs and schedules. Each has at most one entry. The keys are the due time in ms
/// and the job number.
#[derive(Debug, Default)]
pub(crate) struct JobTimers {
    /// Jobs that become ready or expire, by wall time.
    pub(crate) jobs: BTreeMap<(i64, u64), JobKey>,
    /// Leases, by monotonic time.
    pub(crate) leases: BTreeMap<(i64, u64), JobKey>,
    /// Finished jobs, by the wall time at which their ids are forgotten.
    pub(crate) finished: BTreeMap<(i64, u64), JobKey>,
    /// Finished jobs whose owners lack memory, by the monotonic time at which they are forgotten.
    /// They are also in `finished`.
    pub(crate) finished_early: BTreeMap<(i64, u64), JobKey>,
    /// Schedules, by wall time.
    pub(crate) schedules: BTreeMap<(i64, u64), JobKey>,
}

impl JobTimers {
    /// Returns the earliest deadline of a job or schedule, on the wall clock.
    pub(crate) fn first_wall_ms(&self) -> Option<i64> {
        let first = |timers: &BTreeMap<(i64, u64), JobKey>| timers.keys().next().map(|(ms, _)| *ms);
        [&self.jobs, &self.schedules].into_iter().filter_map(first).min()
    }

    /// Returns the earliest deadline on the monotonic clock.
    pub(crate) fn first_monotonic_ms(&self) -> Option<i64> {
        [&self.leases, &self.finished_early].into_iter().filter_map(|it| Some(it.keys().next()?.0)).min()
    }
}

/// Removes the first entry if it is due at `now_ms`. Returns the number and the key.
pub(crate) fn take_due(timers: &mut BTreeMap<(i64, u64), JobKey>, now_ms: i64) -> Option<(u64, JobKey)> {
    let first = timers.first_entry()?;
    if first.key().0 > now_ms {
        return None;
    }
    let ((_, number), key) = first.remove_entry();
    Some((number, key))
}
