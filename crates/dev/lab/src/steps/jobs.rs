//! The part of a run with a job queue.

use drill::{DEADLINE, DrillError, DrillRun, progress};
use http_api::{ErrorCode, queues::PutQueueRequest};
use local_cluster::wait_for;
use metadata_client::{HttpClient, api};
use tokio::time::Instant;

use crate::{
    jobs::{
        history::JobMark,
        workload::{ATTEMPTS_MAX, FinishedJobs, JobLoad, JobWorkload},
    },
    rest_client::RestClient,
};

/// Maximum number of violations in the report. Each one includes the history of a job.
const EXAMPLES: usize = 3;

/// Creates a queue, starts its clients, and waits until jobs are enqueued and finished.
pub(crate) async fn start_jobs(run: &DrillRun<'_>) -> Result<JobWorkload, DrillError> {
    let brokers = run.cluster.broker_urls()?;
    let queue = format!("drill-jobs-{}", uuid::Uuid::new_v4().simple());
    let settings = PutQueueRequest { max_attempts: Some(ATTEMPTS_MAX), ..PutQueueRequest::default() };
    let http = HttpClient::default();
    let put = api::queues::put(&queue, &settings);
    // The first queue of a cluster creates the topic that stores the jobs.
    let created = wait_for("the queue exists", DEADLINE, async || {
        let broker = fastrand::choice(&brokers).map_or("", String::as_str);
        put.send(&http, broker).await
    });
    created.await.map_err(DrillError::failed)?;
    // Until a broker knows this topic, it responds that the queue does not exist.
    let describe = api::queues::describe(&queue);
    for broker in &brokers {
        let found =
            wait_for("each broker finds the queue", DEADLINE, async || describe.send(&http, broker).await);
        found.await.map_err(DrillError::failed)?;
    }
    let jobs = JobWorkload::start(brokers, queue, JobLoad::DRILL);
    jobs.wait_until_resumed(&jobs.mark()).await.map_err(DrillError::failed)?;
    Ok(jobs)
}

/// Measures the time from `fault` until jobs are enqueued and acknowledged. Only requests that
/// were sent after the mark count.
pub(crate) async fn measure_job_outage(
    run: &mut DrillRun<'_>,
    jobs: &JobWorkload,
    fault: Instant,
    since: &JobMark,
) -> Result<(), DrillError> {
    let resumed = jobs.wait_until_resumed(since).await.map_err(DrillError::failed)?;
    run.add_timing("outage of the job queue", resumed.duration_since(fault));
    Ok(())
}

/// Waits until all jobs are finished, then checks their history. Deletes the queue if no
/// guarantee was violated.
pub(crate) async fn check_jobs(run: &mut DrillRun<'_>, jobs: JobWorkload) -> Result<(), DrillError> {
    let name = jobs.queue().to_owned();
    let violations = run.observations.count_violations();
    let FinishedJobs { history, queue, errors } = jobs.finish().await.map_err(DrillError::failed)?;
    progress!("{} jobs were enqueued", history.count());
    for (guarantee, found) in history.violations() {
        run.check(guarantee, found.is_empty(), || {
            let examples: Vec<String> = found.iter().take(EXAMPLES).cloned().collect();
            format!("{} jobs:\n{}", found.len(), examples.join("\n"))
        });
    }
    let statistics = history.check_statistics(&queue);
    run.check("the statistics of the queue match its history", statistics.is_ok(), || {
        statistics.err().unwrap_or_default()
    });
    run.check("clients of the queue can retry after every error", errors.is_empty(), || {
        let examples: Vec<String> = errors.iter().take(EXAMPLES).cloned().collect();
        format!("{} errors: {}", errors.len(), examples.join("; "))
    });
    if run.observations.count_violations() > violations {
        return Ok(());
    }
    let rest = RestClient::new(run.cluster.broker_urls()?, DEADLINE);
    match rest.call(api::queues::delete(&name)).await {
        Err(error) if !error.is(ErrorCode::UnknownQueue) => Err(DrillError::failed(error)),
        _ => Ok(()),
    }
}
