//! Finishes jobs and reports failed attempts: `POST /api/v1/queues/{queue}/ack` and `.../fail`.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse as _, Response},
};
use common::TopicName;
use http_api::queues::{AckJobsRequest, AckJobsResponse, FailJobsRequest};
use http_server::{JsonBody, NoQueryParams, PathParams, ProblemResponse};
use jobs::JobId;
use queues::{
    api::{commands, convert::job_status},
    requests,
};

use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
};

/// Handles `ACK_JOBS`.
pub(crate) async fn ack(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: NoQueryParams,
    received: Parts,
    JsonBody(mut request): JsonBody<AckJobsRequest>,
) -> Result<Response, ProblemResponse> {
    let ack = commands::ack(&queue, &mut request)?;
    let queue_request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&request);
    let local = || async {
        let result =
            requests::call_for(&context.jobs, work_owner(&context, &received), &queue, ack.clone()).await?;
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

/// Handles `FAIL_JOBS`.
pub(crate) async fn fail(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: NoQueryParams,
    received: Parts,
    JsonBody(request): JsonBody<FailJobsRequest>,
) -> Result<Response, ProblemResponse> {
    let fail = commands::fail(&queue, &request)?;
    let queue_request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&request);
    let local = || async {
        let failed =
            requests::call_for(&context.jobs, work_owner(&context, &received), &queue, fail.clone()).await?;
        Ok(Json(failed.iter().map(job_status).collect::<Vec<_>>()).into_response())
    };
    Ok(queue_request.run(local).await?)
}
