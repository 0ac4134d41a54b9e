//! `dmq topic trim`: deletes the oldest records of a topic.

use std::collections::BTreeMap;

use cli_support::{connector::Connector, exit::Failure};
use common::{Offset, PartitionId};
use explain::text::count;
use futures_util::future::join_all;
use http_api::{
    BrokerInfo, TopicInfo,
    query::{Consistency, ReadQuery},
};
use kafka_client::{Address, Cluster, ClusterError, ErrorCode, OffsetSpec, TopicPartition};
use metadata_client::{MetadataClient, api};
use serde::Serialize;
use settings::TopicConfig;

/// Number of partitions that are trimmed at the same time. Each one waits for its followers.
const PARTITIONS_AT_ONCE: usize = 16;

/// The records to delete.
#[derive(Debug)]
pub struct TrimOptions {
    /// The topic.
    pub name: String,
    pub before_offset: Option<i64>,
    /// In Unix milliseconds. It applies only without `before_offset`.
    pub before: Option<i64>,
    /// Empty for all partitions.
    pub partitions: Vec<i32>,
    /// Adds the user's cluster to the commands that an error suggests.
    pub with_cluster: fn(&str) -> String,
}

type Offsets = BTreeMap<TopicPartition, Option<Offset>>;

impl TrimOptions {
    /// Refuses what the brokers would refuse, so that a dry run does not show a plan.
    fn check_settings(&self, config: &TopicConfig) -> Result<(), Failure> {
        let name = &self.name;
        let problem = if config.deletion_protection {
            format!(
                "topic `{name}` has `deletion.protection=true`, so its records cannot be deleted\n     \
                 `dmq topic config {name} --config deletion.protection=false` removes the protection"
            )
        } else if config.cleanup_policy.compact && !config.cleanup_policy.delete {
            format!(
                "topic `{name}` is compacted, so its oldest records can be the current values of keys\n     \
                 `dmq topic alter {name} --config cleanup.policy=compact,delete --retention forever` \
                 allows their deletion"
            )
        } else {
            return Ok(());
        };
        Err(Failure::failed((self.with_cluster)(&problem)))
    }

    /// Finds the offsets to delete. Changes nothing.
    pub async fn plan(&self, connection: &dyn Connector) -> Result<TrimPlan, Failure> {
        let client = connection.client()?;
        let topic = client.call(&api::topic(&self.name)).await?;
        if topic.topic_name.is_internal() {
            return Err(Failure::failed(format!(
                "`{}` is an internal topic; its records cannot be deleted",
                self.name
            )));
        }
        self.check_settings(&TopicConfig::new(&topic.configs))?;
        let partitions = self.find_partitions(&topic)?;
        let cluster = connect(connection).await?;
        let trims = self.find_trims(&cluster, partitions).await?;
        Ok(TrimPlan { cluster, client, topic, trims })
    }

    /// Refuses a limit after the last record. It is probably a mistake, and would delete all
    /// records.
    pub fn beyond_the_end(&self, reason: &str) -> Failure {
        let partitions: String = self.partitions.iter().map(|id| format!(" --partition {id}")).collect();
        Failure::usage((self.with_cluster)(&format!(
            "{reason}\n     to delete all records, use `dmq topic trim {}{partitions} --before now`",
            self.name
        )))
    }

    /// Returns the partitions selected by `--partition`, or all partitions by default.
    fn find_partitions(&self, topic: &TopicInfo) -> Result<Vec<TopicPartition>, Failure> {
        let is_unknown = |id: &&i32| topic.partitions.iter().all(|partition| partition.id.0 != **id);
        if let Some(id) = self.partitions.iter().find(is_unknown) {
            let known = count(topic.partitions.len(), "partition");
            return Err(Failure::usage(format!("`{}` has no partition {id}; it has {known}", self.name)));
        }
        let is_selected = |id: PartitionId| self.partitions.is_empty() || self.partitions.contains(&id.0);
        let selected = topic.partitions.iter().filter(|partition| is_selected(partition.id));
        Ok(selected.map(|partition| TopicPartition::new(self.name.as_str(), partition.id)).collect())
    }

    async fn find_trims(
        &self,
        cluster: &Cluster,
        partitions: Vec<TopicPartition>,
    ) -> Result<PartitionTrims, Failure> {
        let starts = find_offsets(cluster, &partitions, OffsetSpec::Earliest).await?;
        // Read the end offsets before looking up the timestamp, so that records written in between
        // are kept.
        let ends = find_offsets(cluster, &partitions, OffsetSpec::Latest).await?;
        let times = match self.before {
            Some(time_ms) => find_offsets(cluster, &partitions, OffsetSpec::Timestamp(time_ms)).await?,
            None => Offsets::new(),
        };
        let mut trims = Vec::new();
        for partition in partitions {
            let offset = |offsets: &Offsets| offsets.get(&partition).copied().flatten();
            let (Some(start), Some(end)) = (offset(&starts), offset(&ends)) else { continue };
            let limit = match (self.before_offset, self.before) {
                (Some(offset), _) if Offset(offset) > end && end > start => {
                    let id = partition.partition;
                    return Err(self.beyond_the_end(&format!(
                        "--before-offset is {offset}, but partition {id} ends at offset {end}; use a lower \
                         offset, or select other partitions with --partition"
                    )));
                }
                (Some(offset), _) => Offset(offset),
                // If no record has this time or a later one, all records are older.
                (None, Some(_)) => offset(&times).unwrap_or(end),
                (None, None) => start,
            };
            // An earlier attempt may have moved only the leader's start, so that one is confirmed.
            let new_start = limit.min(end).max(start);
            if new_start > Offset(0) {
                trims.push(PartitionTrim { partition, start, new_start });
            }
        }
        Ok(PartitionTrims(trims))
    }
}

/// Checks that the name still belongs to the planned topic. DeleteRecords has no field for its id.
async fn check_id(client: &MetadataClient, planned: &TopicInfo) -> Result<(), Failure> {
    let name = planned.topic_name.as_str();
    let latest = ReadQuery { consistency: Consistency::Linearizable };
    if client.call(&api::topic(name).query(&latest)).await?.topic_id == planned.topic_id {
        return Ok(());
    }
    Err(Failure::failed(format!("topic `{name}` was deleted and created again; repeat the command")))
}

fn unconfirmed(TopicPartition { topic, partition }: &TopicPartition) -> Failure {
    Failure::failed(format!(
        "not all replicas of {topic}-{partition} have confirmed the deletion, so an election can bring the \
         records back\n     repeat the command when all replicas are in sync"
    ))
}

fn explain_denial(failure: Failure, topic: &str) -> Failure {
    let command = |user: &str| format!("acl add {user} delete --topic {topic}");
    failure.explain_denial(&format!("delete records of `{topic}`"), command)
}

async fn connect(connection: &dyn Connector) -> Result<Cluster, Failure> {
    let brokers = connection.client()?.call(&api::brokers()).await?;
    let addresses = brokers.iter().flat_map(BrokerInfo::kafka_addresses).map(Address::from);
    Ok(Cluster::new(addresses, connection.kafka_options()))
}

/// Whether all leaders confirm that a topic has never had a record.
pub async fn is_unused(connection: &dyn Connector, topic: &TopicInfo) -> Result<bool, Failure> {
    let name = topic.topic_name.as_str();
    let partitions: Vec<_> = topic.partitions.iter().map(|it| TopicPartition::new(name, it.id)).collect();
    let ends = find_offsets(&connect(connection).await?, &partitions, OffsetSpec::Latest).await?;
    Ok(ends.values().all(|end| *end == Some(Offset(0))))
}

/// Returns an upper bound for the number of records in a topic: offsets can have gaps.
pub async fn count_records(connection: &dyn Connector, topic: &TopicInfo) -> Result<i64, Failure> {
    let name = topic.topic_name.as_str();
    let partitions: Vec<_> = topic.partitions.iter().map(|it| TopicPartition::new(name, it.id)).collect();
    let cluster = connect(connection).await?;
    let starts = find_offsets(&cluster, &partitions, OffsetSpec::Earliest).await?;
    let ends = find_offsets(&cluster, &partitions, OffsetSpec::Latest).await?;
    let records = |partition: &TopicPartition| {
        let offset = |offsets: &Offsets| offsets.get(partition).copied().flatten().unwrap_or_default().0;
        offset(&ends).saturating_sub(offset(&starts)).max(0)
    };
    Ok(partitions.iter().map(records).fold(0, i64::saturating_add))
}

async fn find_offsets(
    cluster: &Cluster,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<Offsets, Failure> {
    let specs: Vec<_> = partitions.iter().map(|partition| (partition.clone(), spec)).collect();
    Ok(cluster.offsets(specs).await?)
}

/// The partitions to trim.
#[derive(Serialize)]
#[serde(transparent)]
pub struct PartitionTrims(pub Vec<PartitionTrim>);

/// The offsets to delete in one partition.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionTrim {
    #[serde(serialize_with = "partition_id")]
    pub partition: TopicPartition,
    /// Offset of the first record before the deletion.
    pub start: Offset,
    /// Offset of the first record that is kept.
    pub new_start: Offset,
}

impl PartitionTrim {
    pub fn deletes_records(&self) -> bool {
        self.new_start > self.start
    }
}

fn partition_id<S: serde::Serializer>(partition: &TopicPartition, serializer: S) -> Result<S::Ok, S::Error> {
    partition.partition.serialize(serializer)
}

impl PartitionTrims {
    /// The number of deleted offsets. In a compacted topic, the number of deleted records can be
    /// lower.
    pub fn records(&self) -> i64 {
        self.0.iter().fold(0, |total, trim| total.saturating_add(trim.new_start - trim.start))
    }
}

/// A deletion that is ready to be executed.
pub struct TrimPlan {
    cluster: Cluster,
    client: MetadataClient,
    topic: TopicInfo,
    pub trims: PartitionTrims,
}

impl TrimPlan {
    /// Deletes the records. Returns the trimmed partitions, and the errors for those that failed.
    pub async fn execute(&self) -> (PartitionTrims, Vec<Failure>) {
        let Self { cluster, client, topic, .. } = self;
        let mut trimmed = Vec::new();
        let mut errors = Vec::new();
        for trims in self.trims.0.chunks(PARTITIONS_AT_ONCE) {
            if let Err(failure) = check_id(client, topic).await {
                errors.push(failure);
                break;
            }
            let deletions: Vec<_> =
                trims.iter().map(|trim| cluster.delete_records(&trim.partition, trim.new_start)).collect();
            for (trim, deleted) in trims.iter().zip(join_all(deletions).await) {
                match deleted {
                    Ok(_) => trimmed.extend(trim.deletes_records().then(|| trim.clone())),
                    Err(ClusterError::Refused { code: ErrorCode::REQUEST_TIMED_OUT, .. }) => {
                        errors.push(unconfirmed(&trim.partition));
                    }
                    Err(error) => errors.push(explain_denial(error.into(), &trim.partition.topic)),
                }
            }
        }
        (PartitionTrims(trimmed), errors)
    }
}
