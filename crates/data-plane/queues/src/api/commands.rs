//! Checks the limits of requests about existing jobs, and builds the requests to their queue.

use common::TopicName;
use http_api::{
    Problem,
    queues::{
        AckJobsRequest, DELAY_MS_MAX, ERROR_BYTES_MAX, FailJobsRequest, JOBS_MAX, JobOptions, JobsQuery,
        LEASE_MS, PRIORITY_MAX, PatchJobRequest, RedriveRequest,
    },
};
use jobs::{AckJobs, ChangeJob, FailJobs, JobId, JobLease, ListJobs, OtherJobs, RedriveJobs};

use crate::{
    api::convert::{job_start, listed_state, parse_place},
    check_lease,
    problems::{check_id, check_range, invalid},
};

/// Default number of jobs on a page.
const PAGE_JOBS: usize = 100;

/// Maximum value of `perSecond`.
const RATE_MAX: u32 = 100_000;

/// Checks the change of a waiting job.
pub fn change(queue: &TopicName, id: &str, request: &PatchJobRequest) -> Result<ChangeJob, Problem> {
    check_id("id", id)?;
    let PatchJobRequest { priority, run_at, delay_ms, expires_at } = *request;
    check_range("priority", priority.unwrap_or(0), 0..=PRIORITY_MAX)?;
    let options = JobOptions { priority, run_at, delay_ms, expires_at, max_attempts: None };
    let start = job_start(&options)?;
    Ok(ChangeJob { queue: queue.clone(), id: id.into(), priority, start, expires_ms: expires_at })
}

/// Checks an acknowledgement, and fills in its defaults.
pub fn ack(queue: &TopicName, request: &mut AckJobsRequest) -> Result<AckJobs, Problem> {
    check_lease(request.lease)?;
    if request.release || request.lease_ms.is_some() {
        // Finishing all jobs would leave none to release or extend.
        request.jobs.get_or_insert_default();
    }
    let others = match (request.release, request.lease_ms) {
        (true, Some(_)) => {
            let detail = "`release` and `leaseMs` cannot be combined; send only one of them";
            return Err(invalid("release", detail));
        }
        (true, None) => OtherJobs::Release,
        (false, Some(ms)) => {
            check_range("leaseMs", ms, LEASE_MS)?;
            OtherJobs::Extend(ms)
        }
        (false, None) => OtherJobs::Keep,
    };
    let jobs = job_ids(request.jobs.as_deref())?;
    let lease = JobLease(request.lease);
    Ok(AckJobs { queue: queue.clone(), lease, jobs, others })
}

/// Checks a report of failed attempts.
pub fn fail(queue: &TopicName, request: &FailJobsRequest) -> Result<FailJobs, Problem> {
    check_lease(request.lease)?;
    if let Some(ms) = request.retry_in_ms {
        check_range("retryInMs", ms, 0..=DELAY_MS_MAX)?;
    }
    let jobs = job_ids(request.jobs.as_deref())?;
    Ok(FailJobs {
        queue: queue.clone(),
        lease: JobLease(request.lease),
        jobs,
        error: truncate(&request.error).to_owned(),
        retry_in_ms: request.retry_in_ms,
        is_final: request.dead,
    })
}

/// Checks a redrive of dead jobs.
pub fn redrive(queue: &TopicName, request: &RedriveRequest) -> Result<RedriveJobs, Problem> {
    let jobs = job_ids(request.jobs.as_deref())?;
    if let Some(rate) = request.per_second {
        check_range("perSecond", rate, 1..=RATE_MAX)?;
    }
    let delay_ms = request.delay_ms.unwrap_or(0);
    check_range("delayMs", delay_ms, 0..=DELAY_MS_MAX)?;
    Ok(RedriveJobs {
        queue: queue.clone(),
        jobs,
        error_contains: request.error_contains.clone(),
        limit: JOBS_MAX,
        per_second: request.per_second,
        delay_ms,
        is_dry_run: request.dry_run,
    })
}

/// Checks a request for a page of jobs.
pub fn list(queue: &TopicName, query: &JobsQuery) -> Result<ListJobs, Problem> {
    let state = query.state.map(listed_state).transpose()?;
    let limit = query.limit.unwrap_or(PAGE_JOBS);
    check_range("limit", limit, 1..=JOBS_MAX)?;
    let after = query.after.as_deref().map(parse_place).transpose()?;
    Ok(ListJobs { queue: queue.clone(), state, limit, after })
}

/// Checks and converts a list of ids.
fn job_ids(jobs: Option<&[String]>) -> Result<Option<Vec<JobId>>, Problem> {
    let Some(jobs) = jobs else { return Ok(None) };
    if jobs.len() > JOBS_MAX {
        let detail = format!("`jobs` has {} items; the maximum is {JOBS_MAX}", jobs.len());
        return Err(invalid("jobs", detail));
    }
    Ok(Some(jobs.iter().map(|id| JobId::from(id.as_str())).collect()))
}

/// Truncates an error message to the maximum length.
fn truncate(error: &str) -> &str {
    error.get(..error.floor_char_boundary(ERROR_BYTES_MAX)).unwrap_or_default()
}
