//! Describes queues and jobs.

use std::{ops::Bound, sync::Arc};

use common::TopicName;

use crate::{
    JobDescription, JobDetails, JobId, JobPage, JobPhase, JobPlace, JobState, Jobs, JobsError, ListJobs,
    ListQueues, QueueDescription, context::QueueContext, job::PAGE_BYTES, queue::Queue,
};

impl Jobs {
    pub(crate) fn describe_queues(&mut self, request: &ListQueues) -> Vec<QueueDescription> {
        let start = request.after.clone().map_or(Bound::Unbounded, Bound::Excluded);
        let queues = self.queues.range_mut((start, Bound::Unbounded)).map(|(_, queue)| queue);
        let listed = queues.filter(|queue| !request.only_delay_topics || queue.settings.deliver_to.is_some());
        listed.take(request.limit).map(|queue| queue.describe(&mut self.context)).collect()
    }

    pub(crate) fn describe_queue(&mut self, name: &TopicName) -> Result<QueueDescription, JobsError> {
        self.queues
            .get_mut(name)
            .map(|queue| queue.describe(&mut self.context))
            .ok_or(JobsError::UnknownQueue)
    }

    pub(crate) fn describe_job(&self, queue: &TopicName, id: &JobId) -> Result<JobDescription, JobsError> {
        let queue = self.queues.get(queue).ok_or(JobsError::UnknownQueue)?;
        queue.describe_job(id).ok_or(JobsError::UnknownJob)
    }

    pub(crate) fn list(&self, request: &ListJobs) -> Result<JobPage, JobsError> {
        let queue = self.queues.get(&request.queue).ok_or(JobsError::UnknownQueue)?;
        let first = JobPlace::first(request.state.unwrap_or(JobState::Ready));
        let start = request.after.unwrap_or(first);
        let mut places = queue.order.range(start..).filter(|(place, _)| Some(**place) != request.after);
        let is_listed = |place: &JobPlace| request.state.is_none_or(|state| place.state == state);
        let mut jobs = Vec::new();
        let mut last = None;
        let mut bytes = 0;
        let next = loop {
            match places.next() {
                Some((place, _)) if !is_listed(place) => break None,
                None => break None,
                Some(_) if jobs.len() >= request.limit || bytes >= PAGE_BYTES => break last,
                Some((place, id)) => {
                    bytes += queue.jobs.get(id).map_or(0, |it| it.job.content.body.escaped_bytes());
                    jobs.extend(queue.describe_job(id));
                    last = Some(*place);
                }
            }
        };
        Ok(JobPage { jobs, next })
    }
}

impl Queue {
    fn describe(&mut self, context: &mut QueueContext) -> QueueDescription {
        let now = context.now;
        let delivers = self.settings.deliver_to.is_some();
        let pause = if delivers { self.readable_records(context).err() } else { None };
        QueueDescription {
            name: self.name.clone(),
            settings: self.settings.clone(),
            owner: self.owner.clone().filter(|_| delivers),
            pause_reason: pause.map(|error| error.to_string()),
            counts: self.counts,
            waiting_workers: self.waiting.len(),
            leases: self.leases.len(),
            ready_since_ms: self.ready_since.first().map(|(ms, _)| *ms),
            enqueued: self.rates.enqueued.last_minute(now),
            done: self.rates.done.last_minute(now),
            failed: self.rates.failed.last_minute(now),
        }
    }

    fn describe_job(&self, id: &JobId) -> Option<JobDescription> {
        let status = self.status(id)?;
        let details = self.jobs.get(id).map(|found| {
            let content = &found.job.content;
            let progress = &found.job.progress;
            let lease_ends_ms = match progress.phase {
                JobPhase::Taken { ends_ms, .. } => Some(ends_ms),
                JobPhase::Waiting | JobPhase::Dead => None,
            };
            JobDetails {
                body: content.body.clone(),
                priority: content.priority,
                attempt: progress.attempt,
                max_attempts: found.job.max_attempts(&self.settings),
                enqueued_ms: content.enqueued_ms,
                run_at_ms: status.run_at_ms,
                lease_ends_ms,
                expires_ms: content.expires_ms,
                error: progress.failure.as_ref().map(|failure| Arc::clone(&failure.error)),
                failed_ms: progress.failure.as_ref().map(|failure| failure.at_ms),
            }
        });
        Some(JobDescription { id: status.id, state: status.state, details })
    }
}
