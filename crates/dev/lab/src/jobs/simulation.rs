//! A job queue in simulations: [`JobQueueWorkload`].

use std::time::Duration;

use http_api::queues::PutQueueRequest;
use metadata_client::api;
use tokio::time::{sleep, timeout};

use super::{
    history::JobMark,
    workload::{ATTEMPT_TIMEOUT, ATTEMPTS_MAX, JobLoad, JobWorkload},
};
use crate::{client_state::Phase, rest_client::RestClient};

/// About 20 requests per second. The time of a simulation depends on the number of requests.
const LOAD: JobLoad = JobLoad {
    producers: 1,
    workers: 2,
    enqueue_pause: Duration::from_millis(400),
    list_pause: Duration::from_secs(1),
};

/// Pause between two attempts to create the queue, and between two checks of its jobs.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A queue with a producer and a few workers. Dropping it stops them.
pub struct JobQueueWorkload(JobWorkload);

impl JobQueueWorkload {
    /// Creates a queue as soon as the cluster allows it, and starts its clients. `brokers` contains
    /// the base URLs of all brokers.
    pub async fn start(brokers: Vec<String>, queue: &str) -> Self {
        let rest = RestClient::new(brokers.clone(), ATTEMPT_TIMEOUT);
        let settings = PutQueueRequest { max_attempts: Some(ATTEMPTS_MAX), ..PutQueueRequest::default() };
        // A new cluster refuses queues until it has a controller.
        while rest.call(api::queues::put(queue, &settings)).await.is_err() {
            sleep(RETRY_PAUSE).await;
        }
        Self(JobWorkload::start(brokers, queue.to_owned(), LOAD))
    }

    /// Waits until further jobs are enqueued and acknowledged. Then stops the producer, and waits
    /// until the jobs in the queue match the history.
    ///
    /// A list can differ from the history for a while: jobs are still running. A job that was lost,
    /// early or repeated stays in the history.
    /// Errors of clients are not checked, because a broker with old metadata does not know the
    /// queue.
    ///
    /// If a wall clock has jumped, set `has_wrong_clocks`. Jobs may then run early, or still be in
    /// the queue.
    ///
    /// # Errors
    /// Returns the problem that remains after `patience`.
    pub async fn finish(self, patience: Duration, has_wrong_clocks: bool) -> Result<(), String> {
        let mut problem = "the clients make no progress".to_owned();
        let checks = async {
            let mark = self.0.mark();
            while !self.has_resumed(&mark) {
                sleep(RETRY_PAUSE).await;
            }
            self.0.state.enter(Phase::Draining);
            while let Err(found) = self.check(has_wrong_clocks).await {
                problem = found;
                sleep(RETRY_PAUSE).await;
            }
        };
        let result = timeout(patience, checks).await;
        result.map_err(|_| format!("job queue: {problem}"))
    }

    fn has_resumed(&self, since: &JobMark) -> bool {
        self.0.state.history().resumed_at(since).is_some()
    }

    /// Compares the history with the jobs that are in the queue now.
    async fn check(&self, has_wrong_clocks: bool) -> Result<(), String> {
        let remaining = self.0.list_all().await.map_err(|error| format!("cannot list the jobs: {error}"))?;
        let mut history = self.0.state.history();
        history.set_remaining(&remaining);
        let violations = if has_wrong_clocks {
            Vec::from(history.violations_with_wrong_clocks())
        } else {
            Vec::from(history.violations())
        };
        for (guarantee, found) in violations {
            if let Some(violation) = found.first() {
                return Err(format!("{guarantee}: {violation}"));
            }
        }
        Ok(())
    }
}
