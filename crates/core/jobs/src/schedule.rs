//! Schedules, which enqueue jobs periodically.
//!
//! The id of each job is `name@time`. The job and the next due time are written in the same
//! decision, so each occurrence enqueues exactly one job, even after a failover.
//!
//! A schedule whose owner lacks the permission, the quota or the memory stays due and writes
//! nothing. It then continues as after an outage, with a job for the first missed occurrence.

use std::ops::Bound;

use access::{Operation, quota::QuotaKey};
use common::{TopicName, pool::Class};

use crate::{
    JobBody, JobContent, JobId, JobKey, JobRecord, Jobs, JobsError, ListSchedules, PutSchedule, Schedule,
    ScheduleDescription, StoredJob,
    context::QueueContext,
    job::{Job, job_memory_bytes},
    owners::pool_owner,
    queue::Queue,
};

/// The memory overhead of a schedule, excluding its name, body and owner, in bytes.
const SCHEDULE_BYTES: usize = 1_024;

/// The minimum time between two attempts of a paused schedule, in ms.
const RETRY_MS: i64 = 1_000;

impl Schedule {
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

impl Jobs {
    /// Creates or replaces a schedule.
    pub(crate) fn put_schedule(&mut self, request: PutSchedule) -> Result<ScheduleDescription, JobsError> {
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

    pub(crate) fn delete_schedule(&mut self, queue: &TopicName, name: &JobId) -> Result<(), JobsError> {
        let queue = self.queues.get_mut(queue).ok_or(JobsError::UnknownQueue)?;
        queue.remove_schedule(&mut self.context, name).ok_or(JobsError::UnknownSchedule)?;
        self.context.record(JobRecord::Schedule(queue.key(name), None));
        Ok(())
    }

    pub(crate) fn list_schedules(
        &mut self,
        request: &ListSchedules,
    ) -> Result<Vec<ScheduleDescription>, JobsError> {
        let queue = self.queues.get(&request.queue).ok_or(JobsError::UnknownQueue)?;
        let start = request.after.clone().map_or(Bound::Unbounded, Bound::Excluded);
        let page = queue.schedules.range((start, Bound::Unbounded)).take(request.limit);
        Ok(page.map(|(name, schedule)| schedule.describe(&mut self.context, &queue.name, name)).collect())
    }

    /// Enqueues the job of a schedule whose timer has fired.
    pub(crate) fn run_schedule(&mut self, key: &JobKey) {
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
    pub(crate) fn insert_schedule(&mut self, context: &mut QueueContext, name: JobId, schedule: Schedule) {
        context.timers.schedules.insert((schedule.next_ms, schedule.number), self.key(&name));
        context.memory.add(&pool_owner(schedule.owner.as_deref()), schedule.memory_bytes(&name));
        self.schedules.insert(name, schedule);
    }

    /// Removes a schedule from the queue, but not from the log.
    pub(crate) fn remove_schedule(&mut self, context: &mut QueueContext, name: &JobId) -> Option<Schedule> {
        let schedule = self.schedules.remove(name)?;
        let timer_ms = self.postponed.remove(name).unwrap_or(schedule.next_ms);
        context.timers.schedules.remove(&(timer_ms, schedule.number));
        context.memory.remove(&pool_owner(schedule.owner.as_deref()), schedule.memory_bytes(name));
        Some(schedule)
    }
}
