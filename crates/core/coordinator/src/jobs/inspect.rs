//! Describes queues and jobs.

use std::{ops::Bound, sync::Arc};

use access::WorkOwner;
use common::TopicName;

use super::{
    JobBody, JobCounts, JobPhase, JobState, Jobs, JobsError, ListJobs, ListQueues, QueueSettings,
    context::QueueContext,
    job::{JobPlace, PAGE_BYTES},
    queue::Queue,
};
use crate::JobId;

/// A queue.
#[derive(Debug, Clone, PartialEq)]
pub struct QueueDescription {
    pub name: TopicName,
    pub settings: QueueSettings,
    /// The user for whom a delay topic's queue delivers records.
    pub owner: Option<Arc<WorkOwner>>,
    /// Why a delay topic's queue cannot read or deliver records now.
    pub pause_reason: Option<String>,
    /// The number of jobs in each state.
    pub counts: JobCounts,
    /// The number of workers that are waiting for jobs.
    pub waiting_workers: usize,
    /// The number of leases that hold jobs.
    pub leases: usize,
    /// When the oldest ready job became ready, in ms since 1970.
    pub ready_since_ms: Option<i64>,
    /// The number of jobs that were enqueued in the last minute.
    pub enqueued: u64,
    /// The number of jobs that were finished in the last minute.
    pub done: u64,
    /// The number of failed attempts in the last minute.
    pub failed: u64,
}

/// A job.
#[derive(Debug, Clone, PartialEq)]
pub struct JobDescription {
    pub id: JobId,
    pub state: JobState,
    /// The remaining fields. `None` if the job has ended.
    pub details: Option<JobDetails>,
}

/// The details of a job that has not ended.
#[derive(Debug, Clone, PartialEq)]
pub struct JobDetails {
    pub body: JobBody,
    pub priority: u8,
    /// The number of attempts, including the current one.
    pub attempt: u32,
    pub max_attempts: u32,
    /// When the job was enqueued, in ms since 1970.
    pub enqueued_ms: i64,
    /// When the next attempt is due, in ms since 1970, if the job is ready or scheduled.
    pub run_at_ms: Option<i64>,
    /// When the lease expires, in ms since 1970, if a worker holds the job.
    pub lease_ends_ms: Option<i64>,
    /// The time at which the job expires, in ms since 1970.
    pub expires_ms: Option<i64>,
    /// The last error.
    pub error: Option<Arc<str>>,
    /// The time of the last error, in ms since 1970.
    pub failed_ms: Option<i64>,
}

/// A page of jobs.
#[derive(Debug, Clone, PartialEq)]
pub struct JobPage {
    pub jobs: Vec<JobDescription>,
    /// The sort key after which the next page starts. `None` on the last page.
    pub next: Option<JobPlace>,
}

impl Jobs {
    pub(super) fn describe_queues(&mut self, request: &ListQueues) -> Vec<QueueDescription> {
        let start = request.after.clone().map_or(Bound::Unbounded, Bound::Excluded);
        let queues = self.queues.range_mut((start, Bound::Unbounded)).map(|(_, queue)| queue);
        let listed = queues.filter(|queue| !request.only_delay_topics || queue.settings.deliver_to.is_some());
        listed.take(request.limit).map(|queue| queue.describe(&mut self.context)).collect()
    }

    pub(super) fn describe_queue(&mut self, name: &TopicName) -> Result<QueueDescription, JobsError> {
        self.queues
            .get_mut(name)
            .map(|queue| queue.describe(&mut self.context))
            .ok_or(JobsError::UnknownQueue)
    }

    pub(super) fn describe_job(&self, queue: &TopicName, id: &JobId) -> Result<JobDescription, JobsError> {
        let queue = self.queues.get(queue).ok_or(JobsError::UnknownQueue)?;
        queue.describe_job(id).ok_or(JobsError::UnknownJob)
    }

    pub(super) fn list(&self, request: &ListJobs) -> Result<JobPage, JobsError> {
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
