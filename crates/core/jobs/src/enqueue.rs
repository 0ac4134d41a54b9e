//! Adds jobs to a queue.

use common::{TopicName, pool::Owner};

use crate::{
    EnqueueJobs, JobContent, JobId, JobRecord, JobState, JobStatus, Jobs, JobsError, NewJob, QueueSettings,
    SourceRange, StoredJob, StoredQueue,
    context::QueueContext,
    job::{Job, job_memory_bytes},
    owners::pool_owner,
    queue::{Queue, queue_memory_bytes, remove_chunks},
};

impl Jobs {
    pub(crate) fn enqueue(
        &mut self,
        request: EnqueueJobs,
    ) -> Result<Vec<Result<JobStatus, JobsError>>, JobsError> {
        let EnqueueJobs { queue, creates_queue, jobs, source } = request;
        let is_missing = creates_queue && !self.queues.contains_key(&queue);
        let created = if is_missing { self.create_queue(&queue, QueueSettings::default()) } else { Ok(()) };
        let found = match self.queues.get_mut(&queue) {
            Some(found) => found.accept(&mut self.context, &jobs, source.as_ref()).map(|()| found),
            None => Err(created.err().unwrap_or(JobsError::UnknownQueue)),
        };
        let found = match found {
            Ok(found) => found,
            Err(refused) => {
                for job in &jobs {
                    remove_chunks(&mut self.context, &job.body);
                }
                return Err(refused);
            }
        };
        let owner =
            if source.is_some() { pool_owner(found.owner.as_deref()) } else { self.context.sender_share() };
        let results = jobs.into_iter().map(|mut job| {
            if source.is_none() {
                return found.enqueue(&mut self.context, job, &owner);
            }
            // The read position proves that the record is new, so its job needs a unique id. Ids
            // can collide because a recreated topic reuses offsets, and because producers can
            // choose any id.
            let chosen = job.id.clone();
            let mut number = self.context.next_number;
            while found.status(&job.id).is_some() {
                job.id = JobId::from(format!("{chosen}~{number}"));
                number = number.wrapping_add(1);
            }
            Ok(found.add_job(&mut self.context, job, &owner))
        });
        let results = results.collect();
        found.serve_workers(&mut self.context);
        Ok(results)
    }

    /// Creates a queue, which must not exist yet.
    pub(crate) fn create_queue(
        &mut self,
        name: &TopicName,
        settings: QueueSettings,
    ) -> Result<(), JobsError> {
        let owner = self.context.sender.clone();
        let share = self.context.sender_share();
        let bytes = queue_memory_bytes(name, owner.as_deref());
        self.context.admit(&share, bytes)?;
        self.context.memory.add(&share, bytes);
        let number = self.context.take_number();
        let queue = Queue::new(name.clone(), StoredQueue { number, settings, owner });
        self.context.record(queue.record());
        self.queues.insert(name.clone(), queue);
        Ok(())
    }
}

impl Queue {
    fn enqueue(
        &mut self,
        context: &mut QueueContext,
        new: NewJob,
        owner: &Owner,
    ) -> Result<JobStatus, JobsError> {
        if let Some(known) = self.status(&new.id) {
            let current = self.jobs.get(&new.id).map(|found| &found.job.content.body);
            if current != Some(&new.body) {
                // The queue already has a copy of the body, or no longer needs it.
                remove_chunks(context, &new.body);
            }
            let digest = self.finished.get(&new.id).and_then(|finished| finished.digest);
            let is_same = current.is_none_or(|current| current.has_content_of(&new.body))
                && digest.is_none_or(|digest| digest == new.body.digest());
            return if is_same { Ok(known) } else { Err(JobsError::JobExists) };
        }
        if let Err(refused) = context.admit(owner, job_memory_bytes(&new.id, &new.body)) {
            remove_chunks(context, &new.body);
            return Err(refused);
        }
        Ok(self.add_job(context, new, owner))
    }

    /// Adds a job whose id is not in use.
    fn add_job(&mut self, context: &mut QueueContext, new: NewJob, owner: &Owner) -> JobStatus {
        let now_ms = context.now.unix_ms;
        let run_at_ms = new.start.time_ms(now_ms);
        let content = JobContent {
            number: context.take_number(),
            body: new.body,
            priority: new.priority,
            enqueued_ms: now_ms,
            run_at_ms,
            expires_ms: new.expires_ms,
            max_attempts: new.max_attempts,
            order_key: new.order_key,
            owner: owner.clone(),
        };
        context.record(JobRecord::Job(self.key(&new.id), Some(StoredJob::Active(content.clone()))));
        let state = self.insert(context, &new.id, Job::new(content));
        self.rates.enqueued.count(context.now);
        JobStatus { id: new.id, state, run_at_ms: Some(run_at_ms), is_new: true }
    }

    /// Returns the status of a job that exists, or that has ended but whose id is still remembered.
    pub(crate) fn status(&self, id: &JobId) -> Option<JobStatus> {
        let (state, run_at_ms) = match (self.jobs.get(id), self.finished.get(id)) {
            (Some(found), _) => {
                let is_waiting = matches!(found.place.state, JobState::Ready | JobState::Scheduled);
                (found.place.state, is_waiting.then_some(found.job.progress.run_at_ms))
            }
            (None, Some(finished)) => (finished.result.into(), None),
            (None, None) => return None,
        };
        Some(JobStatus { id: id.clone(), state, run_at_ms, is_new: false })
    }

    /// Checks whether the queue accepts the jobs. If they come from a delay topic, they are all
    /// accepted, so this also stores the next offset.
    fn accept(
        &mut self,
        context: &mut QueueContext,
        jobs: &[NewJob],
        source: Option<&SourceRange>,
    ) -> Result<(), JobsError> {
        if self.settings.deliver_to.is_some() != source.is_some() {
            return Err(JobsError::Delivers);
        }
        let Some(source) = source else { return Ok(()) };
        if self.positions.get(&source.partition).copied() != source.from {
            return Err(JobsError::StalePosition);
        }
        // A paused queue needs its first position, too, because holds follow the topic's id.
        if source.from.is_some() || !jobs.is_empty() {
            let bytes = jobs.iter().map(|job| job_memory_bytes(&job.id, &job.body)).sum();
            self.check_owner(context)?;
            context.admit(&pool_owner(self.owner.as_deref()), bytes)?;
        }
        self.positions.insert(source.partition, source.to);
        context.record(JobRecord::Position(self.name.clone(), source.partition, Some(source.to)));
        Ok(())
    }
}
