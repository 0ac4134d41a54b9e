//! Changes waiting jobs: `PATCH /api/v1/queues/{queue}/jobs/{id}`.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse as _, Response},
};
use common::TopicName;
use coordinator::jobs::ChangeJob;
use http_api::{
    Problem, paths,
    queues::{JobOptions, JobStatus, PRIORITY_MAX, PatchJobRequest},
};
use http_server::{JsonBody, NoQueryParams, PathParams, ProblemResponse};
use queues::{
    problems::{check_id, check_range, with_name},
    requests,
};

use super::convert::{job_start, job_status};
use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
};

/// Change a job
///
/// The job must be ready or scheduled.
#[utoipa::path(
    patch,
    path = paths::JOB,
    tag = "jobs",
    operation_id = "changeJob",
    params(
        ("queue" = String, Path, description = "The queue"),
        ("id" = String, Path, description = "The id of the job"),
    ),
    request_body = PatchJobRequest,
    responses(
        (status = 200, body = JobStatus),
        (status = 400, description = "The job is neither ready nor scheduled", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "The job does not exist", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn change(
    State(context): State<Arc<Context>>,
    PathParams((queue, id)): PathParams<(TopicName, String)>,
    _: NoQueryParams,
    received: Parts,
    JsonBody(request): JsonBody<PatchJobRequest>,
) -> Result<Response, ProblemResponse> {
    check_id("id", &id)?;
    let PatchJobRequest { priority, run_at, delay_ms, expires_at } = request;
    check_range("priority", priority.unwrap_or(0), 0..=PRIORITY_MAX)?;
    let options = JobOptions { priority, run_at, delay_ms, expires_at, max_attempts: None };
    let start = job_start(&options)?;
    let queue_request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&request);
    let local = || async {
        let change = ChangeJob {
            queue: queue.clone(),
            id: id.as_str().into(),
            priority,
            start,
            expires_ms: expires_at,
        };
        let status = requests::call_for(&context.jobs, work_owner(&context, &received), &queue, change).await;
        let status = status.map_err(|problem| with_name(problem, queue.as_str(), &id))?;
        Ok(Json(job_status(&status)).into_response())
    };
    Ok(queue_request.run(local).await?)
}
