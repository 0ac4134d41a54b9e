//! Checks and lists schedules, which enqueue jobs periodically.

use std::sync::Arc;

use bytes::Bytes;
use common::TopicName;
use futures_util::future::BoxFuture;
use http_api::{
    Problem,
    queues::{DELAY_MS_MAX, JOB_ID_BYTES_MAX, PRIORITY_MAX, PutScheduleRequest, ScheduleInfo},
};
use jobs::{CronExpression, JobId, ListSchedules, PutSchedule, Recurrence, ScheduleDescription};

use crate::{
    INLINE_BYTES_MAX, QueueService,
    api::{
        convert::ATTEMPTS_MAX,
        page::{PAGE_ITEMS, Page},
    },
    problems::{check_id, check_length, check_range, invalid},
    requests,
};

/// The minimum interval of a schedule, in ms.
const INTERVAL_MS_MIN: i64 = 1_000;

/// The maximum length of a schedule name, in bytes. It leaves room for the time in the job ids.
const NAME_BYTES_MAX: usize = JOB_ID_BYTES_MAX - 20;

/// The maximum length of a cron expression, in bytes.
const CRON_BYTES_MAX: usize = 256;

/// Reads the next schedules of a queue that this broker owns.
pub fn read_page(
    service: &Arc<QueueService>,
    queue: &TopicName,
    after: Option<JobId>,
) -> BoxFuture<'static, Result<Page<ScheduleInfo, JobId>, Problem>> {
    let service = Arc::clone(service);
    let queue = queue.clone();
    Box::pin(async move {
        let list = ListSchedules { queue: queue.clone(), after, limit: PAGE_ITEMS };
        let schedules = requests::call(&service, &queue, list).await?;
        let next = schedules.get(PAGE_ITEMS - 1).map(|last| last.name.clone());
        Ok(Page { items: schedules.into_iter().map(schedule_info).collect(), next })
    })
}

/// Checks a new schedule.
pub fn check_schedule(
    queue: &TopicName,
    name: &str,
    request: &PutScheduleRequest,
) -> Result<PutSchedule, Problem> {
    check_id("name", name)?;
    check_length("name", name.len(), NAME_BYTES_MAX)?;
    check_range("priority", request.priority, 0..=PRIORITY_MAX)?;
    if let Some(attempts) = request.max_attempts {
        check_range("maxAttempts", attempts, 1..=ATTEMPTS_MAX)?;
    }
    let recurrence = recurrence(request)?;
    let body = body(request)?;
    Ok(PutSchedule {
        queue: queue.clone(),
        name: name.into(),
        recurrence,
        body,
        priority: request.priority,
        max_attempts: request.max_attempts,
    })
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

/// Converts the description of a schedule.
pub fn schedule_info(
    ScheduleDescription { name, schedule, pause_reason }: ScheduleDescription,
) -> ScheduleInfo {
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
