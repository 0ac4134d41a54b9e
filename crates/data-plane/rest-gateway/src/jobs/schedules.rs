//! Creates, lists and deletes schedules, which enqueue jobs periodically.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{StatusCode, request::Parts},
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use common::TopicName;
use coordinator::{
    JobId,
    jobs::{CronExpression, DeleteSchedule, ListSchedules, PutSchedule, Recurrence, ScheduleDescription},
};
use coordinator_runtime::INLINE_BYTES_MAX;
use futures_util::future::BoxFuture;
use http_api::{
    Problem, paths,
    queues::{DELAY_MS_MAX, JOB_ID_BYTES_MAX, PRIORITY_MAX, PutScheduleRequest, ScheduleInfo},
};
use http_server::{JsonBody, NoQueryParams, PathParams, ProblemResponse};
use queues::{
    problems::{check_id, check_length, check_range, invalid, with_name},
    requests,
};

use super::{
    convert::ATTEMPTS_MAX,
    pages::{self, PAGE_ITEMS, Page},
};
use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
};

/// The minimum interval of a schedule, in ms.
const INTERVAL_MS_MIN: i64 = 1_000;

/// The maximum length of a schedule name, in bytes. It leaves room for the time in the job ids.
const NAME_BYTES_MAX: usize = JOB_ID_BYTES_MAX - 20;

/// The maximum length of a cron expression, in bytes.
const CRON_BYTES_MAX: usize = 256;

/// List the schedules of a queue
#[utoipa::path(
    get,
    path = paths::SCHEDULES,
    tag = "jobs",
    operation_id = "listSchedules",
    params(("queue" = String, Path, description = "The queue")),
    responses(
        (status = 200, body = Vec<ScheduleInfo>),
        (status = 404, description = "The queue does not exist", body = Problem, content_type = "application/problem+json"),
    ),
)]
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
        let first = read_page(&context, &queue, None).await?;
        Ok(pages::respond(first, move |after| read_page(&context, &queue, Some(after))))
    };
    Ok(request.run(local).await?)
}

fn read_page(
    context: &Arc<Context>,
    queue: &TopicName,
    after: Option<JobId>,
) -> BoxFuture<'static, Result<Page<ScheduleInfo, JobId>, Problem>> {
    let context = Arc::clone(context);
    let queue = queue.clone();
    Box::pin(async move {
        let list = ListSchedules { queue: queue.clone(), after, limit: PAGE_ITEMS };
        let schedules = requests::call(&context.jobs, &queue, list).await?;
        let next = schedules.get(PAGE_ITEMS - 1).map(|last| last.name.clone());
        Ok(Page { items: schedules.into_iter().map(schedule_info).collect(), next })
    })
}

/// Create or replace a schedule
///
/// Each occurrence enqueues a job with the id `name@time`. You become the owner of the
/// schedule, which pauses while you lack the permission, the quota or the memory for its job.
#[utoipa::path(
    put,
    path = paths::SCHEDULE,
    tag = "jobs",
    operation_id = "putSchedule",
    params(
        ("queue" = String, Path, description = "The queue"),
        ("name" = String, Path, description = "The name of the schedule"),
    ),
    request_body = PutScheduleRequest,
    responses(
        (status = 200, body = ScheduleInfo),
        (status = 400, description = "The interval or cron expression is invalid", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "The queue does not exist", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn put(
    State(context): State<Arc<Context>>,
    PathParams((queue, name)): PathParams<(TopicName, String)>,
    _: NoQueryParams,
    received: Parts,
    JsonBody(request): JsonBody<PutScheduleRequest>,
) -> Result<Response, ProblemResponse> {
    check_id("name", &name)?;
    check_length("name", name.len(), NAME_BYTES_MAX)?;
    check_range("priority", request.priority, 0..=PRIORITY_MAX)?;
    if let Some(attempts) = request.max_attempts {
        check_range("maxAttempts", attempts, 1..=ATTEMPTS_MAX)?;
    }
    let recurrence = recurrence(&request)?;
    let body = body(&request)?;
    let queue_request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&request);
    let local = || async {
        let put = PutSchedule {
            queue: queue.clone(),
            name: name.as_str().into(),
            recurrence: recurrence.clone(),
            body: body.clone(),
            priority: request.priority,
            max_attempts: request.max_attempts,
        };
        let schedule =
            requests::call_for(&context.jobs, work_owner(&context, &received), &queue, put).await?;
        Ok(Json(schedule_info(schedule)).into_response())
    };
    Ok(queue_request.run(local).await?)
}

/// Delete a schedule
///
/// Jobs that it has already enqueued are kept.
#[utoipa::path(
    delete,
    path = paths::SCHEDULE,
    tag = "jobs",
    operation_id = "deleteSchedule",
    params(
        ("queue" = String, Path, description = "The queue"),
        ("name" = String, Path, description = "The name of the schedule"),
    ),
    responses(
        (status = 204, description = "The schedule was deleted"),
        (status = 404, description = "The schedule does not exist", body = Problem, content_type = "application/problem+json"),
    ),
)]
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

fn recurrence(request: &PutScheduleRequest) -> Result<Recurrence, Problem> {
    match (request.every_ms, &request.cron) {
        (Some(_), None) if request.timezone.is_some() => {
            Err(invalid("timezone", "`timezone` applies only to `cron`"))
        }
        (Some(ms), None) => {
            check_range("everyMs", ms, INTERVAL_MS_MIN..=DELAY_MS_MAX)?;
            Ok(Recurrence::Every(ms))
        }
        (None, Some(text)) => {
            check_length("cron", text.len(), CRON_BYTES_MAX)?;
            check_length("timezone", request.timezone.as_ref().map_or(0, String::len), CRON_BYTES_MAX)?;
            let expression: CronExpression =
                text.parse().map_err(|error| invalid("cron", format!("`cron`: {error}")))?;
            let expression = expression.in_time_zone(request.timezone.as_deref());
            expression
                .map(Recurrence::Cron)
                .map_err(|error| invalid("timezone", format!("`timezone`: {error}")))
        }
        _ => Err(invalid("everyMs", "send either `everyMs` or `cron`")),
    }
}

fn body(request: &PutScheduleRequest) -> Result<Bytes, Problem> {
    let body = request.body.decode().map_err(|error| invalid("body", format!("`body`: {error}")))?;
    let body = body.unwrap_or_else(|| b"null".to_vec());
    check_length("body", body.len(), INLINE_BYTES_MAX)?;
    Ok(body.into())
}

fn schedule_info(ScheduleDescription { name, schedule, pause_reason }: ScheduleDescription) -> ScheduleInfo {
    let (every_ms, cron) = match &schedule.recurrence {
        Recurrence::Every(ms) => (Some(*ms), None),
        Recurrence::Cron(expression) => (None, Some(expression.to_string())),
    };
    let owner = schedule.owner.map(|owner| owner.principal.to_string());
    ScheduleInfo {
        name: name.to_string(),
        every_ms,
        cron,
        timezone: schedule.recurrence.time_zone(),
        next_at: schedule.next_ms,
        owner,
        pause_reason,
    }
}
