//! Requests to the queues that this broker owns.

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
    let reply = context.jobs.queues.call(queue.as_str(), request).await;
    let reply = reply.map_err(|error| problems::unavailable(queue.as_str(), error))?;
    reply.map_err(|error| problems::from_jobs_error(queue.as_str(), &error))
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
