//! `dmq topic elect`, `reassign`, `cancel-reassign` and `reassignments`: manage partition leaders
//! and replicas.

use std::{
    io::{self, Write},
    str::FromStr,
};

use clap::{Args, Subcommand};
use common::{BrokerId, Partition, PartitionId, TopicName};
use http_api::{
    ErrorCode,
    elections::{ElectLeadersRequest, ElectLeadersResponse, PartitionRef},
    reassignments::{ReassignRequest, ReassignResponse, ReassignmentInfo, ReassignmentRequest},
};
use metadata_client::{MetadataClient, api};
use operations::topics::replica_counts::check_replica_counts;
use replica_mover::{DEFAULT_THROTTLE, THROTTLE_MAX};
use serde::Serialize;
use settings::Quantity;

use crate::{
    commands::shared::balance::{Goal, MoveArgs},
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{Render, Table, comma_separated, count, or_dash, say},
    watch::WatchArgs,
};

/// Commands for leaders and replicas.
#[derive(Debug, Subcommand)]
pub(crate) enum ReplicaCommand {
    /// Move leadership back to the preferred replicas, or elect a leader where none exists
    Elect(ElectArgs),
    /// Move replicas to other brokers; the old replicas are removed when the new ones are
    /// in sync
    Reassign {
        /// Partition and its new replicas, preferred leader first: `orders:0=104,102,103`
        #[arg(required = true, value_name = "TOPIC:PARTITION=IDS")]
        moves: Vec<PartitionMove>,
        /// Allow a move that leaves a partition with fewer replicas
        #[arg(long)]
        force: bool,
    },
    /// Cancel replica moves in progress
    CancelReassign {
        /// Partitions, for example `orders:0`
        #[arg(required = true, value_name = "TOPIC:PARTITION")]
        partitions: Vec<PartitionName>,
    },
    /// List replica moves in progress
    Reassignments {
        #[command(flatten)]
        watch: WatchArgs,
    },
}

/// The partitions for which to elect leaders.
#[derive(Debug, Args)]
pub(crate) struct ElectArgs {
    /// Partitions (`orders:0`) or topics (`orders`) [default: all]
    #[arg(value_name = "TOPIC[:PARTITION]")]
    partitions: Vec<PartitionName>,
    /// Elect any online replica in the named partitions without a leader. This can lose
    /// acknowledged records
    #[arg(long, requires = "partitions")]
    unclean: bool,
}

/// The flags of `dmq topic alter` that add replicas.
#[derive(Debug, Args)]
pub(crate) struct ReplicationArgs {
    /// New number of replicas per partition; it can only increase. Waits until they are in sync
    #[arg(long, short, aliases = ["replicas", "replication", "rf"])]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    #[arg(conflicts_with_all = ["partitions", "add_partitions", "retention", "configs", "resets"])]
    pub(super) replication_factor: Option<u16>,
    /// Maximum rate at which each broker copies the new replicas; 0 means unlimited
    #[arg(long, value_name = "RATE", default_value = DEFAULT_THROTTLE, requires = "replication_factor")]
    #[arg(value_parser = Quantity::MebibytesPerSecond.parser::<u64>(0..=THROTTLE_MAX))]
    pub(super) throttle: u64,
}

/// A topic or one of its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PartitionName {
    topic: TopicName,
    partition: Option<PartitionId>,
}

/// A partition and its new replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PartitionMove {
    partition: PartitionName,
    replicas: Vec<BrokerId>,
}

impl FromStr for PartitionName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (topic, partition) =
            text.split_once(':').map_or((text, None), |(topic, partition)| (topic, Some(partition)));
        let topic = TopicName::new(topic).map_err(|error| error.to_string())?;
        let partition =
            partition.map(|id| id.parse().map_err(|error| format!("`{id}` is not a partition: {error}")));
        Ok(Self { topic, partition: partition.transpose()? })
    }
}

impl FromStr for PartitionMove {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || "expected a partition and broker ids, as in orders:0=104,102,103".to_owned();
        let (partition, replicas) = text.split_once('=').ok_or_else(invalid)?;
        let partition: PartitionName = partition.parse()?;
        let replicas: Result<_, _> = replicas.split(',').map(|id| id.trim().parse()).collect();
        match (partition.partition, replicas) {
            (Some(_), Ok(replicas)) => Ok(Self { partition, replicas }),
            _ => Err(invalid()),
        }
    }
}

impl ReplicaCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        match self {
            Self::Elect(elect) => elect.run(&client, connection).await,
            Self::Reassign { moves, force } => {
                let to_request = |it: PartitionMove| request(it.partition, Some(it.replicas));
                let moves = moves.into_iter().map(to_request).collect::<Result<Vec<_>, _>>()?;
                if !force {
                    check_replica_counts(&client, &moves).await?;
                }
                reassign(&client, connection, moves).await
            }
            Self::CancelReassign { partitions } => {
                let moves: Result<_, _> =
                    partitions.into_iter().map(|partition| request(partition, None)).collect();
                reassign(&client, connection, moves?).await
            }
            Self::Reassignments { watch } => {
                let fetch =
                    async || Ok::<_, Failure>(ReassignmentList(client.call(&api::reassignments()).await?));
                watch.emit(connection.output, fetch).await
            }
        }
    }
}

impl ElectArgs {
    async fn run(self, client: &MetadataClient, connection: &ConnectionArgs) -> Result<(), Failure> {
        let mut partitions = Vec::new();
        for PartitionName { topic, partition } in self.partitions {
            match partition {
                Some(partition) => partitions.push(PartitionRef { topic_name: topic, partition }),
                None => {
                    let described = client.call(&api::topic(topic.as_str())).await?;
                    partitions.extend(described.partitions.iter().map(|partition| PartitionRef {
                        topic_name: topic.clone(),
                        partition: partition.id,
                    }));
                }
            }
        }
        let request = ElectLeadersRequest { partitions, unclean: self.unclean };
        let elected = client.call(&api::elect_leaders(&request)).await?;
        say!("{} got a new leader", count(elected.elected, "partition"));
        connection.output.emit(&ElectionView(elected))
    }
}

/// Raises the replication factor of a topic. `throttle` is in bytes per second.
pub(super) async fn add_replicas(
    name: &str,
    factor: u16,
    throttle: u64,
    connection: &ConnectionArgs,
) -> Result<(), Failure> {
    let topic = connection.client()?.call(&api::topic(name)).await?;
    MoveArgs::with_throttle(throttle).run(Goal::Replicate(&topic.topic_name, factor.into()), connection).await
}

fn request(name: PartitionName, replicas: Option<Vec<BrokerId>>) -> Result<ReassignmentRequest, Failure> {
    let PartitionName { topic, partition } = name;
    let Some(partition) = partition else {
        return Err(Failure::usage(format!(
            "`{topic}` is a topic; name one of its partitions, as in {topic}:0"
        )));
    };
    Ok(ReassignmentRequest { topic_name: topic, topic_id: None, partition, replicas })
}

async fn reassign(
    client: &MetadataClient,
    connection: &ConnectionArgs,
    reassignments: Vec<ReassignmentRequest>,
) -> Result<(), Failure> {
    let requested = reassignments.len();
    // The controller applies each move independently, as Kafka does.
    let plan = ReassignRequest { reassignments, dry_run: true };
    let mut preview = client.call(&api::reassign_partitions(&plan)).await?;
    preview.results.retain(|result| result.problem.is_some());
    let (response, consequence) = if preview.results.is_empty() {
        let request = ReassignRequest { dry_run: false, ..plan };
        (client.call(&api::reassign_partitions(&request)).await?, "the others were applied")
    } else {
        (preview, "nothing was changed, so correct or omit them and repeat the command")
    };
    let refused = response.results.iter().filter(|result| result.problem.is_some()).count();
    let mut problems = response.results.iter().filter_map(|result| result.problem.as_ref());
    let missing = problems.find(|problem| problem.code == ErrorCode::UnknownTopic);
    let missing = missing.map(|problem| format!("\n     {}", problem.detail)).unwrap_or_default();
    connection.output.emit(&ReassignView(response))?;
    match refused {
        0 => Ok(()),
        refused => Err(Failure::new(
            Exit::Failed,
            format!(
                "{refused} of {requested} moves were refused, for the reasons above; {consequence}{missing}"
            ),
        )),
    }
}

/// Describes the current move of a partition, if there is one.
pub(crate) fn describe_move(partition: &Partition) -> String {
    or_dash(partition.reassignment.as_ref().map(|moving| format!("to {}", comma_separated(&moving.target))))
}

#[derive(Serialize)]
#[serde(transparent)]
struct ElectionView(ElectLeadersResponse);

impl Render for ElectionView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.0.results.is_empty() {
            return Ok(());
        }
        let mut table = Table::new(["TOPIC", "PARTITION", "RESULT", "LEADER"]);
        for election in &self.0.results {
            table.row([
                election.topic_name.to_string(),
                election.partition.to_string(),
                crate::commands::name_of(&election.result),
                or_dash(election.leader),
            ]);
        }
        table.write(out)
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct ReassignView(ReassignResponse);

impl Render for ReassignView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["TOPIC", "PARTITION", "REPLICAS", "MOVES", "PROBLEM"]);
        for result in &self.0.results {
            let state = result.state.as_ref();
            table.row([
                result.topic_name.to_string(),
                result.partition.to_string(),
                or_dash(state.map(|partition| comma_separated(&partition.replicas))),
                or_dash(state.map(describe_move)),
                or_dash(result.problem.as_ref()),
            ]);
        }
        table.write(out)
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct ReassignmentList(Vec<ReassignmentInfo>);

impl Render for ReassignmentList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["TOPIC", "PARTITION", "REPLICAS", "ISR", "TO", "ADDING", "REMOVING"]);
        for moving in &self.0 {
            table.row([
                moving.topic_name.to_string(),
                moving.partition.to_string(),
                comma_separated(&moving.replicas),
                comma_separated(&moving.isr),
                comma_separated(&moving.reassignment.target),
                comma_separated(&moving.reassignment.adding),
                comma_separated(&moving.reassignment.removing),
            ]);
        }
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_and_moves_are_parsed() {
        let name: PartitionName = "orders.eu:3".parse().unwrap();
        assert_eq!((name.topic.as_str(), name.partition), ("orders.eu", Some(PartitionId(3))));
        assert_eq!("orders".parse::<PartitionName>().unwrap().partition, None);
        assert!("or ders".parse::<PartitionName>().is_err() && "orders:x".parse::<PartitionName>().is_err());

        let moved: PartitionMove = "orders:0=104, 102".parse().unwrap();
        assert_eq!(moved.replicas, [BrokerId(104), BrokerId(102)]);
        for wrong in ["orders=1", "orders:0", "orders:0=", "orders:0=1,x"] {
            assert!(wrong.parse::<PartitionMove>().is_err(), "{wrong}");
        }
        assert!(request("orders".parse().unwrap(), None).is_err());
    }
}
