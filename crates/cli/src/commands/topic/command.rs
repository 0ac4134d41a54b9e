//! `dmq topic`: create, list, describe, alter and delete topics. Commands for leaders and replicas
//! are in [`crate::commands::topic::replicas`].

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    io::{self, Write},
    time::Duration,
};

use clap::{Args, Subcommand};
use common::{BrokerId, Offset, PartitionId, TopicId};
use explain::text;
use http_api::{
    AlterTopicRequest, BrokerInfo, CreateTopicRequest, ErrorCode, TopicInfo, storage::TierStatus,
};
use kafka_client::{
    Address, Cluster, ClusterOptions, OffsetSpec, TopicPartition, disk_usage::partition_sizes,
};
use metadata_client::{MetadataClient, api, topic_origin};
use operations::topics::{
    tier_sizes::{fetch_replicas, fetch_tier_sizes, sum_tier_sizes},
    warnings::warn_about_settings,
};
use replica_mover::DiskReader;
use serde::Serialize;
use settings::{
    SettingFamily, parse_duration_ms, parse_size_bytes,
    topic_config::{SchemaValidation, SubjectNameStrategy, ValidationMode},
};

use super::{
    copy::CopyArgs,
    deleted::{self, DeleteArgs, RestoreArgs},
    kept::KeptRecords,
    replicas::{ReplicaCommand, ReplicationArgs, add_replicas, describe_move},
    trim::TrimArgs,
};
use crate::{
    Dmq,
    commands::shared::{
        clients::ProducersArgs,
        configs::{ConfigArgs, ConfigOwner, complete_setting, explain_refusal, merge_changes, parse_setting},
        effective_configs::with_unit,
        execution::Retarget,
    },
    connection::ConnectionArgs,
    exit::Failure,
    output::{Format, Render, Table, comma_separated, count, notify, or_dash, say},
    watch::WatchArgs,
};

/// How long to wait for the offsets of all partitions.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(2);

/// Commands for topics.
#[derive(Debug, Subcommand)]
pub(crate) enum TopicCommand {
    /// Create a topic
    Create(CreateArgs),
    /// List topics
    #[command(visible_alias = "ls")]
    List {
        /// List only topics whose name starts with this text
        #[arg(long, default_value = "", hide_default_value = true)]
        prefix: String,
        /// Also list internal topics, such as `__consumer_offsets`
        #[arg(long, short, aliases = ["internal", "include-internal"], short_alias = 'i')]
        all: bool,
        /// Add the size on disk of one replica of all partitions, and list the largest topics first
        #[arg(long)]
        size: bool,
        /// Print only the names in the table, one on each line
        #[arg(long, conflicts_with = "size")]
        names: bool,
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Show the partitions and settings of a topic
    Describe {
        /// Name of the topic
        name: String,
    },
    /// List the clients that have written to a topic in the last minute
    Producers(ProducersArgs),
    /// Add partitions or replicas, or change the retention; `dmq topic config` changes all settings
    Alter {
        /// Name of the topic
        name: String,
        /// New number of partitions; it can only increase
        #[arg(long, short)]
        partitions: Option<i64>,
        /// Number of partitions to add
        #[arg(long, value_name = "N", conflicts_with = "partitions", value_parser = clap::value_parser!(u16).range(1..))]
        add_partitions: Option<u16>,
        /// Retention: a time such as 7d, a size per partition such as 10GiB, or forever
        #[arg(long, alias = "max-age", value_name = "TIME|SIZE", value_parser = parse_retention)]
        retention: Option<Retention>,
        /// As in `dmq topic config`; users of Kafka's scripts expect it here
        #[arg(hide = true)]
        #[arg(long = "config", short, alias = "set", value_name = "NAME=VALUE", value_parser = parse_setting)]
        configs: Vec<(String, String)>,
        /// As in `dmq topic config`
        #[arg(long = "reset", value_name = "NAME", hide = true)]
        resets: Vec<String>,
        #[command(flatten)]
        replication: ReplicationArgs,
    },
    /// Show the effective settings of a topic and their sources, or change its settings
    Config {
        /// Name of the topic
        name: String,
        #[command(flatten)]
        change: ConfigArgs,
    },
    /// Copy the committed records of a topic to another topic
    ///
    /// The copies keep their keys, headers and timestamps, and get new offsets. If both topics have
    /// the same number of partitions, records stay in their partition. Otherwise, their key selects
    /// it. Records that arrive during the copy are not included.
    ///
    /// After Ctrl-C or an error, the command prints what it has copied and how to copy the rest.
    #[command(visible_alias = "cp")]
    Copy(Box<CopyArgs>),
    /// Delete old records permanently; without `--execute`, only show the plan
    Trim(TrimArgs),
    /// Delete a topic; by default, it can be restored for 24 hours
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
    /// List deleted topics that can be restored
    Deleted,
    /// Restore a deleted topic with its records, settings and group offsets
    #[command(visible_alias = "undelete")]
    Restore(RestoreArgs),
    #[command(flatten)]
    Replicas(ReplicaCommand),
}

/// The new topic.
#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Name of the topic
    name: String,
    /// Number of partitions [default: 1]
    #[arg(long, short, conflicts_with = "assignment")]
    partitions: Option<i64>,
    /// Replicas per partition [default: 3, at most the number of brokers]
    #[arg(long, short, conflicts_with = "assignment", aliases = ["replicas", "replication", "rf"])]
    replication_factor: Option<i64>,
    /// Retention: a time such as 7d, a size per partition such as 10GiB, or forever
    #[arg(long, alias = "max-age", value_name = "TIME|SIZE", value_parser = parse_retention)]
    retention: Option<Retention>,
    /// Topic setting, by its Kafka name, such as `segment.ms=1d`; can be repeated
    #[arg(long = "config", short, alias = "set", value_name = "NAME=VALUE", value_parser = parse_setting)]
    configs: Vec<(String, String)>,
    /// Replica assignment for each partition, preferred leader first: `101,102;102,103`
    #[arg(long, value_name = "IDS;IDS", value_parser = parse_assignment)]
    assignment: Option<Assignment>,
    /// Take the number of partitions, the replication factor and the settings from this topic;
    /// other options override them
    #[arg(long, value_name = "TOPIC")]
    like: Option<String>,
    /// Succeed without a change if the topic exists, even with other partitions or settings
    #[arg(long)]
    if_not_exists: bool,
}

/// The replicas of each partition.
#[derive(Debug, Clone)]
pub(crate) struct Assignment(Vec<Vec<BrokerId>>);

/// The settings that `--retention` stands for.
#[derive(Debug, Clone, Default)]
pub(crate) struct Retention(Vec<(String, String)>);

impl TopicCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs, retarget: Retarget) -> Result<(), Failure> {
        // A copy uses only brokers, which may belong to another cluster than the metadata nodes.
        let client = || connection.client();
        match self {
            Self::Copy(args) => Box::pin(args.run(connection, retarget)).await,
            Self::Replicas(command) => command.run(connection).await,
            Self::Producers(args) => args.run(connection).await,
            Self::Create(args) => args.run(&client()?, connection).await,
            Self::Config { name, change } => change.run(ConfigOwner::Topic(name), connection).await,
            Self::List { prefix, all, size, names, watch } => {
                let client = client()?;
                let shows_internal = all || prefix.starts_with("__");
                let fetch = async || {
                    let mut topics = client.call(&api::topics()).await?;
                    topics.retain(|topic| topic.topic_name.as_str().starts_with(&prefix));
                    topics.retain(|topic| shows_internal || !topic.topic_name.is_internal());
                    let is_wide = connection.output == Format::Wide;
                    let shown = if is_wide { topics.as_slice() } else { &[] };
                    let tiers = fetch_tier_sizes(&client, shown).await;
                    let sizes = if size { Some(fetch_disk_sizes(&client).await?) } else { None };
                    if let Some(sizes) = &sizes {
                        topics.sort_by_cached_key(|topic| Reverse(topic_size(topic, sizes)));
                    }
                    Ok::<_, Failure>(TopicList { topics, tiers, sizes, has_only_names: names })
                };
                watch.emit(connection.output, fetch).await
            }
            Self::Describe { name } => connection.output.emit(&describe_topic(&client()?, &name).await?),
            Self::Alter {
                name,
                replication: ReplicationArgs { replication_factor: Some(factor), throttle },
                ..
            } => Box::pin(add_replicas(&name, factor, throttle, connection)).await,
            Self::Alter { name, mut partitions, add_partitions, retention, configs, resets, .. } => {
                let mut topic_id = None;
                if let Some(added) = add_partitions {
                    let existing = client()?.call(&api::topic(&name)).await?;
                    topic_id = Some(existing.topic_id);
                    partitions = i64::try_from(existing.partitions.len() + usize::from(added)).ok();
                }
                let configs = retention.unwrap_or_default().0.into_iter().chain(configs).collect();
                let request = AlterTopicRequest { topic_id, ..alter_request(partitions, configs, resets)? };
                let altered = client()?.call(&api::alter_topic(&name, &request)).await;
                let topic = altered.map_err(|error| explain_refusal(SettingFamily::Topic, error))?;
                say!("altered topic `{}`", topic.topic_name);
                warn_about_settings(&topic, notify);
                connection.output.emit(&topic)
            }
            Self::Trim(args) => args.run(connection, retarget).await,
            Self::Delete(args) => args.run(connection, retarget).await,
            Self::Deleted => deleted::list(connection).await,
            Self::Restore(args) => args.run(connection).await,
        }
    }
}

impl CreateArgs {
    async fn run(self, client: &MetadataClient, connection: &ConnectionArgs) -> Result<(), Failure> {
        let configs = self.retention.unwrap_or_default().0.into_iter().chain(self.configs);
        let mut request = CreateTopicRequest {
            topic_name: self.name,
            configs: configs.map(|setting| complete_setting(SettingFamily::Topic, setting)).collect(),
            ..CreateTopicRequest::default()
        };
        let mut partitions = self.partitions;
        let mut replication_factor = self.replication_factor;
        if let Some(name) = &self.like {
            let model = client.call(&api::topic(name)).await?;
            partitions = partitions.or_else(|| i64::try_from(model.partitions.len()).ok());
            let replicas = model.summary().replication_factor;
            replication_factor = replication_factor.or_else(|| i64::try_from(replicas?).ok());
            // Throttles name the replicas of the other topic.
            for (name, value) in
                model.configs.into_iter().filter(|(name, _)| !name.ends_with(".throttled.replicas"))
            {
                request.configs.entry(name).or_insert(value);
            }
        }
        if let Some(Assignment(replicas)) = self.assignment {
            request.assignments = Some(replicas);
        } else {
            let replication_factor = match replication_factor {
                Some(factor) => factor,
                None => {
                    let brokers = client.call(&api::brokers()).await?.len();
                    CreateTopicRequest::default_replication_factor(brokers).into()
                }
            };
            request.num_partitions = Some(partitions.unwrap_or(1));
            request.replication_factor = Some(replication_factor);
        }
        let created = client.call(&api::create_topic(&request)).await;
        let (topic, result) = match created {
            Err(error) if self.if_not_exists && error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                let name = &request.topic_name;
                (client.call(&api::topic(name)).await?, format!("topic `{name}` already exists"))
            }
            created => {
                let topic = created.map_err(|error| explain_refusal(SettingFamily::Topic, error))?;
                warn_about_settings(&topic, notify);
                (topic, format!("created topic `{}`", request.topic_name))
            }
        };
        let partitions = count(topic.partitions.len(), "partition");
        say!("{result} with {partitions} and replication factor {}", topic.current_replication_factor());
        if connection.output == Format::Table { Ok(()) } else { connection.output.emit(&topic) }
    }
}

/// Reads the first and the next offset of each partition. Omits partitions whose leader does not
/// respond in time.
async fn fetch_offsets(topic: &TopicInfo, brokers: &[BrokerInfo]) -> Vec<PartitionOffsets> {
    let bootstrap = brokers.iter().flat_map(BrokerInfo::kafka_addresses).map(Address::from);
    let options = ClusterOptions { max_block: OFFSETS_TIMEOUT, ..ClusterOptions::default() };
    let cluster = Cluster::new(bootstrap, options);
    let led = || topic.partitions.iter().filter(|partition| partition.leader.is_some());
    let of = |spec| {
        let name = topic.topic_name.as_str();
        led().map(move |partition| (TopicPartition::new(name, partition.id), spec))
    };
    let request = async {
        let earliest = cluster.offsets(of(OffsetSpec::Earliest)).await?;
        let latest = cluster.offsets(of(OffsetSpec::Latest)).await?;
        Ok::<_, kafka_client::ClusterError>((earliest, latest))
    };
    let (earliest, latest) = match tokio::time::timeout(OFFSETS_TIMEOUT, request).await {
        Ok(Ok(offsets)) => offsets,
        Ok(Err(error)) => {
            say!("cannot read the offsets: {error}");
            return Vec::new();
        }
        Err(_) => {
            say!("cannot read the offsets: no response within {} s", OFFSETS_TIMEOUT.as_secs());
            return Vec::new();
        }
    };
    let partitions = latest.into_iter().filter_map(|(place, latest)| {
        let earliest = earliest.get(&place).copied().flatten()?;
        Some(PartitionOffsets { partition: place.partition, earliest, latest: latest?, marker: None })
    });
    partitions.collect()
}

/// Returns the size in bytes of the largest replica of each partition on the ONLINE brokers.
async fn fetch_disk_sizes(client: &MetadataClient) -> Result<BTreeMap<TopicPartition, u64>, Failure> {
    let brokers = client.call(&api::brokers()).await?;
    let options = ClusterOptions { max_block: OFFSETS_TIMEOUT, ..ClusterOptions::default() };
    let usage = DiskReader::new(&brokers, |addresses| Cluster::new(addresses, options)).read().await?;
    for id in brokers.iter().map(|broker| broker.broker_id).filter(|id| !usage.contains_key(id)) {
        say!("warning: broker {id} has not reported its replicas; the sizes are those of other brokers");
    }
    Ok(partition_sizes(&usage).into_iter().map(|(partition, bytes)| (partition.clone(), bytes)).collect())
}

/// Returns the size of a topic in bytes, if all its partitions have one.
fn topic_size(topic: &TopicInfo, sizes: &BTreeMap<TopicPartition, u64>) -> Option<u64> {
    topic.partitions.iter().map(|it| sizes.get(&TopicPartition::new(topic.topic_name.as_str(), it.id))).sum()
}

fn alter_request(
    num_partitions: Option<i64>,
    configs: Vec<(String, String)>,
    resets: Vec<String>,
) -> Result<AlterTopicRequest, Failure> {
    let changes = merge_changes(SettingFamily::Topic, configs, resets)?;
    if num_partitions.is_none() && changes.is_empty() {
        return Err(Failure::usage(
            "nothing to change: use --partitions, --replication-factor, --retention or `dmq topic config`",
        ));
    }
    Ok(AlterTopicRequest { num_partitions, configs: changes, ..AlterTopicRequest::default() })
}

/// Parses a time, a size or `forever`. Each limit deletes records, so `forever` removes both.
fn parse_retention(text: &str) -> Result<Retention, String> {
    if settings::has_ambiguous_unit(text) {
        return Err("`M` is ambiguous; use m for minutes, d for days, or MiB".to_owned());
    }
    let forever = text.eq_ignore_ascii_case("forever").then_some(-1);
    let (names, number): (&[&str], _) =
        match (forever.or_else(|| parse_duration_ms(text)), parse_size_bytes(text)) {
            (Some(-1), _) => (&["retention.ms", "retention.bytes"], -1),
            (Some(ms), _) => (&["retention.ms"], ms),
            (None, Some(bytes)) => (&["retention.bytes"], bytes),
            (None, None) => {
                return Err("expected a time such as 7d, a size such as 10GiB, or forever".to_owned());
            }
        };
    Ok(Retention(names.iter().map(|name| ((*name).to_owned(), number.to_string())).collect()))
}

fn parse_assignment(text: &str) -> Result<Assignment, String> {
    let partition = |ids: &str| ids.split(',').map(|id| id.trim().parse()).collect();
    let partitions: Result<_, std::num::ParseIntError> = text.split(';').map(partition).collect();
    partitions
        .map(Assignment)
        .map_err(|error| format!("expected broker ids, as in 101,102;102,103 ({error})"))
}

#[derive(Serialize)]
#[serde(transparent)]
struct TopicList {
    topics: Vec<TopicInfo>,
    /// The sizes of tiered topics, for wide tables.
    #[serde(skip)]
    tiers: BTreeMap<TopicId, TierStatus>,
    /// The size of each partition in bytes, for `--size`.
    #[serde(skip)]
    sizes: Option<BTreeMap<TopicPartition, u64>>,
    #[serde(skip)]
    has_only_names: bool,
}

impl TopicList {
    fn table(&self) -> Table<6> {
        let mut table = topics_table(&self.topics);
        if let Some(sizes) = &self.sizes {
            let size = |topic| or_dash(topic_size(topic, sizes).map(text::size));
            table.column("SIZE", self.topics.iter().map(size));
        }
        table
    }
}

/// Returns "3 topics", or "3 topics (and 2 internal)".
pub(crate) fn count_topics(topics: usize, internal: usize) -> String {
    let topics = count(topics, "topic");
    if internal == 0 { topics } else { format!("{topics} (and {internal} internal)") }
}

/// A table with one row for each topic.
pub(crate) fn topics_table(topics: &[TopicInfo]) -> Table<6> {
    let mut table =
        Table::new(["TOPIC", "PARTITIONS", "REPLICATION", "OFFLINE", "UNDER-REPLICATED", "CONFIGS"]);
    for topic in topics {
        let summary = topic.summary();
        table.row([
            topic.topic_name.to_string(),
            topic.num_partitions.to_string(),
            topic.current_replication_factor().to_string(),
            summary.offline.to_string(),
            summary.under_replicated.to_string(),
            settings(&topic.configs),
        ]);
    }
    table
}

impl Render for TopicList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.has_only_names {
            return self.topics.iter().try_for_each(|topic| writeln!(out, "{}", topic.topic_name));
        }
        self.table().write(out)
    }

    fn render_wide(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = self.table();
        table.column("ID", self.topics.iter().map(|topic| topic.topic_id.to_string()));
        table.column("LEADERS", self.topics.iter().map(|topic| comma_separated(leaders(topic))));
        let copied = |topic: &TopicInfo| {
            or_dash(self.tiers.get(&topic.topic_id).map(|tier| text::size(tier.copied_bytes)))
        };
        table.column("OBJECT STORAGE", self.topics.iter().map(copied));
        table.write(out)
    }
}

/// The brokers that lead a partition of the topic.
fn leaders(topic: &TopicInfo) -> BTreeSet<BrokerId> {
    topic.partitions.iter().filter_map(|partition| partition.leader).collect()
}

/// A topic with the offsets of its partitions.
#[derive(Serialize)]
struct TopicDescription {
    #[serde(flatten)]
    topic: TopicInfo,
    /// The size in object storage, if the topic is tiered.
    #[serde(skip_serializing_if = "Option::is_none")]
    tier: Option<TierStatus>,
    /// Offsets of the partitions whose leader responded.
    offsets: Vec<PartitionOffsets>,
    kept: KeptRecords,
}

#[derive(Serialize)]
struct PartitionOffsets {
    partition: PartitionId,
    /// Offset of the first record.
    earliest: Offset,
    /// Offset after the last record that consumers can read.
    latest: Offset,
    /// The offset at which a restore has written a marker instead of a record.
    #[serde(skip)]
    marker: Option<Offset>,
}

impl Render for TopicDescription {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        self.topic.render(out)?;
        write_validation(&self.topic, out)?;
        if let Some(TierStatus { copied_bytes, waiting_bytes }) = self.tier {
            let copied = text::size(copied_bytes);
            let waiting = text::size(waiting_bytes);
            writeln!(out, "\nobject storage: {copied} copied, {waiting} not copied yet")?;
        }
        self.kept.render(out)?;
        if self.offsets.is_empty() {
            return Ok(());
        }
        writeln!(out)?;
        let mut table = Table::new(["PARTITION", "FIRST OFFSET", "NEXT OFFSET", "RECORDS", "NOT IN SYNC"]);
        let mut total = 0_i64;
        for PartitionOffsets { partition, earliest, latest, marker } in &self.offsets {
            let has_marker = marker.is_some_and(|marker| (*earliest..*latest).contains(&marker));
            let records = *latest - *earliest - i64::from(has_marker);
            total = total.saturating_add(records);
            let info = self.topic.partitions.iter().find(|info| info.id == *partition);
            let behind = info
                .into_iter()
                .flat_map(|info| info.replicas.iter().filter(|replica| !info.isr.contains(replica)));
            table.row([
                partition.to_string(),
                earliest.to_string(),
                latest.to_string(),
                records.to_string(),
                comma_separated(behind),
            ]);
        }
        // A sum without the partitions that did not respond would be misleading.
        if self.offsets.len() > 1 && self.offsets.len() == self.topic.partitions.len() {
            table.row(["total", "-", "-", &total.to_string(), "-"].map(str::to_owned));
        }
        table.write(out)
    }
}

/// Describes the validation of records, if it is on.
fn write_validation(topic: &TopicInfo, out: &mut dyn Write) -> io::Result<()> {
    let validation = SchemaValidation::new(&topic.configs);
    if !validation.is_enabled() {
        return Ok(());
    }
    let effect = match validation.mode {
        ValidationMode::Id => "rejects records without a valid schema id",
        ValidationMode::Payload => "rejects records that do not match their schema",
        ValidationMode::Report => "accepts invalid records, but counts and logs them",
    };
    writeln!(out, "\nschema validation: {effect}")?;
    let parts = [
        ("key", validation.checks_keys, validation.key_strategy),
        ("value", validation.checks_values, validation.value_strategy),
    ];
    for (part, _, strategy) in parts.into_iter().filter(|(_, is_checked, _)| *is_checked) {
        let subject = match strategy {
            SubjectNameStrategy::Topic => format!("{}-{part}", topic.topic_name),
            SubjectNameStrategy::Record => "RECORD_NAME".to_owned(),
            SubjectNameStrategy::TopicRecord => format!("{}-RECORD_NAME", topic.topic_name),
        };
        writeln!(out, "  {part}s: subject {subject}")?;
    }
    Ok(())
}

impl Render<Dmq> for TopicInfo {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(
            out,
            "{}  id {}  partitions {}  replication {}  configs {}",
            self.topic_name,
            self.topic_id,
            self.num_partitions,
            self.current_replication_factor(),
            settings(&self.configs)
        )?;
        let mut table = Table::new([
            "PARTITION",
            "LEADER",
            "LEADER EPOCH",
            "EPOCH",
            "REPLICAS",
            "ISR",
            "ELIGIBLE",
            "MOVES",
        ]);
        for partition in &self.partitions {
            table.row([
                partition.id.to_string(),
                or_dash(partition.leader),
                partition.leader_epoch.to_string(),
                partition.partition_epoch.to_string(),
                comma_separated(&partition.replicas),
                comma_separated(&partition.isr),
                comma_separated(&partition.eligible_leader_replicas),
                describe_move(partition),
            ]);
        }
        table.write(out)
    }
}

/// Fetches a topic with the offsets of its partitions and the size of its remote tier.
pub(crate) async fn describe_topic(
    client: &MetadataClient,
    name: &str,
) -> Result<impl Serialize + Render + use<>, Failure> {
    let topic = client.call(&api::topic(name)).await?;
    let brokers = client.call(&api::brokers()).await.unwrap_or_default();
    let replicas = fetch_replicas(client.http(), &brokers, Some(&topic.topic_name));
    let (mut offsets, replicas) = tokio::join!(fetch_offsets(&topic, &brokers), replicas);
    let markers = topic_origin::find_markers(client, &topic).await;
    offsets.iter_mut().for_each(|offsets| offsets.marker = markers.get(&offsets.partition).copied());
    let tier = sum_tier_sizes(&replicas).get(&topic.topic_id).copied();
    let kept = KeptRecords::new(replicas.into_iter().filter_map(|it| Some((it.partition, it.kept_because?))));
    Ok(TopicDescription { topic, tier, offsets, kept })
}

fn settings(configs: &BTreeMap<String, String>) -> String {
    comma_separated(configs.iter().map(|(name, value)| {
        format!("{name}={}", with_unit(SettingFamily::Topic, name, value).as_ref().unwrap_or(value))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_describe_the_expected_argument() {
        assert_eq!(
            parse_assignment("1,2;2,1").unwrap().0,
            [[BrokerId(1), BrokerId(2)], [BrokerId(2), BrokerId(1)]]
        );
        assert!(parse_assignment("1,x").is_err());
    }

    #[test]
    fn retention_is_a_time_or_a_size() {
        let setting = |text| {
            let Retention(settings) = parse_retention(text)?;
            let settings: Vec<_> = settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
            Ok::<_, String>(settings.join(" "))
        };
        assert_eq!(setting("7d").as_deref(), Ok("retention.ms=604800000"));
        assert_eq!(setting("forever").as_deref(), Ok("retention.ms=-1 retention.bytes=-1"));
        assert_eq!(setting("10GiB").as_deref(), Ok("retention.bytes=10737418240"));
        assert!(setting("7").is_err() && setting("seven days").is_err());
    }

    #[test]
    fn empty_and_contradictory_changes_are_refused() {
        assert!(alter_request(None, vec![], vec![]).is_err());
        assert!(alter_request(None, vec![("a".into(), "b".into())], vec!["a".into()]).is_err());
        let request = alter_request(Some(4), vec![], vec!["a".into()]).unwrap();
        assert_eq!(request.configs.get("a"), Some(&None));
    }
}
