//! `dmq down`: stops the cluster of a `dmq up` through its control socket. It sends no signal,
//! because a process id in a file may belong to another process by now.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use common::Endpoint;
use launcher::up::{
    data_removal::delete_data,
    up_cluster::{UpCluster, down_command, find_cluster_directory},
};
use local_cluster::{ControlClient, supervisor::relative};
use tokio::{net::TcpStream, time::timeout};

use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{notify, say},
};

/// How long to wait for a metadata node to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The cluster to stop.
#[derive(Debug, Args)]
pub(crate) struct DownCommand {
    /// The directory that was given to `dmq up` [default: the working directory]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Also delete all topics, metadata and logs of the cluster. This cannot be undone
    #[arg(long)]
    delete_data: bool,
}

impl DownCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let directory = if self.data_dir.is_none() && connection.has_cluster_option() {
            // Projects share the default ports, so another one may be running at these addresses.
            if self.delete_data {
                return Err(Failure::usage(
                    "--delete-data needs a directory, because another cluster can have the same addresses; \
                     use --data-dir instead of --context, --services or --metadata",
                ));
            }
            connection.nodes()?;
            match find_connected(connection) {
                Some(cluster) => cluster.control.directory().to_owned(),
                None => return report_unmanaged(connection).await,
            }
        } else {
            find_cluster_directory(self.data_dir.as_deref())?
        };
        let shown = relative(&directory);
        let by_hand = ControlClient::open(&directory).and_then(|control| control.members_started_by_hand());
        let was_running = ControlClient::shut_down(&directory).await.map_err(Failure::failed)?;
        let by_hand = by_hand.unwrap_or_default();
        for member in &by_hand {
            let pid = member.pid.unwrap_or_default();
            say!("warning: {} was not started by `dmq up`, and keeps running (pid {pid})", member.name);
        }
        match (was_running, directory.exists()) {
            (true, false) => say!("Stopped the cluster and removed its temporary data."),
            (true, true) if self.delete_data => say!("Stopped the cluster."),
            (true, true) => say!("Stopped the cluster. Its data is kept in {}.", shown.display()),
            (false, _) => report_stopped(&shown, connection),
        }
        if self.delete_data && directory.exists() {
            delete_data(&directory, notify)?;
        }
        Ok(())
    }
}

/// Handles a selected cluster that no `dmq up` runs. It is an error unless it has stopped.
async fn report_unmanaged(connection: &ConnectionArgs) -> Result<(), Failure> {
    for address in connection.nodes()?.iter().filter_map(|url| Endpoint::parse_url(url)) {
        let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect((address.host(), address.port())));
        if matches!(connected.await, Ok(Ok(_))) {
            return Err(Failure::failed(format!(
                "the cluster at {address} is not run by one of your `dmq up` processes on this \
                     machine; stop its brokers and then its metadata nodes with SIGTERM"
            )));
        }
    }
    say!("The cluster is not running.");
    Ok(())
}

fn report_stopped(directory: &Path, connection: &ConnectionArgs) {
    say!("No cluster is running in {}.", directory.display());
    if let Some(other) = find_connected(connection) {
        say!(
            "To stop the one that other commands connect to, use `{}`.",
            down_command(other.control.directory())
        );
    }
}

/// Finds the cluster that the options refer to, if `dmq up` runs it on this machine.
pub(crate) fn find_connected(connection: &ConnectionArgs) -> Option<UpCluster> {
    UpCluster::search(&connection.nodes().ok()?, connection.services.as_deref())
}
