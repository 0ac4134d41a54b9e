//! Schedules, which enqueue jobs periodically.
//!
//! The id of each job is `name@time`. The job and the next due time are written in the same
//! decision, so each occurrence enqueues exactly one job, even after a failover.
//!
//! A schedule whose owner lacks the permission, the quota or the memory stays due and writes
//! nothing. It then continues as after an outage, with a job for the first missed occurrence.

use std::{ops::Bound, sync::Arc};

use access::{Operation, WorkOwner, quota::QuotaKey};
use bytes::Bytes;
use common::{TopicName, pool::Class};

use super::{
    CronExpression, JobBody, JobContent, JobKey, JobRecord, Jobs, JobsError, ListSchedules, PutSchedule,
    StoredJob,
    context::QueueContext,
    job::{Job, job_memory_bytes},
    owners::pool_owner,
    queue::Queue,
};
use crate::JobId;

/// The memory overhead of a schedule, excluding its name, body and owner, in bytes.
const SCHEDULE_BYTES: usize = 1_024;

/// The minimum time between two attempts of a paused schedule, in ms.
const RETRY_MS: i64 = 1_000;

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
    /// The user who has written the schedule. `None` for the cluster itself.
    pub owner: Option<Arc<WorkOwner>>,
}

/// A schedule with its state.
#[derive(Debug, Clone, PartialEq)]
pub struct ScheduleDescription {
    pub name: JobId,
    pub schedule: Schedule,
    /// Why the schedule cannot enqueue a job now.
    pub pause_reason: Option<String>,
}

impl Schedule {
    /// Returns the size of the name, the body and the owner, in bytes.
    pub(super) fn variable_bytes(&self, name: &JobId) -> usize {
        name.as_str().len() + self.body.len() + self.owner.as_deref().map_or(0, WorkOwner::size_bytes)
    }

    fn memory_bytes(&self, name: &JobId) -> usize {
        SCHEDULE_BYTES + self.variable_bytes(name)
    }

    /// Checks that the owner can enqueue the next job.
    fn check(&self, context: &mut QueueContext, queue: &TopicName, name: &JobId) -> Result<(), JobsError> {
        let owner = self.owner.as_deref();
        context.check_permission(owner, (Operation::Write, queue), "write the schedule again")?;
        context.check_quota(owner, QuotaKey::ProducerByteRate)?;
        let bytes = job_memory_bytes(name, &JobBody::Inline(self.body.clone()));
        context.memory.admit(&pool_owner(owner), Class::Ordinary, bytes)
    }

    fn describe(&self, context: &mut QueueContext, queue: &TopicName, name: &JobId) -> ScheduleDescription {
        let pause_reason = self.check(context, queue, name).err().map(|error| error.to_string());
        ScheduleDescription { name: name.clone(), schedule: self.clone(), pause_reason }
    }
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
    /// The IANA name of the time zone of a cron expression, if one was set.
    pub fn time_zone(&self) -> Option<String> {
        match self {
            Self::Every(_) => None,
            Self::Cron(expression) => expression.time_zone().map(str::to_owned),
        }
    }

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
    pub(super) fn put_schedule(&mut self, request: PutSchedule) -> Result<ScheduleDescription, JobsError> {
        let PutSchedule { queue, name, recurrence, body, priority, max_attempts } = request;
        let queue = self.queues.get_mut(&queue).ok_or(JobsError::UnknownQueue)?;
        if queue.settings.deliver_to.is_some() {
            return Err(JobsError::Delivers);
        }
        let context = &mut self.context;
        let known = queue.schedules.get(&name);
        let now_ms = context.now.unix_ms;
        // A repeated request does not delay the next job.
        let unchanged = known.filter(|known| known.recurrence == recurrence);
        let next_ms = unchanged.map_or_else(|| recurrence.next_ms(now_ms, now_ms), |known| known.next_ms);
        let number = context.take_number();
        let owner = context.sender.clone();
        let schedule = Schedule { number, recurrence, body, priority, max_attempts, next_ms, owner };
        let previous = known.and_then(|known| known.owner.as_deref());
        let before = known.map_or(0, |known| known.memory_bytes(&name));
        context.admit_replacement(previous, before, schedule.memory_bytes(&name))?;
        context.record(JobRecord::Schedule(queue.key(&name), Some(schedule.clone())));
        queue.remove_schedule(context, &name);
        queue.insert_schedule(context, name.clone(), schedule.clone());
        Ok(schedule.describe(context, &queue.name, &name))
    }

    pub(super) fn delete_schedule(&mut self, queue: &TopicName, name: &JobId) -> Result<(), JobsError> {
        let queue = self.queues.get_mut(queue).ok_or(JobsError::UnknownQueue)?;
        queue.remove_schedule(&mut self.context, name).ok_or(JobsError::UnknownSchedule)?;
        self.context.record(JobRecord::Schedule(queue.key(name), None));
        Ok(())
    }

    pub(super) fn list_schedules(
        &mut self,
        request: &ListSchedules,
    ) -> Result<Vec<ScheduleDescription>, JobsError> {
        let queue = self.queues.get(&request.queue).ok_or(JobsError::UnknownQueue)?;
        let start = request.after.clone().map_or(Bound::Unbounded, Bound::Excluded);
        let page = queue.schedules.range((start, Bound::Unbounded)).take(request.limit);
        Ok(page.map(|(name, schedule)| schedule.describe(&mut self.context, &queue.name, name)).collect())
    }

    /// Enqueues the job of a schedule whose timer has fired.
    pub(super) fn run_schedule(&mut self, key: &JobKey) {
        let Some(queue) = self.queues.get_mut(&key.queue) else { return };
        let Some(schedule) = queue.schedules.get_mut(&key.id) else { return };
        let context = &mut self.context;
        let now_ms = context.now.unix_ms;
        let due_ms = schedule.next_ms;
        if schedule.check(context, &key.queue, &key.id).is_err() {
            // The paused schedules of a queue together need about one check per ms.
            let others_ms = i64::try_from(queue.postponed.len()).unwrap_or(0);
            let retry_ms = now_ms.saturating_add(RETRY_MS).saturating_add(others_ms);
            context.timers.schedules.insert((retry_ms, schedule.number), key.clone());
            queue.postponed.insert(key.id.clone(), retry_ms);
            return;
        }
        queue.postponed.remove(&key.id);
        schedule.next_ms = schedule.recurrence.next_ms(due_ms, now_ms);
        context.timers.schedules.insert((schedule.next_ms, schedule.number), key.clone());
        let content = JobContent {
            number: context.take_number(),
            body: JobBody::Inline(schedule.body.clone()),
            priority: schedule.priority,
            enqueued_ms: now_ms,
            run_at_ms: due_ms,
            expires_ms: None,
            order_key: None,
            max_attempts: schedule.max_attempts,
            owner: pool_owner(schedule.owner.as_deref()),
        };
        let id = JobId::from(format!("{}@{due_ms}", key.id));
        let next = JobRecord::Schedule(key.clone(), Some(schedule.clone()));
        let job_key = JobKey { queue: key.queue.clone(), id: id.clone() };
        let job = JobRecord::Job(job_key, Some(StoredJob::Active(content.clone())));
        context.charge_written(schedule.owner.as_deref(), next.size_bytes() + job.size_bytes());
        context.record(next);
        if queue.status(&id).is_some() {
            return;
        }
        context.record(job);
        queue.insert(context, &id, Job::new(content));
        queue.rates.enqueued.count(context.now);
        queue.serve_workers(context);
    }
}

impl Queue {
    /// Adds a schedule with its timer and its memory.
    pub(super) fn insert_schedule(&mut self, context: &mut QueueContext, name: JobId, schedule: Schedule) {
        context.timers.schedules.insert((schedule.next_ms, schedule.number), self.key(&name));
        context.memory.add(&pool_owner(schedule.owner.as_deref()), schedule.memory_bytes(&name));
        self.schedules.insert(name, schedule);
    }

    /// Removes a schedule from the queue, but not from the log.
    pub(super) fn remove_schedule(&mut self, context: &mut QueueContext, name: &JobId) -> Option<Schedule> {
        let schedule = self.schedules.remove(name)?;
        let timer_ms = self.postponed.remove(name).unwrap_or(schedule.next_ms);
        context.timers.schedules.remove(&(timer_ms, schedule.number));
        context.memory.remove(&pool_owner(schedule.owner.as_deref()), schedule.memory_bytes(name));
        Some(schedule)
    }
}
