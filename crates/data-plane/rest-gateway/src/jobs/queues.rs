//! Lists, creates, changes and deletes queues.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use access::{Operation, ResourceType};
use auth::Permissions;
use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode, request::Parts},
    response::{IntoResponse as _, Response},
};
use common::{BrokerId, CollectTree, TopicName};
use coordinator::jobs::{DeleteQueue, DescribeQueue, ListQueues, PutQueue, QueueChanges};
use futures_util::future::BoxFuture;
use http_api::{
    ErrorCode, Problem, headers, paths,
    queues::{DELAY_MS_MAX, PutQueueRequest, QueueInfo, QueuesQuery},
};
use http_server::{AuditNote, NoQueryParams, OptionalJsonBody, PathParams, ProblemResponse, QueryParams};
use queues::{
    holds,
    problems::{check_range, invalid},
    requests,
};
use tokio::time::Instant;

use super::{
    convert::{ATTEMPTS_MAX, queue_info},
    pages::{self, PAGE_ITEMS, Page},
};
use crate::{
    context::Context,
    forward::{
        COORDINATOR_TIMEOUT, CoordinatorRequest, check_metadata, check_queues_restored, not_available,
        retry_until, work_owner,
    },
    groups::DescribeQuery,
};

/// List job queues
///
/// Queues are sorted by name. Those that the user may not see are omitted.
#[utoipa::path(
    get,
    path = paths::QUEUES,
    tag = "jobs",
    operation_id = "listQueues",
    params(QueuesQuery),
    responses(
        (status = 200, body = Vec<QueueInfo>),
        (status = 503, description = "A broker that owns queues does not respond", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn list(
    State(context): State<Arc<Context>>,
    QueryParams(query): QueryParams<QueuesQuery>,
    permissions: Permissions,
    request_headers: HeaderMap,
) -> Result<Response, ProblemResponse> {
    let is_forwarded = request_headers.contains_key(headers::FORWARDED_BY);
    let read = move |after: Option<TopicName>| -> BoxFuture<'static, Result<QueuePage, Problem>> {
        let context = Arc::clone(&context);
        let permissions = permissions.clone();
        Box::pin(async move {
            let mut page = find_queues(&context, after.as_ref(), !is_forwarded).await?;
            page.items.retain(|queue| permissions.sees(ResourceType::Topic, &queue.name));
            // A broker merges one page from each of the others.
            page.next.take_if(|_| is_forwarded);
            Ok(page)
        })
    };
    let first = read(query.after).await?;
    Ok(pages::respond(first, move |after| read(Some(after))))
}

type QueuePage = Page<QueueInfo, TopicName>;

/// Returns the next queues of this broker, or of all brokers.
async fn find_queues(
    context: &Context,
    after: Option<&TopicName>,
    of_all_brokers: bool,
) -> Result<QueuePage, Problem> {
    check_queues_restored(context).await?;
    // The broker that forwarded the request retries it.
    let retry_time = if of_all_brokers { COORDINATOR_TIMEOUT } else { Duration::ZERO };
    retry_until(Instant::now() + retry_time, || request_queues(context, after, of_all_brokers)).await
}

async fn request_queues(
    context: &Context,
    after: Option<&TopicName>,
    of_all_brokers: bool,
) -> Result<QueuePage, Problem> {
    check_metadata(context)?;
    let list = ListQueues { after: after.cloned(), limit: PAGE_ITEMS, only_delay_topics: false };
    let queues = context.jobs.queues.call_all(&list).await;
    let queues = queues.map_err(|error| not_available(error.to_string()))?;
    let mut queues: Vec<QueueInfo> =
        queues.into_iter().flatten().map(|queue| queue_info(queue, context.broker_id)).collect();
    if of_all_brokers {
        let owners = context.jobs.queues.topic().coordinators();
        let query = after.map(|name| format!("?after={name}")).unwrap_or_default();
        let (others, missing) =
            context.records.peers.ask_all(owners, &format!("{}{query}", paths::QUEUES)).await;
        if let Some(broker) = missing.first() {
            return Err(not_available(format!("broker {broker} does not respond")));
        }
        queues.extend(others.into_iter().flat_map(|(_, queues): (BrokerId, Vec<QueueInfo>)| queues));
    }
    queues.sort_by(|one, other| one.name.cmp(&other.name));
    queues.truncate(PAGE_ITEMS);
    let next = queues.get(PAGE_ITEMS - 1).and_then(|last| TopicName::new(&last.name).ok());
    Ok(Page { items: queues, next })
}

/// Describe a job queue
///
/// `explanation` says whether the workers keep up.
#[utoipa::path(
    get,
    path = paths::QUEUE,
    tag = "jobs",
    operation_id = "describeQueue",
    params(("queue" = String, Path, description = "The queue"), DescribeQuery),
    responses(
        (status = 200, body = QueueInfo),
        (status = 404, description = "The queue does not exist", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn describe(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: QueryParams<DescribeQuery>,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    let request = CoordinatorRequest::for_queue(&context, &queue, &received);
    let local = || async {
        let found = requests::call(&context.jobs, &queue, DescribeQueue { queue: queue.clone() }).await?;
        Ok(Json(queue_info(found, context.broker_id)).into_response())
    };
    Ok(request.run(local).await?)
}

/// Create a job queue, or change its settings
#[utoipa::path(
    put,
    path = paths::QUEUE,
    tag = "jobs",
    operation_id = "putQueue",
    params(("queue" = String, Path, description = "The queue. Its name follows the rules for topics")),
    request_body = Option<PutQueueRequest>,
    responses(
        (status = 200, body = QueueInfo),
        (status = 400, description = "A setting is invalid", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn put(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: NoQueryParams,
    permissions: Permissions,
    received: Parts,
    audit: AuditNote,
    OptionalJsonBody(settings): OptionalJsonBody<PutQueueRequest>,
) -> Result<Response, ProblemResponse> {
    let settings = settings.unwrap_or_default();
    let changes = check(&settings)?;
    if let Some(target) = &settings.deliver_to {
        audit.add("deliverTo", target);
        check_delivery(&context, &permissions, &queue, target).await?;
    }
    requests::ensure_topic(&context.jobs).await?;
    let request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&settings);
    let local = || async {
        let deliver_to = settings.deliver_to.clone();
        let put = PutQueue { queue: queue.clone(), changes: changes.clone(), deliver_to };
        let changed = requests::call_for(&context.jobs, work_owner(&context, &received), &queue, put).await?;
        if let Some(target) = &settings.deliver_to {
            holds::announce(&context.jobs).await;
            // The delay topic keeps the records that it delivers.
            let added = context.jobs.inherited_denials.add(target, queue.as_str()).await;
            added.map_err(|reason| {
                Problem::new(ErrorCode::QuorumUnavailable, format!("{reason}; repeat the request"))
            })?;
            pause_if_looping(&context, &queue, target).await?;
        }
        Ok(Json(queue_info(changed, context.broker_id)).into_response())
    };
    Ok(request.run(local).await?)
}

fn check(settings: &PutQueueRequest) -> Result<QueueChanges, Problem> {
    if let Some(attempts) = settings.max_attempts {
        check_range("maxAttempts", attempts, 1..=ATTEMPTS_MAX)?;
    }
    if let Some(backoff) = settings.backoff {
        check_range("backoff.maxMs", backoff.max_ms, 0..=DELAY_MS_MAX)?;
        check_range("backoff.firstMs", backoff.first_ms, 0..=backoff.max_ms)?;
    }
    if let Some(aging_ms) = settings.aging_ms {
        check_range("agingMs", aging_ms, 0..=DELAY_MS_MAX)?;
    }
    Ok(QueueChanges {
        max_attempts: settings.max_attempts,
        first_retry_ms: settings.backoff.map(|backoff| backoff.first_ms),
        max_retry_ms: settings.backoff.map(|backoff| backoff.max_ms),
        aging_ms: settings.aging_ms,
        is_strict: settings.strict,
        is_paused: settings.paused,
    })
}

/// Checks that `source` can be a delay topic that delivers to `target`.
async fn check_delivery(
    context: &Context,
    permissions: &Permissions,
    source: &TopicName,
    target: &TopicName,
) -> Result<(), Problem> {
    permissions.require_topic(Operation::Read, source.as_str())?;
    permissions.require_topic(Operation::Write, target.as_str())?;
    if target.is_internal() {
        return Err(invalid("deliverTo", format!("`{source}` cannot deliver to `{target}`")));
    }
    for topic in [source, target] {
        context.records.topic(topic.as_str()).await?;
    }
    if is_looping(context, source, target).await? {
        let detail =
            format!("records written to `{target}` would loop back to `{source}` and never be delivered");
        return Err(invalid("deliverTo", detail));
    }
    Ok(())
}

/// Repeats the check for a loop after the change. The queues of a loop can be on different brokers,
/// so two concurrent requests can both pass the first check. At least one of them fails this one.
async fn pause_if_looping(context: &Context, source: &TopicName, target: &TopicName) -> Result<(), Problem> {
    if !is_looping(context, source, target).await? {
        return Ok(());
    }
    let changes = QueueChanges { is_paused: Some(true), ..QueueChanges::default() };
    requests::call(&context.jobs, source, PutQueue { queue: source.clone(), changes, deliver_to: None })
        .await?;
    let detail = format!(
        "after a concurrent change, records written to `{target}` loop back to `{source}`, so this \
         queue was paused; change one of the targets, then continue it"
    );
    Err(invalid("deliverTo", detail))
}

async fn is_looping(context: &Context, source: &TopicName, target: &TopicName) -> Result<bool, Problem> {
    let mut targets = BTreeMap::new();
    let mut after = None;
    loop {
        let page = find_queues(context, after.as_ref(), true).await?;
        targets.extend(page.items.into_iter().filter_map(|queue| Some((queue.name, queue.deliver_to?))));
        after = page.next;
        if after.is_none() {
            let targets = targets.iter().map(|(name, target)| (name.as_str(), target));
            return Ok(comes_back(source, target, &targets.collect_tree()));
        }
    }
}

/// Whether records written to `source` would loop back to it. `targets` contains the targets of all
/// delay topics.
fn comes_back(source: &TopicName, target: &TopicName, targets: &BTreeMap<&str, &TopicName>) -> bool {
    let mut topic = target;
    for _ in 0..=targets.len() {
        if topic == source {
            return true;
        }
        let Some(next) = targets.get(topic.as_str()) else { return false };
        topic = *next;
    }
    false
}

/// Delete a job queue and its jobs
#[utoipa::path(
    delete,
    path = paths::QUEUE,
    tag = "jobs",
    operation_id = "deleteQueue",
    params(("queue" = String, Path, description = "The queue")),
    responses(
        (status = 204, description = "The queue was deleted"),
        (status = 404, description = "The queue does not exist", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn delete(
    State(context): State<Arc<Context>>,
    PathParams(queue): PathParams<TopicName>,
    _: NoQueryParams,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    let request = CoordinatorRequest::for_queue(&context, &queue, &received);
    let local = || async {
        requests::call(&context.jobs, &queue, DeleteQueue { queue: queue.clone() }).await?;
        Ok(StatusCode::NO_CONTENT.into_response())
    };
    Ok(request.run(local).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_cannot_circulate() {
        let [a, b, c, d] = ["a", "b", "c", "d"].map(|name| TopicName::new(name).unwrap());
        let targets = [("b", &c), ("c", &d)].into();
        assert!(comes_back(&a, &a, &targets));
        assert!(comes_back(&d, &b, &targets));
        assert!(!comes_back(&a, &b, &targets));
        let other_loop = [("b", &c), ("c", &b)].into();
        assert!(!comes_back(&a, &b, &other_loop));
    }
}
