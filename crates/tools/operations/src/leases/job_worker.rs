//! `dmq job work`: runs a command for each job.

use std::{
    ffi::OsString,
    os::unix::process::ExitStatusExt as _,
    pin::pin,
    process::Stdio,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use cli_support::{
    connector::Connector,
    exit::{Exit, Failure, QUEUE_ADVICE},
};
use explain::text::duration;
use futures_util::future::join_all;
use http_api::{
    queues::{AckJobsRequest, FailJobsRequest, PutQueueRequest, TakeRequest, TakeResponse, TakenJob},
    routes,
};
use metadata_client::{Call, api::queues};
use nix::sys::signal::Signal;
use runtime::{Tasks, clock, lock::abort_if_poisoned};
use serde::de::DeserializeOwned;
use tokio::{
    io::AsyncWriteExt as _,
    process::ChildStdin,
    sync::{Semaphore, watch},
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};
use uuid::Uuid;

use super::{
    error_output::{self, LastLine},
    holder::{CommandEnd, REVOCATION_GRACE, SupervisedCommand, require_support},
};
use crate::{
    Notify,
    brokers::{Brokers, call_within},
};

/// The environment variables that contain the job id and the attempt number.
const JOB_ID: &str = "DMQ_JOB_ID";
const JOB_ATTEMPT: &str = "DMQ_JOB_ATTEMPT";

/// How long a request waits for a job.
const TAKE_WAIT: Duration = Duration::from_secs(20);

/// Delay between retries while no broker responds.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How long to keep reading standard error after the command exits. It may have passed the pipe
/// to a process that it has not started.
const ERRORS_WAIT: Duration = Duration::from_secs(1);

/// How long to wait for this process to receive Ctrl-C when the same signal has already terminated
/// the command.
const SIGNAL_WAIT: Duration = Duration::from_millis(100);

/// The jobs to take, and the command that runs for each.
#[derive(Debug)]
pub struct WorkerOptions {
    pub queue: String,
    pub lease: Duration,
    /// Number of jobs that run at the same time.
    pub concurrency: u16,
    /// Whether to create a missing queue.
    pub create: bool,
    /// Whether to stop when no job is ready.
    pub drain: bool,
    /// Failed attempts count too.
    pub max_jobs: Option<u64>,
    /// It receives the body on standard input.
    pub command: Vec<OsString>,
}

/// Processes jobs. Each job has its own lease, so it is extended, finished and lost independently.
struct Worker<'a> {
    options: WorkerOptions,
    notify: Notify,
    connection: &'a dyn Connector,
    tasks: Tasks,
    /// The turn to request a job. A worker with many free slots still has only one waiting request.
    turn: Semaphore,
    /// The number of jobs that may still be taken. Only the slot that has the turn changes it.
    jobs_left: AtomicU64,
    /// Whether a slot has failed. The others then finish their jobs, and take no more.
    has_failed: watch::Sender<bool>,
}

/// How an attempt ended.
enum AttemptEnd {
    Succeeded,
    /// The last line of standard error, or another description of the error.
    Failed(String),
    /// The user has stopped this process.
    Stopped,
    /// The job was deleted, or its lease has expired.
    LeaseLost,
    /// The lease could not be confirmed before the start of the command.
    NotStarted,
}

/// Runs until Ctrl-C, until no job is ready, or until the limit of jobs is reached.
pub async fn run_worker(
    options: WorkerOptions,
    connection: &dyn Connector,
    notify: Notify,
) -> Result<(), Failure> {
    require_support()?;
    let tasks = Tasks::new();
    runtime::shutdown::watch_signals(&tasks)?;
    let turn = Semaphore::new(1);
    let has_failed = watch::Sender::new(false);
    let jobs_left = AtomicU64::new(options.max_jobs.unwrap_or(u64::MAX));
    let worker = Worker { options, notify, connection, tasks, turn, jobs_left, has_failed };
    let slots = (0..worker.options.concurrency).map(|_| async {
        let result = worker.run_slot().await;
        worker.has_failed.send_modify(|has_failed| *has_failed |= result.is_err());
        result
    });
    join_all(slots).await.into_iter().collect()
}

impl Worker<'_> {
    /// Takes and runs one job at a time, so that no job is leased before it can start.
    async fn run_slot(&self) -> Result<(), Failure> {
        let mut has_failed = self.has_failed.subscribe();
        loop {
            let take = async {
                let _turn = self.turn.acquire().await;
                if self.jobs_left.load(Ordering::Relaxed) == 0 {
                    return Ok(None);
                }
                let requested_at = Instant::now();
                let taken = self.take_or_create().await?;
                self.jobs_left.fetch_sub(u64::from(!taken.jobs.is_empty()), Ordering::Relaxed);
                Ok::<_, Failure>(Some((taken, requested_at)))
            };
            let taken = tokio::select! {
                biased;
                _ = self.tasks.shutdown().requested() => return Ok(()),
                _ = has_failed.wait_for(|has_failed| *has_failed) => return Ok(()),
                taken = take => taken?,
            };
            let Some((taken, requested_at)) = taken else { return Ok(()) };
            let extensions = LeaseExtensions::new(self.options.lease, requested_at, Instant::now());
            match taken.lease {
                Some(lease) => {
                    for job in &taken.jobs {
                        self.process(lease, job, extensions).await?;
                    }
                }
                None if self.options.drain => return Ok(()),
                None => {}
            }
        }
    }

    /// Creates the queue only if it is missing, because that needs more permissions than a take.
    async fn take_or_create(&self) -> Result<TakeResponse, Failure> {
        match self.take().await {
            Err(failure) if self.options.create && failure.message.ends_with(QUEUE_ADVICE) => {
                let create = queues::put(&self.options.queue, &PutQueueRequest::default());
                self.call(create, Duration::ZERO, None).await?;
                self.take().await
            }
            result => result,
        }
    }

    async fn take(&self) -> Result<TakeResponse, Failure> {
        let wait = if self.options.drain { Duration::ZERO } else { TAKE_WAIT };
        let request = TakeRequest {
            max_jobs: 1,
            max_wait_ms: clock::as_ms(wait),
            lease_ms: clock::as_signed_ms(self.options.lease),
            // The lease id makes the request idempotent: a retry returns the same job.
            lease: Some(Uuid::new_v4()),
        };
        self.call(queues::take(&self.options.queue, &request), wait, None).await
    }

    /// Runs the command for a job, and reports the result.
    async fn process(&self, lease: Uuid, job: &TakenJob, extensions: LeaseExtensions) -> Result<(), Failure> {
        let queue = &self.options.queue;
        let id = job.id.escape_debug();
        let ack = |jobs, release| {
            let request = AckJobsRequest { lease, jobs, release, lease_ms: None };
            queues::ack(queue, &request)
        };
        let started = Instant::now();
        let ended = match self.body(job).await {
            Ok(body) => self.run_command(lease, job, &body, extensions).await,
            Err(failure) => Ok(AttemptEnd::Failed(format!("cannot read the body: {failure}"))),
        };
        // If the command cannot be started, the job is retried later.
        let (end, result) = match ended {
            Ok(end) => (end, Ok(())),
            Err(failure) => (AttemptEnd::Failed(failure.to_string()), Err(failure)),
        };
        let deadline = Some(Instant::now() + self.options.lease);
        let reported = match end {
            AttemptEnd::Succeeded => {
                if self.options.concurrency > 1 {
                    (self.notify)(&format!(
                        "job `{id}` finished in {}",
                        duration(clock::as_ms(started.elapsed()))
                    ));
                }
                self.call(ack(None, false), Duration::ZERO, deadline).await.map(drop)
            }
            AttemptEnd::Failed(error) => {
                (self.notify)(&format!("job `{id}` failed: {error}"));
                let request = FailJobsRequest { lease, jobs: None, error, retry_in_ms: None, dead: false };
                self.call(queues::fail(queue, &request), Duration::ZERO, deadline).await.map(drop)
            }
            AttemptEnd::Stopped => {
                if job.attempt < job.max_attempts {
                    (self.notify)(&format!("job `{id}` was stopped, and returns to the queue"));
                } else {
                    (self.notify)(&format!("job `{id}` was stopped in its last attempt, and is dead"));
                }
                self.call(ack(Some(Vec::new()), true), Duration::ZERO, deadline).await.map(drop)
            }
            AttemptEnd::NotStarted => {
                (self.notify)(&format!(
                    "the lease of job `{id}` could not be extended; the command was not started"
                ));
                Ok(())
            }
            AttemptEnd::LeaseLost => {
                (self.notify)(&format!(
                    "job `{id}` was deleted or its lease expired; the command was stopped"
                ));
                Ok(())
            }
        };
        // If the result cannot be stored, another worker runs the job again.
        if let Err(failure) = reported {
            (self.notify)(&format!("the result of job `{id}` was not stored: {failure}"));
        }
        result
    }

    async fn run_command(
        &self,
        lease: Uuid,
        job: &TakenJob,
        body: &[u8],
        extensions: LeaseExtensions,
    ) -> Result<AttemptEnd, Failure> {
        let confirmed = tokio::select! {
            biased;
            confirmed = Box::pin(self.confirm_lease(lease, extensions)) => confirmed,
            _ = self.tasks.shutdown().requested() => return Ok(AttemptEnd::Stopped),
        };
        let Some(extensions) = confirmed else { return Ok(AttemptEnd::NotStarted) };
        let valid_until = watch::Sender::new(extensions.valid_until);
        let mut command =
            SupervisedCommand::start(&self.options.command, valid_until.subscribe(), |command| {
                command.env(JOB_ID, &job.id).env(JOB_ATTEMPT, job.attempt.to_string());
                command.stdin(Stdio::piped()).stderr(Stdio::piped())
            })?;
        let (input, errors) = command.take_streams();
        let last_line = Mutex::new(LastLine::default());
        let label = (self.options.concurrency > 1).then(|| format!("[{}] ", job.id.escape_debug()));
        let errors = error_output::forward(errors, label.as_deref(), &last_line);
        let mut streams = pin!(async { tokio::join!(write_body(input, body), errors) });
        let keep_lease = Box::pin(self.keep_lease(lease, extensions, &valid_until));
        let mut ended = pin!(command.wait(keep_lease, self.tasks.shutdown()));
        let end = tokio::select! {
            _ = &mut streams => ended.await?,
            end = &mut ended => {
                let _ = timeout(ERRORS_WAIT, streams).await;
                end?
            }
        };
        let CommandEnd::Exited(status) = end else { return Ok(AttemptEnd::LeaseLost) };
        if status.signal() == Some(Signal::SIGINT as i32) {
            // Ctrl-C is delivered to both the command and this process.
            let _ = timeout(SIGNAL_WAIT, self.tasks.shutdown().requested()).await;
        }
        if status.success() {
            return Ok(AttemptEnd::Succeeded);
        }
        if self.tasks.shutdown().is_requested() {
            return Ok(AttemptEnd::Stopped);
        }
        let line = abort_if_poisoned(last_line.lock()).text();
        Ok(AttemptEnd::Failed(if line.is_empty() { status.to_string() } else { line }))
    }

    /// Returns the body of a job. JSON that is embedded in a response lacks the white space after
    /// its last token.
    async fn body(&self, job: &TakenJob) -> Result<Vec<u8>, Failure> {
        let body = job.body.as_ref().and_then(|body| body.decode().ok().flatten());
        let is_complete = |body: &Vec<u8>| u64::try_from(body.len()) == Ok(job.body_bytes);
        if let Some(body) = body.filter(is_complete) {
            return Ok(body);
        }
        let brokers = Brokers::find(self.connection).await?;
        brokers
            .get_bytes(&routes::GET_JOB_BODY.path_with(&[&self.options.queue, &job.id]), self.options.lease)
            .await
    }

    fn extension_request(&self, lease: Uuid) -> AckJobsRequest {
        AckJobsRequest {
            lease,
            jobs: Some(Vec::new()),
            release: false,
            lease_ms: Some(clock::as_signed_ms(self.options.lease)),
        }
    }

    /// Extends a lease if an extension is due, because this process may have been paused since the
    /// lease began. Returns `None` if another worker may have the job.
    async fn confirm_lease(&self, lease: Uuid, mut extensions: LeaseExtensions) -> Option<LeaseExtensions> {
        let request = self.extension_request(lease);
        let deadline = Instant::now() + self.options.lease;
        let mut start_by = extensions.next;
        while Instant::now() >= start_by {
            let started = Instant::now();
            if started >= deadline {
                return None;
            }
            let extend = queues::ack(&self.options.queue, &request);
            match call_within(self.connection, extend, extensions.interval()).await {
                Ok(response) if response.left > 0 => {
                    extensions.record_success(started);
                    start_by = extensions.next + extensions.interval();
                }
                Err(failure) if is_temporary(&failure) => sleep(RETRY_PAUSE.min(extensions.interval())).await,
                _ => return None,
            }
        }
        Some(extensions)
    }

    /// Extends a lease. When that fails, returns the time at which the command must have ended.
    async fn keep_lease(
        &self,
        lease: Uuid,
        mut extensions: LeaseExtensions,
        valid_until: &watch::Sender<Instant>,
    ) -> Instant {
        let request = self.extension_request(lease);
        loop {
            sleep_until(extensions.next).await;
            let started = Instant::now();
            let extend = queues::ack(&self.options.queue, &request);
            let extended = call_within(self.connection, extend, extensions.interval());
            match timeout_at(extensions.attempt_end(started), extended).await {
                Ok(Ok(response)) if response.left > 0 => extensions.record_success(started),
                Ok(Err(failure)) if is_temporary(&failure) => extensions.record_failure(Instant::now()),
                Err(_) => extensions.record_failure(Instant::now()),
                Ok(_) => return Instant::now() + REVOCATION_GRACE,
            }
            valid_until.send_replace(extensions.valid_until);
            if Instant::now() >= extensions.give_up_at() {
                return extensions.valid_until;
            }
        }
    }

    /// Retries a call until a broker responds or the deadline passes. `wait` is how long the broker
    /// may hold the request.
    async fn call<T>(&self, call: Call<T>, wait: Duration, deadline: Option<Instant>) -> Result<T, Failure>
    where
        T: DeserializeOwned + 'static,
    {
        let call = call.timeout(wait + self.connection.retry_time());
        let mut is_waiting = false;
        loop {
            let result = match Brokers::find(self.connection).await {
                Ok(brokers) => brokers.call(&call).await,
                Err(failure) => Err(failure),
            };
            match result {
                Err(failure)
                    if is_temporary(&failure)
                        && deadline.is_none_or(|deadline| Instant::now() < deadline) =>
                {
                    if !is_waiting {
                        (self.notify)(&format!("{failure}; trying again"));
                    }
                    is_waiting = true;
                    sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }
}

/// Whether a call can be retried. All calls that a worker makes are idempotent.
fn is_temporary(failure: &Failure) -> bool {
    matches!(failure.exit, Exit::Unavailable | Exit::Unknown)
}

/// Writes the body to the command's standard input, and closes the pipe.
async fn write_body(input: Option<ChildStdin>, body: &[u8]) {
    if let Some(mut input) = input {
        // A command does not have to read its input.
        let _ = input.write_all(body).await;
    }
}

/// The schedule for extending a lease.
#[derive(Debug, Clone, Copy)]
struct LeaseExtensions {
    lease: Duration,
    /// When the lease expires.
    valid_until: Instant,
    /// When to send the next request.
    next: Instant,
}

impl LeaseExtensions {
    /// The lease began at some point between the request and its response. If the request was
    /// retried, most of the lease may have elapsed, so the first extension is timed from the
    /// request.
    fn new(lease: Duration, requested_at: Instant, received_at: Instant) -> Self {
        Self { lease, valid_until: received_at + lease, next: requested_at + lease / 3 }
    }

    /// The interval between extension requests, which is also the timeout of each request.
    fn interval(&self) -> Duration {
        self.lease / 3
    }

    /// The rest of the lease remains for the command to end after SIGTERM.
    fn give_up_at(&self) -> Instant {
        self.valid_until - self.lease / 10
    }

    /// Returns the deadline for a request. The command must not outlive the lease.
    fn attempt_end(&self, started: Instant) -> Instant {
        self.give_up_at().min(started + self.interval())
    }

    fn record_success(&mut self, started: Instant) {
        *self = Self::new(self.lease, started, started);
    }

    fn record_failure(&mut self, now: Instant) {
        self.next = self.give_up_at().min(now + RETRY_PAUSE.min(self.interval()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_extended_in_time_or_ends() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let lease = Duration::from_secs(30);
        assert_eq!(LeaseExtensions::new(lease, start, at(25)).next, at(10), "at once after a long request");
        let mut extensions = LeaseExtensions::new(lease, start, start);
        assert_eq!((extensions.next, extensions.attempt_end(at(10))), (at(10), at(20)));
        extensions.record_success(at(10));
        assert_eq!((extensions.next, extensions.valid_until), (at(20), at(40)));
        // Failures are repeated soon, and end while the command still has time to stop.
        extensions.record_failure(at(30));
        assert_eq!((extensions.next, extensions.attempt_end(at(31))), (at(31), at(37)));
        extensions.record_failure(at(37));
        assert_eq!((extensions.next, extensions.valid_until), (at(37), at(40)));
    }
}
