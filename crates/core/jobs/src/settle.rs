//! Acknowledges jobs, reports failures, and ends expired leases.

use std::{collections::BTreeSet, sync::Arc};

use common::{CollectTree, Now};

use crate::{
    AckJobs, AckedJobs, FailJobs, JobFailure, JobId, JobLease, JobPhase, JobResult, JobStatus, Jobs,
    JobsError, OtherJobs, context::QueueContext, job::Job, queue::Queue,
};

/// The error recorded for an attempt whose lease has expired.
const LEASE_EXPIRED: &str = "the lease expired before the worker acknowledged the job";

/// The error recorded for a job that was released after its last attempt.
const RELEASED: &str = "the worker released the job without an error";

/// The error that is stored for a failed attempt if there is not enough memory for the worker's
/// message.
const OMITTED: &str = "the error message was dropped because the memory limit for jobs was reached";

impl Jobs {
    pub(crate) fn acknowledge(&mut self, request: &AckJobs) -> Result<AckedJobs, JobsError> {
        let queue = self.queues.get_mut(&request.queue).ok_or(JobsError::UnknownQueue)?;
        let result = queue.acknowledge(&mut self.context, request);
        queue.serve_workers(&mut self.context);
        result
    }

    pub(crate) fn fail(&mut self, request: &FailJobs) -> Result<Vec<JobStatus>, JobsError> {
        let queue = self.queues.get_mut(&request.queue).ok_or(JobsError::UnknownQueue)?;
        let failed = queue.fail(&mut self.context, request);
        queue.serve_workers(&mut self.context);
        Ok(failed)
    }
}

impl Queue {
    fn acknowledge(&mut self, context: &mut QueueContext, request: &AckJobs) -> Result<AckedJobs, JobsError> {
        let lease = request.lease;
        let ids = self.selected(lease, request.jobs.as_deref())?;
        let mut result = AckedJobs::default();
        for id in ids {
            let finished = self.finished.get(&id).filter(|it| it.lease == Some(lease)).map(|it| it.result);
            match finished {
                // This is a retried acknowledgement.
                Some(JobResult::Done) => result.acknowledged += 1,
                Some(JobResult::Cancelled | JobResult::Expired) => result.cancelled.push(id),
                None if self.holds(lease, &id) => {
                    self.finish(context, &id, JobResult::Done);
                    result.acknowledged += 1;
                }
                None => result.lost.push(id),
            }
        }
        for id in self.taken_by(lease) {
            match request.others {
                OtherJobs::Keep => {}
                OtherJobs::Release => self.release(context, &id),
                OtherJobs::Extend(ms) => {
                    self.update(context, &id, |job, _, now| {
                        let ends_ms = now.unix_ms.saturating_add(ms);
                        job.progress.phase = JobPhase::Taken { ends_ms, length_ms: ms };
                    });
                }
            }
        }
        let left = self.taken_by(lease);
        result.left = left.len();
        result.lease_ends_ms = left.iter().filter_map(|id| self.lease_end(id)).min();
        let mut has_lost_jobs = !result.lost.is_empty();
        if let OtherJobs::Extend(_) = request.others {
            let over = self.over(lease);
            has_lost_jobs |= over.is_empty();
            // Report deleted jobs, so that the worker can stop working on them.
            let deleted = over.into_iter().filter(|(_, it)| *it != JobResult::Done);
            let cancelled: BTreeSet<JobId> =
                result.cancelled.into_iter().chain(deleted.map(|(id, _)| id)).collect_tree();
            result.cancelled = cancelled.into_iter().collect();
        }
        let has_jobs = result.acknowledged + result.left + result.cancelled.len() > 0;
        if has_jobs || !has_lost_jobs { Ok(result) } else { Err(JobsError::LeaseExpired) }
    }

    /// Returns the lease's jobs that have ended.
    fn over(&self, lease: JobLease) -> Vec<(JobId, JobResult)> {
        let ids = self.leases.get(&lease).into_iter().flatten();
        ids.filter_map(|id| Some((id.clone(), self.finished.get(id)?.result))).collect()
    }

    /// Returns the named jobs, or all jobs of the lease.
    fn selected(&self, lease: JobLease, named: Option<&[JobId]>) -> Result<BTreeSet<JobId>, JobsError> {
        match (named, self.leases.get(&lease)) {
            (Some(named), _) => Ok(named.iter().cloned().collect()),
            (None, Some(all)) => Ok(all.clone()),
            (None, None) => Err(JobsError::LeaseExpired),
        }
    }

    /// Whether the worker holds a job, or no other worker has taken it since its lease expired.
    fn holds(&self, lease: JobLease, id: &JobId) -> bool {
        self.jobs.get(id).is_some_and(|found| found.job.progress.lease == Some(lease))
    }

    fn lease_end(&self, id: &JobId) -> Option<i64> {
        match self.jobs.get(id)?.job.progress.phase {
            JobPhase::Taken { ends_ms, .. } => Some(ends_ms),
            JobPhase::Waiting | JobPhase::Dead => None,
        }
    }

    fn release(&mut self, context: &mut QueueContext, id: &JobId) {
        self.update(context, id, |job, settings, now| {
            if job.is_last_attempt(settings) {
                kill(job, RELEASED, now);
            } else {
                job.requeue(now);
            }
            job.progress.lease = None;
        });
    }

    /// Ends attempts. Skips jobs that the worker no longer holds, so that the request can be
    /// repeated.
    fn fail(&mut self, context: &mut QueueContext, request: &FailJobs) -> Vec<JobStatus> {
        let ids = self.selected(request.lease, request.jobs.as_deref()).unwrap_or_default();
        let mut failed = Vec::new();
        for id in ids {
            if !self.holds(request.lease, &id) {
                continue;
            }
            // Reporting a failure must succeed even if the error message does not fit in memory.
            let room = self.jobs.get(&id).map_or(0, |found| context.memory.room(&found.job.content.owner));
            let error = if request.error.len() <= room { request.error.as_str() } else { OMITTED };
            self.rates.failed.count(context.now);
            self.update(context, &id, |job, settings, now| {
                if request.is_final || job.is_last_attempt(settings) {
                    kill(job, error, now);
                } else {
                    let attempt = job.progress.attempt;
                    let seed = job.content.number;
                    let delay_ms = request.retry_in_ms;
                    let delay_ms = delay_ms.unwrap_or_else(|| settings.retry_delay_ms(attempt, seed));
                    job.progress.phase = JobPhase::Waiting;
                    job.progress.run_at_ms = now.unix_ms.saturating_add(delay_ms);
                    job.progress.failure = Some(failure(error, now));
                }
                job.progress.lease = None;
            });
            failed.extend(self.status(&id));
        }
        failed
    }

    /// Ends the lease of a job. Its worker may have crashed. The lease id is kept, because the
    /// worker can still acknowledge the job.
    pub(crate) fn expire_lease(&mut self, context: &mut QueueContext, id: &JobId) {
        self.rates.failed.count(context.now);
        self.update(context, id, |job, settings, now| {
            if job.is_last_attempt(settings) {
                kill(job, LEASE_EXPIRED, now);
            } else {
                job.requeue(now);
                job.progress.failure = Some(failure(LEASE_EXPIRED, now));
            }
        });
    }
}

fn kill(job: &mut Job, error: &str, now: Now) {
    job.progress.phase = JobPhase::Dead;
    job.progress.failure = Some(failure(error, now));
}

fn failure(error: &str, now: Now) -> JobFailure {
    JobFailure { at_ms: now.unix_ms, error: Arc::from(error) }
}
