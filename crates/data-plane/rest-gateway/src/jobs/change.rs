//! Changes waiting jobs: `PATCH /api/v1/queues/{queue}/jobs/{id}`.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse as _, Response},
};
use common::TopicName;
use http_api::queues::PatchJobRequest;
use http_server::{JsonBody, NoQueryParams, PathParams, ProblemResponse};
use queues::{
    api::{commands, convert::job_status},
    problems::with_name,
    requests,
};

use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
};

/// Handles `CHANGE_JOB`.
pub(crate) async fn change(
    State(context): State<Arc<Context>>,
    PathParams((queue, id)): PathParams<(TopicName, String)>,
    _: NoQueryParams,
    received: Parts,
    JsonBody(request): JsonBody<PatchJobRequest>,
) -> Result<Response, ProblemResponse> {
    let change = commands::change(&queue, &id, &request)?;
    let queue_request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&request);
    let local = || async {
        let status =
            requests::call_for(&context.jobs, work_owner(&context, &received), &queue, change.clone()).await;
        let status = status.map_err(|problem| with_name(problem, queue.as_str(), &id))?;
        Ok(Json(job_status(&status)).into_response())
    };
    Ok(queue_request.run(local).await?)
}
