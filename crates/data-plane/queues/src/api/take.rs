//! Leases jobs to workers.

use access::WorkOwner;
use common::TopicName;
use http_api::{
    Problem,
    queues::{JOBS_MAX, LEASE_MS, TakeRequest},
    records::WAIT_MS_MAX,
};
use jobs as state;
use jobs::{JobLease, ReturnJobs, StopWaiting, TakeJobs};
use tokio::time::Instant;

use crate::{QueueService, check_lease, problems::check_range, requests};

/// Checks the limits of a request for jobs.
pub fn check_take(request: &TakeRequest) -> Result<(), Problem> {
    check_range("maxJobs", request.max_jobs, 1..=JOBS_MAX)?;
    check_range("maxWaitMs", request.max_wait_ms, 0..=WAIT_MS_MAX)?;
    check_range("leaseMs", request.lease_ms, LEASE_MS)?;
    request.lease.map_or(Ok(()), check_lease)
}

/// Leases jobs of a queue that this broker owns. Waits for them until `deadline`.
pub async fn take_jobs<'a>(
    service: &'a QueueService,
    worker: Option<WorkOwner>,
    queue: &'a TopicName,
    request: &TakeRequest,
    lease: JobLease,
    deadline: Instant,
) -> Result<(Vec<state::TakenJob>, ReturnGuard<'a>), Problem> {
    let take = TakeJobs {
        queue: queue.clone(),
        lease,
        jobs_max: request.max_jobs,
        lease_ms: request.lease_ms,
        waits: Instant::now() < deadline,
        deliver_to: None,
        partitions: None,
    };
    let guard = ReturnGuard { service, queue, lease: Some(lease) };
    Ok((requests::wait_for_jobs(service, worker, queue, take, deadline).await?, guard))
}

/// Releases the jobs if the worker disconnects before the response is built. The attempts are not
/// counted.
pub struct ReturnGuard<'a> {
    service: &'a QueueService,
    queue: &'a TopicName,
    lease: Option<JobLease>,
}

impl ReturnGuard<'_> {
    /// Disarms the guard, because the jobs can now reach the worker.
    pub fn disarm(mut self) {
        self.lease = None;
    }
}

impl Drop for ReturnGuard<'_> {
    fn drop(&mut self) {
        let Some(lease) = self.lease else { return };
        // The owner processes these after the take request, because they use the same channel.
        // While its partition is not accepting writes, it can only end the wait.
        let queues = &self.service.queues;
        let queue = self.queue;
        queues.send(queue.as_str(), StopWaiting { queue: queue.clone(), lease });
        queues.send(queue.as_str(), ReturnJobs { queue: queue.clone(), lease });
    }
}
