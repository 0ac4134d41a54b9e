//! Adds jobs to a queue.

use access::WorkOwner;
use auth::Permissions;
use bytes::Bytes;
use common::TopicName;
use http_api::{
    ErrorCode, Problem,
    queues::{JOBS_MAX, JobOptions, JobOutcome, NewJob, PutJobQuery},
};
use jobs as state;
use jobs::EnqueueJobs;
use record_service::problems::ProblemLimit;
use uuid::Uuid;

use crate::{
    QueueService,
    api::convert::{job_status, new_job},
    problems::{check_id, from_jobs_error, invalid},
    requests,
};

/// Gives each job an id, unless it has a valid one.
pub fn assign_ids(jobs: &mut [NewJob]) -> Result<(), Problem> {
    let mut ids = GeneratedIds::new();
    for job in jobs {
        // All attempts of this request must use the same ids, or a job could be enqueued twice.
        let id = job.id.get_or_insert_with(|| ids.generate().to_string());
        check_id("id", id)?;
    }
    Ok(())
}

/// The ids for the jobs of one request that have none.
///
/// The first id is random, and the others count up in its first 32 bits. Jobs that are enqueued
/// together usually run together. With adjacent ids, they share the nodes of the queue's indexes,
/// which avoids most cache misses in a large queue. The other 90 random bits keep the ids of
/// different requests apart.
struct GeneratedIds {
    next: u128,
}

impl GeneratedIds {
    fn new() -> Self {
        Self { next: Uuid::new_v4().as_u128() }
    }

    fn generate(&mut self) -> Uuid {
        let id = Uuid::from_u128(self.next);
        self.next = self.next.wrapping_add(1 << 96);
        id
    }
}

/// Creates the internal topic if the request may create the queue.
pub async fn prepare_queue(
    service: &QueueService,
    permissions: &Permissions,
    queue: &TopicName,
    creates_queue: bool,
) -> Result<(), Problem> {
    if creates_queue {
        permissions.require_creation(queue.as_str())?;
        requests::ensure_topic(service).await?;
    }
    Ok(())
}

/// Enqueues any number of jobs, in chunks.
pub async fn enqueue_all(
    service: &QueueService,
    sender: Option<WorkOwner>,
    queue: &TopicName,
    creates_queue: bool,
    jobs: &[NewJob],
) -> Result<Vec<JobOutcome>, Problem> {
    if jobs.is_empty() {
        return Err(invalid("jobs", "`jobs` is empty; send at least one job"));
    }
    let mut outcomes = Vec::with_capacity(jobs.len());
    let mut limit = ProblemLimit::default();
    for part in jobs.chunks(JOBS_MAX) {
        let mut accepted = Vec::with_capacity(part.len());
        let mut results = Vec::with_capacity(part.len());
        for job in part {
            match convert(service, queue, job).await {
                Ok(new) => {
                    accepted.push(new);
                    results.push(None);
                }
                Err(problem) if problem.code == ErrorCode::CoordinatorNotAvailable => return Err(problem),
                Err(problem) => results.push(Some(problem)),
            }
        }
        let request = EnqueueJobs { queue: queue.clone(), creates_queue, jobs: accepted, source: None };
        let mut statuses = requests::call_for(service, sender.clone(), queue, request).await?.into_iter();
        for refused in results {
            let of_owner = || Some(statuses.next()?.map_err(|error| from_jobs_error(queue.as_str(), &error)));
            outcomes.extend(refused.map(Err).or_else(of_owner).map(|result| match result {
                Ok(status) => JobOutcome::Accepted(job_status(&status)),
                Err(problem) => JobOutcome::Problem { problem: Box::new(limit.apply(problem)) },
            }));
        }
    }
    Ok(outcomes)
}

async fn convert(service: &QueueService, queue: &TopicName, job: &NewJob) -> Result<state::NewJob, Problem> {
    let body = job.body.decode().map_err(|error| invalid("body", format!("`body`: {error}")))?;
    // `null` is a valid body.
    let body = body.unwrap_or_else(|| b"null".to_vec());
    store(service, queue, job.id.as_deref().unwrap_or_default(), body.into(), &job.options()).await
}

/// Stores the body and creates the job.
async fn store(
    service: &QueueService,
    queue: &TopicName,
    id: &str,
    body: Bytes,
    options: &JobOptions,
) -> Result<state::NewJob, Problem> {
    // Invalid options are rejected before the body uses disk space.
    let job = new_job(id, state::JobBody::Inline(Bytes::new()), options)?;
    Ok(state::NewJob { body: service.queues.store_body(queue.as_str(), body).await?, ..job })
}

/// Enqueues a job whose body can have any type.
pub async fn enqueue_one(
    service: &QueueService,
    sender: Option<WorkOwner>,
    queue: &TopicName,
    id: &str,
    body: Bytes,
    query: &PutJobQuery,
) -> Result<state::JobStatus, Problem> {
    let job = store(service, queue, id, body, &query.options()).await?;
    let jobs = vec![job];
    let enqueue = EnqueueJobs { queue: queue.clone(), creates_queue: query.create, jobs, source: None };
    let result = requests::call_for(service, sender, queue, enqueue).await?.pop();
    let result = result.unwrap_or(Err(state::JobsError::UnknownJob));
    result.map_err(|error| from_jobs_error(queue.as_str(), &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_ids_are_adjacent_and_keep_their_random_part() {
        let mut ids = GeneratedIds { next: 0xffff_fffe_0123_4567_89ab_cdef_0123_4567 };
        for start in ["fffffffe", "ffffffff", "00000000", "00000001"] {
            assert_eq!(ids.generate().to_string(), format!("{start}-0123-4567-89ab-cdef01234567"));
        }
        assert_ne!(GeneratedIds::new().generate(), GeneratedIds::new().generate());
    }
}
