//! Adds jobs: `POST /api/v1/queues/{queue}/jobs` and `PUT /api/v1/queues/{queue}/jobs/{id}`.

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
use http_api::{
    ErrorCode, Problem,
    queues::{EnqueueQuery, EnqueueRequest, NEW_JOBS_MAX, NewJob, PutJobQuery},
};
use http_server::{BodyReader, PathParams, ProblemResponse, QueryParams, body_bytes_max};
use queues::{
    api::{
        catalog::check_queues_restored,
        convert::job_status,
        enqueue::{assign_ids, enqueue_all, enqueue_one, prepare_queue},
    },
    problems::{check_id, suggest_creation},
};
use tokio::time::Instant;

use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
    records::process_bytes,
};

/// How long the owner may take to store a large body.
const STORE_TIMEOUT: Duration = Duration::from_secs(60);

/// Handles `ENQUEUE_JOBS`.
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
    assign_ids(&mut jobs)?;
    prepare_queue(&context.jobs, permissions, queue, creates_queue).await?;
    check_queues_restored(&context.jobs).await?;
    let request = EnqueueRequest { jobs };
    let forwarded = CoordinatorRequest::for_queue(context, queue, &parts).with_json(&request);
    let local = || async {
        let outcomes =
            enqueue_all(&context.jobs, work_owner(context, &parts), queue, creates_queue, &request.jobs)
                .await?;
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

/// Handles `PUT_JOB`.
pub(crate) async fn put(
    State(context): State<Arc<Context>>,
    PathParams((queue, id)): PathParams<(TopicName, String)>,
    QueryParams(query): QueryParams<PutJobQuery>,
    permissions: Permissions,
    request: Request,
) -> Result<Response, ProblemResponse> {
    check_id("id", &id)?;
    let (parts, body) = request.into_parts();
    prepare_queue(&context.jobs, &permissions, &queue, query.create).await?;
    let (bytes, _memory) =
        BodyReader::new(&context.body_memory, &parts).read(body, body_bytes_max(&parts.extensions)).await?;
    let forwarded = CoordinatorRequest::for_queue(&context, &queue, &parts)
        .with_body(|| bytes.clone())
        .wait_until(Instant::now() + STORE_TIMEOUT);
    let local = || async {
        let sender = work_owner(&context, &parts);
        let status = enqueue_one(&context.jobs, sender, &queue, &id, bytes.clone(), &query).await?;
        let code = if status.is_new { StatusCode::CREATED } else { StatusCode::OK };
        Ok((code, Json(job_status(&status))).into_response())
    };
    Ok(forwarded.run(local).await.map_err(|problem| suggest_creation(problem, queue.as_str()))?)
}
