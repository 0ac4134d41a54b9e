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
use http_api::queues::{TakeRequest, TakeResponse};
use http_server::{NoQueryParams, OptionalJsonBody, PathParams, ProblemResponse};
use jobs as state;
use jobs::{JobBody, JobLease};
use queues::api::{
    convert::taken_job,
    take::{check_take, take_jobs},
};
use runtime::{clock, connections::current_client};
use tokio::time::Instant;
use uuid::Uuid;

use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
};

/// Jobs up to this total size are converted to JSON on the current thread, in bytes.
const SMALL_BYTES: usize = 256 << 10;

/// Handles `TAKE_JOBS`.
pub(crate) async fn take(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: NoQueryParams,
    permissions: Permissions,
    received: Parts,
    OptionalJsonBody(request): OptionalJsonBody<TakeRequest>,
) -> Result<Response, ProblemResponse> {
    let request = request.unwrap_or_default();
    check_take(&request)?;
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
        let worker = work_owner(&context, &received);
        let (jobs, guard) = take_jobs(&context.jobs, worker, &queue, &request, lease, deadline).await?;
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
            is_repeated: false,
        };
        assert_eq!([100, 200].map(|count| is_large(&vec![job.clone(); count])), [false, true]);
    }
}
