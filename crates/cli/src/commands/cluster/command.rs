//! `dmq cluster`: cluster status, cluster-wide broker settings, and upgrades.

use std::path::PathBuf;

use clap::Subcommand;

use super::{
    bundle,
    file::{self, ApplyArgs},
    init::InitArgs,
    restart::RestartArgs,
    status,
    upgrade::UpgradeCommand,
};
use crate::{
    commands::shared::{
        balance::{Goal, MoveArgs},
        clients,
        configs::{ConfigArgs, ConfigOwner},
    },
    connection::ConnectionArgs,
    exit::Failure,
    watch::WatchArgs,
};

/// Commands for the cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show metadata nodes, brokers, and any problems with suggested commands
    ///
    /// Exit code 0: healthy, possibly with warnings; 1: problems; 4: no controller.
    Status {
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Write a services.json for a cluster on several machines, and list the next steps
    ///
    /// Every machine runs a broker. An odd number of machines, at most 5, also run a metadata node.
    Init(InitArgs),
    /// List connected Kafka clients and their software, most recently active first
    Clients {
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Move replicas until data, replicas and leaders are spread evenly across the brokers
    ///
    /// Run it after adding a broker. The moves start immediately; use --dry-run to preview them.
    /// After Ctrl-C, moves in progress continue without the --throttle limit. Run the command again
    /// to start the remaining moves.
    Rebalance(MoveArgs),
    /// Perform a rolling restart of a `dmq up` cluster; for other clusters, list the steps
    ///
    /// Each process is restarted only after all partitions are back in sync, so clients keep
    /// working.
    Restart(RestartArgs),
    /// Show or change cluster-wide broker settings; changes apply without a restart
    Config(ConfigArgs),
    /// Print the topics and settings of the cluster as YAML
    Export,
    /// Create and change topics and settings so that the cluster matches a file
    ///
    /// Without --prune, the changes are applied immediately; use --dry-run to preview them.
    Apply(ApplyArgs),
    /// Collect a support bundle: the logs, metrics and state of all processes
    ///
    /// The archive contains no secrets and no records. It takes less than a minute, even if
    /// processes are down or hang. Its index.json lists what is missing, and why.
    Bundle {
        /// The archive to create [default: dmq-bundle-TIME.tar.gz]
        file: Option<PathBuf>,
    },
    /// Show the state of an upgrade to another release, and finalize it
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
}

impl ClusterCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::Status { watch } => status::show(watch, connection).await,
            Self::Init(args) => args.run(),
            Self::Clients { watch } => clients::list(watch, connection).await,
            Self::Rebalance(moves) => moves.run(Goal::Rebalance, connection).await,
            Self::Restart(args) => args.run(connection).await,
            Self::Config(change) => change.run(ConfigOwner::Brokers(None), connection).await,
            Self::Export => file::export(connection).await,
            Self::Apply(args) => args.run(connection).await,
            Self::Bundle { file } => bundle::create(file, connection).await,
            Self::Upgrade(command) => command.run(connection).await,
        }
    }
}
