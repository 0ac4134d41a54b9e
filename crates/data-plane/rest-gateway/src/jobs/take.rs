//! Leases jobs to workers: `POST /api/v1/queues/{queue}/take`.

use std::{sync::Arc, time::Duration};

use access::Operation;
use auth::Permissions;
use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use common::TopicName;
use coordinator::{
    jobs as state,
    jobs::{JobBody, JobLease, ReturnJobs, StopWaiting, TakeJobs},
};
use http_api::{
    Problem, paths,
    queues::{JOBS_MAX, LEASE_MS, TakeRequest, TakeResponse},
    records::WAIT_MS_MAX,
};
use http_server::{NoQueryParams, OptionalJsonBody, PathParams, ProblemResponse};
use queues::{check_lease, problems::check_range, requests};
use runtime::{clock, connections::current_client};
use tokio::time::Instant;
use uuid::Uuid;

use super::convert::taken_job;
use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
};

/// Jobs up to this total size are converted to JSON on the current thread, in bytes.
const SMALL_BYTES: usize = 256 << 10;

/// Take jobs
///
/// The jobs are leased for `leaseMs`. Acknowledge them before the lease expires; otherwise, other
/// workers can take them.
#[utoipa::path(
    post,
    path = paths::TAKE_JOBS,
    tag = "jobs",
    operation_id = "takeJobs",
    params(("queue" = String, Path, description = "The queue")),
    request_body = Option<TakeRequest>,
    responses(
        (status = 200, body = TakeResponse, description = "The jobs, or none after `maxWaitMs`"),
        (status = 404, description = "The queue does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The owner of the queue is not available", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn take(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: NoQueryParams,
    permissions: Permissions,
    received: Parts,
    OptionalJsonBody(request): OptionalJsonBody<TakeRequest>,
) -> Result<Response, ProblemResponse> {
    let request = request.unwrap_or_default();
    check_range("maxJobs", request.max_jobs, 1..=JOBS_MAX)?;
    check_range("maxWaitMs", request.max_wait_ms, 0..=WAIT_MS_MAX)?;
    check_range("leaseMs", request.lease_ms, LEASE_MS)?;
    request.lease.map_or(Ok(()), check_lease)?;
    let deadline = Instant::now() + Duration::from_millis(request.max_wait_ms);
    // All attempts use the same lease. If a response is lost, the retry returns the same jobs.
    let lease = JobLease(request.lease.unwrap_or_else(Uuid::new_v4));
    let forwarded = move || {
        let max_wait_ms = clock::as_ms(deadline.saturating_duration_since(Instant::now()));
        let forwarded = TakeRequest { lease: Some(lease.0), max_wait_ms, ..request };
        // Serializing the API's own types cannot fail.
        Bytes::from(serde_json::to_vec(&forwarded).unwrap_or_default())
    };
    let queue_request =
        CoordinatorRequest::for_queue(&context, &queue, &received).with_body(forwarded).wait_until(deadline);
    let local = || async {
        let take = TakeJobs {
            queue: queue.clone(),
            lease,
            jobs_max: request.max_jobs,
            lease_ms: request.lease_ms,
            waits: Instant::now() < deadline,
            deliver_to: None,
            partitions: None,
        };
        let guard = ReturnGuard { context: &context, queue: &queue, lease: Some(lease) };
        let jobs =
            requests::wait_for_jobs(&context.jobs, work_owner(&context, &received), &queue, take, deadline)
                .await?;
        let build = || Json(response(lease, &jobs)).into_response();
        let built = if is_large(&jobs) {
            let thread = context.job_responses.thread_of(&current_client().0);
            thread.run_unreserved(build).await
        } else {
            build()
        };
        // The client can lose its permission while it waits.
        permissions.require_topic(Operation::Read, queue.as_str())?;
        guard.disarm();
        Ok(built)
    };
    Ok(queue_request.run(local).await?)
}

/// Whether the conversion to JSON is long work. A repeated take costs its sender almost nothing.
fn is_large(jobs: &[state::TakenJob]) -> bool {
    let sizes = jobs.iter().map(|job| {
        let body_bytes = match &job.body {
            JobBody::Inline(bytes) => bytes.len(),
            JobBody::Stored(_) => 0,
        };
        body_bytes + job.error.as_deref().map_or(0, str::len)
    });
    sizes.sum::<usize>() > SMALL_BYTES
}

fn response(lease: JobLease, jobs: &[state::TakenJob]) -> TakeResponse {
    TakeResponse {
        lease: (!jobs.is_empty()).then_some(lease.0),
        lease_ends_at: jobs.iter().map(|job| job.lease_ends_ms).min(),
        jobs: jobs.iter().map(taken_job).collect(),
    }
}

/// Releases the jobs if the worker disconnects before the response is built. The attempts are not
/// counted.
struct ReturnGuard<'a> {
    context: &'a Context,
    queue: &'a TopicName,
    lease: Option<JobLease>,
}

impl ReturnGuard<'_> {
    /// Disarms the guard, because the jobs can now reach the worker.
    fn disarm(mut self) {
        self.lease = None;
    }
}

impl Drop for ReturnGuard<'_> {
    fn drop(&mut self) {
        let Some(lease) = self.lease else { return };
        // The owner processes these after the take request, because they use the same channel.
        // While its partition is not accepting writes, it can only end the wait.
        let queues = &self.context.jobs.queues;
        let queue = self.queue;
        queues.send(queue.as_str(), StopWaiting { queue: queue.clone(), lease });
        queues.send(queue.as_str(), ReturnJobs { queue: queue.clone(), lease });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_and_errors_make_a_response_large() {
        let job = state::TakenJob {
            id: "a".into(),
            body: JobBody::Inline(vec![1_u8; 1_000].into()),
            priority: 0,
            attempt: 1,
            max_attempts: 1,
            enqueued_ms: 0,
            error: Some("x".repeat(1_000).into()),
            lease_ends_ms: 0,
            due: (0, 0),
            order_key: None,
            blocked_until_ms: None,
            partitions: None,
        };
        assert_eq!([100, 200].map(|count| is_large(&vec![job.clone(); count])), [false, true]);
    }
}
