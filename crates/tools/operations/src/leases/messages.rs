//! The messages between a holder and its supervisor.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The program name of a supervisor. It lacks `dmq`, so that `pkill dmq` leaves it running.
pub(super) const PROGRAM_NAME: &str = "lease-supervisor";

/// The first argument of a supervisor, as JSON. The command follows.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SupervisorOptions {
    /// The file descriptor of a pipe with one [`Instruction`] on each line. When the pipe ends, the
    /// holder has died.
    pub(super) instructions: i32,
    /// The file descriptor of the pipe for the [`ExitReport`].
    pub(super) report: i32,
    /// The process group that the command joins instead of the supervisor's.
    pub(super) process_group: Option<i32>,
    /// The remaining time of the lease.
    pub(super) kill_after: Duration,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Instruction {
    /// Send SIGTERM to all processes.
    Terminate,
    /// Send SIGKILL to all processes after this time. Replaces the previous deadline.
    KillAfter(Duration),
}

/// The result of a command. It is sent after all of its processes have ended.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ExitReport {
    /// The status of the first process, as `wait` returns it.
    Exited(i32),
    /// The first process was still running at the deadline.
    Expired,
    NotStarted(String),
}
