//! Takes a REST request to the coordinator of its group or the owner of its queue.

use std::{future::Future, time::Duration};

use common::{BrokerId, MetadataVersion};
use http_api::{ErrorCode, Problem};
use metadata_cache::image::SharedImage;
use tokio::time::{Instant, sleep};

use crate::CoordinatorTopic;

/// How long to retry while the coordinator changes or loads its state.
pub const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause between two attempts.
pub const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The way to the broker that leads the partition of an internal topic with this id.
#[derive(Debug, Clone, Copy)]
pub struct CoordinatorRoute<'a> {
    pub topic: &'a CoordinatorTopic,
    pub image: &'a SharedImage,
    /// This broker.
    pub broker_id: BrokerId,
    /// The word for the resource in problems, such as `group`.
    pub kind: &'static str,
    pub id: &'a str,
    /// Returns the problem for an id that does not exist.
    pub unknown: fn(&str) -> Problem,
    /// Whether another broker has forwarded the request. It is then not forwarded again.
    pub is_forwarded: bool,
}

impl CoordinatorRoute<'_> {
    /// Calls `send` with the coordinator, which can be this broker. While it is not available,
    /// retries until `deadline`, and at least for [`COORDINATOR_TIMEOUT`].
    pub async fn run<T, F>(&self, deadline: Instant, send: impl Fn(BrokerId) -> F) -> Result<T, Problem>
    where
        F: Future<Output = Result<T, Problem>>,
    {
        let attempt = || async {
            let result = match self.find().await {
                Ok(coordinator) => send(coordinator).await,
                Err(problem) => Err(problem),
            };
            // Only the broker that has forwarded the request can send it to a new coordinator.
            if self.is_misdirected() { Ok(result) } else { result.map(Ok) }
        };
        retry_until(deadline.max(Instant::now() + COORDINATOR_TIMEOUT), attempt).await.flatten()
    }

    fn is_misdirected(&self) -> bool {
        self.is_forwarded && self.topic.coordinator_of(self.id).is_some_and(|id| id != self.broker_id)
    }

    async fn find(&self) -> Result<BrokerId, Problem> {
        let Self { topic, kind, id, .. } = *self;
        check_metadata(self.image)?;
        if topic.partitions().is_none() {
            // Another broker may have created the topic. A forwarding broker already knows it, so
            // this broker's metadata will catch up soon.
            if self.is_forwarded || !topic.catch_up().await {
                return Err(not_available(format!("this broker has no current metadata for {kind} `{id}`")));
            }
            if topic.partitions().is_none() {
                return Err((self.unknown)(id));
            }
        }
        match topic.coordinator_of(id) {
            Some(broker) if broker == self.broker_id || !self.is_forwarded => Ok(broker),
            Some(broker) => {
                Err(not_available(format!("broker {broker} is the coordinator of {kind} `{id}`")))
            }
            None => Err(not_available(format!("the partition that stores {kind} `{id}` has no leader"))),
        }
    }
}

/// Checks that this broker has received the metadata. A broker that has just started must not
/// report existing groups, queues and topics as missing.
///
/// # Errors
/// Returns COORDINATOR_NOT_AVAILABLE, so that the request is retried.
pub fn check_metadata(image: &SharedImage) -> Result<(), Problem> {
    if image.version() > MetadataVersion(0) {
        return Ok(());
    }
    Err(not_available("this broker has not received the metadata yet".to_owned()))
}

/// Retries a request while a coordinator changes or loads its state.
///
/// # Errors
/// Returns the first non-retriable problem, or the last problem once `deadline` has passed.
pub async fn retry_until<T, F>(deadline: Instant, attempt: impl Fn() -> F) -> Result<T, Problem>
where
    F: Future<Output = Result<T, Problem>>,
{
    loop {
        match attempt().await {
            Err(problem)
                if problem.code == ErrorCode::CoordinatorNotAvailable
                    && problem.is_temporary()
                    && Instant::now() < deadline =>
            {
                sleep(RETRY_PAUSE).await;
            }
            result => return result,
        }
    }
}

/// Returns the problem for a coordinator that cannot respond. The request can be retried.
pub fn not_available(detail: String) -> Problem {
    Problem::new(ErrorCode::CoordinatorNotAvailable, detail)
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::ready};

    use super::*;

    /// Returns the result and the number of attempts if the first `failures` attempts fail.
    async fn attempts(failures: u32, problem: Problem) -> (Result<(), ErrorCode>, u32) {
        let attempts = Cell::new(0);
        let deadline = Instant::now() + RETRY_PAUSE * 10;
        let result = retry_until(deadline, || {
            attempts.set(attempts.get() + 1);
            ready(if attempts.get() <= failures { Err(problem.clone()) } else { Ok(()) })
        });
        (result.await.map_err(|problem| problem.code), attempts.get())
    }

    #[tokio::test(start_paused = true)]
    async fn requests_wait_until_the_coordinator_has_loaded_its_state() {
        let loading = || not_available("the coordinator is loading".to_owned());
        assert_eq!(attempts(3, loading()).await, (Ok(()), 4));
        let (result, count) = attempts(u32::MAX, loading()).await;
        assert_eq!(result, Err(ErrorCode::CoordinatorNotAvailable));
        assert!((10..=12).contains(&count), "{count}");
        let damaged = loading().with(Problem::CANNOT_BE_LOADED, 3);
        assert_eq!(attempts(1, damaged).await, (Err(ErrorCode::CoordinatorNotAvailable), 1));
        let unknown = Problem::new(ErrorCode::UnknownGroup, "x");
        assert_eq!(attempts(1, unknown).await, (Err(ErrorCode::UnknownGroup), 1));
    }
}
