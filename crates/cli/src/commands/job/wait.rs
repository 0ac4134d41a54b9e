//! `dmq job wait`: waits until a job or all jobs of a queue have ended.

use std::time::Duration;

use clap::Args;
use http_api::queues::{JobInfo, JobState, QueueInfo};
use metadata_client::api::queues;
use operations::brokers::Brokers;
use tokio::time::{Instant, sleep};

use super::render::state_name;
use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{count, say},
};

/// The pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The jobs to wait for.
#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// Name of the queue
    queue: String,
    /// ID of a job [default: all jobs of the queue]
    id: Option<String>,
}

/// The result of one check, with the message for the user.
enum JobProgress {
    Ended(String),
    Pending(String),
}

impl WaitArgs {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let deadline = Instant::now() + connection.timeout;
        let mut brokers = None;
        loop {
            let progress = if let Some(id) = &self.id {
                check_job(
                    &Brokers::find_and_call(&mut brokers, connection, &queues::job(&self.queue, id)).await?,
                )?
            } else {
                check_queue(
                    &Brokers::find_and_call(&mut brokers, connection, &queues::describe(&self.queue)).await?,
                )
            };
            match progress {
                JobProgress::Ended(message) => {
                    say!("{message}");
                    return Ok(());
                }
                JobProgress::Pending(message) if Instant::now() >= deadline => {
                    return Err(Failure::failed(format!("{message}; --timeout waits longer")));
                }
                JobProgress::Pending(_) => sleep(CHECK_INTERVAL).await,
            }
        }
    }
}

/// Fails if the job has ended without success.
fn check_job(job: &JobInfo) -> Result<JobProgress, Failure> {
    let id = job.id.escape_debug();
    let state = state_name(job.state);
    match job.state {
        JobState::Done => Ok(JobProgress::Ended(format!("job `{id}` is done"))),
        JobState::Ready | JobState::Scheduled | JobState::Taken => {
            Ok(JobProgress::Pending(format!("job `{id}` is still {state}")))
        }
        JobState::Dead | JobState::Cancelled | JobState::Expired => {
            let error = job.error.as_ref().map(|error| format!("; last error: {error}")).unwrap_or_default();
            Err(Failure::failed(format!("job `{id}` is {state}{error}")))
        }
    }
}

/// Scheduled jobs count, because a failed job is scheduled until its next attempt.
fn check_queue(queue: &QueueInfo) -> JobProgress {
    let QueueInfo { name, ready, scheduled, taken, dead, .. } = queue;
    if [ready, scheduled, taken].iter().any(|jobs| **jobs > 0) {
        return JobProgress::Pending(format!(
            "queue `{name}` still has jobs: {ready} ready, {scheduled} scheduled, {taken} taken"
        ));
    }
    let dead = if *dead > 0 { format!(", except {}", count(*dead, "dead job")) } else { String::new() };
    JobProgress::Ended(format!("queue `{name}` has no jobs left{dead}"))
}
