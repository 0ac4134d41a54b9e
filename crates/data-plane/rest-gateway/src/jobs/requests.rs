//! Requests to the queues that this broker owns.

use std::future::Future;

use access::WorkOwner;
use common::TopicName;
use coordinator::jobs::{Call, JobsError};
use http_api::{ErrorCode, Problem};

use super::problems;
use crate::{context::Context, forward::not_available};

/// Sends a request to a queue that this broker owns.
pub(super) async fn call<T, C>(context: &Context, queue: &TopicName, request: C) -> Result<T, Problem>
where
    C: Call<Reply = Result<T, JobsError>>,
{
    call_for(context, None, queue, request).await
}

/// Like [`call`], for a user who owns what the request creates and is charged for it.
pub(super) async fn call_for<T, C>(
    context: &Context,
    sender: Option<WorkOwner>,
    queue: &TopicName,
    request: C,
) -> Result<T, Problem>
where
    C: Call<Reply = Result<T, JobsError>>,
{
    submit(context, sender, queue, request).await?.await
}

/// Like [`call_for`], but returns the pending reply as soon as the request is in the owner's queue.
pub(super) async fn submit<'a, T, C>(
    context: &Context,
    sender: Option<WorkOwner>,
    queue: &'a TopicName,
    request: C,
) -> Result<impl Future<Output = Result<T, Problem>> + use<'a, T, C>, Problem>
where
    C: Call<Reply = Result<T, JobsError>>,
{
    let unavailable = move |error| problems::unavailable(queue.as_str(), error);
    let reply = context.jobs.queues.submit(sender, queue.as_str(), request).await.map_err(unavailable)?;
    Ok(async move {
        reply.await.map_err(unavailable)?.map_err(|error| problems::from_jobs_error(queue.as_str(), &error))
    })
}

/// Creates `__jobs` if it does not exist, for requests that can create a queue.
pub(super) async fn ensure_topic(context: &Context) -> Result<(), Problem> {
    let queues = &context.jobs.queues;
    // A broker that has just started or lags may not know the current level.
    if queues.missing_level().is_some() && !queues.topic().catch_up().await {
        return Err(not_available("this broker has no current metadata".to_owned()));
    }
    if let Some((level, required)) = queues.missing_level() {
        let detail = format!(
            "job queues require feature level {required}, but the cluster has {level}; raise it with \
             `dmq cluster upgrade finalize`"
        );
        return Err(Problem::new(ErrorCode::InvalidRequest, detail));
    }
    queues.topic().ensure().await.map_err(|error| not_available(error.to_string()))
}
