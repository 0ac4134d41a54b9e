//! A worker: takes jobs, finishes them, fails at random, and crashes with jobs.

use std::{sync::Arc, time::Duration};

use http_api::{
    ErrorCode,
    queues::{AckJobsRequest, FailJobsRequest, TakeRequest, TakenJob},
};
use metadata_client::api;
use runtime::clock::unix_ms;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use super::{
    history::{FAILING_PREFIX, JobAction, JobEvent},
    workload::WorkloadState,
};

/// Maximum number of jobs that a worker takes at a time.
const JOBS_MAX: usize = 10;

/// How long a worker waits for jobs.
const WAIT_MS: u64 = 500;

/// Duration of a lease. The jobs of a crashed worker become available again after this time.
const LEASE_MS: i64 = 2_000;

/// Maximum delay after a failure, in ms.
const RETRY_MS_MAX: u64 = 300;

/// Pause after a refused request for jobs.
const REFUSAL_PAUSE: Duration = Duration::from_millis(500);

/// Maximum time between an acknowledgement and the crash of its worker.
const CRASH_MS_MAX: u64 = 10;

/// How a worker handles the jobs of a lease.
enum Behavior {
    /// The worker finishes all jobs except those that always fail.
    Finish,
    /// The worker reports some jobs as failed, acknowledges some, and releases or keeps the rest.
    FinishSome,
    /// The worker crashes, and its jobs stay leased.
    Crash,
    CrashAfterAcknowledgement,
}

impl Behavior {
    fn choose(random: &mut fastrand::Rng) -> Self {
        match random.u8(0..20) {
            0 => Self::Crash,
            1 => Self::CrashAfterAcknowledgement,
            2..6 => Self::FinishSome,
            _ => Self::Finish,
        }
    }
}

/// A worker. After a crash, its replacement has a different name.
pub(super) struct Worker {
    state: Arc<WorkloadState>,
    number: usize,
    crashes: u32,
    random: fastrand::Rng,
}

/// The jobs of a lease, each with its current attempt.
struct Lease {
    id: Uuid,
    jobs: Vec<TakenJob>,
}

impl Worker {
    pub(super) fn new(state: Arc<WorkloadState>, number: usize) -> Self {
        Self { state, number, crashes: 0, random: fastrand::Rng::new() }
    }

    fn name(&self) -> String {
        format!("worker {}.{}", self.number, self.crashes)
    }

    /// Works until the workload ends.
    pub(super) async fn run(mut self) {
        while !self.state.has_ended() {
            let Some(lease) = self.take().await else { continue };
            let behavior =
                if self.state.is_draining() { Behavior::Finish } else { Behavior::choose(&mut self.random) };
            match behavior {
                Behavior::Finish => self.finish(lease).await,
                Behavior::FinishSome => self.finish_some(lease).await,
                Behavior::Crash => self.crashes += 1,
                Behavior::CrashAfterAcknowledgement => self.crash_after_acknowledgement(lease).await,
            }
        }
    }

    fn add(&self, id: &str, begun: Instant, action: JobAction) {
        let event = JobEvent { client: self.name(), action, begun, ended: Instant::now() };
        self.state.history().add(id, event);
    }

    /// Takes jobs. Returns `None` if none are available.
    async fn take(&mut self) -> Option<Lease> {
        let id = Uuid::new_v4();
        let begun = Instant::now();
        let max_jobs = self.random.usize(1..=JOBS_MAX);
        let request = TakeRequest { max_jobs, max_wait_ms: WAIT_MS, lease_ms: LEASE_MS, lease: Some(id) };
        let jobs = match self.state.rest.call(api::queues::take(&self.state.target, &request)).await {
            Ok(taken) => taken.jobs,
            Err(error) => {
                self.state.report(&self.name(), &error);
                sleep(REFUSAL_PAUSE).await;
                return None;
            }
        };
        let at_ms = unix_ms();
        for job in &jobs {
            self.add(&job.id, begun, JobAction::Take { attempt: job.attempt, at_ms });
        }
        (!jobs.is_empty()).then_some(Lease { id, jobs })
    }

    async fn finish(&mut self, mut lease: Lease) {
        let failing = lease.jobs.extract_if(.., |job| job.id.starts_with(FAILING_PREFIX)).collect();
        self.fail(Lease { id: lease.id, jobs: failing }).await;
        self.acknowledge(&lease, false).await;
    }

    async fn finish_some(&mut self, mut lease: Lease) {
        let random = &mut self.random;
        let is_failure = |job: &mut TakenJob| job.id.starts_with(FAILING_PREFIX) || random.bool();
        let failing = lease.jobs.extract_if(.., is_failure).collect();
        self.fail(Lease { id: lease.id, jobs: failing }).await;
        // Jobs dropped here are not acknowledged: they stay leased until the lease expires, or are
        // released.
        lease.jobs.truncate(self.random.usize(0..=lease.jobs.len()));
        let release = self.random.bool();
        self.acknowledge(&lease, release).await;
    }

    async fn crash_after_acknowledgement(&mut self, mut lease: Lease) {
        lease.jobs.retain(|job| !job.id.starts_with(FAILING_PREFIX));
        let begun = Instant::now();
        let request = acknowledgement(&lease, false);
        let life = Duration::from_millis(self.random.u64(0..=CRASH_MS_MAX));
        let _ = timeout(life, self.state.rest.call(api::queues::ack(&self.state.target, &request))).await;
        for job in &lease.jobs {
            self.add(&job.id, begun, JobAction::AcknowledgeWithoutResponse);
        }
        self.crashes += 1;
    }

    /// Reports that these jobs have failed.
    async fn fail(&mut self, lease: Lease) {
        if lease.jobs.is_empty() {
            return;
        }
        let retry_ms = self.random.u64(0..=RETRY_MS_MAX);
        let request = FailJobsRequest {
            lease: lease.id,
            jobs: Some(lease.jobs.iter().map(|job| job.id.clone()).collect()),
            error: "the drill lets this attempt fail".to_owned(),
            retry_in_ms: i64::try_from(retry_ms).ok(),
            dead: false,
        };
        let begun = Instant::now();
        let due_ms = unix_ms() + retry_ms;
        match self.state.rest.call(api::queues::fail(&self.state.target, &request)).await {
            // The response omits jobs that the worker no longer holds.
            Ok(failed) => {
                for job in lease.jobs.iter().filter(|job| failed.iter().any(|it| it.id == job.id)) {
                    self.add(&job.id, begun, JobAction::Fail { attempt: job.attempt, due_ms });
                }
            }
            Err(error) => self.state.report(&self.name(), &error),
        }
    }

    async fn acknowledge(&mut self, lease: &Lease, release: bool) {
        if lease.jobs.is_empty() && !release {
            return;
        }
        let begun = Instant::now();
        let request = acknowledgement(lease, release);
        let result = self.state.rest.call(api::queues::ack(&self.state.target, &request)).await;
        for job in &lease.jobs {
            let action = match &result {
                Ok(response) if response.lost.contains(&job.id) => JobAction::AcknowledgeTooLate,
                Ok(_) => JobAction::Acknowledge { attempt: job.attempt },
                Err(error) if error.is(ErrorCode::LeaseExpired) => JobAction::AcknowledgeTooLate,
                // Other errors do not prove that an earlier attempt had no effect. For example, a
                // broker with old metadata reports that the queue does not exist.
                Err(_) => JobAction::AcknowledgeWithoutResponse,
            };
            self.add(&job.id, begun, action);
        }
        if let Err(error) = result
            && !error.is(ErrorCode::LeaseExpired)
        {
            self.state.report(&self.name(), &error);
        }
    }
}

fn acknowledgement(lease: &Lease, release: bool) -> AckJobsRequest {
    let jobs = lease.jobs.iter().map(|job| job.id.clone()).collect();
    AckJobsRequest { lease: lease.id, jobs: Some(jobs), release, lease_ms: None }
}
