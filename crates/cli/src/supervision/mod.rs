//! Runs a user's command only while this process holds a lease: a job, a lock or a leadership.
//!
//! ```text
//! dmq (holder) --- instructions --> supervisor --> command --> its children
//!              <-- report ---------
//! ```
//!
//! The supervisor is a second instance of this program. It outlives a holder that is killed, and
//! enforces the end of the lease while the holder is paused. As a subreaper
//! (`PR_SET_CHILD_SUBREAPER`), it adopts orphans. So it also finds the processes that have left the
//! command's process group, as `timeout` and `setsid` do.

mod holder;
mod process_tree;
mod supervisor;

use std::time::Duration;

pub(crate) use holder::{CommandEnd, REVOCATION_GRACE, SupervisedCommand};
use serde::{Deserialize, Serialize};
pub(crate) use supervisor::{is_supervisor, supervise};

use crate::exit::Failure;

/// Refuses to supervise commands on systems without subreapers and `/proc`, where a process could
/// outlive the lease. Call it before taking a lease.
pub(crate) fn require_support() -> Result<(), Failure> {
    if cfg!(target_os = "linux") {
        return Ok(());
    }
    Err(Failure::usage(
        "this command needs Linux to stop all processes when the lease ends; run it in a container",
    ))
}

/// The program name of a supervisor. It lacks `dmq`, so that `pkill dmq` leaves it running.
const PROGRAM_NAME: &str = "lease-supervisor";

/// The first argument of a supervisor, as JSON. The command follows.
#[derive(Debug, Serialize, Deserialize)]
struct SupervisorOptions {
    /// The file descriptor of a pipe with one [`Instruction`] on each line. When the pipe ends, the
    /// holder has died.
    instructions: i32,
    /// The file descriptor of the pipe for the [`ExitReport`].
    report: i32,
    /// The process group that the command joins instead of the supervisor's.
    process_group: Option<i32>,
    /// The remaining time of the lease.
    kill_after: Duration,
}

#[derive(Debug, Serialize, Deserialize)]
enum Instruction {
    /// Send SIGTERM to all processes.
    Terminate,
    /// Send SIGKILL to all processes after this time. Replaces the previous deadline.
    KillAfter(Duration),
}

/// The result of a command. It is sent after all of its processes have ended.
#[derive(Debug, Serialize, Deserialize)]
enum ExitReport {
    /// The status of the first process, as `wait` returns it.
    Exited(i32),
    /// The first process was still running at the deadline.
    Expired,
    NotStarted(String),
}
