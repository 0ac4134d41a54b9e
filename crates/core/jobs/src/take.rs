//! Leases jobs to workers. A worker holds its jobs until its lease ends. Leases are in the log, so
//! they survive a failover.

use std::{ops::Bound, sync::Arc};

use common::Token;

use crate::{
    JobBody, JobId, JobLease, JobPhase, JobPlace, JobResult, JobState, Jobs, JobsError, PartitionCounts,
    Reply, ReturnJobs, StopWaiting, TakeJobs, TakenJob, context::QueueContext, job::PAGE_BYTES, queue::Queue,
};

/// The maximum number of waiting workers per queue.
const WAITING_MAX: usize = 10_000;

/// The number of workers that can wait for a queue without room in their share. A user whose share
/// is full of jobs needs workers to get rid of them.
const WAITING_MIN: usize = 100;

/// The memory of a waiting worker, in bytes.
const WAITING_BYTES: usize = 1_024;

impl Jobs {
    pub(crate) fn take(&mut self, token: Token, request: TakeJobs) {
        let Some(queue) = self.queues.get_mut(&request.queue) else {
            return self.context.reply(token, Reply::TakeJobs(Err(JobsError::UnknownQueue)));
        };
        queue.take(&mut self.context, token, request);
    }

    pub(crate) fn stop_waiting(&mut self, request: &StopWaiting) {
        if let Some(queue) = self.queues.get_mut(&request.queue) {
            queue.end_wait(&mut self.context, request.lease);
        }
    }

    /// Releases jobs that the worker never received. The attempts are not counted.
    pub(crate) fn return_jobs(&mut self, request: &ReturnJobs) {
        let Some(queue) = self.queues.get_mut(&request.queue) else { return };
        queue.end_wait(&mut self.context, request.lease);
        for id in queue.taken_by(request.lease) {
            queue.update(&mut self.context, &id, |job, _, now| {
                job.requeue(now);
                job.progress.attempt = job.progress.attempt.saturating_sub(1);
                job.progress.lease = None;
            });
        }
        queue.serve_workers(&mut self.context);
    }
}

impl Queue {
    fn take(&mut self, context: &mut QueueContext, token: Token, request: TakeJobs) {
        if self.settings.deliver_to != request.deliver_to {
            return context.reply(token, Reply::TakeJobs(Err(JobsError::Delivers)));
        }
        self.settle_expired(context, &request);
        // The response to an earlier attempt of the same request was lost. A delivery also finishes
        // these jobs during a pause, while the target still recognizes their records as duplicates.
        let held = self.taken_by(request.lease);
        if !held.is_empty() {
            let held = held.iter().filter_map(|id| self.taken(id));
            let mut jobs: Vec<_> = held.map(|job| TakenJob { is_repeated: true, ..job }).collect();
            // Records for an unavailable partition must not stop those for the others.
            if request.deliver_to.is_some() {
                jobs.extend(self.grant(context, &request, &jobs).unwrap_or_default());
            }
            return context.reply(token, Reply::TakeJobs(Ok(jobs)));
        }
        self.end_wait(context, request.lease);
        // A worker that reuses a lease id has received the response to its acknowledgement.
        if let Some(ids) = self.leases.get_mut(&request.lease) {
            ids.retain(|id| self.jobs.contains_key(id));
        }
        let jobs = self.grant(context, &request, &[]);
        if !jobs.as_ref().is_ok_and(Vec::is_empty) || !request.waits {
            return context.reply(token, Reply::TakeJobs(jobs));
        }
        if self.waiting.len() >= WAITING_MAX {
            let error = JobsError::TooManyWorkers { max: WAITING_MAX };
            return context.reply(token, Reply::TakeJobs(Err(error)));
        }
        let owner = context.sender_share();
        if self.waiting.len() >= WAITING_MIN
            && let Err(refused) = context.admit(&owner, WAITING_BYTES)
        {
            return context.reply(token, Reply::TakeJobs(Err(refused)));
        }
        self.waiting.insert(token, request, context.memory.pool.charge(&owner, WAITING_BYTES));
    }

    /// When a lease id is reused, detaches the jobs whose lease has expired. The worker may never
    /// have received them, and an acknowledgement without ids would finish them.
    ///
    /// A paused delivery keeps them instead. The target may already have their records, and would
    /// no longer recognize the duplicates after the pause.
    fn settle_expired(&mut self, context: &mut QueueContext, request: &TakeJobs) {
        let has_expired =
            |id: &&JobId| self.jobs.get(*id).is_some_and(|found| found.place.state != JobState::Taken);
        let ids = self.leases.get(&request.lease).into_iter().flatten();
        let expired: Vec<JobId> = ids.filter(has_expired).cloned().collect();
        let is_kept = !expired.is_empty() && self.check_delivery(context).is_err();
        for id in expired {
            self.update(context, &id, |job, _, now| {
                if is_kept {
                    let ends_ms = now.unix_ms.saturating_add(request.lease_ms);
                    job.progress.phase = JobPhase::Taken { ends_ms, length_ms: request.lease_ms };
                } else {
                    job.progress.lease = None;
                }
            });
        }
    }

    /// Hands ready jobs to waiting workers, in order.
    pub(crate) fn serve_workers(&mut self, context: &mut QueueContext) {
        while self.counts.ready > 0 && !self.settings.is_paused {
            let Some((token, request, memory)) = self.waiting.remove_first() else { return };
            let jobs = self.grant(context, &request, &[]);
            if jobs.as_ref().is_ok_and(Vec::is_empty) {
                // All ready jobs had expired.
                return self.waiting.insert(token, request, memory);
            }
            context.reply(token, Reply::TakeJobs(jobs));
        }
    }

    /// Leases the first ready jobs to a worker, up to [`PAGE_BYTES`] with those that it holds.
    fn grant(
        &mut self,
        context: &mut QueueContext,
        request: &TakeJobs,
        held: &[TakenJob],
    ) -> Result<Vec<TakenJob>, JobsError> {
        // Deliveries also read the stored bodies of all their jobs.
        let size_of = |body: &JobBody| match request.deliver_to {
            Some(_) => usize::try_from(body.size_bytes()).unwrap_or(usize::MAX),
            None => body.escaped_bytes(),
        };
        let mut jobs = Vec::new();
        let mut bytes = held.iter().map(|job| size_of(&job.body)).fold(0, usize::saturating_add);
        if self.settings.is_paused {
            return Ok(Vec::new());
        }
        self.check_delivery(context)?;
        let mut start = Bound::Unbounded;
        // A delivery that holds a whole batch for an unavailable partition still gets a few jobs.
        let extra =
            request.jobs_max.div_ceil(10).min(request.jobs_max.saturating_mul(2).saturating_sub(held.len()));
        let jobs_max = request.jobs_max.saturating_sub(held.len()).max(extra);
        while jobs.len() < jobs_max && bytes < PAGE_BYTES {
            let Some((place, id)) = self.first_ready(start) else { break };
            start = Bound::Excluded(place);
            if self.jobs.get(&id).is_some_and(|it| it.job.seems_expired(context.now)) {
                // While the clock may be wrong, the job is neither run nor deleted.
                if context.now.is_confirmed {
                    self.finish(context, &id, JobResult::Expired);
                }
                continue;
            }
            self.update(context, &id, |job, _, now| {
                let ends_ms = now.unix_ms.saturating_add(request.lease_ms);
                job.progress.phase = JobPhase::Taken { ends_ms, length_ms: request.lease_ms };
                job.progress.attempt = job.progress.attempt.saturating_add(1);
                job.progress.lease = Some(request.lease);
                let applies = |first: &PartitionCounts| {
                    request.partitions.is_none_or(|it| it.target_id == first.target_id)
                };
                job.progress.partitions = job.progress.partitions.filter(applies).or(request.partitions);
            });
            if let Some(body) = self.jobs.get(&id).map(|it| &it.job.content.body) {
                bytes = size_of(body).saturating_add(bytes);
                jobs.push(id);
            }
        }
        // Only the jobs that are still waiting now can block others.
        Ok(jobs.iter().filter_map(|id| self.taken(id)).collect())
    }

    fn first_ready(&self, start: Bound<JobPlace>) -> Option<(JobPlace, JobId)> {
        let (place, id) = self.order.range((start, Bound::Unbounded)).next()?;
        (place.state == JobState::Ready).then(|| (*place, id.clone()))
    }

    /// Returns the jobs that a worker holds, ordered by lease expiry.
    pub(crate) fn taken_by(&self, lease: JobLease) -> Vec<JobId> {
        let jobs = self.leases.get(&lease).into_iter().flatten();
        let taken = jobs.filter_map(|id| Some((self.jobs.get(id)?.place, id)));
        let mut taken: Vec<(JobPlace, &JobId)> =
            taken.filter(|(place, _)| place.state == JobState::Taken).collect();
        taken.sort();
        taken.into_iter().map(|(_, id)| id.clone()).collect()
    }

    fn taken(&self, id: &JobId) -> Option<TakenJob> {
        let job = &self.jobs.get(id)?.job;
        let JobPhase::Taken { ends_ms, .. } = job.progress.phase else { return None };
        let earlier =
            job.key_order().and_then(|own| self.retries.range((own.0, i64::MIN, 0)..own).next_back());
        Some(TakenJob {
            id: id.clone(),
            body: job.content.body.clone(),
            priority: job.content.priority,
            attempt: job.progress.attempt,
            max_attempts: job.max_attempts(&self.settings),
            enqueued_ms: job.content.enqueued_ms,
            error: job.progress.failure.as_ref().map(|failure| Arc::clone(&failure.error)),
            lease_ends_ms: ends_ms,
            due: (job.content.run_at_ms, job.content.number),
            order_key: job.content.order_key,
            blocked_until_ms: earlier.map(|(_, retry_ms)| *retry_ms),
            partitions: job.progress.partitions,
            is_repeated: false,
        })
    }

    /// Sends an empty reply to the worker with this lease, if it is waiting.
    fn end_wait(&mut self, context: &mut QueueContext, lease: JobLease) {
        if let Some(token) = self.waiting.remove(lease) {
            context.reply(token, Reply::TakeJobs(Ok(Vec::new())));
        }
    }
}
