//! The process between a holder and its command.

use std::{
    env, ffi::OsString, fs::File, io, os::unix::process::CommandExt as _, process::Command, time::Duration,
};

use cli_support::exit::Failure;
use nix::{
    errno::Errno,
    sys::{
        signal::Signal,
        wait::{WaitPidFlag, WaitStatus, waitpid},
    },
    unistd::{Pid, close},
};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    net::unix::pipe,
    signal::unix::{SignalKind, signal},
    time::{Instant, sleep_until},
};

use super::{
    messages::{ExitReport, Instruction, PROGRAM_NAME, SupervisorOptions},
    process_tree::signal_descendants,
};

/// The time after a command's exit at which its other processes get SIGTERM. A filter such as `tee`
/// can finish its output until then.
const TERMINATE_AFTER_EXIT: Duration = Duration::from_secs(1);

/// The time after a command's exit at which its other processes get SIGKILL.
const KILL_AFTER_EXIT: Duration = Duration::from_secs(10);

/// SIGKILL is repeated at this interval, because a process can fork just before it arrives.
const KILL_INTERVAL: Duration = Duration::from_millis(50);

/// Whether a holder has started this process.
pub fn is_supervisor() -> bool {
    env::args_os().next().is_some_and(|name| name == PROGRAM_NAME)
}

/// The `main` function of a supervisor.
pub fn supervise() -> Result<(), Failure> {
    let ended = runtime::executor::block_on(1, run()).flatten();
    ended.map_err(|error| Failure::failed(format!("cannot supervise the command: {error}")))
}

async fn run() -> io::Result<()> {
    let arguments: Vec<OsString> = env::args_os().collect();
    let [_, options, program, arguments @ ..] = arguments.as_slice() else {
        return Err(io::Error::other("the command is missing"));
    };
    let options: SupervisorOptions = serde_json::from_slice(options.as_encoded_bytes())?;
    // Unlike the inherited descriptors, the new ones are not passed on to the command.
    let path = |descriptor| format!("/proc/self/fd/{descriptor}");
    let instructions = pipe::OpenOptions::new().open_receiver(path(options.instructions))?;
    let report_pipe = File::options().write(true).open(path(options.report))?;
    close(options.instructions)?;
    close(options.report)?;
    #[cfg(target_os = "linux")]
    {
        nix::sys::prctl::set_name(&std::ffi::CString::new(PROGRAM_NAME)?)?;
        nix::sys::prctl::set_child_subreaper(true)?;
    }
    // systemd sends signals to all processes of a service, and a command can send them to its own
    // process group. The holder decides what follows.
    let ignored =
        [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP, Signal::SIGQUIT, Signal::SIGUSR1, Signal::SIGUSR2];
    let ignored = ignored.into_iter().map(|number| signal(SignalKind::from_raw(number as i32)));
    let _ignored = ignored.collect::<io::Result<Vec<_>>>()?;
    let exits = signal(SignalKind::child())?;

    let mut command = Command::new(program);
    if let Some(group) = options.process_group {
        command.process_group(group);
    }
    let report = match command.args(arguments).spawn() {
        Ok(child) => {
            let command = Pid::from_raw(child.id().cast_signed());
            let lease_end = Instant::now() + options.kill_after;
            Supervisor { command, lease_end, end: None, has_terminated: false }.run(instructions, exits).await
        }
        Err(error) => {
            ExitReport::NotStarted(format!("cannot run {:.1000}: {error}", program.to_string_lossy()))
        }
    };
    // The holder may have died.
    let _ = serde_json::to_writer(report_pipe, &report);
    Ok(())
}

struct Supervisor {
    /// The first process of the command.
    command: Pid,
    lease_end: Instant,
    /// The result of that process, and the time at which it ended.
    end: Option<(ExitReport, Instant)>,
    /// SIGTERM is sent once, because many programs skip their cleanup after a second one.
    has_terminated: bool,
}

impl Supervisor {
    async fn run(
        mut self,
        instructions: pipe::Receiver,
        mut exits: tokio::signal::unix::Signal,
    ) -> ExitReport {
        let mut instructions = BufReader::new(instructions).lines();
        let mut has_holder = true;
        while self.reap_children() {
            let next_signal = self.send_due_signals();
            tokio::select! {
                _ = exits.recv() => {}
                () = sleep_until(next_signal) => {}
                line = instructions.next_line(), if has_holder => {
                    match line.ok().flatten().and_then(|line| serde_json::from_str(&line).ok()) {
                        Some(Instruction::Terminate) => self.terminate(),
                        Some(Instruction::KillAfter(time)) => self.lease_end = Instant::now() + time,
                        None => {
                            has_holder = false;
                            self.lease_end = Instant::now();
                        }
                    }
                }
            }
        }
        // `waitpid` cannot decode the status of a process that a real-time signal has ended.
        self.end.map_or(ExitReport::Exited(Signal::SIGKILL as i32), |(report, _)| report)
    }

    /// Returns whether any process is left.
    fn reap_children(&mut self) -> bool {
        loop {
            let status = match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::StillAlive) => return true,
                Err(Errno::ECHILD) => return false,
                Ok(WaitStatus::Exited(pid, code)) if pid == self.command => code << 8,
                Ok(WaitStatus::Signaled(pid, signal, _)) if pid == self.command => signal as i32,
                Ok(_) | Err(_) => continue,
            };
            self.end.get_or_insert_with(|| (ExitReport::Exited(status), Instant::now()));
        }
    }

    /// Returns the time at which the next signal is due.
    fn send_due_signals(&mut self) -> Instant {
        let now = Instant::now();
        let ended_at = self.end.as_ref().map(|(_, ended_at)| *ended_at);
        let kill_at = ended_at.map_or(self.lease_end, |at| self.lease_end.min(at + KILL_AFTER_EXIT));
        if now >= kill_at {
            self.end.get_or_insert((ExitReport::Expired, now));
            signal_descendants(Signal::SIGKILL);
            return now + KILL_INTERVAL;
        }
        let Some(terminate_at) = ended_at.map(|at| at + TERMINATE_AFTER_EXIT) else { return kill_at };
        if now < terminate_at {
            return kill_at.min(terminate_at);
        }
        self.terminate();
        kill_at
    }

    fn terminate(&mut self) {
        if !self.has_terminated {
            self.has_terminated = true;
            signal_descendants(Signal::SIGTERM);
            // A paused process cannot handle the signal.
            signal_descendants(Signal::SIGCONT);
        }
    }
}
