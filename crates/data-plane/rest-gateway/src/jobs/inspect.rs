//! Lists, describes and deletes jobs, and returns their bodies.

use std::sync::Arc;

use access::Operation;
use auth::Permissions;
use axum::{
    BoxError, Json,
    body::Body,
    extract::State,
    http::{HeaderValue, StatusCode, header, request::Parts},
    response::{IntoResponse as _, Response},
};
use common::TopicName;
use coordinator::jobs::{CancelJob, DescribeJob, DescribeQueue, JobBody, JobsError, ListJobs, StoredBody};
use futures_util::stream;
use http_api::{
    Problem, paths,
    queues::{JOBS_MAX, JobInfo, JobList, JobsQuery},
};
use http_server::{FrameBytes, NoQueryParams, PathParams, ProblemResponse, QueryParams};
use queues::{
    problems::{check_id, check_range, from_jobs_error, with_name},
    requests,
};

use super::convert::{job_info, listed_state, parse_place, place_text};
use crate::{context::Context, forward::CoordinatorRequest};

/// Default number of jobs on a page.
const PAGE_JOBS: usize = 100;

/// The memory for reading one chunk of a large body: its batch, and the copy that is sent.
const CHUNK_MEMORY: FrameBytes = FrameBytes(2 << 20);

/// Protects the waiting records of a delay topic. They outlive the DENY ACLs that the topic has
/// inherited if it is purged or renamed, and then require Read on the target.
async fn require_read(
    context: &Context,
    permissions: &Permissions,
    queue: &TopicName,
) -> Result<(), Problem> {
    if permissions.is_unlimited() {
        return Ok(());
    }
    let found = requests::call(&context.jobs, queue, DescribeQueue { queue: queue.clone() }).await?;
    let Some(target) = found.settings.deliver_to else { return Ok(()) };
    let missing = context
        .image
        .read(|state| state.access().acls().missing_denials(&target, queue.as_str(), Operation::Read));
    let guarding_topic = if missing.is_empty() { queue } else { &target };
    permissions.require_topic(Operation::Read, guarding_topic.as_str())
}

/// List jobs
///
/// Jobs are listed in the order in which workers take them. Jobs that have ended are omitted.
#[utoipa::path(
    get,
    path = paths::JOBS,
    tag = "jobs",
    operation_id = "listJobs",
    params(("queue" = String, Path, description = "The queue"), JobsQuery),
    responses(
        (status = 200, body = JobList),
        (status = 404, description = "The queue does not exist", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn list(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    QueryParams(query): QueryParams<JobsQuery>,
    permissions: Permissions,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    let state = query.state.map(listed_state).transpose()?;
    let limit = query.limit.unwrap_or(PAGE_JOBS);
    check_range("limit", limit, 1..=JOBS_MAX)?;
    let after = query.after.as_deref().map(parse_place).transpose()?;
    let request = CoordinatorRequest::for_queue(&context, &queue, &received);
    let local = || async {
        require_read(&context, &permissions, &queue).await?;
        let list = ListJobs { queue: queue.clone(), state, limit, after };
        let page = requests::call(&context.jobs, &queue, list).await?;
        let jobs = page.jobs.iter().map(job_info).collect();
        Ok(Json(JobList { jobs, next: page.next.map(place_text) }).into_response())
    };
    Ok(request.run(local).await?)
}

/// Describe a job
#[utoipa::path(
    get,
    path = paths::JOB,
    tag = "jobs",
    operation_id = "describeJob",
    params(
        ("queue" = String, Path, description = "The queue"),
        ("id" = String, Path, description = "The id of the job"),
    ),
    responses(
        (status = 200, body = JobInfo),
        (status = 404, description = "The job does not exist, or it ended and is no longer remembered", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn describe(
    State(context): State<Arc<Context>>,
    PathParams((queue, id)): PathParams<(TopicName, String)>,
    _: NoQueryParams,
    permissions: Permissions,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    check_id("id", &id)?;
    let request = CoordinatorRequest::for_queue(&context, &queue, &received);
    let local = || async {
        require_read(&context, &permissions, &queue).await?;
        let describe = DescribeJob { queue: queue.clone(), id: id.as_str().into() };
        let job = requests::call(&context.jobs, &queue, describe).await;
        let job = job.map_err(|problem| with_name(problem, queue.as_str(), &id))?;
        Ok(Json(job_info(&job)).into_response())
    };
    Ok(request.run(local).await?)
}

/// Delete a job
///
/// If a worker holds the job, the response to its next acknowledgement lists the job in
/// `cancelled`.
#[utoipa::path(
    delete,
    path = paths::JOB,
    tag = "jobs",
    operation_id = "deleteJob",
    params(
        ("queue" = String, Path, description = "The queue"),
        ("id" = String, Path, description = "The id of the job"),
    ),
    responses(
        (status = 204, description = "The job will not run again"),
        (status = 400, description = "The job is done or has expired, or a later record has reused its id", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "The job does not exist", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn delete(
    State(context): State<Arc<Context>>,
    PathParams((queue, id)): PathParams<(TopicName, String)>,
    _: NoQueryParams,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    check_id("id", &id)?;
    let request = CoordinatorRequest::for_queue(&context, &queue, &received);
    let local = || async {
        let cancel = CancelJob { queue: queue.clone(), id: id.as_str().into() };
        let cancelled = requests::call(&context.jobs, &queue, cancel).await;
        cancelled.map_err(|problem| with_name(problem, queue.as_str(), &id))?;
        Ok(StatusCode::NO_CONTENT.into_response())
    };
    Ok(request.run(local).await?)
}

/// Get the body of a job
#[utoipa::path(
    get,
    path = paths::JOB_BODY,
    tag = "jobs",
    operation_id = "getJobBody",
    params(
        ("queue" = String, Path, description = "The queue"),
        ("id" = String, Path, description = "The id of the job"),
    ),
    responses(
        (status = 200, body = Vec<u8>, content_type = "application/octet-stream"),
        (status = 404, description = "The job does not exist or has ended", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn body(
    State(context): State<Arc<Context>>,
    PathParams((queue, id)): PathParams<(TopicName, String)>,
    _: NoQueryParams,
    permissions: Permissions,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    check_id("id", &id)?;
    let request = CoordinatorRequest::for_queue(&context, &queue, &received);
    let local = || async {
        require_read(&context, &permissions, &queue).await?;
        let describe = DescribeJob { queue: queue.clone(), id: id.as_str().into() };
        let job = requests::call(&context.jobs, &queue, describe).await;
        let job = job.map_err(|problem| with_name(problem, queue.as_str(), &id))?;
        let unknown =
            || with_name(from_jobs_error(queue.as_str(), &JobsError::UnknownJob), queue.as_str(), &id);
        let body = match job.details.ok_or_else(unknown)?.body {
            JobBody::Inline(bytes) => Body::from(bytes),
            JobBody::Stored(stored) => stream_body(Arc::clone(&context), queue.clone(), stored),
        };
        let mut response = Response::new(body);
        response.extensions_mut().insert(CHUNK_MEMORY);
        let content_type = HeaderValue::from_static("application/octet-stream");
        response.headers_mut().insert(header::CONTENT_TYPE, content_type);
        Ok(response)
    };
    Ok(request.run(local).await?)
}

/// Streams a large body from the log. If the job ends in the meantime, the connection is closed.
fn stream_body(context: Arc<Context>, queue: TopicName, stored: StoredBody) -> Body {
    let count = stored.offsets.len();
    Body::from_stream(stream::try_unfold(
        (context, queue, stored, 0),
        move |(context, queue, stored, index)| async move {
            if index >= count {
                return Ok::<_, BoxError>(None);
            }
            let part = context.jobs.queues.read_body(queue.as_str(), &stored, index).await?;
            let part = part.ok_or("the job has ended")?;
            Ok(Some((part, (context, queue, stored, index + 1))))
        },
    ))
}
