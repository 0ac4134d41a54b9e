//! Time-driven work: jobs become ready or expire, leases end, schedules
//! enqueue jobs, and old ids are forgotten.

use std::collections::{BTreeMap, BTreeSet};

use common::{Now, TopicName};

use crate::{
    JobId, JobKey, JobRecord, JobResult, Jobs, JobsDecision,
    context::take_due,
    queue::{Queue, REMEMBERED_MS},
};

/// The maximum number of jobs of each kind that one tick handles. Requests are served in between.
const JOBS_PER_TICK: usize = 1_000;

/// The maximum number of remembered ids of finished jobs. At 10,000 jobs per second, this covers
/// the period during which brokers retry requests.
const FINISHED_MAX: usize = 100_000;

/// The maximum interval between reads of the wall clock, in ms. The wall clock can jump forward.
const CLOCK_CHECK_MS: i64 = 10_000;

/// The wall clock has jumped if it gains more than this on the monotonic clock between two reads,
/// in ms.
const CLOCK_JUMP_MS: i64 = 10_000;

impl Jobs {
    /// Returns the monotonic time of the next [`tick`](Self::tick), in ms.
    pub fn next_deadline(&self) -> Option<i64> {
        let now = self.context.now;
        // A deadline at which no id can be forgotten would be due again immediately.
        let first_finished = self.context.timers.finished.keys().next();
        let forget_ms = first_finished.map(|(ms, _)| if self.can_forget() { *ms } else { i64::MAX });
        let wall = self.context.timers.first_wall_ms().into_iter().chain(forget_ms).min().map(|ms| {
            let wait_ms = ms.saturating_sub(now.unix_ms).clamp(0, CLOCK_CHECK_MS);
            now.monotonic_ms.saturating_add(wait_ms)
        });
        let has_garbage = !self.garbage.is_empty() || !self.deleted.is_empty();
        let garbage = has_garbage.then_some(now.monotonic_ms);
        let others = [self.context.timers.first_monotonic_ms(), self.loading.next_deadline(), garbage];
        wall.into_iter().chain(others.into_iter().flatten()).min()
    }

    /// Sets the time of a request or tick. After a forward jump of the wall clock, the ids of
    /// finished jobs seem older than they are, so all of them are kept for another full period.
    pub(crate) fn set_time(&mut self, now: Now) {
        let offset_ms = |time: Now| time.unix_ms.saturating_sub(time.monotonic_ms);
        if offset_ms(now).saturating_sub(offset_ms(self.context.now)) > CLOCK_JUMP_MS {
            self.ids_kept_until_ms = now.monotonic_ms.saturating_add(REMEMBERED_MS);
        }
        self.context.now = now;
    }

    /// Whether the wall clock shows the true age of remembered ids.
    fn can_forget(&self) -> bool {
        let now = self.context.now;
        now.is_confirmed && now.monotonic_ms >= self.ids_kept_until_ms
    }

    /// Does the work that is due.
    pub fn tick(&mut self, now: Now) -> JobsDecision {
        self.set_time(now);
        let mut changed = self.end_leases();
        changed.append(&mut self.check_due_jobs());
        for name in changed {
            if let Some(queue) = self.queues.get_mut(&name) {
                queue.serve_workers(&mut self.context);
            }
        }
        for _ in 0..JOBS_PER_TICK {
            let Some((_, key)) = take_due(&mut self.context.timers.schedules, now.unix_ms) else { break };
            self.run_schedule(&key);
        }
        self.forget_finished();
        let abandoned = self.loading.take_abandoned(now);
        self.garbage.extend(abandoned);
        self.remove_garbage();
        self.end_decision()
    }

    /// Returns the decision in progress. Each decision that writes records also trims the
    /// remembered ids, because ticks alone cannot keep up with requests that finish many jobs.
    pub(crate) fn end_decision(&mut self) -> JobsDecision {
        let has_records = !self.context.decision.records.is_empty();
        while has_records && self.context.timers.finished.len() > FINISHED_MAX {
            let Some(((_, number), key)) = self.context.timers.finished.pop_first() else { break };
            self.forget(number, &key);
        }
        self.context.take_decision()
    }

    /// Removes the next jobs of deleted queues from memory.
    fn clear_deleted_queue(&mut self) {
        let Some(mut queue) = self.deleted.pop_front() else { return };
        let ids: Vec<JobId> = queue.jobs.keys().take(JOBS_PER_TICK).cloned().collect();
        for id in ids {
            if let Some(job) = queue.remove(&mut self.context, &id) {
                self.discard(queue.key(&id), &job.content.body, job.has_progress_record);
            }
        }
        let finished: Vec<JobId> = queue.finished.keys().take(JOBS_PER_TICK).cloned().collect();
        for id in finished {
            queue.remove_finished(&mut self.context, &id);
            self.garbage.push_back(JobRecord::Job(queue.key(&id), None));
        }
        if !queue.jobs.is_empty() || !queue.finished.is_empty() {
            self.deleted.push_front(queue);
        }
    }

    /// Removes records of deleted queues from the log.
    fn remove_garbage(&mut self) {
        if self.garbage.is_empty() {
            self.clear_deleted_queue();
        }
        for _ in 0..JOBS_PER_TICK {
            let Some(record) = self.garbage.pop_front() else { return };
            if !self.is_in_use(&record) {
                self.context.record(record);
            }
        }
    }

    /// Whether a new queue with the same name is using this record's key.
    fn is_in_use(&self, record: &JobRecord) -> bool {
        let (JobRecord::Job(key, _) | JobRecord::Progress(key, _) | JobRecord::Schedule(key, _)) = record
        else {
            return false;
        };
        let Some(queue) = self.queues.get(&key.queue) else { return false };
        match record {
            JobRecord::Progress(..) => {
                queue.jobs.get(&key.id).is_some_and(|found| found.job.has_progress_record)
            }
            JobRecord::Schedule(..) => queue.schedules.contains_key(&key.id),
            _ => queue.jobs.contains_key(&key.id) || queue.finished.contains_key(&key.id),
        }
    }

    /// Ends expired leases, and returns the affected queues.
    fn end_leases(&mut self) -> BTreeSet<TopicName> {
        let mut changed = BTreeSet::new();
        for _ in 0..JOBS_PER_TICK {
            let now_ms = self.context.now.monotonic_ms;
            let Some((number, key)) = take_due(&mut self.context.timers.leases, now_ms) else { break };
            if let Some(queue) = queue_of(&mut self.queues, number, &key) {
                queue.expire_lease(&mut self.context, &key.id);
                changed.insert(key.queue);
            }
        }
        changed
    }

    /// Updates the jobs that are due, and returns the affected queues. This does not require
    /// writing a record.
    fn check_due_jobs(&mut self) -> BTreeSet<TopicName> {
        let mut changed = BTreeSet::new();
        for _ in 0..JOBS_PER_TICK {
            let now = self.context.now;
            let Some((number, key)) = take_due(&mut self.context.timers.jobs, now.unix_ms) else { break };
            let Some(queue) = queue_of(&mut self.queues, number, &key) else { continue };
            if queue.jobs.get(&key.id).is_some_and(|found| found.job.has_expired(now)) {
                queue.finish(&mut self.context, &key.id, JobResult::Expired);
            } else if let Some(job) = queue.remove(&mut self.context, &key.id) {
                queue.insert(&mut self.context, &key.id, job);
                changed.insert(key.queue);
            }
        }
        changed
    }

    /// Forgets old ids. [`FINISHED_MAX`] applies even while the clock is wrong.
    fn forget_finished(&mut self) {
        for _ in 0..JOBS_PER_TICK {
            let now_ms = self.context.now.monotonic_ms;
            let Some((number, key)) = take_due(&mut self.context.timers.finished_early, now_ms) else {
                break;
            };
            // The id may have been forgotten and used again.
            let finished = self.queues.get(&key.queue).and_then(|queue| queue.finished.get(&key.id));
            if finished.is_some_and(|finished| finished.number == number) {
                self.forget(number, &key);
            }
        }
        if !self.can_forget() {
            return;
        }
        for _ in 0..JOBS_PER_TICK {
            let now_ms = self.context.now.unix_ms;
            let Some((number, key)) = take_due(&mut self.context.timers.finished, now_ms) else { return };
            self.forget(number, &key);
        }
    }

    fn forget(&mut self, number: u64, key: &JobKey) {
        if let Some(queue) = queue_of(&mut self.queues, number, key) {
            queue.forget(&mut self.context, &key.id);
        }
    }
}

/// Returns the queue of the job with this number and key. `None` if the queue was deleted, even if
/// there is a new one with the same name.
fn queue_of<'a>(
    queues: &'a mut BTreeMap<TopicName, Queue>,
    number: u64,
    key: &JobKey,
) -> Option<&'a mut Queue> {
    queues.get_mut(&key.queue).filter(|queue| queue.number < number)
}
