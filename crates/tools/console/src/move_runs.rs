//! The drain or rebalance that the console carries out in the background.

use std::{
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use common::BrokerId;
use http_api::{ErrorCode, Problem};
use kafka_client::Cluster;
use metadata_client::MetadataClient;
use replica_mover::{Goal, MoveError, MoveOptions, MoveProgress, MoveReport, ReplicaMover};
use runtime::{
    Shutdown, TaskKind, Tasks, clock,
    shutdown::ShutdownReason,
    tasks::{StopSignal, TaskHandle},
};
use serde::Serialize;
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};

use crate::user_clients::{ClusterUser, call_problem, kafka_problem};

/// The longest run. It holds the login of its owner, even after a logout.
const RUN_TIME_MAX: Duration = Duration::from_secs(24 * 3600);

/// How long a cancellation waits until the run has restored the throttle.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of notes of a run.
const NOTES_MAX: usize = 100;

/// The runs of this console. Only one runs at a time, and only the last one is kept.
#[derive(Debug)]
pub(crate) struct MoveRuns {
    tasks: Tasks,
    last: Mutex<Option<StartedRun>>,
    /// A plan holds all metadata in memory, so only one is built at a time.
    pub(crate) planning: Semaphore,
}

#[derive(Debug)]
struct StartedRun {
    info: SharedInfo,
    stop: Shutdown,
    task: Arc<TaskHandle>,
}

/// The state of a run.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RunInfo {
    /// The drained brokers. `None` for a rebalance.
    drain: Option<Vec<BrokerId>>,
    /// The user whose login the run uses.
    owner: Option<String>,
    /// In bytes per second; 0 means unlimited.
    throttle: u64,
    /// In Unix milliseconds.
    started_at: u64,
    ended_at: Option<u64>,
    progress: Option<MoveProgress>,
    notes: Vec<String>,
    /// The reason why the run was stopped before its end.
    stopped: Option<String>,
    /// The error that ended the run.
    problem: Option<Problem>,
}

#[derive(Debug, Clone)]
struct SharedInfo(Arc<Mutex<RunInfo>>);

impl SharedInfo {
    fn lock(&self) -> MutexGuard<'_, RunInfo> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, report: MoveReport) {
        let mut info = self.lock();
        match report {
            MoveReport::Progress(progress) => info.progress = Some(progress),
            MoveReport::Note(note) if info.notes.len() < NOTES_MAX && !info.notes.contains(&note) => {
                info.notes.push(note);
            }
            MoveReport::Note(_) => {}
        }
    }
}

impl MoveRuns {
    pub(crate) fn new(tasks: Tasks) -> Self {
        Self { tasks, last: Mutex::default(), planning: Semaphore::new(1) }
    }

    /// Returns the state of the current or last run.
    pub(crate) fn current(&self) -> Option<RunInfo> {
        self.last().as_ref().map(|run| run.info.lock().clone())
    }

    /// Starts a run with the login of `user`.
    pub(crate) fn start(
        &self,
        user: ClusterUser,
        cluster: Cluster,
        drain: Option<Vec<BrokerId>>,
        throttle: u64,
    ) -> Result<RunInfo, Problem> {
        let mut last = self.last();
        if last.as_ref().is_some_and(|run| run.info.lock().ended_at.is_none() && !run.task.is_ended()) {
            let detail = "this console is already moving replicas; wait for the end, or cancel the moves";
            return Err(Problem::new(ErrorCode::MovesRunning, detail));
        }
        let owner = user.name;
        let started_at = clock::unix_ms();
        tracing::info!(event = "console.moves_started", ?owner, ?drain, "moving replicas");
        let first = RunInfo { drain, owner, throttle, started_at, ..RunInfo::default() };
        let info = SharedInfo(Arc::new(Mutex::new(first.clone())));
        let stop = Shutdown::new();
        let options =
            MoveOptions { bytes_per_second: throttle, report_interval: REPORT_INTERVAL, stop: stop.clone() };
        let run = Run { client: user.metadata, cluster, options, info: info.clone() };
        // A background task would be aborted at a shutdown, before it restores the throttle.
        let task = self.tasks.spawn(TaskKind::Connection, "console.moves", |signal| run.supervise(signal));
        *last = Some(StartedRun { info, stop, task: Arc::new(task) });
        Ok(first)
    }

    /// Stops the current run, and waits until it has ended.
    pub(crate) async fn stop(&self, user: &ClusterUser) -> Result<(), Problem> {
        let running = self.last().as_ref().map(|run| (run.stop.clone(), Arc::clone(&run.task)));
        let Some((stop, task)) = running else { return Ok(()) };
        let reason = format!("{} canceled it", user.name.as_deref().unwrap_or("a user"));
        stop.request(ShutdownReason::Requested(reason));
        timeout(STOP_TIMEOUT, task.ended()).await.map_err(|_| {
            let detail =
                "the run starts no further moves, but is still waiting for the controller; retry later";
            Problem::new(ErrorCode::NotReady, detail)
        })
    }

    fn last(&self) -> MutexGuard<'_, Option<StartedRun>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The task of a run.
struct Run {
    client: MetadataClient,
    cluster: Cluster,
    options: MoveOptions,
    info: SharedInfo,
}

impl Run {
    /// Carries out the run. Interrupts it when the console stops or the time is up.
    async fn supervise(self, signal: StopSignal) {
        let mut work = Box::pin(self.move_replicas());
        let mut limit = pin!(async {
            tokio::select! {
                () = signal.requested() => "the console was stopped".to_owned(),
                () = sleep(RUN_TIME_MAX) => format!("it reached the limit of {} h", RUN_TIME_MAX.as_secs() / 3600),
            }
        });
        let result = tokio::select! {
            result = &mut work => result,
            reason = &mut limit => {
                self.options.stop.request(ShutdownReason::Requested(reason));
                work.await
            }
        };
        let error = result.as_ref().err().map(ToString::to_string);
        tracing::info!(event = "console.moves_ended", ?error, "stopped moving replicas");
        let mut info = self.info.lock();
        info.ended_at = Some(clock::unix_ms());
        match result {
            Ok(()) => {}
            Err(MoveError::Interrupted) => info.stopped = self.options.stop.reason().map(ToString::to_string),
            Err(error) => info.problem = Some(problem(error)),
        }
    }

    async fn move_replicas(&self) -> Result<(), MoveError> {
        let drain = self.info.lock().drain.clone();
        let connect = |_| self.cluster.clone();
        let report = |report| self.info.record(report);
        let mover = ReplicaMover { client: &self.client, connect: &connect, report: &report };
        let plan = mover.prepare(drain.as_deref().map_or(Goal::Rebalance, Goal::Drain)).await?;
        report(MoveReport::Progress(plan.initial_progress()));
        plan.remarks.iter().cloned().map(MoveReport::Note).for_each(report);
        mover.carry_out(&plan, &self.options).await?;
        if let Some(ids) = &drain {
            mover.check_drained(ids).await?;
        }
        Ok(())
    }
}

/// Converts the error of a plan or a run.
pub(crate) fn problem(error: MoveError) -> Problem {
    match error {
        MoveError::Call(error) => call_problem(error),
        MoveError::Cluster(error) => kafka_problem(&error),
        MoveError::UnknownBroker(_) => Problem::new(ErrorCode::UnknownBroker, error.to_string()),
        MoveError::Impossible { .. } => Problem::new(ErrorCode::InvalidRequest, error.to_string()),
        MoveError::Interrupted | MoveError::NotRestored(_) => {
            Problem::new(ErrorCode::NotReady, error.to_string())
        }
    }
}
