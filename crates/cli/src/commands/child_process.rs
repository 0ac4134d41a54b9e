//! Commands that run as child processes.

use std::{io, process::Stdio};

use nix::{
    sys::signal::{Signal, kill, killpg},
    unistd::{Pid, getpgid},
};
use tokio::process::{Child, Command};

/// Sends SIGTERM. Does nothing if the process has ended.
pub(super) fn terminate(child: &Child) {
    send_signal(child, Signal::SIGTERM);
}

/// Sends a signal to a process, or to its process group if it is the group leader.
pub(super) fn send_signal(child: &Child, signal: Signal) {
    if let Some(pid) = child.id().and_then(|pid| i32::try_from(pid).ok()).map(Pid::from_raw) {
        // Until `wait` returns, the process id cannot be reused by another process.
        let _ = if getpgid(Some(pid)) == Ok(pid) { killpg(pid, signal) } else { kill(pid, signal) };
    }
}

/// A process that kills a child if this process dies, even of SIGKILL. Dropping it leaves the child
/// running.
///
/// It waits for the end of a pipe that only this process has open. `PR_SET_PDEATHSIG` would not
/// reach the processes that a script starts.
pub(super) struct Watchdog {
    _shell: Child,
    /// Declared last, so that the shell is killed before the pipe closes.
    _pipe: io::PipeWriter,
}

impl Watchdog {
    /// Watches a child, and its process group if it leads one.
    pub(super) fn start(child: &Child, leads_group: bool) -> io::Result<Self> {
        let pid = child.id().ok_or_else(|| io::Error::other("the command has ended"))?;
        let target = if leads_group { format!("-{pid}") } else { pid.to_string() };
        let (reader, writer) = io::pipe()?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", r#"read -r line; kill -s KILL -- "$1""#, "dmq-watchdog", target.as_str()]);
        shell.stdin(reader).stdout(Stdio::null()).stderr(Stdio::null());
        // Signals to the group of this process must not end the shell.
        shell.process_group(0).kill_on_drop(true);
        Ok(Self { _shell: shell.spawn()?, _pipe: writer })
    }
}
