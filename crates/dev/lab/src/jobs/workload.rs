//! [`JobWorkload`]: a queue with producers and workers. Each request goes to a random broker.

use std::{sync::Arc, time::Duration};

use common::BrokerId;
use drill::DEADLINE;
use http_api::queues::{JobInfo, JobsQuery, QueueInfo};
use local_cluster::{WaitError, wait_for};
use metadata_client::api;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{
    history::{JobHistory, JobMark},
    producer::produce,
    worker::Worker,
};
use crate::{
    client_state::{ClientState, Phase, wait_until_drained},
    rest_client::{RestClient, RestFailure},
};

/// The highest attempt limit that a queue allows. Only jobs with their own attempt limit can be
/// dead at the end.
pub(crate) const ATTEMPTS_MAX: u32 = 1_000;

/// Timeout for one attempt. Brokers retry requests for up to 5 s while a queue has no owner.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of jobs per listing.
const LIST_JOBS: usize = 1_000;

/// The state that all clients share. The target is the name of the queue.
pub(super) type WorkloadState = ClientState<String, JobHistory>;

/// The number of clients, and the frequency of their requests.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JobLoad {
    pub(super) producers: usize,
    pub(super) workers: usize,
    /// Pause between two requests of a producer.
    pub(super) enqueue_pause: Duration,
    /// Pause between two job listings.
    pub(super) list_pause: Duration,
}

impl JobLoad {
    pub(crate) const DRILL: Self = Self {
        producers: 2,
        workers: 4,
        enqueue_pause: Duration::from_millis(50),
        list_pause: Duration::from_millis(200),
    };
}

/// A running workload. Dropping it stops all clients.
pub(crate) struct JobWorkload {
    pub(super) state: Arc<WorkloadState>,
    producers: JoinSet<()>,
    workers: JoinSet<()>,
}

/// The result of a workload.
pub(crate) struct FinishedJobs {
    pub(crate) history: JobHistory,
    /// The queue at the end.
    pub(crate) queue: QueueInfo,
    /// Non-retriable errors.
    pub(crate) errors: Vec<String>,
}

impl JobWorkload {
    /// Starts the clients of a queue. `brokers` contains the base URLs of the brokers.
    pub(crate) fn start(brokers: Vec<String>, queue: String, load: JobLoad) -> Self {
        let state = Arc::new(WorkloadState::new(RestClient::new(brokers, ATTEMPT_TIMEOUT), queue));
        let mut producers = JoinSet::new();
        let mut workers = JoinSet::new();
        for number in 1..=load.producers {
            producers.spawn(produce(Arc::clone(&state), number, load.enqueue_pause));
        }
        for number in 1..=load.workers {
            workers.spawn(Worker::new(Arc::clone(&state), number).run());
        }
        workers.spawn(list_continuously(Arc::clone(&state), load.list_pause));
        Self { state, producers, workers }
    }

    pub(crate) fn queue(&self) -> &str {
        &self.state.target
    }

    /// Marks the current end of the history.
    pub(crate) fn mark(&self) -> JobMark {
        self.state.history().mark()
    }

    /// Waits until jobs are enqueued and acknowledged again. Returns the time at which that
    /// happened.
    pub(crate) async fn wait_until_resumed(&self, since: &JobMark) -> Result<Instant, WaitError> {
        wait_for("jobs are enqueued and acknowledged", DEADLINE, async || {
            let history = self.state.history();
            history.resumed_at(since).ok_or_else(|| format!("the history has {} jobs", history.count()))
        })
        .await
    }

    /// Returns the broker that owns the queue.
    pub(crate) async fn owner(&self) -> Result<BrokerId, RestFailure> {
        self.describe().await.map(|queue| queue.broker_id)
    }

    async fn describe(&self) -> Result<QueueInfo, RestFailure> {
        self.state.rest.call(api::queues::describe(&self.state.target)).await
    }

    /// Stops the producers, then stops the workers once they have finished all jobs. Then reads the
    /// jobs that remain in the queue.
    ///
    /// # Errors
    /// Returns an error if no broker describes the queue.
    pub(crate) async fn finish(mut self) -> Result<FinishedJobs, RestFailure> {
        self.state.enter(Phase::Draining);
        while self.producers.join_next().await.is_some() {}
        wait_until_drained(|| self.count_unfinished()).await?;
        self.state.enter(Phase::Ended);
        while self.workers.join_next().await.is_some() {}
        let queue = self.describe().await?;
        let remaining = self.list_all().await?;
        let (mut history, errors) = self.state.take_results();
        history.set_remaining(&remaining);
        Ok(FinishedJobs { history, queue, errors })
    }

    /// Counts the jobs that need another attempt.
    async fn count_unfinished(&self) -> Result<usize, RestFailure> {
        self.describe().await.map(|queue| queue.ready + queue.scheduled + queue.taken)
    }

    /// Returns all jobs that are in the queue.
    pub(super) async fn list_all(&self) -> Result<Vec<JobInfo>, RestFailure> {
        let mut all = Vec::new();
        let mut after = None;
        loop {
            let query = JobsQuery { state: None, limit: Some(LIST_JOBS), after };
            let page = self.state.rest.call(api::queues::jobs(&self.state.target, &query)).await?;
            all.extend(page.jobs);
            after = page.next;
            if after.is_none() {
                return Ok(all);
            }
        }
    }
}

/// Repeatedly lists the first jobs in the queue until the workload ends. Each response is a
/// point-in-time snapshot.
async fn list_continuously(state: Arc<WorkloadState>, pause: Duration) {
    let query = JobsQuery { state: None, limit: Some(LIST_JOBS), after: None };
    while !state.has_ended() {
        match state.rest.call(api::queues::jobs(&state.target, &query)).await {
            Ok(page) => state.history().check_list(&page.jobs),
            Err(error) => state.report("list of jobs", &error),
        }
        sleep(pause).await;
    }
}
