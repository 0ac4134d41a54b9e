//! Creates, changes and deletes queues, changes and deletes jobs, and redrives dead jobs.

use std::collections::BTreeSet;

use common::{CollectTree, TopicName};

use crate::{
    ChangeJob, ChunkState, JobBody, JobId, JobKey, JobPhase, JobPlace, JobRecord, JobResult, JobState,
    JobStatus, Jobs, JobsError, PutQueue, QueueDescription, QueueSettings, RedriveJobs, RedrivenJobs, Reply,
    StoredJob,
    context::QueueContext,
    owners::pool_owner,
    queue::{Queue, queue_memory_bytes},
};

impl Jobs {
    /// Creates or changes a queue.
    pub(crate) fn put_queue(&mut self, request: &PutQueue) -> Result<QueueDescription, JobsError> {
        let PutQueue { queue: name, changes, deliver_to } = request;
        if !self.queues.contains_key(name) {
            let mut settings = QueueSettings { deliver_to: deliver_to.clone(), ..QueueSettings::default() };
            changes.apply(&mut settings);
            self.create_queue(name, settings)?;
            return self.describe_queue(name);
        }
        let queue = self.queues.get_mut(name).ok_or(JobsError::UnknownQueue)?;
        let mut settings = queue.settings.clone();
        changes.apply(&mut settings);
        let has_new_owner = deliver_to.is_some() && queue.owner != self.context.sender;
        if has_new_owner {
            let bytes = queue_memory_bytes(name, self.context.sender.as_deref());
            self.context.admit_replacement(queue.owner.as_deref(), queue.memory_bytes(), bytes)?;
        }
        if deliver_to.is_some() && *deliver_to != settings.deliver_to {
            queue.prepare_target(&mut self.context)?;
            settings.deliver_to.clone_from(deliver_to);
        }
        if has_new_owner {
            queue.take_over(&mut self.context);
        }
        if has_new_owner || settings != queue.settings {
            let before = std::mem::replace(&mut queue.settings, settings);
            self.context.record(queue.record());
            if !queue.settings.has_order_of(&before) {
                queue.reorder(&mut self.context);
            }
            queue.serve_workers(&mut self.context);
        }
        self.describe_queue(name)
    }

    /// Deletes a queue. Its jobs are removed later, in several steps.
    pub(crate) fn delete_queue(&mut self, name: &TopicName) -> Result<(), JobsError> {
        let mut queue = self.queues.remove(name).ok_or(JobsError::UnknownQueue)?;
        self.context.record(JobRecord::Queue(name.clone(), None));
        self.context.memory.remove(&pool_owner(queue.owner.as_deref()), queue.memory_bytes());
        queue.refuse_workers(&mut self.context, &JobsError::UnknownQueue);
        while let Some(id) = queue.schedules.keys().next().cloned() {
            queue.remove_schedule(&mut self.context, &id);
            self.garbage.push_back(JobRecord::Schedule(queue.key(&id), None));
        }
        // A new queue with this name must not resume from these offsets, even after a failover.
        for partition in queue.positions.keys() {
            self.context.record(JobRecord::Position(name.clone(), *partition, None));
        }
        self.deleted.push_back(queue);
        Ok(())
    }

    /// Schedules the removal of a job's records.
    pub(crate) fn discard(&mut self, key: JobKey, body: &JobBody, has_progress_record: bool) {
        if has_progress_record {
            self.garbage.push_back(JobRecord::Progress(key.clone(), None));
        }
        if let JobBody::Stored(stored) = body {
            self.garbage.extend(stored.chunks().map(|chunk| JobRecord::Chunk(chunk, ChunkState::Removed)));
        }
        // Removed last, because the other records can be found only through it.
        self.garbage.push_back(JobRecord::Job(key, None));
    }

    /// Changes a ready or scheduled job.
    pub(crate) fn change(&mut self, request: &ChangeJob) -> Result<JobStatus, JobsError> {
        let queue = self.queues.get_mut(&request.queue).ok_or(JobsError::UnknownQueue)?;
        let status = queue.status(&request.id).ok_or(JobsError::UnknownJob)?;
        if !matches!(status.state, JobState::Ready | JobState::Scheduled) {
            return Err(JobsError::NotWaiting);
        }
        // The target topic may already contain the record, and retains its idempotency key only
        // briefly.
        let has_attempts = queue.jobs.get(&request.id).is_some_and(|found| found.job.progress.attempt > 0);
        if queue.settings.deliver_to.is_some() && has_attempts {
            return Err(JobsError::NotWaiting);
        }
        queue.change(&mut self.context, request);
        queue.serve_workers(&mut self.context);
        queue.status(&request.id).ok_or(JobsError::UnknownJob)
    }

    /// Deletes a job, even if a worker holds it. A repeated request has no effect.
    pub(crate) fn cancel(&mut self, queue: &TopicName, id: &JobId) -> Result<(), JobsError> {
        let queue = self.queues.get_mut(queue).ok_or(JobsError::UnknownQueue)?;
        if queue.jobs.contains_key(id) {
            queue.finish(&mut self.context, id, JobResult::Cancelled);
            return Ok(());
        }
        let finished = queue.finished.get(id).ok_or(JobsError::UnknownJob)?;
        // This request may be a retry, so it must not delete the later record.
        if let Some(later) = queue.renamed_record(id, finished.finished_ms) {
            return Err(JobsError::IdReused { id: id.clone(), later: later.clone() });
        }
        let reason = match finished.result {
            JobResult::Cancelled => return Ok(()),
            JobResult::Done if queue.settings.deliver_to.is_some() => "has already been delivered",
            JobResult::Done => "has already run",
            JobResult::Expired => "has expired",
        };
        Err(JobsError::HasEnded { id: id.clone(), reason })
    }

    /// Makes dead jobs available to workers again, and resets their attempt counts.
    pub(crate) fn redrive(&mut self, request: &RedriveJobs) -> Result<RedrivenJobs, JobsError> {
        let queue = self.queues.get_mut(&request.queue).ok_or(JobsError::UnknownQueue)?;
        let mut jobs = queue.dead_jobs(request);
        let has_more = jobs.len() > request.limit;
        jobs.truncate(request.limit);
        if !request.is_dry_run {
            for (index, id) in (0_i64..).zip(&jobs) {
                let after_ms = request.per_second.map_or(0, |rate| index * 1_000 / i64::from(rate.max(1)));
                let delay_ms = request.delay_ms.saturating_add(after_ms);
                queue.update(&mut self.context, id, |job, _, now| {
                    job.progress.phase = JobPhase::Waiting;
                    job.progress.run_at_ms = now.unix_ms.saturating_add(delay_ms);
                    job.progress.attempt = 0;
                    job.progress.lease = None;
                });
            }
            queue.serve_workers(&mut self.context);
        }
        Ok(RedrivenJobs { jobs, has_more })
    }
}

impl Queue {
    /// Prepares for a new target. The records must reach neither a worker nor the former target.
    fn prepare_target(&mut self, context: &mut QueueContext) -> Result<(), JobsError> {
        if self.settings.deliver_to.is_none() && (!self.jobs.is_empty() || !self.schedules.is_empty()) {
            return Err(JobsError::HasJobs);
        }
        self.refuse_workers(context, &JobsError::Delivers);
        Ok(())
    }

    /// Changes a job, and records both its content and its progress. The content comes first,
    /// because a content record supersedes both earlier records.
    fn change(&mut self, context: &mut QueueContext, request: &ChangeJob) {
        let ChangeJob { id, priority, start, expires_ms, .. } = request;
        let Some(mut job) = self.remove(context, id) else { return };
        job.content.priority = priority.unwrap_or(job.content.priority);
        job.content.expires_ms = expires_ms.or(job.content.expires_ms);
        if let Some(start) = start {
            job.progress.run_at_ms = start.time_ms(context.now.unix_ms);
            // Delayed records are written in the order of this time.
            if self.settings.deliver_to.is_some() {
                job.content.run_at_ms = job.progress.run_at_ms;
            }
        }
        context.record(JobRecord::Job(self.key(id), Some(StoredJob::Active(job.content.clone()))));
        job.has_progress_record = true;
        context.record(JobRecord::Progress(self.key(id), Some(job.progress.clone())));
        self.insert(context, id, job);
    }

    /// Finds a delayed record that was enqueued since `since_ms` as `id~NUMBER`, because `id` was
    /// in use.
    fn renamed_record(&self, id: &JobId, since_ms: i64) -> Option<&JobId> {
        self.settings.deliver_to.as_ref()?;
        let prefix = format!("{id}~");
        let following = self.jobs.range(JobId::from(prefix.as_str())..);
        let mut renamed = following.take_while(|(id, _)| id.as_str().starts_with(&prefix));
        renamed.find(|(_, found)| found.job.content.enqueued_ms >= since_ms).map(|(id, _)| id)
    }

    /// Fails the requests of all waiting workers.
    fn refuse_workers(&mut self, context: &mut QueueContext, error: &JobsError) {
        while let Some((token, ..)) = self.waiting.remove_first() {
            context.reply(token, Reply::TakeJobs(Err(error.clone())));
        }
    }

    /// Returns the dead jobs that a request selects, at most one more than its limit.
    fn dead_jobs(&self, request: &RedriveJobs) -> Vec<JobId> {
        let text = request.error_contains.as_deref().unwrap_or_default();
        let is_selected = |id: &&JobId| {
            let found = self.jobs.get(*id).filter(|found| found.place.state == JobState::Dead);
            let failure = found.and_then(|found| found.job.progress.failure.as_ref());
            failure.is_some_and(|failure| failure.error.contains(text))
        };
        let count = request.limit.saturating_add(1);
        if let Some(named) = &request.jobs {
            let named: BTreeSet<&JobId> = named.iter().collect_tree();
            return named.into_iter().filter(is_selected).take(count).cloned().collect();
        }
        let dead = self.order.range(JobPlace::first(JobState::Dead)..).map(|(_, id)| id);
        dead.filter(is_selected).take(count).cloned().collect()
    }
}
