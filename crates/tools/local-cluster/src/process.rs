//! A process of a cluster.

use std::{
    ffi::OsString,
    fmt,
    fs::File,
    io::{self, BufRead as _, BufReader},
    os::unix::process::ExitStatusExt as _,
    path::PathBuf,
    process::{ExitStatus, Stdio},
    sync::{OnceLock, mpsc},
    time::Duration,
};

use common::{BrokerId, NodeId};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use runtime::parent::PARENT_PID_VAR;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::process::{Child, ChildStderr, Command};

use crate::log_files::{LINE_BYTES_MAX, LogWriter};

/// How long to wait for the last output of a process that has exited.
const OUTPUT_WAIT: Duration = Duration::from_secs(5);

/// These variables configure a single process. Child processes must not inherit them.
const ONE_PROCESS_VARS: [&str; 11] = [
    "DMQ_NODE_ID",
    "DMQ_BROKER_ID",
    "DMQ_SERVICES",
    "DMQ_HOST",
    "DMQ_PORT",
    "DMQ_KAFKA_PORT",
    "DMQ_ADVERTISED_KAFKA_PORT",
    "DMQ_LISTENERS",
    "DMQ_ADVERTISED_LISTENERS",
    "DMQ_DATABASE",
    "DMQ_DATA_DIR",
];

/// The role of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Role {
    Metadata,
    Broker,
}

impl fmt::Display for Role {
    /// The prefix of process names.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Metadata => "metadata",
            Self::Broker => "broker",
        })
    }
}

/// The name of a metadata node's process.
pub fn node_name(id: NodeId) -> String {
    format!("{}-{id}", Role::Metadata)
}

/// The name of a broker's process.
pub fn broker_name(id: BrokerId) -> String {
    format!("{}-{id}", Role::Broker)
}

/// A member of a cluster. Its process may be stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Its name, such as `metadata-1` or `broker-101`.
    pub name: String,
    pub role: Role,
    /// Its node or broker id.
    pub id: u64,
    /// Base URL of its REST API.
    pub url: String,
    pub log: PathBuf,
    /// Its process id; `None` if it is not running.
    pub pid: Option<u32>,
}

/// An error that occurred while starting, stopping or signaling a process.
#[derive(Debug, Error)]
pub enum ProcessError {
    #[error("cannot start {name}: {source}")]
    Start { name: String, source: io::Error },
    #[error("{name} is already running (pid {pid})")]
    Running { name: String, pid: u32 },
    #[error("{name} is not running")]
    NotRunning { name: String },
    #[error("cannot signal or wait for {name}: {source}")]
    System { name: String, source: io::Error },
    /// The process did not exit after SIGTERM.
    #[error("{name} is still running {seconds} s after SIGTERM; see {log}", seconds = .after.as_secs())]
    DoesNotStop {
        name: String,
        /// The time since SIGTERM.
        after: Duration,
        log: String,
    },
}

/// A line of a process's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutputLine {
    pub name: String,
    /// The line without its line feed.
    pub line: String,
}

/// A process that can be started repeatedly. It is killed when the current process exits for any
/// reason.
#[derive(Debug)]
pub struct Process {
    member: Member,
    program: PathBuf,
    args: Vec<OsString>,
    environment: Vec<(OsString, OsString)>,
    echo: Option<tokio::sync::mpsc::Sender<OutputLine>>,
    child: Option<Child>,
    /// Closed when all output of the last start is in the log.
    output_end: Option<tokio::sync::oneshot::Receiver<()>>,
}

impl Process {
    /// Creates a process without starting it.
    pub fn new(member: Member, program: PathBuf, args: Vec<OsString>) -> Self {
        Self { member, program, args, environment: Vec::new(), echo: None, child: None, output_end: None }
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn env(mut self, name: impl Into<OsString>, value: impl Into<OsString>) -> Self {
        self.environment.push((name.into(), value.into()));
        self
    }

    /// Also sends each line of its output to `echo`.
    #[must_use]
    pub fn echo(mut self, echo: tokio::sync::mpsc::Sender<OutputLine>) -> Self {
        self.echo = Some(echo);
        self
    }

    /// Adds an argument for the next start.
    pub fn add_arg(&mut self, arg: impl Into<OsString>) {
        self.args.push(arg.into());
    }

    /// Sets the program for the next start.
    pub fn set_program(&mut self, program: PathBuf) {
        self.program = program;
    }

    /// Sets an environment variable for the next start.
    pub fn set_variable(&mut self, name: impl Into<OsString>, value: impl Into<OsString>) {
        self.environment.push((name.into(), value.into()));
    }

    /// The member that this process runs, with the current process id.
    pub fn member(&self) -> Member {
        Member { pid: self.pid(), ..self.member.clone() }
    }

    pub fn name(&self) -> &str {
        &self.member.name
    }

    /// Its process id; `None` if it is not running. After an exit, the id remains until
    /// [`Process::wait_for_exit`] or [`Process::try_exit_status`] has returned the status.
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().and_then(Child::id)
    }

    /// Starts the process. Its output is appended to its log.
    ///
    /// # Errors
    /// Returns an error if it is already running, or the program or the log cannot be opened.
    pub async fn start(&mut self) -> Result<u32, ProcessError> {
        if let Some(pid) = self.pid() {
            return Err(ProcessError::Running { name: self.member.name.clone(), pid });
        }
        let log = LogWriter::open(&self.member.log).map_err(|source| self.start_error(source))?;
        let command = self.command(log.file()).map_err(|source| self.start_error(source))?;
        let mut child = spawn_on_lasting_thread(command).await.map_err(|source| self.start_error(source))?;
        if let (Some(echo), Some(output)) = (self.echo.clone(), child.stderr.take()) {
            let end = copy_output(output, log, self.member.name.clone(), echo);
            self.output_end = Some(end.map_err(|source| self.start_error(source))?);
        }
        let pid = child.id().unwrap_or_default();
        self.child = Some(child);
        Ok(pid)
    }

    fn command(&self, log: &File) -> io::Result<Command> {
        let stderr = if self.echo.is_some() { Stdio::piped() } else { Stdio::from(log.try_clone()?) };
        let mut command = Command::new(&self.program);
        for name in ONE_PROCESS_VARS {
            command.env_remove(name);
        }
        command
            .args(&self.args)
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .env(PARENT_PID_VAR, std::process::id().to_string())
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(stderr)
            // Ctrl-C in a terminal signals the foreground group. The parent decides how to stop its
            // children.
            .process_group(0)
            .kill_on_drop(true);
        Ok(command)
    }

    fn start_error(&self, source: io::Error) -> ProcessError {
        let source = io::Error::new(source.kind(), format!("{}: {source}", self.program.display()));
        ProcessError::Start { name: self.member.name.clone(), source }
    }

    /// Sends SIGKILL and waits until the process has ended.
    ///
    /// # Errors
    /// Returns an error if it is not running.
    pub async fn kill(&mut self) -> Result<ExitStatus, ProcessError> {
        self.signal(Signal::SIGKILL)?;
        self.wait_for_exit().await
    }

    /// Sends SIGTERM and waits until the process has ended.
    ///
    /// # Errors
    /// Returns an error if it is not running, or does not exit within `patience`. It then continues
    /// to run.
    pub async fn terminate(&mut self, patience: Duration) -> Result<ExitStatus, ProcessError> {
        self.signal(Signal::SIGTERM)?;
        match tokio::time::timeout(patience, self.wait_for_exit()).await {
            Ok(exited) => exited,
            Err(_) => Err(ProcessError::DoesNotStop {
                name: self.member.name.clone(),
                after: patience,
                log: self.member.log.display().to_string(),
            }),
        }
    }

    /// Sends SIGSTOP. The process keeps its sockets but does nothing.
    ///
    /// On Linux, this blocks until all its threads have stopped. They keep running until one of
    /// them handles the signal, which takes a while on a busy machine.
    ///
    /// # Errors
    /// Returns an error if it is not running.
    pub fn pause(&self) -> Result<(), ProcessError> {
        self.signal(Signal::SIGSTOP)?;
        #[cfg(target_os = "linux")]
        {
            use nix::sys::wait::{Id, WaitPidFlag, waitid};
            // `WNOWAIT` leaves an exit status for `wait_for_exit`.
            let events = WaitPidFlag::WSTOPPED | WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
            waitid(Id::Pid(self.running_pid()?), events).map_err(|errno| self.system_error(errno))?;
        }
        Ok(())
    }

    /// Sends SIGCONT.
    ///
    /// # Errors
    /// Returns an error if it is not running.
    pub fn resume(&self) -> Result<(), ProcessError> {
        self.signal(Signal::SIGCONT)
    }

    /// Sends a signal.
    ///
    /// # Errors
    /// Returns an error if it is not running.
    pub fn signal(&self, signal: Signal) -> Result<(), ProcessError> {
        kill(self.running_pid()?, signal).map_err(|errno| self.system_error(errno))
    }

    /// Until the exit status is read, the id cannot be reused by another process.
    fn running_pid(&self) -> Result<Pid, ProcessError> {
        let pid = self.pid().and_then(|pid| i32::try_from(pid).ok()).map(Pid::from_raw);
        pid.ok_or_else(|| ProcessError::NotRunning { name: self.member.name.clone() })
    }

    fn system_error(&self, errno: nix::Error) -> ProcessError {
        ProcessError::System { name: self.member.name.clone(), source: errno.into() }
    }

    /// Waits until the process has exited. Cancel-safe.
    ///
    /// # Errors
    /// Returns an error if it is not running.
    pub async fn wait_for_exit(&mut self) -> Result<ExitStatus, ProcessError> {
        let name = || self.member.name.clone();
        let Some(child) = self.child.as_mut() else { return Err(ProcessError::NotRunning { name: name() }) };
        let status = child.wait().await.map_err(|source| ProcessError::System { name: name(), source })?;
        self.child = None;
        Ok(status)
    }

    /// Returns the exit status if the process has exited since the last call. Does not wait.
    pub fn try_exit_status(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut()?.try_wait().ok()??;
        self.child = None;
        Some(status)
    }

    /// Waits until the log contains the last output of a process that has exited.
    pub(crate) async fn flush_log(&mut self) {
        if let Some(end) = self.output_end.take_if(|_| self.child.is_none()) {
            let _ = tokio::time::timeout(OUTPUT_WAIT, end).await;
        }
    }

    pub fn log_tail(&self, lines: usize) -> String {
        let text = std::fs::read(&self.member.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let all: Vec<&str> = text.lines().collect();
        all.get(all.len().saturating_sub(lines)..).unwrap_or_default().join("\n")
    }
}

/// Describes an exit status: `exit code 3`, `SIGKILL`.
pub fn describe_exit(status: ExitStatus) -> String {
    match (status.code(), status.signal().map(Signal::try_from)) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(Ok(signal))) => signal.to_string(),
        _ => status.to_string(),
    }
}

/// Copies the output of a process to its log and to `echo`. A separate thread does this, so that a
/// busy parent does not block the process. The returned channel closes at the end of the output.
fn copy_output(
    output: ChildStderr,
    mut log: LogWriter,
    name: String,
    echo: tokio::sync::mpsc::Sender<OutputLine>,
) -> io::Result<tokio::sync::oneshot::Receiver<()>> {
    let mut output = BufReader::new(File::from(output.into_owned_fd()?));
    let (copying, end) = tokio::sync::oneshot::channel();
    std::thread::Builder::new().name(format!("log-{name}")).spawn(move || {
        let _copying = copying;
        let mut line = Vec::new();
        loop {
            line.clear();
            let read = io::Read::take(&mut output, LINE_BYTES_MAX).read_until(b'\n', &mut line);
            if !matches!(read, Ok(1..)) {
                return;
            }
            // If the log cannot be written, for example because the disk is full, the process
            // continues to run.
            let _ = log.append(&line);
            let line = String::from_utf8_lossy(&line).trim_end().to_owned();
            // If the receiver was dropped, output is still written to the log.
            let _ = echo.blocking_send(OutputLine { name: name.clone(), line });
        }
    })?;
    Ok(end)
}

type SpawnJob = Box<dyn FnOnce() + Send>;

/// Starts a child from a thread that lives as long as this process.
///
/// The kernel kills a child when the thread that started it ends, and tokio's threads are
/// temporary.
pub(crate) async fn spawn_on_lasting_thread(mut command: Command) -> io::Result<Child> {
    static JOBS: OnceLock<mpsc::SyncSender<SpawnJob>> = OnceLock::new();
    let jobs = JOBS.get_or_init(|| {
        let (sender, receiver) = mpsc::sync_channel::<SpawnJob>(16);
        let thread = std::thread::Builder::new().name("spawner".to_owned());
        // If the thread cannot start, the channel is closed and each start fails with the error
        // below.
        let _ = thread.spawn(move || receiver.into_iter().for_each(|job| job()));
        sender
    });
    let (done, child) = tokio::sync::oneshot::channel();
    let handle = tokio::runtime::Handle::current();
    let job: SpawnJob = Box::new(move || {
        let _context = handle.enter();
        // If the caller has been canceled, dropping the child kills it.
        let _ = done.send(command.spawn());
    });
    let gone = || io::Error::other("the thread that starts processes has ended");
    jobs.send(job).map_err(|_| gone())?;
    child.await.map_err(|_| gone())?
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sleeper(directory: &std::path::Path) -> Process {
        let member = Member {
            name: "sleeper".into(),
            role: Role::Broker,
            id: 1,
            url: String::new(),
            log: directory.join("logs/sleeper.log"),
            pid: None,
        };
        Process::new(member, "sh".into(), vec!["-c".into(), "echo up; exec sleep 1000".into()])
    }

    #[tokio::test]
    async fn a_process_can_be_restarted_after_a_kill() {
        let directory = tempfile::tempdir().unwrap();
        let mut process = sleeper(directory.path());
        let first = process.start().await.unwrap();
        assert!(matches!(process.start().await, Err(ProcessError::Running { .. })));
        assert_eq!(describe_exit(process.kill().await.unwrap()), "SIGKILL");
        assert!(matches!(process.pause(), Err(ProcessError::NotRunning { .. })));
        let second = process.start().await.unwrap();
        assert_ne!(first, second);
        process.pause().unwrap();
        process.resume().unwrap();
        let status = process.terminate(Duration::from_secs(10)).await.unwrap();
        assert_eq!(describe_exit(status), "SIGTERM");
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_process_has_stopped_when_pause_returns() {
        let directory = tempfile::tempdir().unwrap();
        let mut process = sleeper(directory.path());
        let pid = process.start().await.unwrap();
        for _ in 0..200 {
            process.pause().unwrap();
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
            assert!(status.contains("T (stopped)"), "{status}");
            process.resume().unwrap();
        }
        process.kill().await.unwrap();
    }

    #[tokio::test]
    async fn the_error_names_a_missing_program() {
        let directory = tempfile::tempdir().unwrap();
        let mut process = sleeper(directory.path());
        process.program = "/no/such/program".into();
        let message = process.start().await.unwrap_err().to_string();
        assert!(message.contains("sleeper") && message.contains("/no/such/program"), "{message}");
    }
}
