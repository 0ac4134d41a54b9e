//! Process shutdown: how it is requested, and why.

use std::{
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use crate::tasks::{TaskKind, Tasks};

/// The reason why a process stops.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShutdownReason {
    /// The process received a signal.
    Signal(&'static str),
    /// A critical task failed, panicked or ended unexpectedly.
    TaskFailed {
        task: &'static str,
        /// A description of the failure.
        detail: String,
    },
    /// The process has decided to stop for a reason other than a failure.
    Requested(String),
}

impl ShutdownReason {
    /// Whether the process must end with a non-zero exit code.
    pub fn is_failure(&self) -> bool {
        matches!(self, Self::TaskFailed { .. })
    }
}

impl fmt::Display for ShutdownReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Signal(name) => f.write_str(name),
            Self::TaskFailed { task, detail } => write!(f, "task `{task}` {detail}"),
            Self::Requested(reason) => f.write_str(reason),
        }
    }
}

/// Requests the shutdown of a process. Cheap to clone; clones share the same request.
#[derive(Debug, Clone, Default)]
pub struct Shutdown {
    token: CancellationToken,
    /// Set before `token` is canceled. Later reasons are ignored.
    reason: Arc<OnceLock<ShutdownReason>>,
    /// Whether [`Shutdown::delay`] is waiting.
    is_delayed: Arc<AtomicBool>,
    /// Canceled when the shutdown must not be delayed any longer.
    urgent: CancellationToken,
}

impl Shutdown {
    /// Creates a handle on which no shutdown has been requested yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Requests the shutdown. Returns false if it had already been requested; the first reason is
    /// kept.
    pub fn request(&self, reason: ShutdownReason) -> bool {
        if reason.is_failure() {
            self.urgent.cancel();
        }
        let is_first = self.reason.set(reason).is_ok();
        self.token.cancel();
        is_first
    }

    pub fn is_requested(&self) -> bool {
        self.token.is_cancelled()
    }

    /// Returns the reason if the shutdown has been requested.
    pub fn reason(&self) -> Option<&ShutdownReason> {
        self.reason.get()
    }

    /// Waits until the shutdown is requested. Returns the reason.
    pub async fn requested(&self) -> &ShutdownReason {
        self.token.cancelled().await;
        self.reason.get().expect("`request` sets the reason before it cancels the token")
    }

    /// Delays a requested shutdown until `wait` ends. A further signal or the failure of a critical
    /// task ends the delay early.
    pub async fn delay(&self, wait: impl Future<Output = ()>) {
        self.is_delayed.store(true, Ordering::Relaxed);
        self.urgent.run_until_cancelled(wait).await;
        self.is_delayed.store(false, Ordering::Relaxed);
    }

    /// Ends a [delay](Self::delay). Returns false if there is none.
    fn end_delay(&self) -> bool {
        // Read the flag first: the canceled delay clears it on another thread.
        let was_delayed = self.is_delayed.swap(false, Ordering::Relaxed);
        self.urgent.cancel();
        was_delayed
    }
}

/// The signals that request a graceful shutdown.
const SIGNALS: [(&str, SignalKind, i32); 2] =
    [("SIGINT", SignalKind::interrupt(), 2), ("SIGTERM", SignalKind::terminate(), 15)];

/// Signals that arrive within this time of the last one are treated as duplicates. A shell, a
/// supervisor and `timeout` may each forward a signal that the user sent only once.
const DUPLICATE_SIGNAL_WINDOW: Duration = Duration::from_millis(250);

/// Handles SIGINT and SIGTERM. Call this once per process.
///
/// The first signal requests the shutdown of `tasks`. The second one ends the process immediately,
/// with exit code 128 + signal number, as shells report it. During a [`Shutdown::delay`], a signal
/// only ends the delay.
///
/// # Errors
/// Returns an error if the signal handlers cannot be installed.
pub fn watch_signals(tasks: &Tasks) -> std::io::Result<()> {
    let [(_, interrupt, _), (_, terminate, _)] = SIGNALS;
    let mut signals = Signals { interrupt: signal(interrupt)?, terminate: signal(terminate)? };
    let shutdown = tasks.shutdown().clone();
    tasks.spawn(TaskKind::Observer, "signals", move |_stop| async move {
        let (name, _) = signals.next().await;
        shutdown.request(ShutdownReason::Signal(name));
        let mut last_signal_at = Instant::now();
        loop {
            let (name, number) = signals.next().await;
            if last_signal_at.elapsed() < DUPLICATE_SIGNAL_WINDOW {
                continue;
            }
            if !shutdown.end_delay() {
                return exit_now(name, number);
            }
            last_signal_at = Instant::now();
        }
    });
    Ok(())
}

fn exit_now(signal: &'static str, number: i32) {
    tracing::warn!(event = "shutdown.forced", signal, "received another signal; exiting immediately");
    crate::telemetry::finish();
    std::process::exit(128 + number);
}

struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// Waits for a signal. Returns its name and number.
    async fn next(&mut self) -> (&'static str, i32) {
        let [(interrupt, _, interrupt_number), (terminate, _, terminate_number)] = SIGNALS;
        tokio::select! {
            _ = self.interrupt.recv() => (interrupt, interrupt_number),
            _ = self.terminate.recv() => (terminate, terminate_number),
        }
    }
}
