//! A job in memory: its state, its place in the order of the queue, and its timer.

use common::Now;

use crate::{JobBody, JobContent, JobId, JobPhase, JobProgress, JobResult, QueueSettings};

/// How long to wait before rechecking a job that has expired according to an unconfirmed clock, in
/// ms.
const EXPIRY_CHECK_MS: i64 = 10_000;

/// The memory overhead of a job, excluding its id, body and error, in bytes.
const JOB_BYTES: usize = 768;

/// The total body size at which a list of jobs is cut off, in bytes. The encoded response can be
/// twice as large.
pub(crate) const PAGE_BYTES: usize = 8 << 20;

impl JobBody {
    /// Returns the size that counts for [`PAGE_BYTES`]. A control character has six bytes in JSON.
    pub(crate) fn escaped_bytes(&self) -> usize {
        let Self::Inline(bytes) = self else { return 0 };
        bytes.len() + 5 * bytes.iter().filter(|byte| **byte < b' ').count()
    }
}

/// The state of a job. Listings are sorted in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobState {
    /// The job is waiting for a worker.
    Ready,
    /// The job is not yet due.
    Scheduled,
    /// The job is leased to a worker.
    Taken,
    /// The final attempt has failed.
    Dead,
    /// A worker has finished the job.
    Done,
    /// The job was deleted.
    Cancelled,
    /// No worker took the job in time.
    Expired,
}

impl From<JobResult> for JobState {
    fn from(result: JobResult) -> Self {
        match result {
            JobResult::Done => Self::Done,
            JobResult::Cancelled => Self::Cancelled,
            JobResult::Expired => Self::Expired,
        }
    }
}

/// A job that has not ended.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Job {
    pub(crate) content: JobContent,
    pub(crate) progress: JobProgress,
    /// Whether the log contains a progress record for the job.
    pub(crate) has_progress_record: bool,
}

/// A job's sort key in its queue: first by state, then in the order in which workers take jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobPlace {
    pub state: JobState,
    /// The rank. Lower ranks come first.
    pub rank: i64,
    /// The tiebreaker within a rank.
    pub minor: i64,
    /// The job's sequence number.
    pub number: u64,
}

impl JobPlace {
    /// Returns a sort key that precedes all jobs in the given state.
    pub(crate) fn first(state: JobState) -> Self {
        Self { state, rank: i64::MIN, minor: i64::MIN, number: 0 }
    }
}

/// The order key, the due time and the sequence number of a delayed record.
pub(crate) type KeyOrder = (u64, i64, u64);

/// The time at which a job needs attention, in ms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JobTimer {
    /// The job becomes ready or expires, on the wall clock.
    Wall(i64),
    /// The lease ends, on the monotonic clock.
    Lease(i64),
}

impl Job {
    /// Creates a job that has not been attempted yet.
    pub(crate) fn new(content: JobContent) -> Self {
        let run_at_ms = content.run_at_ms;
        let progress = JobProgress {
            phase: JobPhase::Waiting,
            run_at_ms,
            attempt: 0,
            lease: None,
            failure: None,
            partitions: None,
        };
        Self { content, progress, has_progress_record: false }
    }

    /// Whether the job may run. A job that was enqueued without a delay stays due if the wall clock
    /// goes back, or if the next owner's clock is behind.
    fn is_due(&self, now: Now) -> bool {
        let content = &self.content;
        let run_at_ms = self.progress.run_at_ms;
        run_at_ms <= now.unix_ms || (run_at_ms == content.run_at_ms && run_at_ms <= content.enqueued_ms)
    }

    /// Makes a taken job ready again, even if the wall clock has gone back since it was due.
    pub(crate) fn requeue(&mut self, now: Now) {
        self.progress.phase = JobPhase::Waiting;
        if !self.is_due(now) {
            self.progress.run_at_ms = now.unix_ms;
        }
    }

    /// Returns the job's sort key. It stays the same until the job changes or becomes ready: aging
    /// needs no updates, because all ready jobs age at the same rate.
    pub(crate) fn place(&self, settings: &QueueSettings, now: Now) -> JobPlace {
        // A due job with a time in the future must not wait behind all jobs that follow it.
        let due_ms = self.progress.run_at_ms.min(now.unix_ms);
        let priority = i64::from(self.content.priority);
        let (state, rank, minor) = match self.progress.phase {
            JobPhase::Waiting if !self.is_due(now) => (JobState::Scheduled, self.progress.run_at_ms, 0),
            JobPhase::Waiting if settings.is_strict => (JobState::Ready, -priority, due_ms),
            JobPhase::Waiting => {
                let head_start_ms = settings.aging_ms.saturating_mul(priority);
                (JobState::Ready, due_ms.saturating_sub(head_start_ms), 0)
            }
            JobPhase::Taken { ends_ms, .. } => (JobState::Taken, ends_ms, 0),
            JobPhase::Dead => {
                (JobState::Dead, self.progress.failure.as_ref().map_or(0, |failure| failure.at_ms), 0)
            }
        };
        JobPlace { state, rank, minor, number: self.content.number }
    }

    /// Returns the order key of a delayed record, and its position among the records with that key.
    pub(crate) fn key_order(&self) -> Option<KeyOrder> {
        Some((self.content.order_key?, self.content.run_at_ms, self.content.number))
    }

    /// Returns when the job next changes state without a request.
    pub(crate) fn timer(&self, now: Now) -> Option<JobTimer> {
        match self.progress.phase {
            JobPhase::Waiting => {
                let run_at = (!self.is_due(now)).then_some(self.progress.run_at_ms);
                let expiry = self.expiry_ms().map(|expires_ms| {
                    let is_disputed = expires_ms <= now.unix_ms && !now.is_confirmed;
                    if is_disputed { now.unix_ms.saturating_add(EXPIRY_CHECK_MS) } else { expires_ms }
                });
                run_at.into_iter().chain(expiry).min().map(JobTimer::Wall)
            }
            JobPhase::Taken { ends_ms, .. } => {
                let left_ms = ends_ms.saturating_sub(now.unix_ms).max(0);
                Some(JobTimer::Lease(now.monotonic_ms.saturating_add(left_ms)))
            }
            JobPhase::Dead => None,
        }
    }

    /// Whether the job expired before any worker took it.
    pub(crate) fn has_expired(&self, now: Now) -> bool {
        now.is_confirmed && self.seems_expired(now)
    }

    /// Like [`has_expired`](Self::has_expired), but also by a clock that may be wrong.
    pub(crate) fn seems_expired(&self, now: Now) -> bool {
        self.expiry_ms().is_some_and(|expires_ms| expires_ms <= now.unix_ms)
    }

    /// Returns the time at which the job is dropped, in ms since 1970. A job that a worker has
    /// taken at least once never expires, even after a redrive.
    fn expiry_ms(&self) -> Option<i64> {
        let JobProgress { phase, attempt, failure, .. } = &self.progress;
        let is_untouched = *phase == JobPhase::Waiting && *attempt == 0 && failure.is_none();
        self.content.expires_ms.filter(|_| is_untouched)
    }

    /// Whether the job becomes dead if its current attempt fails. Deliveries from delay topics are
    /// always retried, even after a long outage.
    pub(crate) fn is_last_attempt(&self, settings: &QueueSettings) -> bool {
        settings.deliver_to.is_none() && self.progress.attempt >= self.max_attempts(settings)
    }

    pub(crate) fn max_attempts(&self, settings: &QueueSettings) -> u32 {
        self.content.max_attempts.unwrap_or(settings.max_attempts)
    }

    /// Returns the memory that the job uses, in bytes.
    pub(crate) fn memory_bytes(&self, id: &JobId) -> usize {
        let error = self.progress.failure.as_ref().map_or(0, |failure| failure.error.len());
        job_memory_bytes(id, &self.content.body).saturating_add(error)
    }
}

/// Returns the memory that a new job uses, in bytes.
pub(crate) fn job_memory_bytes(id: &JobId, body: &JobBody) -> usize {
    let body = match body {
        JobBody::Inline(bytes) => bytes.len(),
        JobBody::Stored(stored) => stored.offsets.len().saturating_mul(size_of::<i64>()),
    };
    JOB_BYTES.saturating_add(id.as_str().len()).saturating_add(body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_counts_control_characters_with_their_escapes() {
        let sizes = [b'x', 1].map(|byte| JobBody::Inline(vec![byte; 10].into()).escaped_bytes());
        assert_eq!(sizes, [10, 60]);
    }
}
