//! Lists, describes and deletes jobs, and returns their bodies.

use std::sync::Arc;

use auth::Permissions;
use axum::{
    BoxError, Json,
    body::Body,
    extract::State,
    http::{HeaderValue, StatusCode, header, request::Parts},
    response::{IntoResponse as _, Response},
};
use common::TopicName;
use futures_util::stream;
use http_api::queues::{JobList, JobsQuery};
use http_server::{FrameBytes, NoQueryParams, PathParams, ProblemResponse, QueryParams};
use jobs::{CancelJob, DescribeJob, JobBody, JobsError, StoredBody};
use queues::{
    api::{
        catalog, commands,
        convert::{job_info, place_text},
    },
    problems::{check_id, from_jobs_error, with_name},
    requests,
};

use crate::{context::Context, forward::CoordinatorRequest};

/// The memory for reading one chunk of a large body: its batch, and the copy that is sent.
const CHUNK_MEMORY: FrameBytes = FrameBytes(2 << 20);

/// Handles `LIST_JOBS`.
pub(crate) async fn list(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    QueryParams(query): QueryParams<JobsQuery>,
    permissions: Permissions,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    let list = commands::list(&queue, &query)?;
    let request = CoordinatorRequest::for_queue(&context, &queue, &received);
    let local = || async {
        catalog::require_read(&context.jobs, &permissions, &queue).await?;
        let page = requests::call(&context.jobs, &queue, list.clone()).await?;
        let jobs = page.jobs.iter().map(job_info).collect();
        Ok(Json(JobList { jobs, next: page.next.map(place_text) }).into_response())
    };
    Ok(request.run(local).await?)
}

/// Handles `DESCRIBE_JOB`.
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
        catalog::require_read(&context.jobs, &permissions, &queue).await?;
        let describe = DescribeJob { queue: queue.clone(), id: id.as_str().into() };
        let job = requests::call(&context.jobs, &queue, describe).await;
        let job = job.map_err(|problem| with_name(problem, queue.as_str(), &id))?;
        Ok(Json(job_info(&job)).into_response())
    };
    Ok(request.run(local).await?)
}

/// Handles `DELETE_JOB`.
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

/// Handles `GET_JOB_BODY`.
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
        catalog::require_read(&context.jobs, &permissions, &queue).await?;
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
