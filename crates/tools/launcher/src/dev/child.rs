//! Runs the user's command with the addresses of the cluster in its environment.
//!
//! The command stays in the process group of `dmq`, so it can read the terminal, and Ctrl-Z
//! suspends both.

use std::{ffi::OsString, io, os::unix::process::ExitStatusExt as _, pin::pin, process::ExitStatus};

use cli_support::exit::Failure;
use nix::{
    sys::{
        resource::{Resource, getrlimit, rlim_t, setrlimit},
        signal::{Signal, kill},
    },
    unistd::{Pid, getpgid, getpgrp},
};
use operations::Notify;
use runtime::parent::PARENT_PID_VAR;
use tokio::process::{Child, Command};

use super::{cluster::Addresses, signals::Signals};

/// The variables from which frameworks and many applications read their Kafka brokers.
const BOOTSTRAP_VARIABLES: [&str; 3] =
    ["KAFKA_BOOTSTRAP_SERVERS", "KAFKA_BROKERS", "SPRING_KAFKA_BOOTSTRAP_SERVERS"];

/// The variables that belong to another cluster, or only to this process.
const REMOVED_VARIABLES: [&str; 5] =
    ["DMQ_SECURITY_DIRECTORY", "DMQ_USER", "DMQ_PASSWORD", "DMQ_PASSWORD_FILE", PARENT_PID_VAR];

/// The exit codes of a shell for a command that cannot be started.
const NOT_EXECUTABLE: u8 = 126;
const NOT_FOUND: u8 = 127;

/// The soft and the hard limit for open files.
#[derive(Debug, Clone, Copy)]
pub(super) struct OpenFileLimit(Option<(rlim_t, rlim_t)>);

impl OpenFileLimit {
    pub(super) fn current() -> Self {
        Self(getrlimit(Resource::RLIMIT_NOFILE).ok())
    }
}

/// The command after `--`.
pub(super) struct UserCommand {
    program: OsString,
    arguments: Vec<OsString>,
    limit: OpenFileLimit,
    notify: Notify,
}

impl UserCommand {
    /// Returns `None` if `words` is empty. The command gets `limit` instead of the higher limit
    /// of the servers.
    pub(super) fn new(words: Vec<OsString>, limit: OpenFileLimit, notify: Notify) -> Option<Self> {
        let mut words = words.into_iter();
        Some(Self { program: words.next()?, arguments: words.collect(), limit, notify })
    }

    /// Runs the command to its end, and returns its exit code as a shell does. Terminates it if
    /// `cluster_failure` completes.
    pub(super) async fn run(
        self,
        addresses: &Addresses,
        signals: &mut Signals,
        cluster_failure: impl Future<Output = Failure>,
    ) -> Result<u8, Failure> {
        let mut child = match self.spawn(addresses) {
            Ok(child) => child,
            Err(error) => return Ok(self.report(&error)),
        };
        let mut cluster_failure = pin!(cluster_failure);
        let mut failure = None;
        loop {
            tokio::select! {
                status = child.wait() => return failure.map_or(Ok(exit_code(status?)), Err),
                // Test runners skip their teardown after a second SIGINT.
                received = signals.next() => if !(received.is_from_keyboard && shares_process_group(&child)) {
                    send(&child, received.signal);
                },
                failed = &mut cluster_failure, if failure.is_none() => {
                    failure = Some(failed);
                    send(&child, Signal::SIGTERM);
                }
            }
        }
    }

    /// Call this on the main thread; see [`runtime::parent`].
    fn spawn(&self, addresses: &Addresses) -> io::Result<Child> {
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).envs(addresses.variables());
        command.envs(BOOTSTRAP_VARIABLES.map(|name| (name, &addresses.bootstrap)));
        // Otherwise, `dmq` would take the TLS settings from a services.json in the directory.
        command.env("DMQ_SERVICES", &addresses.services_file);
        for name in REMOVED_VARIABLES {
            command.env_remove(name);
        }
        let OpenFileLimit(limit) = self.limit;
        let prepare = move || {
            if let Some((soft, hard)) = limit {
                // This fails if the hard limit has been lowered. The command can run anyway.
                let _ = setrlimit(Resource::RLIMIT_NOFILE, soft, hard);
            }
            // The command cannot work without its cluster.
            #[cfg(target_os = "linux")]
            nix::sys::prctl::set_pdeathsig(Signal::SIGTERM)?;
            Ok(())
        };
        #[expect(unsafe_code, reason = "the closure only makes system calls, and does not allocate")]
        unsafe {
            command.pre_exec(prepare);
        }
        command.spawn()
    }

    fn report(&self, error: &io::Error) -> u8 {
        let program = self.program.to_string_lossy();
        let is_missing = error.kind() == io::ErrorKind::NotFound;
        if is_missing {
            (self.notify)(&format!("dmq: cannot run `{program}`: command not found"));
        } else {
            (self.notify)(&format!("dmq: cannot run `{program}`: {error}"));
        }
        if [".yaml", ".yml", ".json"].iter().any(|end| program.ends_with(end)) {
            (self.notify)(&format!("     for a cluster file, use `dmq dev --file {program}`"));
        }
        if is_missing { NOT_FOUND } else { NOT_EXECUTABLE }
    }
}

/// A child has an id only until it is reaped, so the signal cannot reach another process.
fn pid_of(child: &Child) -> Option<Pid> {
    child.id().and_then(|id| i32::try_from(id).ok()).map(Pid::from_raw)
}

fn send(child: &Child, signal: Signal) {
    if let Some(pid) = pid_of(child) {
        let _ = kill(pid, signal);
    }
}

/// Whether the child is still in the process group of `dmq`. Some programs leave it, as `timeout`
/// does.
fn shares_process_group(child: &Child) -> bool {
    pid_of(child).is_some_and(|pid| getpgid(Some(pid)) == Ok(getpgrp()))
}

fn exit_code(status: ExitStatus) -> u8 {
    match status.signal() {
        Some(signal) => exit_code_of_signal(signal),
        None => status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX),
    }
}

/// Returns the exit code that a shell reports for a process that this signal has ended.
pub(super) fn exit_code_of_signal(signal: i32) -> u8 {
    u8::try_from(128 + signal).unwrap_or(u8::MAX)
}
