//! A job queue with a producer and workers. The drills use the same clients and checks.

use std::time::Duration;

use lab::JobQueueWorkload;

use crate::{
    cluster::url,
    workload::{History, Phase},
};

const QUEUE: &str = "jobs";

/// The time limit for all jobs to finish. It expires before the simulation's own limit, so that a
/// failure is reported with its details.
const TIME_LIMIT: Duration = Duration::from_secs(28);

/// Enqueues and finishes jobs through all brokers until the last phase, and then accounts for each
/// of them.
pub(crate) async fn enqueue_and_work(brokers: Vec<u16>, history: History, has_wrong_clocks: bool) {
    let urls: Vec<String> = brokers.into_iter().map(url).collect();
    let jobs = JobQueueWorkload::start(urls, QUEUE).await;
    history.wait_for(Phase::Last).await;
    history.client_finished(jobs.finish(TIME_LIMIT, has_wrong_clocks).await);
}
