//! Requests to the queues that this broker owns.

use std::{future::Future, pin::pin};

use access::WorkOwner;
use common::{MetadataVersion, TopicName};
use futures_util::future;
use http_api::{ErrorCode, Problem};
use jobs::{Call, JobsError, StopWaiting, TakeJobs, TakenJob};
use tokio::time::{Instant, sleep_until};

use crate::{QueueService, problems};

/// Sends a request to a queue that this broker owns.
pub async fn call<T, C>(service: &QueueService, queue: &TopicName, request: C) -> Result<T, Problem>
where
    C: Call<Reply = Result<T, JobsError>>,
{
    call_for(service, None, queue, request).await
}

/// Like [`call`], for a user who owns what the request creates and is charged for it.
pub async fn call_for<T, C>(
    service: &QueueService,
    sender: Option<WorkOwner>,
    queue: &TopicName,
    request: C,
) -> Result<T, Problem>
where
    C: Call<Reply = Result<T, JobsError>>,
{
    submit(service, sender, queue, request).await?.await
}

/// Like [`call_for`], but returns the pending reply as soon as the request is in the owner's queue.
pub async fn submit<'a, T, C>(
    service: &QueueService,
    sender: Option<WorkOwner>,
    queue: &'a TopicName,
    request: C,
) -> Result<impl Future<Output = Result<T, Problem>> + use<'a, T, C>, Problem>
where
    C: Call<Reply = Result<T, JobsError>>,
{
    let unavailable = move |error| problems::unavailable(queue.as_str(), error);
    let reply = service.queues.submit(sender, queue.as_str(), request).await.map_err(unavailable)?;
    Ok(async move {
        reply.await.map_err(unavailable)?.map_err(|error| problems::from_jobs_error(queue.as_str(), &error))
    })
}

/// Creates `__jobs` if it does not exist, for requests that can create a queue.
pub async fn ensure_topic(service: &QueueService) -> Result<(), Problem> {
    let queues = &service.queues;
    // Without metadata, this broker does not know how many replicas the topic can have.
    if service.image.version() == MetadataVersion(0) && !queues.topic().catch_up().await {
        return Err(Problem::new(
            ErrorCode::CoordinatorNotAvailable,
            "this broker has no current metadata".to_owned(),
        ));
    }
    queues
        .topic()
        .ensure()
        .await
        .map_err(|error| Problem::new(ErrorCode::CoordinatorNotAvailable, error.to_string()))
}

/// Takes jobs. If there are none, waits until `deadline`, or until the broker is shutting down.
pub async fn wait_for_jobs(
    service: &QueueService,
    worker: Option<WorkOwner>,
    queue: &TopicName,
    request: TakeJobs,
    deadline: Instant,
) -> Result<Vec<TakenJob>, Problem> {
    let lease = request.lease;
    let waits = request.waits;
    // The take must be in the owner's queue before the request that ends its wait.
    let mut reply = pin!(submit(service, worker, queue, request).await?);
    if waits {
        tokio::select! {
            biased;
            reply = &mut reply => return reply,
            () = sleep_until(deadline) => {}
            () = service.records.stopping() => {}
        }
        // This makes the reply arrive immediately, possibly with jobs.
        let stop = service.queues.call(queue.as_str(), StopWaiting { queue: queue.clone(), lease });
        return future::join(reply, stop).await.0;
    }
    reply.await
}
