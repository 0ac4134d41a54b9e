//! Adds jobs: `POST /api/v1/queues/{queue}/jobs` and `PUT /api/v1/queues/{queue}/jobs/{id}`.

use crate::forward::check_queues_restored;
use std::{sync::Arc, time::Duration};

use auth::Permissions;
use axum::{
    Json,
    extract::{Request, State},
    http::{HeaderMap, StatusCode, header, request::Parts},
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use common::TopicName;
use coordinator::{jobs as state, jobs::EnqueueJobs};
use coordinator_runtime::BODY_BYTES_MAX;
use http_api::{
    ErrorCode, Problem, paths,
    queues::{
        EnqueueQuery, EnqueueRequest, JOBS_MAX, JobOptions, JobOutcome, JobStatus, NEW_JOBS_MAX, NewJob,
        PutJobQuery,
    },
};
use http_server::{BodyReader, PathParams, ProblemResponse, QueryParams};
use queues::{
    problems::{check_id, from_jobs_error, invalid, suggest_creation, unavailable},
    requests,
};
use record_service::problems::ProblemLimit;
use tokio::time::Instant;
use uuid::Uuid;

use super::convert::{job_status, new_job};
use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
    records::process_bytes,
};

/// How long the owner may take to store a large body.
const STORE_TIMEOUT: Duration = Duration::from_secs(60);

/// Enqueue jobs
///
/// The response has one entry for each job, in the same order. With `Content-Type:
/// application/x-ndjson`, each line is a job.
#[utoipa::path(
    post,
    path = paths::JOBS,
    tag = "jobs",
    operation_id = "enqueueJobs",
    params(("queue" = String, Path, description = "The queue"), EnqueueQuery),
    request_body(content((EnqueueRequest = "application/json"), (NewJob = "application/x-ndjson"))),
    responses(
        (status = 200, body = Vec<JobOutcome>),
        (status = 404, description = "The queue does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "The body is too large", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The owner of the queue is not available", body = Problem, content_type = "application/problem+json"),
        (status = 504, description = "Jobs without an id may or may not be enqueued", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn post(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    QueryParams(query): QueryParams<EnqueueQuery>,
    permissions: Permissions,
    request: Request,
) -> Result<Response, ProblemResponse> {
    let enqueue = |parts, bytes| enqueue_list(&context, &queue, query.create, &permissions, parts, bytes);
    process_bytes(&context, request, NEW_JOBS_MAX, enqueue).await
}

/// Parses a list of jobs, and enqueues them on the owner of the queue.
async fn enqueue_list(
    context: &Context,
    queue: &TopicName,
    creates_queue: bool,
    permissions: &Permissions,
    parts: Parts,
    bytes: Bytes,
) -> Result<Response, ProblemResponse> {
    let mut jobs = parse(&parts.headers, &bytes)?;
    drop(bytes);
    let lacks_ids = jobs.iter().any(|job| job.id.is_none());
    let mut ids = GeneratedIds::new();
    for job in &mut jobs {
        // All attempts of this request must use the same ids, or a job could be enqueued twice.
        let id = job.id.get_or_insert_with(|| ids.generate().to_string());
        check_id("id", id)?;
    }
    prepare(context, permissions, queue, creates_queue).await?;
    check_queues_restored(context).await?;
    let request = EnqueueRequest { jobs };
    let forwarded = CoordinatorRequest::for_queue(context, queue, &parts).with_json(&request);
    let local = || async {
        let outcomes = enqueue_all(context, &parts, queue, creates_queue, &request.jobs).await?;
        Ok(Json(outcomes).into_response())
    };
    match forwarded.run(local).await {
        // An attempt may have stored the jobs, and the client's retry would get other ids.
        Err(problem) if lacks_ids && problem.code == ErrorCode::CoordinatorNotAvailable => {
            let detail = format!("the jobs may or may not be enqueued: {}", problem.detail);
            Err(Problem::new(ErrorCode::CommitUnknown, detail).into())
        }
        result => Ok(result.map_err(|problem| suggest_creation(problem, queue.as_str()))?),
    }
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

fn parse(headers: &HeaderMap, bytes: &[u8]) -> Result<Vec<NewJob>, Problem> {
    let malformed = |detail: String| Problem::new(ErrorCode::InvalidRequest, detail);
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    if content_type.is_some_and(|kind| kind.starts_with("application/x-ndjson")) {
        let lines = bytes.split(|byte| *byte == b'\n').enumerate();
        let lines = lines.filter(|(_, line)| !line.trim_ascii().is_empty());
        let parse = |(index, line): (usize, &[u8])| {
            serde_json::from_slice(line).map_err(|error| malformed(format!("line {}: {error}", index + 1)))
        };
        let jobs: Vec<NewJob> = lines.take(NEW_JOBS_MAX + 1).map(parse).collect::<Result<_, _>>()?;
        if jobs.len() > NEW_JOBS_MAX {
            return Err(malformed(format!(
                "the body has more than {NEW_JOBS_MAX} jobs; split it into several requests"
            )));
        }
        return Ok(jobs);
    }
    let EnqueueRequest { jobs } = serde_json::from_slice(bytes)
        .map_err(|error| malformed(format!("the body is not valid: {error}")))?;
    Ok(jobs)
}

/// Creates the internal topic if the request may create the queue.
async fn prepare(
    context: &Context,
    permissions: &Permissions,
    queue: &TopicName,
    creates_queue: bool,
) -> Result<(), Problem> {
    if creates_queue {
        permissions.require_creation(queue.as_str())?;
        requests::ensure_topic(&context.jobs).await?;
    }
    Ok(())
}

/// Enqueues any number of jobs, in chunks.
async fn enqueue_all(
    context: &Context,
    received: &Parts,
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
            match convert(context, queue, job).await {
                Ok(new) => {
                    accepted.push(new);
                    results.push(None);
                }
                Err(problem) if problem.code == ErrorCode::CoordinatorNotAvailable => return Err(problem),
                Err(problem) => results.push(Some(problem)),
            }
        }
        let request = EnqueueJobs { queue: queue.clone(), creates_queue, jobs: accepted, source: None };
        let mut statuses = requests::call_for(&context.jobs, work_owner(context, received), queue, request)
            .await?
            .into_iter();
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

async fn convert(context: &Context, queue: &TopicName, job: &NewJob) -> Result<state::NewJob, Problem> {
    let body = job.body.decode().map_err(|error| invalid("body", format!("`body`: {error}")))?;
    // `null` is a valid body.
    let body = body.unwrap_or_else(|| b"null".to_vec());
    store(context, queue, job.id.as_deref().unwrap_or_default(), body.into(), &job.options()).await
}

/// Stores the body and creates the job.
async fn store(
    context: &Context,
    queue: &TopicName,
    id: &str,
    body: Bytes,
    options: &JobOptions,
) -> Result<state::NewJob, Problem> {
    // Invalid options are rejected before the body uses disk space.
    let job = new_job(id, state::JobBody::Inline(Bytes::new()), options)?;
    let body = context.jobs.queues.store_body(queue.as_str(), body).await;
    Ok(state::NewJob { body: body.map_err(|error| unavailable(queue.as_str(), error))?, ..job })
}

/// Enqueue a job with any body
///
/// The body can be a file of any type, up to 64 MiB. If the job exists with the same body, the
/// request has no effect.
#[utoipa::path(
    put,
    path = paths::JOB,
    tag = "jobs",
    operation_id = "putJob",
    params(
        ("queue" = String, Path, description = "The queue"),
        ("id" = String, Path, description = "The id of the job"),
        PutJobQuery,
    ),
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses(
        (status = 200, body = JobStatus, description = "The job already exists or has ended"),
        (status = 201, body = JobStatus, description = "The job was enqueued"),
        (status = 404, description = "The queue does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "A job with this id but a different body already exists", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "The body is too large", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The owner of the queue is not available", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn put(
    State(context): State<Arc<Context>>,
    PathParams((queue, id)): PathParams<(TopicName, String)>,
    QueryParams(query): QueryParams<PutJobQuery>,
    permissions: Permissions,
    request: Request,
) -> Result<Response, ProblemResponse> {
    check_id("id", &id)?;
    let (parts, body) = request.into_parts();
    prepare(&context, &permissions, &queue, query.create).await?;
    let (bytes, _memory) = BodyReader::new(&context.body_memory, &parts).read(body, BODY_BYTES_MAX).await?;
    let forwarded = CoordinatorRequest::for_queue(&context, &queue, &parts)
        .with_body(|| bytes.clone())
        .wait_until(Instant::now() + STORE_TIMEOUT);
    let local = || async {
        let job = store(&context, &queue, &id, bytes.clone(), &query.options()).await?;
        let jobs = vec![job];
        let enqueue = EnqueueJobs { queue: queue.clone(), creates_queue: query.create, jobs, source: None };
        let result =
            requests::call_for(&context.jobs, work_owner(&context, &parts), &queue, enqueue).await?.pop();
        let result = result.unwrap_or(Err(state::JobsError::UnknownJob));
        let status = result.map_err(|error| from_jobs_error(queue.as_str(), &error))?;
        let code = if status.is_new { StatusCode::CREATED } else { StatusCode::OK };
        Ok((code, Json(job_status(&status))).into_response())
    };
    Ok(forwarded.run(local).await.map_err(|problem| suggest_creation(problem, queue.as_str()))?)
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
