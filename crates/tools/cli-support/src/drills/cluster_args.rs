//! Arguments that select the cluster for a drill or a benchmark.

use std::path::{Path, PathBuf};

use clap::{
    Args,
    builder::{PossibleValuesParser, TypedValueParser},
};
use drill::{Drill, DrillCluster};
use local_cluster::{ClusterSpec, Database};
use settings::services_json::TimingProfile;

use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::say,
    security::use_local_cluster,
    services::{CLUSTER_DIRECTORY, find_up_cluster},
};

/// A temporary cluster, or the one that `dmq up` runs.
#[derive(Debug, Args)]
pub(super) struct ClusterArgs {
    #[command(flatten)]
    pub(super) temporary: TemporaryClusterArgs,
    /// The data directory of `dmq up`
    #[arg(long, value_name = "DIR", default_value = ".", conflicts_with = "ephemeral")]
    data_dir: PathBuf,
}

/// A temporary cluster.
#[derive(Debug, Args)]
pub struct TemporaryClusterArgs {
    /// Use a temporary cluster instead of the running one
    #[arg(long)]
    pub ephemeral: bool,
    /// Number of metadata nodes in the temporary cluster
    #[arg(long, default_value_t = 3, requires = "ephemeral", value_parser = clap::value_parser!(u64).range(1..=7))]
    pub(super) nodes: u64,
    /// Number of brokers in the temporary cluster
    #[arg(long, default_value_t = 3, requires = "ephemeral", value_parser = clap::value_parser!(u64).range(0..=50))]
    brokers: u64,
    /// URLs of empty Postgres databases, one per metadata node [default: SQLite]
    #[arg(
        long,
        value_name = "URL[,URL]",
        value_delimiter = ',',
        requires = "ephemeral",
        hide_env_values = true
    )]
    pub(super) databases: Vec<String>,
    /// Election timeouts of the temporary cluster, as `raft.profile` in services.json. Use `remote`
    /// on a slow or busy machine
    #[arg(long, value_name = "NAME", default_value = "local", requires = "ephemeral", value_parser = profile_parser())]
    raft_profile: TimingProfile,
}

fn profile_parser() -> impl TypedValueParser<Value = TimingProfile> {
    let local = TimingProfile::Local;
    let remote = TimingProfile::Remote;
    PossibleValuesParser::new([local.as_str(), remote.as_str()])
        .map(move |name| if name == remote.as_str() { remote } else { local })
}

impl ClusterArgs {
    /// Starts or finds the cluster. A temporary cluster runs `program`.
    pub(super) async fn open(
        &self,
        connection: &ConnectionArgs,
        drill: &Drill,
        program: &Path,
    ) -> Result<DrillCluster, Failure> {
        if !self.temporary.ephemeral {
            let directory = self.data_dir.join(CLUSTER_DIRECTORY);
            if connection.names_cluster() && find_up_cluster(&directory, &connection.nodes()?).is_none() {
                return Err(Failure::usage(format!(
                    "drills need a cluster of `dmq up`, but the selected cluster does not run in {}; use \
                     the --data-dir of its `dmq up`, or --ephemeral",
                    self.data_dir.display()
                )));
            }
            use_local_cluster(&directory)?;
            return Ok(DrillCluster::running(&directory)?);
        }
        self.temporary.start(program, |spec| drill.configure(spec)).await
    }
}

impl TemporaryClusterArgs {
    /// Starts a temporary cluster if the arguments request one. Returns the connection options for
    /// the cluster that the command should use.
    pub async fn start_for(
        &self,
        connection: &ConnectionArgs,
        program: &Path,
    ) -> Result<(ConnectionArgs, Option<DrillCluster>), Failure> {
        let mut connection = connection.clone();
        if !self.ephemeral {
            return Ok((connection, None));
        }
        let started = self.start(program, |_| ()).await?;
        connection.metadata = started.observer()?.urls();
        connection.context = None;
        Ok((connection, Some(started)))
    }

    /// Starts the cluster and waits until it is ready. `configure` may change its specification.
    pub async fn start(
        &self,
        program: &Path,
        configure: impl FnOnce(&mut ClusterSpec),
    ) -> Result<DrillCluster, Failure> {
        let nodes = usize::try_from(self.nodes).unwrap_or_default();
        if !self.databases.is_empty() && self.databases.len() != nodes {
            return Err(Failure::usage(format!(
                "--databases has {} URLs, but there are {nodes} metadata nodes",
                self.databases.len()
            )));
        }
        say!("starting a temporary cluster");
        let cluster = DrillCluster::temporary(|spec| {
            spec.program = program.to_owned();
            spec.nodes = self.nodes;
            spec.brokers = self.brokers;
            spec.profile = self.raft_profile;
            if !self.databases.is_empty() {
                spec.database = Database::Postgres { urls: self.databases.clone() };
            }
            configure(spec);
        });
        Ok(cluster.await?)
    }
}
