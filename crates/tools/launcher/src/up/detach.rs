//! `dmq up --detach`: the launcher starts the same command again, in a session of its own.
//!
//! Until the cluster is ready, this detached process writes to the launcher's terminal, so its
//! output and errors are those of a normal start. Its standard input is a socket to the launcher:
//!
//! | event | effect |
//! |---|---|
//! | the cluster is ready | the output moves to `logs/up.log`; one byte lets the launcher exit |
//! | the start fails | the launcher exits with the same code |
//! | the launcher exits early, as after Ctrl-C | the cluster stops |

use std::{
    env,
    ffi::OsString,
    io,
    os::{
        fd::{AsFd as _, OwnedFd},
        unix::{net::UnixStream, process::CommandExt as _},
    },
    path::Path,
};

use cli_support::exit::{Exit, Failure};
use local_cluster::{
    log_files::{LOGS_DIRECTORY, LogWriter, log_path},
    process::describe_exit,
};
use runtime::{ShutdownReason, TaskKind, Tasks, parent::PARENT_PID_VAR};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    process::Command,
    sync::oneshot,
};

/// Set in the environment of the detached process.
const DETACHED_VAR: &str = "DMQ_UP_DETACHED";

/// Replaces `--postgres`, whose password all users could read in the list of processes.
pub const POSTGRES_VAR: &str = "DMQ_POSTGRES";

/// The name of the detached process in the logs.
pub(super) const PROCESS_NAME: &str = "up";

/// Whether a launcher has started this process.
pub fn is_detached() -> bool {
    env::var_os(DETACHED_VAR).is_some()
}

/// Starts the detached process, and waits until its cluster is ready.
pub async fn launch() -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::failed(format!("cannot start in the background: {error}"));
    let (socket, input) = UnixStream::pair().map_err(failed)?;
    let mut child = Command::new(env::current_exe().map_err(failed)?)
        .args(env::args_os().skip(1))
        .env(DETACHED_VAR, "1")
        .env_remove(PARENT_PID_VAR)
        .stdin(OwnedFd::from(input))
        .spawn()
        .map_err(failed)?;
    if into_async(socket).map_err(failed)?.read_u8().await.is_ok() {
        return Ok(());
    }
    let status = child.wait().await.map_err(failed)?;
    let mut exits = [Exit::Failed, Exit::Usage, Exit::Refused, Exit::Unavailable].into_iter();
    Err(match exits.find(|exit| status.code() == Some(*exit as i32)) {
        // The process has printed the reason.
        Some(exit) => Failure::new(exit, ""),
        None => {
            Failure::failed(format!("the cluster stopped before it was ready ({})", describe_exit(status)))
        }
    })
}

/// If `--postgres` is an argument, replaces this process with one that has `url` in its
/// environment. A detached process inherits that.
pub fn hide_postgres_url(url: &str) -> io::Result<()> {
    let args = without_postgres(env::args_os().skip(1));
    if args.len() == env::args_os().skip(1).len() {
        return Ok(());
    }
    Err(std::process::Command::new(env::current_exe()?).args(args).env(POSTGRES_VAR, url).exec())
}

fn without_postgres(mut args: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut kept = Vec::new();
    while let Some(arg) = args.next() {
        if arg == "--postgres" {
            args.next();
        } else if !arg.as_encoded_bytes().starts_with(b"--postgres=") {
            kept.push(arg);
        }
    }
    kept
}

fn into_async(socket: UnixStream) -> io::Result<tokio::net::UnixStream> {
    socket.set_nonblocking(true)?;
    tokio::net::UnixStream::from_std(socket)
}

/// The process that waits for this one to become ready.
pub(super) struct Launcher(oneshot::Sender<()>);

impl Launcher {
    /// Leaves the launcher's session, so that the signals of its terminal do not reach this
    /// process. Requests the shutdown if the launcher exits before [`Launcher::release`].
    pub(super) fn watch(tasks: &Tasks) -> io::Result<Self> {
        nix::unistd::setsid()?;
        let mut socket = into_async(io::stdin().as_fd().try_clone_to_owned()?.into())?;
        let (ready, is_ready) = oneshot::channel();
        let shutdown = tasks.shutdown().clone();
        tasks.spawn(TaskKind::Background, "up.launcher", move |_stop| async move {
            let is_released = tokio::select! {
                _ = socket.read_u8() => false,
                sent = is_ready => sent.is_ok() && socket.write_u8(0).await.is_ok(),
            };
            if !is_released {
                shutdown.request(ShutdownReason::Requested("the start was canceled".to_owned()));
            }
        });
        Ok(Self(ready))
    }

    /// Moves the output of this process to its log, and lets the launcher exit.
    pub(super) fn release(self, directory: &Path) -> io::Result<()> {
        let log = LogWriter::open(&log_path(&directory.join(LOGS_DIRECTORY), PROCESS_NAME))?;
        nix::unistd::dup2_stdout(log.file())?;
        nix::unistd::dup2_stderr(log.file())?;
        // If the launcher has exited, the shutdown has been requested.
        let _ = self.0.send(());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_database_url_is_removed_from_the_arguments() {
        for line in ["up --postgres postgres://me:pw@db -d", "up -d --postgres=postgres://me:pw@db"] {
            assert_eq!(without_postgres(line.split(' ').map(OsString::from)), ["up", "-d"]);
        }
    }
}
