//! Arguments of `dmq kv lock` and `dmq kv elect`.

use std::{ffi::OsString, os::unix::process::ExitStatusExt as _, process::ExitStatus, time::Duration};

use clap::Args;
use operations::leases::key_holder::{HolderOptions, run_as_leader, run_with_lock};

use super::value::parse_value;
use crate::{
    commands::shared::time::parse_timeout, connection::ConnectionArgs, exit::Failure, output::notify,
};

/// The arguments of `dmq kv lock`.
#[derive(Debug, Args)]
pub(crate) struct LockArgs {
    /// Key to use as the lock
    name: String,
    /// Session timeout; the lock is released if this process cannot renew its session in time
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse_timeout)]
    ttl: Duration,
    /// Maximum time to wait for the lock [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = parse_timeout)]
    wait: Option<Duration>,
    /// Exit with code 1 at once if another process holds the lock
    #[arg(long, short, aliases = ["nonblock", "nowait", "try"], conflicts_with = "wait")]
    no_wait: bool,
    /// Command to run while this process holds the lock
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// The arguments of `dmq kv elect`.
#[derive(Debug, Args)]
pub(crate) struct ElectArgs {
    /// Key to use for the election; its value is the leader's name
    name: String,
    /// Name of this candidate [default: host name and process id]
    #[arg(long = "as", value_name = "NAME")]
    candidate: Option<String>,
    /// Session timeout; leadership is lost if this process cannot renew its session in time
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse_timeout)]
    ttl: Duration,
    /// Command to run while this process is the leader
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl LockArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let value = parse_value(default_candidate())?;
        let options = HolderOptions { key: self.name, value, ttl: self.ttl, command: self.command };
        let wait = if self.no_wait { Some(Duration::ZERO) } else { self.wait };
        exit_like(run_with_lock(options, wait, connection, notify).await?)
    }
}

impl ElectArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let value = parse_value(self.candidate.unwrap_or_else(default_candidate))?;
        let options = HolderOptions { key: self.name, value, ttl: self.ttl, command: self.command };
        exit_like(run_as_leader(options, connection, notify).await?)
    }
}

/// Ends this process with the exit code of the command.
fn exit_like(status: ExitStatus) -> Result<(), Failure> {
    if status.success() {
        return Ok(());
    }
    // Shells also report termination by a signal as 128 plus the signal number.
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal)).unwrap_or(1);
    std::process::exit(code);
}

fn default_candidate() -> String {
    let host = nix::unistd::gethostname().unwrap_or_default();
    format!("{}:{}", host.to_string_lossy(), std::process::id())
}
