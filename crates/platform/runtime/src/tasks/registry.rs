//! [`Tasks`]: starts all tasks of a process and stops them in order.

use std::{
    any::Any,
    collections::BTreeMap,
    future::Future,
    panic::AssertUnwindSafe,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures_util::{FutureExt as _, future::BoxFuture};
use tokio::time::Instant;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    CriticalTaskFailed, StopSignal, TaskHandle, TaskKind, TaskOutput,
    kind::{SHUTDOWN_STEPS, ShutdownStep},
    output::panic_message,
};
use crate::{
    running_clock::RunningClock,
    shutdown::{Shutdown, ShutdownReason},
};

/// How long shutdown waits for aborted tasks to end before continuing without them.
const ABORT_GRACE: Duration = Duration::from_millis(200);

/// All tasks of a process or of a test. Cheap to clone; clones share the same tasks.
#[derive(Debug, Clone)]
pub struct Tasks {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    shutdown: Shutdown,
    steps: [StepTasks; SHUTDOWN_STEPS.len()],
    next_id: AtomicU64,
    running_clock: OnceLock<RunningClock>,
}

/// The tasks that end in one step of the shutdown.
#[derive(Debug, Default)]
struct StepTasks {
    /// Signals the tasks to end.
    stop: CancellationToken,
    /// Aborts the tasks that have not ended in time. Each task's `abort` token is a child of this
    /// one.
    abort: CancellationToken,
    tracker: TaskTracker,
    /// Names of the running tasks by id, for log messages about tasks that do not end.
    running: Mutex<BTreeMap<u64, &'static str>>,
}

impl Default for Tasks {
    fn default() -> Self {
        Self::new()
    }
}

impl Tasks {
    pub fn new() -> Self {
        let inner = Inner {
            shutdown: Shutdown::new(),
            steps: Default::default(),
            next_id: AtomicU64::new(0),
            running_clock: OnceLock::new(),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Returns the handle that requests the shutdown of the process.
    pub fn shutdown(&self) -> &Shutdown {
        &self.inner.shutdown
    }

    /// Returns the clock for the sessions and leases of clients. The first call starts its task.
    pub fn running_clock(&self) -> RunningClock {
        let start = || {
            let clock = RunningClock::default();
            let ticking = clock.clone();
            self.spawn(TaskKind::Observer, "clock", |_stop| async move { ticking.run().await });
            clock
        };
        self.inner.running_clock.get_or_init(start).clone()
    }

    /// Returns the signal that ends the tasks of `kind`.
    pub fn stop_signal(&self, kind: TaskKind) -> StopSignal {
        // Polling a token takes its lock, so give each task its own to avoid contention.
        StopSignal::new(self.step(kind).stop.child_token())
    }

    /// Starts a task. `make` receives the signal that ends the task.
    ///
    /// The name appears in logs. Its parts are separated by dots, from general to specific, for
    /// example `raft.heartbeat`.
    pub fn spawn<M, F>(&self, kind: TaskKind, name: &'static str, make: M) -> TaskHandle
    where
        M: FnOnce(StopSignal) -> F,
        F: Future<Output: TaskOutput> + Send + 'static,
    {
        self.spawn_boxed(kind, name, make(self.stop_signal(kind)).map(TaskOutput::failure).boxed())
    }

    /// Starts a task that returns the error message if it fails. Boxed futures have one type, so
    /// tokio's task code is compiled once instead of once per task.
    fn spawn_boxed(
        &self,
        kind: TaskKind,
        name: &'static str,
        future: BoxFuture<'static, Option<String>>,
    ) -> TaskHandle {
        let (running, handle) = self.register(kind, name);
        let abort = handle.abort.clone();
        let work = async move {
            running.end(abort.run_until_cancelled(AssertUnwindSafe(future).catch_unwind()).await);
        };
        self.step(kind).tracker.spawn(work);
        handle
    }

    /// Starts blocking work on its own thread.
    ///
    /// The work must check its signal regularly, because a thread cannot be aborted. At the end of
    /// the grace period, the shutdown continues without it.
    pub fn spawn_blocking<M, O>(&self, kind: TaskKind, name: &'static str, work: M) -> TaskHandle
    where
        M: FnOnce(StopSignal) -> O + Send + 'static,
        O: TaskOutput,
    {
        self.spawn_boxed_blocking(kind, name, Box::new(|stop| work(stop).failure()))
    }

    fn spawn_boxed_blocking(
        &self,
        kind: TaskKind,
        name: &'static str,
        work: Box<dyn FnOnce(StopSignal) -> Option<String> + Send>,
    ) -> TaskHandle {
        let stop = self.stop_signal(kind);
        let (running, handle) = self.register(kind, name);
        self.step(kind).tracker.spawn_blocking(move || {
            running.end(Some(std::panic::catch_unwind(AssertUnwindSafe(|| work(stop)))));
        });
        handle
    }

    /// Waits until the shutdown is requested, then [drains](Self::drain) the tasks within `grace`.
    ///
    /// # Errors
    /// Returns an error if a critical task has failed. The process must then exit with a non-zero
    /// code.
    pub async fn supervise(&self, grace: Duration) -> Result<(), CriticalTaskFailed> {
        let reason = self.inner.shutdown.requested().await.clone();
        if reason.is_failure() {
            tracing::error!(event = "shutdown.begin", reason = %reason, "shutting down after a failure");
        } else {
            tracing::info!(event = "shutdown.begin", reason = %reason, "shutting down");
        }
        let started = Instant::now();
        let aborted = self.drain(grace).await;
        let duration_ms = crate::clock::as_ms(started.elapsed());
        tracing::info!(
            event = "shutdown.end",
            duration_ms,
            tasks_cut = aborted.len(),
            "all tasks have ended"
        );
        match reason {
            ShutdownReason::TaskFailed { task, detail } => Err(CriticalTaskFailed { task, detail }),
            ShutdownReason::Signal(_) | ShutdownReason::Requested(_) => Ok(()),
        }
    }

    /// Ends all tasks in the order of [`TaskKind`]. All steps together take at most `grace`.
    /// Returns the names of the tasks that had to be aborted, in the order in which they were
    /// started.
    pub async fn drain(&self, grace: Duration) -> Vec<&'static str> {
        let deadline = Instant::now() + grace;
        let mut aborted = Vec::new();
        for (tasks, (step, step_name)) in self.inner.steps.iter().zip(SHUTDOWN_STEPS) {
            tasks.stop.cancel();
            if matches!(step, ShutdownStep::Background | ShutdownStep::Observers) {
                tasks.abort.cancel();
            }
            tasks.tracker.close();
            if tokio::time::timeout_at(deadline, tasks.tracker.wait()).await.is_ok() {
                continue;
            }
            let names = tasks.names();
            tracing::warn!(
                event = "shutdown.cut", step = step_name, tasks = ?names,
                "aborting tasks that did not end within the grace period"
            );
            tasks.abort.cancel();
            // Tasks are dropped at their next `await`. Blocking threads continue.
            if tokio::time::timeout(ABORT_GRACE, tasks.tracker.wait()).await.is_err() {
                tracing::warn!(
                    event = "shutdown.left", tasks = ?tasks.names(),
                    "the shutdown continues although tasks are still running"
                );
            }
            aborted.extend(names);
        }
        aborted
    }

    /// Returns the names of all running tasks, ordered by shutdown step and then by start time.
    pub fn running(&self) -> Vec<&'static str> {
        self.inner.steps.iter().flat_map(StepTasks::names).collect()
    }

    fn step(&self, kind: TaskKind) -> &StepTasks {
        let [background, listeners, coordinators, replication, log_flush, raft, storage, observers] =
            &self.inner.steps;
        match kind.step() {
            ShutdownStep::Background => background,
            ShutdownStep::Listeners => listeners,
            ShutdownStep::Coordinators => coordinators,
            ShutdownStep::Replication => replication,
            ShutdownStep::LogFlush => log_flush,
            ShutdownStep::Raft => raft,
            ShutdownStep::Storage => storage,
            ShutdownStep::Observers => observers,
        }
    }

    fn register(&self, kind: TaskKind, name: &'static str) -> (RunningTask, TaskHandle) {
        let id = self.inner.next_id.fetch_add(1, Ordering::Relaxed);
        let step = self.step(kind);
        step.lock().insert(id, name);
        let handle = TaskHandle { abort: step.abort.child_token(), ended: CancellationToken::new() };
        let ended = handle.ended.clone();
        (RunningTask { tasks: self.clone(), kind, name, id, ended }, handle)
    }
}

impl StepTasks {
    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<u64, &'static str>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn names(&self) -> Vec<&'static str> {
        self.lock().values().copied().collect()
    }
}

/// A running task's registration. Dropping it deregisters the task, even if the runtime drops the
/// task before it completes.
#[derive(Debug)]
struct RunningTask {
    tasks: Tasks,
    kind: TaskKind,
    name: &'static str,
    id: u64,
    ended: CancellationToken,
}

type Panic = Box<dyn Any + Send>;

impl RunningTask {
    /// Handles the end of the task. `result` is `None` if it was aborted. Otherwise it contains the
    /// error message or the panic, if any.
    fn end(self, result: Option<Result<Option<String>, Panic>>) {
        // A task may also end because the tasks that used it have ended.
        let is_stopping =
            self.tasks.shutdown().is_requested() || self.tasks.step(self.kind).stop.is_cancelled();
        let detail = match result {
            None => return,
            Some(Ok(None)) if is_stopping || !self.kind.is_critical() => return,
            Some(Ok(None)) => "ended unexpectedly".to_owned(),
            Some(Ok(Some(failure))) => format!("failed: {failure}"),
            Some(Err(panic)) => format!("panicked: {}", panic_message(panic.as_ref())),
        };
        let task = self.name;
        if self.kind.is_critical() {
            tracing::error!(event = "task.failed", task, critical = true, "task `{task}` {detail}");
            self.tasks.shutdown().request(ShutdownReason::TaskFailed { task, detail });
        } else {
            tracing::warn!(event = "task.failed", task, critical = false, "task `{task}` {detail}");
        }
    }
}

impl Drop for RunningTask {
    fn drop(&mut self) {
        self.tasks.step(self.kind).lock().remove(&self.id);
        self.ended.cancel();
    }
}
