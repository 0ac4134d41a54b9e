//! Creates, lists and deletes schedules, which enqueue jobs periodically.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{StatusCode, request::Parts},
    response::{IntoResponse as _, Response},
};
use common::TopicName;
use http_api::queues::PutScheduleRequest;
use http_server::{JsonBody, NoQueryParams, PathParams, ProblemResponse};
use jobs::DeleteSchedule;
use queues::{
    api::schedules::{check_schedule, read_page, schedule_info},
    problems::{check_id, with_name},
    requests,
};

use super::pages;
use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
};

/// Handles `LIST_SCHEDULES`.
pub(crate) async fn list(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: NoQueryParams,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    let request = CoordinatorRequest::for_queue(&context, &queue, &received);
    let local = || async {
        let context = Arc::clone(&context);
        let queue = queue.clone();
        let first = read_page(&context.jobs, &queue, None).await?;
        Ok(pages::respond(first, move |after| read_page(&context.jobs, &queue, Some(after))))
    };
    Ok(request.run(local).await?)
}

/// Handles `PUT_SCHEDULE`.
pub(crate) async fn put(
    State(context): State<Arc<Context>>,
    PathParams((queue, name)): PathParams<(TopicName, String)>,
    _: NoQueryParams,
    received: Parts,
    JsonBody(request): JsonBody<PutScheduleRequest>,
) -> Result<Response, ProblemResponse> {
    let put = check_schedule(&queue, &name, &request)?;
    let queue_request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&request);
    let local = || async {
        let schedule =
            requests::call_for(&context.jobs, work_owner(&context, &received), &queue, put.clone()).await?;
        Ok(Json(schedule_info(schedule)).into_response())
    };
    Ok(queue_request.run(local).await?)
}

/// Handles `DELETE_SCHEDULE`.
pub(crate) async fn delete(
    State(context): State<Arc<Context>>,
    PathParams((queue, name)): PathParams<(TopicName, String)>,
    _: NoQueryParams,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    check_id("name", &name)?;
    let request = CoordinatorRequest::for_queue(&context, &queue, &received);
    let local = || async {
        let delete = DeleteSchedule { queue: queue.clone(), name: name.as_str().into() };
        let deleted = requests::call(&context.jobs, &queue, delete).await;
        deleted.map_err(|problem| with_name(problem, queue.as_str(), &name))?;
        Ok(StatusCode::NO_CONTENT.into_response())
    };
    Ok(request.run(local).await?)
}
