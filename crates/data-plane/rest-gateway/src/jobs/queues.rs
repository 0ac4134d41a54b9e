//! Lists, creates, changes and deletes queues.

use std::sync::Arc;

use access::ResourceType;
use auth::Permissions;
use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode, request::Parts},
    response::{IntoResponse as _, Response},
};
use common::TopicName;
use futures_util::future::BoxFuture;
use http_api::{
    Problem, headers,
    query::DescribeQuery,
    queues::{PutQueueRequest, QueuesQuery},
};
use http_server::{AuditNote, NoQueryParams, OptionalJsonBody, PathParams, ProblemResponse, QueryParams};
use jobs::{DeleteQueue, DescribeQueue, PutQueue};
use queues::{
    api::{
        catalog::{self, QueuePage},
        convert::queue_info,
    },
    requests,
};

use super::pages;
use crate::{
    context::Context,
    forward::{CoordinatorRequest, work_owner},
};

/// Handles `LIST_QUEUES`.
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
            let mut page = catalog::find_queues(&context.jobs, after.as_ref(), !is_forwarded).await?;
            page.items.retain(|queue| permissions.sees(ResourceType::Topic, &queue.name));
            // A broker merges one page from each of the others.
            page.next.take_if(|_| is_forwarded);
            Ok(page)
        })
    };
    let first = read(query.after).await?;
    Ok(pages::respond(first, move |after| read(Some(after))))
}

/// Handles `DESCRIBE_QUEUE`.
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

/// Handles `PUT_QUEUE`.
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
    let changes = catalog::check_settings(&settings)?;
    if let Some(target) = &settings.deliver_to {
        audit.add("deliverTo", target);
        catalog::check_delivery(&context.jobs, &permissions, &queue, target).await?;
    }
    requests::ensure_topic(&context.jobs).await?;
    let request = CoordinatorRequest::for_queue(&context, &queue, &received).with_json(&settings);
    let local = || async {
        let put = PutQueue {
            queue: queue.clone(),
            changes: changes.clone(),
            deliver_to: settings.deliver_to.clone(),
        };
        let changed = catalog::put_queue(&context.jobs, work_owner(&context, &received), &put).await?;
        Ok(Json(queue_info(changed, context.broker_id)).into_response())
    };
    Ok(request.run(local).await?)
}

/// Handles `DELETE_QUEUE`.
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
