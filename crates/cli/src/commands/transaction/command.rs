//! Arguments and execution of `dmq transaction`.

use std::time::Duration;

use clap::{Args, Subcommand};
use common::PartitionId;
use explain::text::shell_word;
use kafka_client::{Cluster, ClusterError, TopicPartition, TransactionDescription, TransactionFilter};
use operations::topics::lookup::find_topic;
use runtime::clock;

use super::render::{HangingList, HeldGroups, TransactionList, TransactionView};
use crate::{
    commands::shared::time::parse_age,
    connection::ConnectionArgs,
    exit::Failure,
    kafka::BootstrapArgs,
    output::{Format, say},
    watch::WatchArgs,
};

/// The states of a transactional id, as Kafka names them.
const STATES: [&str; 6] =
    ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"];

/// Commands for transactions.
#[derive(Debug, Subcommand)]
pub(crate) enum TransactionCommand {
    /// List transactional ids
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show a transactional id's producer and partitions
    Describe {
        /// The transactional id
        id: String,
        #[command(flatten)]
        bootstrap: BootstrapArgs,
    },
    /// Find transactions that are open in a partition but unknown to their coordinator
    FindHanging(FindHangingArgs),
    /// Abort a transactional id's open transaction, or a hanging transaction in one partition
    Abort(AbortArgs),
}

/// Selects transactional ids.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Show only ids in this state; can be repeated
    #[arg(long = "state", value_name = "STATE", value_parser = STATES)]
    states: Vec<String>,
    /// Show only transactions that have been open for longer than this, such as 15m
    #[arg(long, value_name = "TIME", value_parser = parse_age)]
    longer_than: Option<Duration>,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    bootstrap: BootstrapArgs,
}

/// Selects partitions.
#[derive(Debug, Args)]
pub(crate) struct FindHangingArgs {
    /// Search only the partitions of this topic
    #[arg(long, value_name = "TOPIC")]
    topic: Option<String>,
    /// Ignore transactions whose last record is newer than this. Must exceed the longest
    /// transaction timeout
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = parse_age)]
    idle_for: Duration,
    #[command(flatten)]
    bootstrap: BootstrapArgs,
}

/// The transaction to abort.
#[derive(Debug, Args)]
pub(crate) struct AbortArgs {
    /// The transactional id. Its producer is fenced and cannot continue
    #[arg(required_unless_present = "partition", conflicts_with = "partition")]
    id: Option<String>,
    /// The partition of a hanging transaction
    #[arg(long, value_name = "TOPIC:PARTITION", value_parser = parse_partition, requires = "start_offset")]
    partition: Option<TopicPartition>,
    /// The start offset of the hanging transaction, as printed by `find-hanging`
    #[arg(long, value_name = "OFFSET", requires = "partition")]
    start_offset: Option<i64>,
    #[command(flatten)]
    bootstrap: BootstrapArgs,
}

impl TransactionCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::List(args) => {
                let cluster = args.bootstrap.cluster(connection).await?;
                let filter = TransactionFilter {
                    states: args.states,
                    longer_than: args.longer_than,
                    ..TransactionFilter::default()
                };
                let fetch = async || {
                    let listed = cluster.transactions(&filter).await?;
                    let shown = if connection.output == Format::Wide { listed.as_slice() } else { &[] };
                    let mut open = cluster.describe_listed(shown).await?;
                    open.retain(|it| !it.partitions.is_empty());
                    let held_groups = Box::pin(find_held_groups(&cluster, &open)).await.ok();
                    Ok::<_, Failure>(TransactionList::new(listed, open, held_groups))
                };
                args.watch.emit(connection.output, fetch).await
            }
            Self::Describe { id, bootstrap } => {
                let cluster = bootstrap.cluster(connection).await?;
                let transaction = find_transaction(&cluster, &id).await?;
                connection.output.emit(&TransactionView::new(transaction))
            }
            Self::FindHanging(args) => args.run(connection).await,
            Self::Abort(args) => args.run(connection).await,
        }
    }
}

impl FindHangingArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let cluster = self.bootstrap.cluster(connection).await?;
        let topics = match &self.topic {
            Some(name) => vec![find_topic(&cluster, name).await?],
            None => cluster.refresh_all().await?.topics.into_values().collect(),
        };
        let partitions = topics
            .iter()
            .flat_map(|topic| topic.partition_ids().map(move |id| TopicPartition::new(&*topic.name, id)));
        let idle_ms = clock::as_signed_ms(self.idle_for);
        let written_before_ms = clock::timestamp_ms().saturating_sub(idle_ms);
        let hanging = cluster.hanging_transactions(partitions, written_before_ms).await?;
        if !hanging.is_empty() {
            say!(
                "abort these with `dmq transaction abort --partition TOPIC:PARTITION --start-offset OFFSET`"
            );
        }
        connection.output.emit(&HangingList::new(hanging))
    }
}

impl AbortArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let cluster = self.bootstrap.cluster(connection).await?;
        match (self.id, self.partition, self.start_offset) {
            (Some(id), _, _) => abort_id(cluster, &id).await,
            (None, Some(partition), Some(start_offset)) => {
                abort_in_partition(&cluster, partition, start_offset).await
            }
            _ => Err(Failure::usage("specify a transactional id, or --partition and --start-offset")),
        }
    }
}

/// Finds the groups that wait for these transactions if they use `read_committed`. A group that has
/// passed the first record of a transaction does not use that level.
async fn find_held_groups(
    cluster: &Cluster,
    open: &[TransactionDescription],
) -> Result<HeldGroups, ClusterError> {
    let mut held = HeldGroups::new();
    if open.is_empty() {
        return Ok(held);
    }
    let partitions = open.iter().flat_map(|it| &it.partitions).filter(|it| !it.topic.starts_with("__"));
    let starts = cluster.open_transactions(Vec::from_iter(partitions.cloned())).await?;
    for (group, offsets) in cluster.committed_offsets_of(cluster.group_ids().await?).await? {
        for it in
            starts.iter().filter(|it| offsets.get(&it.partition).is_some_and(|own| own.offset <= it.start))
        {
            held.entry(it.producer_id).or_default().insert(group.clone());
        }
    }
    Ok(held)
}

async fn abort_id(cluster: Cluster, id: &str) -> Result<(), Failure> {
    let transaction = find_transaction(&cluster, id).await?;
    if !transaction.is_ongoing() {
        let state = transaction.state;
        return Err(Failure::failed(format!("`{id}` has no transaction to abort; its state is {state}")));
    }
    cluster.abort_transaction(&transaction).await.map_err(|error| explain_denial(error.into(), id))?;
    say!("aborted the transaction of `{id}`; its producer is fenced");
    Ok(())
}

async fn abort_in_partition(
    cluster: &Cluster,
    partition: TopicPartition,
    start_offset: i64,
) -> Result<(), Failure> {
    find_topic(cluster, &partition.topic).await?;
    let place = format!("{}:{}", partition.topic, partition.partition);
    let open = cluster.open_transactions([partition]).await?;
    let transaction = open.iter().find(|open| open.start.0 == start_offset).ok_or_else(|| {
        Failure::failed(format!("no open transaction in {place} starts at offset {start_offset}"))
    })?;
    cluster.abort_in_partition(transaction).await?;
    say!("aborted the transaction of producer {} in {place}", transaction.producer_id);
    Ok(())
}

async fn find_transaction(cluster: &Cluster, id: &str) -> Result<TransactionDescription, Failure> {
    let found = cluster.transaction(id).await.map_err(|error| explain_denial(error.into(), id))?;
    found.ok_or_else(|| unknown_id(id))
}

/// The Write permission on a transactional id is sufficient to view and abort its transaction.
fn explain_denial(failure: Failure, id: &str) -> Failure {
    let name = shell_word(id);
    let command = |user: &str| format!("acl add {user} write --transactional-id {name}");
    failure.explain_denial(&format!("use the transactional id `{id}`"), command)
}

fn unknown_id(id: &str) -> Failure {
    Failure::failed(format!(
        "transactional id `{id}` does not exist\n     `dmq transaction list` lists all transactional ids"
    ))
}

fn parse_partition(text: &str) -> Result<TopicPartition, String> {
    let parsed = text.rsplit_once(':').and_then(|(topic, partition)| {
        let partition = partition.parse().ok().filter(|partition: &i32| *partition >= 0)?;
        Some(TopicPartition::new(topic, PartitionId(partition)))
    });
    parsed
        .filter(|partition| !partition.topic.is_empty())
        .ok_or_else(|| "expected TOPIC:PARTITION, as in orders:3".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_have_a_topic_and_a_number() {
        assert_eq!(parse_partition("orders:3"), Ok(TopicPartition::new("orders", PartitionId(3))));
        for wrong in ["", "orders", "orders:", ":3", "orders:-1", "orders:x"] {
            assert!(parse_partition(wrong).is_err(), "{wrong}");
        }
    }
}
