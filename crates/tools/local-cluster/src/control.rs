//! Lets another process inject faults into the cluster of `dmq up`.
//!
//! `dmq up` writes a state file (`cluster.json`) with the process ids of all members, and serves a
//! Unix socket next to it. Any process can pause and resume members with signals. Only `dmq up` can
//! start them, because it is the parent. It also stops them on request, because it would otherwise
//! restart a process that ends unexpectedly.
//!
//! Each request and each response is a single line. The requests are `start metadata-1`,
//! `stop metadata-1 SIGKILL`, `add broker-104 8084 19095` (with the REST port and the Kafka port)
//! and `forget broker-104`. `down all` stops the cluster. The response is `ok 4711` with the
//! process id, or `error <reason>`.

use std::{
    fs::{File, TryLockError},
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use common::BrokerId;
use nix::{
    errno::Errno,
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{UnixListener, UnixStream},
};

use crate::{
    LocalCluster, Member,
    process::broker_name,
    process_search::{find_process, is_running},
    wait::{WaitError, wait_for},
};

/// Name of the state file in the cluster's directory.
pub const STATE_FILE: &str = "cluster.json";

/// Name of the socket in the cluster's directory.
const SOCKET: &str = "cluster.sock";

/// Name of the file that a running `dmq up` keeps locked.
const LOCK: &str = "cluster.lock";

/// Maximum length of a line.
const LINE_BYTES_MAX: u64 = 4096;

/// How long a process may take to exit.
const EXIT_DEADLINE: Duration = Duration::from_secs(30);

/// How long `dmq up` may take to respond.
const RESPONSE_DEADLINE: Duration = Duration::from_secs(30);

/// How long `dmq up` may take to stop. It first completes a start that is in progress.
const DOWN_DEADLINE: Duration = Duration::from_secs(300);

/// The state of a running cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterState {
    /// Process id of `dmq up`.
    pub pid: u32,
    /// The working directory of `dmq up`.
    #[serde(default)]
    pub working_directory: String,
    pub members: Vec<Member>,
}

/// An error that occurred while controlling a running cluster.
#[derive(Debug, Error)]
pub enum ControlError {
    /// The state file is missing, or no process serves the socket.
    #[error(
        "no running cluster found: {path}: {source}. Start one with `dmq up`, pass the same --data-dir, or use --ephemeral"
    )]
    NotRunning {
        /// The missing file or socket.
        path: String,
        source: io::Error,
    },
    /// An operation on the socket, the state file or a process failed.
    #[error("{path}: {source}")]
    Io {
        /// The path of the file, or the name of the process.
        path: String,
        source: io::Error,
    },
    /// `dmq up` refused the request.
    #[error("dmq up: {0}")]
    Refused(String),
    /// The cluster has no such process, or it is not running.
    #[error("the cluster has no running process `{0}`")]
    NoProcess(String),
    /// A process did not exit in time.
    #[error(transparent)]
    StillRunning(#[from] WaitError),
}

/// The socket and the state file of `dmq up`.
#[derive(Debug)]
pub struct ControlServer {
    listener: UnixListener,
    socket: PathBuf,
    state_file: PathBuf,
    /// The current client, and the part of its request that has arrived.
    incoming: Option<(UnixStream, Vec<u8>)>,
    /// The lock that prevents a second `dmq up` in this directory.
    _lock: File,
}

/// A request to start, stop or add a process. It requires a response.
#[derive(Debug)]
pub struct ControlRequest {
    pub name: String,
    /// The requested change.
    pub action: Action,
    stream: UnixStream,
}

/// The action requested for a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Start,
    /// Send SIGTERM or SIGKILL, and do not restart it.
    Stop(Signal),
    /// Add it to the cluster as a new broker, and start it.
    Add {
        /// The port of the REST API.
        port: u16,
        kafka_port: u16,
    },
    /// Do not start this removed broker with the next `dmq up`.
    Forget,
    /// Stop all processes and exit.
    Down,
}

impl ControlServer {
    /// Creates the socket in `directory`. Replaces one that a previous run left behind.
    ///
    /// # Errors
    /// Returns an error if another process serves this directory ([`io::ErrorKind::AddrInUse`]), or
    /// the socket cannot be created.
    pub fn bind(directory: &Path) -> io::Result<Self> {
        runtime::private_directory::create(directory)?;
        let lock = File::create(directory.join(LOCK))?;
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            let pid = ControlClient { directory: directory.to_owned() }.state().map(|state| state.pid);
            let who = pid.map_or_else(|_| String::new(), |pid| format!(" (pid {pid})"));
            let message = format!("another `dmq up`{who} runs the cluster in {}", directory.display());
            return Err(io::Error::new(io::ErrorKind::AddrInUse, message));
        }
        let socket = directory.join(SOCKET);
        match std::fs::remove_file(&socket) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let listener = UnixListener::bind(&socket).map_err(|error| match error.kind() {
            // Linux limits socket paths to 107 bytes.
            io::ErrorKind::InvalidInput => {
                io::Error::new(error.kind(), "the path is too long for a socket; use a shorter --data-dir")
            }
            _ => error,
        })?;
        let state_file = directory.join(STATE_FILE);
        Ok(Self { listener, socket, state_file, incoming: None, _lock: lock })
    }

    /// Writes the state file. Call this whenever a process starts or exits.
    ///
    /// # Errors
    /// Returns an error if it cannot be written.
    pub fn publish(&self, cluster: &LocalCluster) -> io::Result<()> {
        let working_directory = std::env::current_dir().unwrap_or_default().display().to_string();
        let state = ClusterState { pid: std::process::id(), working_directory, members: cluster.members() };
        let new = self.state_file.with_extension("json.new");
        std::fs::write(&new, serde_json::to_vec_pretty(&state)?)?;
        std::fs::rename(new, &self.state_file)
    }

    /// Waits for the next request. Ignores invalid ones. Cancel-safe.
    ///
    /// # Errors
    /// Returns an error if the socket fails.
    pub async fn next(&mut self) -> io::Result<ControlRequest> {
        loop {
            if self.incoming.is_none() {
                let (stream, _) = self.listener.accept().await?;
                self.incoming = Some((stream, Vec::new()));
            }
            let Some((stream, line)) = &mut self.incoming else { continue };
            let is_open = matches!(stream.read_buf(line).await, Ok(1..));
            if is_open && !line.contains(&b'\n') && (line.len() as u64) < LINE_BYTES_MAX {
                continue;
            }
            let Some((stream, line)) = self.incoming.take() else { continue };
            if let Some((action, name)) = parse_request(&String::from_utf8_lossy(&line)) {
                return Ok(ControlRequest { name, action, stream });
            }
        }
    }
}

fn parse_request(line: &str) -> Option<(Action, String)> {
    let mut words = line.split_whitespace();
    let action = words.next()?;
    let name = words.next()?;
    let options: Vec<&str> = words.collect();
    let action = match (action, options.as_slice()) {
        ("start", []) => Action::Start,
        ("forget", []) => Action::Forget,
        ("down", []) if name == "all" => Action::Down,
        ("stop", ["SIGTERM"]) => Action::Stop(Signal::SIGTERM),
        ("stop", ["SIGKILL"]) => Action::Stop(Signal::SIGKILL),
        ("add", [port, kafka_port]) => {
            Action::Add { port: port.parse().ok()?, kafka_port: kafka_port.parse().ok()? }
        }
        _ => return None,
    };
    Some((action, name.to_owned()))
}

impl ControlRequest {
    /// The id of the process that sent the request, if it is known.
    pub fn requester(&self) -> Option<u32> {
        u32::try_from(self.stream.peer_cred().ok()?.pid()?).ok()
    }

    /// Responds with the process id or the error. The client may have disconnected.
    pub async fn answer(mut self, result: Result<u32, String>) {
        let line = match result {
            Ok(pid) => format!("ok {pid}\n"),
            Err(why) => format!("error {}\n", why.replace('\n', " ")),
        };
        let _ = self.stream.write_all(line.as_bytes()).await;
    }
}

impl Drop for ControlServer {
    fn drop(&mut self) {
        // Ignore errors: the next run replaces any leftover files.
        let _ = std::fs::remove_file(&self.socket);
        let _ = std::fs::remove_file(&self.state_file);
    }
}

/// Controls the cluster of a `dmq up` in another process.
#[derive(Debug, Clone)]
pub struct ControlClient {
    directory: PathBuf,
}

impl ControlClient {
    /// Finds the cluster that runs in `directory`.
    ///
    /// # Errors
    /// Returns an error if none is running.
    pub fn open(directory: impl Into<PathBuf>) -> Result<Self, ControlError> {
        let controller = Self { directory: directory.into() };
        controller.state()?;
        // If `dmq up` was killed with SIGKILL, its state file remains and may list process ids that
        // have since been reused.
        let socket = controller.directory.join(SOCKET);
        std::os::unix::net::UnixStream::connect(&socket)
            .map_err(|source| ControlError::NotRunning { path: socket.display().to_string(), source })?;
        Ok(controller)
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Whether a `dmq up` runs the cluster in `directory`.
    pub fn is_running(directory: &Path) -> bool {
        std::os::unix::net::UnixStream::connect(directory.join(SOCKET)).is_ok()
    }

    /// The current state. Members that were started manually also have a process id.
    ///
    /// # Errors
    /// Returns an error if the cluster has stopped.
    pub fn state(&self) -> Result<ClusterState, ControlError> {
        let mut state = self.published_state()?;
        for member in state.members.iter_mut().filter(|member| member.pid.is_none()) {
            member.pid = find_process(member);
        }
        Ok(state)
    }

    /// The running members that were started manually.
    ///
    /// # Errors
    /// Returns an error if the cluster has stopped.
    pub fn members_started_by_hand(&self) -> Result<Vec<Member>, ControlError> {
        let others = self.published_state()?.members.into_iter().filter(|member| member.pid.is_none());
        let running = others.map(|member| Member { pid: find_process(&member), ..member });
        Ok(running.filter(|member| member.pid.is_some()).collect())
    }

    /// The state file. Only the children of `dmq up` have a process id there.
    fn published_state(&self) -> Result<ClusterState, ControlError> {
        let path = self.directory.join(STATE_FILE);
        let shown = path.display().to_string();
        let text = std::fs::read(&path)
            .map_err(|source| ControlError::NotRunning { path: shown.clone(), source })?;
        serde_json::from_slice(&text).map_err(|error| ControlError::Io { path: shown, source: error.into() })
    }

    /// Sends a signal to a process. Does not wait for its effect.
    ///
    /// # Errors
    /// Returns an error if the process is not running.
    pub fn signal(&self, name: &str, signal: Signal) -> Result<(), ControlError> {
        self.signal_process(name, signal).map(drop)
    }

    /// Sends a signal to a process. Returns the process id.
    fn signal_process(&self, name: &str, signal: Signal) -> Result<u32, ControlError> {
        let no_process = || ControlError::NoProcess(name.to_owned());
        let members = self.state()?.members;
        let member = members.into_iter().find(|member| member.name == name).ok_or_else(no_process)?;
        let pid = member.pid.ok_or_else(no_process)?;
        match kill(Pid::from_raw(i32::try_from(pid).map_err(|_| no_process())?), signal) {
            Ok(()) => Ok(pid),
            Err(Errno::ESRCH) => Err(no_process()),
            Err(errno) => Err(ControlError::Io { path: name.to_owned(), source: errno.into() }),
        }
    }

    /// Sends SIGKILL and waits until the process has ended. It stays stopped until
    /// [`ControlClient::start`] is called or this process ends.
    ///
    /// # Errors
    /// Returns an error if it is not running or does not exit in time.
    pub async fn kill(&self, name: &str) -> Result<(), ControlError> {
        self.stop(name, Signal::SIGKILL).await
    }

    /// Sends SIGTERM and waits like [`ControlClient::kill`].
    ///
    /// # Errors
    /// Returns an error if it is not running or does not exit in time.
    pub async fn terminate(&self, name: &str) -> Result<(), ControlError> {
        self.stop(name, Signal::SIGTERM).await
    }

    async fn stop(&self, name: &str, signal: Signal) -> Result<(), ControlError> {
        let stopped = match self.request(&format!("stop {name} {signal}")).await {
            // A process that was started manually is not a child of `dmq up`.
            Err(ControlError::Refused(_)) => self.signal_process(name, signal)?,
            stopped => stopped?,
        };
        let condition = format!("{name} exits");
        let gone = wait_for(&condition, EXIT_DEADLINE, async || {
            let members = self.state().map_err(|error| error.to_string())?.members;
            match members.iter().find(|member| member.name == name).and_then(|member| member.pid) {
                Some(pid) => Err(format!("it is still running as process {pid}")),
                // The process has closed its port, but may still be using its data directory.
                None if is_running(stopped) => Err(format!("process {stopped} has not exited")),
                None => Ok(()),
            }
        });
        Ok(gone.await?)
    }

    /// Starts a process that is not running. Returns its process id.
    ///
    /// # Errors
    /// Returns an error if `dmq up` does not respond or refuses.
    pub async fn start(&self, name: &str) -> Result<u32, ControlError> {
        self.request(&format!("start {name}")).await
    }

    /// Adds a broker with these ports and starts it. Returns its process id.
    ///
    /// # Errors
    /// Returns an error if `dmq up` does not respond or refuses.
    pub async fn add_broker(&self, id: BrokerId, port: u16, kafka_port: u16) -> Result<u32, ControlError> {
        self.request(&format!("add {} {port} {kafka_port}", broker_name(id))).await
    }

    /// Removes a broker from the configuration, so that the next `dmq up` does not start it.
    ///
    /// # Errors
    /// Returns an error if `dmq up` does not respond or refuses.
    pub async fn forget_broker(&self, id: BrokerId) -> Result<(), ControlError> {
        self.request(&format!("forget {}", broker_name(id))).await.map(drop)
    }

    /// Stops the cluster in `directory`, and waits until its `dmq up` has exited. Returns false if
    /// none is running.
    ///
    /// # Errors
    /// Returns an error if a process does not stop cleanly, or not in time.
    pub async fn shut_down(directory: &Path) -> Result<bool, ControlError> {
        use io::ErrorKind::{ConnectionRefused, InvalidInput, NotFound};
        let path = directory.join(SOCKET);
        let fail = |source| ControlError::Io { path: path.display().to_string(), source };
        let stream = match UnixStream::connect(&path).await {
            // A path that is too long for a socket is invalid input.
            Err(error) if matches!(error.kind(), NotFound | ConnectionRefused | InvalidInput) => {
                return Ok(false);
            }
            connected => connected.map_err(fail)?,
        };
        let pid = stream.peer_cred().ok().and_then(|peer| u32::try_from(peer.pid()?).ok());
        let response = tokio::time::timeout(DOWN_DEADLINE, exchange(stream, "down all")).await;
        let response = response.map_err(|elapsed| fail(elapsed.into()))?;
        // The id is 0 if the process is in another namespace.
        let exited = async || match pid.filter(|pid| *pid != 0 && is_running(*pid)) {
            Some(pid) => Err(format!("it is still running as process {pid}")),
            None if Self::is_running(directory) => Err("its socket is still open".to_owned()),
            None => Ok(()),
        };
        wait_for("`dmq up` exits", DOWN_DEADLINE, exited).await?;
        // A `dmq up` that was already stopping closes the connection without a response.
        match response.unwrap_or_default().strip_prefix("error ") {
            Some(reason) => Err(ControlError::Refused(reason.to_owned())),
            None => Ok(true),
        }
    }

    /// Sends a request to `dmq up`. Returns the process id in the response.
    async fn request(&self, request: &str) -> Result<u32, ControlError> {
        let response = tokio::time::timeout(RESPONSE_DEADLINE, self.exchange(request)).await;
        response.unwrap_or_else(|_| {
            let message = format!("`dmq up` did not respond within {} s", RESPONSE_DEADLINE.as_secs());
            let path = self.directory.join(SOCKET).display().to_string();
            Err(ControlError::Io { path, source: io::Error::new(io::ErrorKind::TimedOut, message) })
        })
    }

    async fn exchange(&self, request: &str) -> Result<u32, ControlError> {
        let path = self.directory.join(SOCKET);
        let fail = |source| ControlError::Io { path: path.display().to_string(), source };
        let stream = UnixStream::connect(&path).await.map_err(fail)?;
        let answer = exchange(stream, request).await.map_err(fail)?;
        match answer.strip_prefix("ok ").and_then(|pid| pid.parse().ok()) {
            Some(pid) => Ok(pid),
            None => Err(ControlError::Refused(answer.trim_start_matches("error ").to_owned())),
        }
    }
}

/// Sends a request, and returns the response without its line feed.
async fn exchange(mut stream: UnixStream, request: &str) -> io::Result<String> {
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    let mut response = String::new();
    stream.take(LINE_BYTES_MAX).read_to_string(&mut response).await?;
    Ok(response.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_signals_that_end_a_process_can_be_requested() {
        let name = || "broker-101".to_owned();
        assert_eq!(parse_request("start broker-101\n"), Some((Action::Start, name())));
        assert_eq!(parse_request("stop broker-101 SIGKILL"), Some((Action::Stop(Signal::SIGKILL), name())));
        let added = Action::Add { port: 8084, kafka_port: 19095 };
        assert_eq!(parse_request("add broker-101 8084 19095\n"), Some((added, name())));
        assert_eq!(parse_request("add broker-101 8084 70000"), None);
        assert_eq!(parse_request("forget broker-101\n"), Some((Action::Forget, name())));
        for invalid in ["", "start", "stop broker-101", "stop broker-101 SIGSTOP", "start a b", "halt a"] {
            assert_eq!(parse_request(invalid), None, "{invalid}");
        }
    }

    #[tokio::test]
    async fn files_of_a_killed_run_are_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let state = ClusterState { pid: 1, working_directory: String::new(), members: Vec::new() };
        std::fs::write(directory.path().join(STATE_FILE), serde_json::to_vec(&state).unwrap()).unwrap();
        // The file of a socket outlives its listener.
        drop(UnixListener::bind(directory.path().join(SOCKET)).unwrap());
        let error = ControlClient::open(directory.path()).unwrap_err();
        assert!(matches!(error, ControlError::NotRunning { .. }), "{error}");
        assert!(!ControlClient::is_running(directory.path()));
        assert!(!ControlClient::shut_down(directory.path()).await.unwrap());
        let _server = ControlServer::bind(directory.path()).unwrap();
        ControlClient::open(directory.path()).unwrap();
        assert!(ControlClient::is_running(directory.path()));
    }
}
