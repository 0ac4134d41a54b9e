//! Redrives dead jobs: `POST /api/v1/queues/{queue}/redrive`.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse as _, Response},
};
use common::{CollectTree, TopicName};
use coordinator::jobs::RedriveJobs;
use http_api::{
    Problem, paths,
    queues::{DELAY_MS_MAX, JOBS_MAX, RedriveRequest, RedriveResponse},
};
use http_server::{AuditNote, NoQueryParams, OptionalJsonBody, PathParams, ProblemResponse};
use queues::{problems::check_range, requests};

use super::settle::job_ids;
use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
};

/// Maximum value of `perSecond`.
const RATE_MAX: u32 = 100_000;

/// Redrive dead jobs
///
/// The jobs' attempt counts are reset. Without `perSecond`, they are ready immediately. The
/// bytes that the broker writes count against your `producer_byte_rate`.
#[utoipa::path(
    post,
    path = paths::REDRIVE_JOBS,
    tag = "jobs",
    operation_id = "redriveJobs",
    params(("queue" = String, Path, description = "The queue")),
    request_body = Option<RedriveRequest>,
    responses(
        (status = 200, body = RedriveResponse),
        (status = 404, description = "The queue does not exist", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn redrive(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: NoQueryParams,
    received: Parts,
    audit: AuditNote,
    OptionalJsonBody(request): OptionalJsonBody<RedriveRequest>,
) -> Result<Response, ProblemResponse> {
    let request = request.unwrap_or_default();
    audit.omit_if(request.dry_run);
    let jobs = job_ids(request.jobs.as_deref())?;
    if let Some(rate) = request.per_second {
        check_range("perSecond", rate, 1..=RATE_MAX)?;
    }
    let delay_ms = request.delay_ms.unwrap_or(0);
    check_range("delayMs", delay_ms, 0..=DELAY_MS_MAX)?;
    let queue_request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&request);
    let local = || async {
        let redrive = RedriveJobs {
            queue: queue.clone(),
            jobs: jobs.clone(),
            error_contains: request.error_contains.clone(),
            limit: JOBS_MAX,
            per_second: request.per_second,
            delay_ms,
            is_dry_run: request.dry_run,
        };
        let result =
            requests::call_for(&context.jobs, work_owner(&context, &received), &queue, redrive).await?;
        let jobs: Vec<String> = result.jobs.iter().map(ToString::to_string).collect();
        let skipped = skipped_ids(request.jobs.as_deref().unwrap_or_default(), &jobs);
        Ok(Json(RedriveResponse { jobs, more: result.has_more, skipped }).into_response())
    };
    Ok(queue_request.run(local).await?)
}

/// Returns the requested ids that are not redriven. The limit of a redrive is never the reason,
/// because a request has at most as many ids.
fn skipped_ids(requested: &[String], redriven: &[String]) -> Vec<String> {
    let mut skipped: BTreeSet<&String> = requested.iter().collect_tree();
    for id in redriven {
        skipped.remove(id);
    }
    skipped.into_iter().cloned().collect()
}
