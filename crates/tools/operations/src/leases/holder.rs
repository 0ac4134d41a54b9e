//! Starts a supervisor and sends it the state of the lease.

use std::{
    ffi::OsString,
    fs::File,
    io::{self, PipeReader, PipeWriter, Write as _},
    os::{fd::AsRawFd as _, unix::process::ExitStatusExt as _},
    pin::pin,
    process::ExitStatus,
    time::Duration,
};

use cli_support::exit::Failure;
use nix::{
    fcntl::{FcntlArg, FdFlag, OFlag, fcntl},
    sys::signal::{Signal, killpg},
    unistd::{Pid, getpgrp},
};
use runtime::{Shutdown, ShutdownReason};
use tokio::{
    process::{Child, ChildStderr, ChildStdin, Command},
    sync::watch,
    time::{Instant, sleep},
};

use super::messages::{ExitReport, Instruction, PROGRAM_NAME, SupervisorOptions};

/// The time between SIGTERM and SIGKILL if another client has ended the lease. It is short because
/// the next holder may already be running.
pub(super) const REVOCATION_GRACE: Duration = Duration::from_secs(1);

/// The time between Ctrl-C and SIGTERM. The terminal also sends Ctrl-C to the command, and another
/// signal would interrupt its cleanup.
const INTERRUPT_GRACE: Duration = Duration::from_secs(5);

/// The reason why no process of a command is left.
pub(super) enum CommandEnd {
    Exited(ExitStatus),
    LeaseLost,
}

/// A running command. Dropping it kills all of its processes.
pub(super) struct SupervisedCommand {
    supervisor: Child,
    instructions: PipeWriter,
    report: PipeReader,
    valid_until: watch::Receiver<Instant>,
}

impl SupervisedCommand {
    /// Starts a command, which is killed when the latest value of `valid_until` has passed.
    /// `configure` sets its environment and its standard streams.
    ///
    /// # Errors
    /// Returns an error if the supervisor cannot be started.
    pub(super) fn start(
        command: &[OsString],
        valid_until: watch::Receiver<Instant>,
        configure: impl FnOnce(&mut Command) -> &mut Command,
    ) -> io::Result<Self> {
        let (instruction_reader, instructions) = io::pipe()?;
        let (report, report_writer) = io::pipe()?;
        fcntl(&instruction_reader, FcntlArg::F_SETFD(FdFlag::empty()))?;
        fcntl(&report_writer, FcntlArg::F_SETFD(FdFlag::empty()))?;
        // A paused supervisor must not block the renewals.
        fcntl(&instructions, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        let options = SupervisorOptions {
            instructions: instruction_reader.as_raw_fd(),
            report: report_writer.as_raw_fd(),
            // Only the foreground process group can read from a terminal.
            process_group: has_terminal().then(|| getpgrp().as_raw()),
            kill_after: *valid_until.borrow() - Instant::now(),
        };
        // This path also works after an upgrade has replaced the program's file.
        let mut supervisor = Command::new("/proc/self/exe");
        supervisor.arg0(PROGRAM_NAME).arg(serde_json::to_string(&options)?).args(command);
        // A signal to the holder's process group must not end the supervisor.
        let supervisor = configure(&mut supervisor).process_group(0).spawn().map_err(|error| {
            io::Error::new(error.kind(), format!("cannot start the supervisor of the command: {error}"))
        })?;
        Ok(Self { supervisor, instructions, report, valid_until })
    }

    /// Returns the streams that were configured as pipes.
    pub(super) fn take_streams(&mut self) -> (Option<ChildStdin>, Option<ChildStderr>) {
        (self.supervisor.stdin.take(), self.supervisor.stderr.take())
    }

    /// Waits until all processes of the command have ended.
    ///
    /// `keep_lease` renews the lease. If that fails, it returns the time at which the command must
    /// have ended. The command then gets SIGTERM, as it does when `shutdown` is requested.
    ///
    /// # Errors
    /// Returns an error if the program cannot be run, or if the supervisor was killed.
    pub(super) async fn wait(
        mut self,
        keep_lease: impl Future<Output = Instant>,
        shutdown: &Shutdown,
    ) -> Result<CommandEnd, Failure> {
        let group = self.supervisor.id().and_then(|id| i32::try_from(id).ok()).map(Pid::from_raw);
        let mut keep_lease = pin!(keep_lease);
        let mut shutdown = pin!(async {
            if *shutdown.requested().await == ShutdownReason::Signal("SIGINT") && has_terminal() {
                sleep(INTERRUPT_GRACE).await;
            }
        });
        let mut is_lost = false;
        let mut is_stopping = false;
        let status = loop {
            tokio::select! {
                biased;
                status = self.supervisor.wait() => break status?,
                Ok(()) = self.valid_until.changed(), if !is_lost => {
                    self.send(&Instruction::KillAfter(*self.valid_until.borrow() - Instant::now()));
                }
                deadline = &mut keep_lease, if !is_lost => {
                    is_lost = true;
                    self.send(&Instruction::Terminate);
                    let deadline = deadline.min(*self.valid_until.borrow());
                    self.send(&Instruction::KillAfter(deadline - Instant::now()));
                }
                () = &mut shutdown, if !is_stopping => {
                    is_stopping = true;
                    self.send(&Instruction::Terminate);
                }
            }
        };
        match serde_json::from_reader(&self.report) {
            Ok(ExitReport::Exited(status)) if !is_lost => {
                Ok(CommandEnd::Exited(ExitStatus::from_raw(status)))
            }
            Ok(ExitReport::Exited(_) | ExitReport::Expired) => Ok(CommandEnd::LeaseLost),
            Ok(ExitReport::NotStarted(reason)) => Err(Failure::usage(reason)),
            Err(_) => {
                // The id of a process group is not reused while the group has members.
                let _ = group.map(|group| killpg(group, Signal::SIGKILL));
                let advice = "check whether processes of the command are still running";
                Err(Failure::failed(format!("the supervisor of the command has ended ({status}); {advice}")))
            }
        }
    }

    /// A write fails if the supervisor has ended, which [`wait`](Self::wait) notices.
    fn send(&self, instruction: &Instruction) {
        let line = serde_json::to_string(instruction).unwrap_or_default() + "\n";
        let _ = (&self.instructions).write_all(line.as_bytes());
    }
}

/// A command can ask for a password on the terminal even if its standard input is a pipe.
fn has_terminal() -> bool {
    File::open("/dev/tty").is_ok()
}

/// Refuses to supervise commands on systems without subreapers and `/proc`, where a process could
/// outlive the lease. Call it before taking a lease.
pub(super) fn require_support() -> Result<(), Failure> {
    if cfg!(target_os = "linux") {
        return Ok(());
    }
    Err(Failure::usage(
        "this command needs Linux to stop all processes when the lease ends; run it in a container",
    ))
}
