//! Schedules, which enqueue jobs periodically.
//!
//! The id of each job is `name@time`. The job and the next due time are written in the same
//! decision, so each occurrence enqueues exactly one job, even after a failover.

use bytes::Bytes;
use common::TopicName;

use super::{
    CronExpression, JobBody, JobContent, JobKey, JobRecord, Jobs, JobsError, PutSchedule, StoredJob,
    job::{Job, job_memory_bytes},
};
use crate::JobId;

/// The memory overhead of a schedule, excluding its name and body, in bytes.
const SCHEDULE_BYTES: usize = 1_024;

/// Returns the memory used by a schedule, in bytes.
pub(super) fn schedule_memory_bytes(name: &JobId, body: &Bytes) -> usize {
    SCHEDULE_BYTES.saturating_add(name.as_str().len()).saturating_add(body.len())
}

/// A schedule.
#[derive(Debug, Clone, PartialEq)]
pub struct Schedule {
    /// The sequence number, which is unique within the partition.
    pub number: u64,
    /// The interval or cron expression.
    pub recurrence: Recurrence,
    /// The body of each job.
    pub body: Bytes,
    /// The priority of each job.
    pub priority: u8,
    /// Overrides the queue's setting.
    pub max_attempts: Option<u32>,
    /// When the next job is due, in ms since 1970.
    pub next_ms: i64,
}

/// When a schedule is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Recurrence {
    /// An interval in ms.
    Every(i64),
    /// The times that match an expression.
    Cron(CronExpression),
}

impl Recurrence {
    /// Returns the first due time after `now_ms`. Intervals are counted from `last_ms`. Missed
    /// occurrences are skipped.
    fn next_ms(&self, last_ms: i64, now_ms: i64) -> i64 {
        match self {
            Self::Every(ms) => {
                let interval_ms = (*ms).max(1);
                let passed = now_ms.saturating_sub(last_ms).max(0) / interval_ms;
                last_ms.saturating_add(passed.saturating_add(1).saturating_mul(interval_ms))
            }
            // An expression always has a next time.
            Self::Cron(expression) => expression.next_after(now_ms.max(last_ms)).unwrap_or(i64::MAX),
        }
    }
}

impl Jobs {
    /// Creates or replaces a schedule.
    pub(super) fn put_schedule(&mut self, request: PutSchedule) -> Result<Schedule, JobsError> {
        let PutSchedule { queue, name, recurrence, body, priority, max_attempts } = request;
        let queue = self.queues.get_mut(&queue).ok_or(JobsError::UnknownQueue)?;
        if queue.settings.deliver_to.is_some() {
            return Err(JobsError::Delivers);
        }
        let now_ms = self.context.now.unix_ms;
        let known = queue.schedules.get(&name);
        let bytes_before = known.map_or(0, |known| schedule_memory_bytes(&name, &known.body));
        let (bytes, max) = (schedule_memory_bytes(&name, &body), self.memory_bytes_max);
        if bytes > bytes_before && !self.context.budget.has_room(bytes - bytes_before, max) {
            return Err(JobsError::MemoryExhausted { max });
        }
        self.context.memory.replace(bytes_before, bytes);
        // A repeated request does not delay the next job.
        let unchanged = known.filter(|known| known.recurrence == recurrence);
        let next_ms = unchanged.map_or_else(|| recurrence.next_ms(now_ms, now_ms), |known| known.next_ms);
        if let Some(known) = known {
            self.context.timers.schedules.remove(&(known.next_ms, known.number));
        }
        let number = self.context.take_number();
        let schedule = Schedule { number, recurrence, body, priority, max_attempts, next_ms };
        let key = JobKey { queue: queue.name.clone(), id: name.clone() };
        self.context.record(JobRecord::Schedule(key.clone(), Some(schedule.clone())));
        self.context.timers.schedules.insert((next_ms, number), key);
        queue.schedules.insert(name, schedule.clone());
        Ok(schedule)
    }

    pub(super) fn delete_schedule(&mut self, queue: &TopicName, name: &JobId) -> Result<(), JobsError> {
        let queue = self.queues.get_mut(queue).ok_or(JobsError::UnknownQueue)?;
        let schedule = queue.schedules.remove(name).ok_or(JobsError::UnknownSchedule)?;
        self.context.timers.schedules.remove(&(schedule.next_ms, schedule.number));
        self.context.memory.replace(schedule_memory_bytes(name, &schedule.body), 0);
        self.context.record(JobRecord::Schedule(queue.key(name), None));
        Ok(())
    }

    pub(super) fn list_schedules(&self, queue: &TopicName) -> Result<Vec<(JobId, Schedule)>, JobsError> {
        let queue = self.queues.get(queue).ok_or(JobsError::UnknownQueue)?;
        Ok(queue.schedules.iter().map(|(name, schedule)| (name.clone(), schedule.clone())).collect())
    }

    /// Enqueues the job of a schedule whose timer has fired.
    pub(super) fn run_schedule(&mut self, key: &JobKey) {
        let Some(queue) = self.queues.get_mut(&key.queue) else { return };
        let Some(schedule) = queue.schedules.get_mut(&key.id) else { return };
        let (now_ms, due_ms) = (self.context.now.unix_ms, schedule.next_ms);
        schedule.next_ms = schedule.recurrence.next_ms(due_ms, now_ms);
        let content = JobContent {
            number: self.context.take_number(),
            body: JobBody::Inline(schedule.body.clone()),
            priority: schedule.priority,
            enqueued_ms: now_ms,
            run_at_ms: due_ms,
            expires_ms: None,
            order_key: None,
            max_attempts: schedule.max_attempts,
        };
        self.context.timers.schedules.insert((schedule.next_ms, schedule.number), key.clone());
        self.context.record(JobRecord::Schedule(key.clone(), Some(schedule.clone())));
        let id = JobId::from(format!("{}@{due_ms}", key.id));
        let bytes = job_memory_bytes(&id, &content.body);
        // If the memory limit is reached, this occurrence is skipped.
        if queue.status(&id).is_some() || !self.context.budget.has_room(bytes, self.memory_bytes_max) {
            return;
        }
        self.context.record(JobRecord::Job(queue.key(&id), Some(StoredJob::Active(content.clone()))));
        queue.insert(&mut self.context, &id, Job::new(content));
        queue.rates.enqueued.count(self.context.now);
        queue.serve_workers(&mut self.context);
    }
}
