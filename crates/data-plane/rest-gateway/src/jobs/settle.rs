//! Finishes jobs and reports failed attempts: `POST /api/v1/queues/{queue}/ack` and `.../fail`.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse as _, Response},
};
use common::TopicName;
use coordinator::{
    JobId,
    jobs::{AckJobs, FailJobs, JobLease, OtherJobs},
};
use http_api::{
    Problem, paths,
    queues::{
        AckJobsRequest, AckJobsResponse, DELAY_MS_MAX, ERROR_BYTES_MAX, FailJobsRequest, JOBS_MAX, JobStatus,
        LEASE_MS,
    },
};
use http_server::{JsonBody, NoQueryParams, PathParams, ProblemResponse};
use queues::{
    check_lease,
    problems::{check_range, invalid},
    requests,
};

use super::convert::job_status;
use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
};

/// Finish jobs
///
/// Once the request succeeds, the jobs never run again. The request can also extend the lease on
/// the remaining jobs, or release them.
#[utoipa::path(
    post,
    path = paths::ACK_JOBS,
    tag = "jobs",
    operation_id = "ackJobs",
    params(("queue" = String, Path, description = "The queue")),
    request_body = AckJobsRequest,
    responses(
        (status = 200, body = AckJobsResponse),
        (status = 409, description = "The lease has expired, and other workers may have taken the jobs", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The owner of the queue is not available", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn ack(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: NoQueryParams,
    received: Parts,
    JsonBody(mut request): JsonBody<AckJobsRequest>,
) -> Result<Response, ProblemResponse> {
    check_lease(request.lease)?;
    if request.release || request.lease_ms.is_some() {
        // Finishing all jobs would leave none to release or extend.
        request.jobs.get_or_insert_default();
    }
    let others = match (request.release, request.lease_ms) {
        (true, Some(_)) => {
            let detail = "`release` and `leaseMs` cannot be combined; send only one of them";
            return Err(invalid("release", detail).into());
        }
        (true, None) => OtherJobs::Release,
        (false, Some(ms)) => {
            check_range("leaseMs", ms, LEASE_MS)?;
            OtherJobs::Extend(ms)
        }
        (false, None) => OtherJobs::Keep,
    };
    let jobs = job_ids(request.jobs.as_deref())?;
    let queue_request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&request);
    let local = || async {
        let lease = JobLease(request.lease);
        let ack = AckJobs { queue: queue.clone(), lease, jobs: jobs.clone(), others };
        let result = requests::call_for(&context.jobs, work_owner(&context, &received), &queue, ack).await?;
        let names = |ids: Vec<JobId>| ids.iter().map(ToString::to_string).collect::<Vec<String>>();
        let response = AckJobsResponse {
            acknowledged: result.acknowledged,
            left: result.left,
            lease_ends_at: result.lease_ends_ms,
            cancelled: names(result.cancelled),
            lost: names(result.lost),
        };
        Ok(Json(response).into_response())
    };
    Ok(queue_request.run(local).await?)
}

/// Report failed attempts
///
/// The jobs run again after a delay, unless this was their last attempt.
#[utoipa::path(
    post,
    path = paths::FAIL_JOBS,
    tag = "jobs",
    operation_id = "failJobs",
    params(("queue" = String, Path, description = "The queue")),
    request_body = FailJobsRequest,
    responses(
        (status = 200, body = Vec<JobStatus>, description = "The new states of the jobs that the worker still held"),
        (status = 503, description = "The owner of the queue is not available", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn fail(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: NoQueryParams,
    received: Parts,
    JsonBody(request): JsonBody<FailJobsRequest>,
) -> Result<Response, ProblemResponse> {
    check_lease(request.lease)?;
    if let Some(ms) = request.retry_in_ms {
        check_range("retryInMs", ms, 0..=DELAY_MS_MAX)?;
    }
    let jobs = job_ids(request.jobs.as_deref())?;
    let queue_request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&request);
    let local = || async {
        let fail = FailJobs {
            queue: queue.clone(),
            lease: JobLease(request.lease),
            jobs: jobs.clone(),
            error: truncate(&request.error).to_owned(),
            retry_in_ms: request.retry_in_ms,
            is_final: request.dead,
        };
        let failed = requests::call_for(&context.jobs, work_owner(&context, &received), &queue, fail).await?;
        Ok(Json(failed.iter().map(job_status).collect::<Vec<_>>()).into_response())
    };
    Ok(queue_request.run(local).await?)
}

/// Checks and converts a list of ids.
pub(super) fn job_ids(jobs: Option<&[String]>) -> Result<Option<Vec<JobId>>, Problem> {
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
