//! `dmq broker list`, `describe`, `config`, `remove` and the other subcommands. With `--id`,
//! `dmq broker` runs a broker instead: see [`crate::commands::broker::server`].

use std::io::{self, Write};

use clap::Subcommand;
use common::BrokerId;
use http_api::{BrokerInfo, ErrorCode};
use metadata_client::{CallError, MetadataClient, api};
use serde::Serialize;
use transport::client_url;

use super::{
    add::AddArgs, cordon, describe::BrokerView, disks::DiskReport, local_process::find_local_process,
    log_level::LogLevelArgs,
};
use crate::{
    commands::{
        shared::{
            balance::{Goal, MoveArgs},
            configs::{ConfigArgs, ConfigOwner},
        },
        up::find_connected,
    },
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, comma_separated, or_dash, say},
    watch::WatchArgs,
};

/// Commands for brokers.
#[derive(Debug, Subcommand)]
pub(crate) enum BrokerCommand {
    /// List brokers
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Show the state, disks and topics of a broker; `-o wide` lists all replicas
    Describe {
        /// ID of the broker to describe
        id: BrokerId,
    },
    /// Show the free disk space, how soon it ends, and the largest and fastest-growing topics
    ///
    /// DATA is the size of the replicas in a data directory, and OTHER the rest of the used space.
    /// GROWTH covers the last minute for a disk, and 2 s for a topic. `-o wide` lists all topics.
    Disks {
        /// IDs of the brokers [default: all]
        #[arg(value_name = "ID", value_delimiter = ',')]
        ids: Vec<BrokerId>,
    },
    /// Show the log level of a broker or metadata node, or set it for a limited time
    LogLevel(LogLevelArgs),
    /// Show or change the settings of a broker; changes apply without a restart
    Config {
        /// ID of the broker to configure
        id: BrokerId,
        #[command(flatten)]
        change: ConfigArgs,
    },
    /// Add a broker to a cluster started with `dmq up`
    Add(AddArgs),
    /// Stop placing new replicas on brokers; they keep their replicas and continue to lead
    Cordon {
        /// IDs of the brokers to cordon
        #[arg(value_name = "ID", required = true, value_delimiter = ',')]
        ids: Vec<BrokerId>,
    },
    /// Place new replicas on cordoned brokers again
    Uncordon {
        /// IDs of the brokers to uncordon
        #[arg(value_name = "ID", required = true, value_delimiter = ',')]
        ids: Vec<BrokerId>,
    },
    /// Cordon brokers and move all their replicas to others, so that they can be removed
    ///
    /// The moves start immediately; use --dry-run to preview them. After Ctrl-C, moves in progress
    /// continue without the --throttle limit. Run the command again to start the remaining moves.
    Drain {
        /// IDs of the brokers to drain
        #[arg(value_name = "ID", required = true, value_delimiter = ',')]
        ids: Vec<BrokerId>,
        #[command(flatten)]
        moves: MoveArgs,
    },
    /// Exit with 0 if brokers have no replicas, and otherwise print how to drain them
    CheckEmpty {
        /// IDs of the brokers to check; unknown ones count as empty
        #[arg(value_name = "ID", required = true, value_delimiter = ',')]
        ids: Vec<BrokerId>,
    },
    /// Unregister stopped brokers that have no replicas
    #[command(visible_alias = "rm", alias = "delete")]
    Remove {
        /// IDs of the brokers to remove
        #[arg(value_name = "ID", required = true, value_delimiter = ',')]
        ids: Vec<BrokerId>,
    },
}

impl BrokerCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        match self {
            Self::List { watch } => {
                let fetch = async || {
                    // Only the controller knows the time of each broker's last heartbeat.
                    let controller = client.discovery().find().await.map_err(CallError::from)?;
                    let brokers = api::brokers().send(client.http(), &controller.url).await?;
                    Ok::<_, Failure>(BrokerList(brokers))
                };
                watch.emit(connection.output, fetch).await
            }
            Self::Describe { id } => connection.output.emit(&BrokerView::fetch(&client, id).await?),
            Self::Disks { ids } => connection.output.emit(&DiskReport::fetch(&client, &ids).await?),
            Self::LogLevel(args) => args.run(&client, connection.output).await,
            Self::Config { id, change } => change.run(ConfigOwner::Brokers(Some(id)), connection).await,
            Self::Add(args) => args.run(connection).await,
            Self::Cordon { ids } => cordon::cordon(&client, &ids).await,
            Self::Uncordon { ids } => cordon::uncordon(&client, &ids).await,
            Self::Drain { ids, moves } => moves.run(Goal::Drain(&ids), connection).await,
            Self::CheckEmpty { ids } => cordon::check_empty(&client, &ids).await,
            Self::Remove { ids } => remove(&ids, &client, connection).await,
        }
    }
}

/// Removes brokers. It continues after a refusal, so that a second attempt with the same ids gets
/// past those that the first one removed.
async fn remove(
    ids: &[BrokerId],
    client: &MetadataClient,
    connection: &ConnectionArgs,
) -> Result<(), Failure> {
    let mut failed: Option<Failure> = None;
    for id in ids.iter().copied() {
        if let Err(error) = client.call(&api::remove_broker(id)).await {
            let mut failure = removal_failure(error, id, client).await;
            if let Some(earlier) = failed {
                failure.message = format!("{}\n     {}", earlier.message, failure.message);
            }
            failed = Some(failure);
            continue;
        }
        say!("removed broker {id}");
        if let Some(up) = find_connected(connection)
            && let Err(error) = up.control.forget_broker(id).await
        {
            say!("the next `dmq up` starts it again: {error}");
        }
    }
    failed.map_or(Ok(()), Err)
}

/// Converts a failed removal to an error. If the broker is still running, adds the command that
/// stops it.
async fn removal_failure(error: CallError, id: BrokerId, client: &MetadataClient) -> Failure {
    let is_running =
        matches!(&error, CallError::Problem(problem) if problem.code == ErrorCode::BrokerRunning);
    let mut failure = Failure::from(error);
    if is_running {
        let broker = client.call(&api::broker(id)).await.ok();
        let command = match broker.and_then(|broker| find_local_process(&broker)) {
            Some(pid) => format!("kill {pid}"),
            None => "kill PID   # on its machine, with the process id of the broker".to_owned(),
        };
        failure.message = format!("{}\n     stop it with: {command}", failure.message);
    }
    failure
}

#[derive(Serialize)]
#[serde(transparent)]
pub(super) struct BrokerList(pub(super) Vec<BrokerInfo>);

impl BrokerList {
    fn table(&self) -> Table<9> {
        let mut table =
            Table::new(["BROKER", "STATUS", "EPOCH", "REST", "KAFKA", "RACK", "LEADS", "REPLICAS", "HEARD"]);
        for broker in &self.0 {
            table.row([
                broker.broker_id.to_string(),
                cordon::describe_status(broker),
                broker.broker_epoch.to_string(),
                client_url(&broker.url()).into_owned(),
                comma_separated(broker.kafka_addresses()),
                or_dash(broker.rack.as_ref()),
                broker.leader_partitions.to_string(),
                broker.replica_partitions.to_string(),
                or_dash(broker.last_heartbeat.map(crate::commands::age)),
            ]);
        }
        table
    }
}

impl Render for BrokerList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        self.table().write(out)
    }

    fn render_wide(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = self.table();
        table.column("METADATA VERSION", self.0.iter().map(|broker| or_dash(broker.metadata_version)));
        table.column("DIRECTORY", self.0.iter().map(|broker| or_dash(broker.directory_id.as_ref())));
        table.column("INCARNATION", self.0.iter().map(|broker| broker.incarnation_id.to_string()));
        table.write(out)
    }
}
