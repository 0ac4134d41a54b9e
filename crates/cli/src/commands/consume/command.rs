//! Arguments of `dmq consume`, and the ranges of offsets that it reads.

use std::{sync::Arc, time::Duration};

use clap::Args;
use common::{Offset, PartitionId};
use explain::text::shell_word;
use kafka_client::{
    Cluster, IsolationLevel, OffsetSpec, StartAt, cluster::TopicMetadata, producer::partition_of_key,
};
use operations::topics::{
    lookup::select_partitions,
    position::{Offsets, Position},
};
use record_io::{
    format::{RecordFormat, Template},
    output::{SelectedOutput, Selection},
};

use super::{
    filter::FilterArgs,
    group::ReadingGroup,
    position::parse_position,
    printer::{Printer, Stop, schema_resolver},
    reader::{Reader, TopicOffsets, follow, non_empty, read_for},
    topics::{find_matching, find_named},
};
use crate::{
    commands::shared::time::parse_timeout,
    connection::ConnectionArgs,
    exit::Failure,
    kafka::BootstrapArgs,
    output::{Format, count, say},
};

/// The largest value of `--tail`. The last records of each partition are kept in memory.
const TAIL_MAX: i64 = 10_000;

/// An offset of at least this size is probably a timestamp in Unix milliseconds.
const TIMESTAMP_MIN: i64 = 1_000_000_000_000;

/// Write the records of topics to standard output, up to the current end
///
/// With `-o json`, each record is one line of JSON. Keys and values that have a schema in the
/// registry are decoded.
#[derive(Debug, Args)]
pub(crate) struct ConsumeCommand {
    /// Name of the topic, or several names: orders,payments
    topic: String,
    /// Read all topics whose whole name matches TOPIC, a regular expression such as 'orders.*'
    ///
    /// Internal topics, and topics that are created after the start, are not read.
    #[arg(long, short, aliases = ["include", "whitelist"])]
    regex: bool,
    #[command(flatten)]
    bootstrap: BootstrapArgs,
    /// Start at: earliest, latest, an offset, -10 (before the end of each partition), 15m (ago),
    /// yesterday, or 2026-12-01T10:00 (local time; add Z for UTC)
    #[arg(long, value_name = "PLACE", default_value = "earliest", aliases = ["since", "offset"])]
    #[arg(allow_hyphen_values = true, value_parser = parse_position)]
    from: Position,
    /// Stop before this position, in the same format [default: the current end]
    #[arg(
        long,
        value_name = "PLACE",
        conflicts_with = "follow",
        alias = "until",
        allow_hyphen_values = true
    )]
    #[arg(value_parser = parse_position)]
    to: Option<Position>,
    /// Print only the last N records of all partitions; with --follow, also new ones
    #[arg(long, value_name = "N", conflicts_with = "count", alias = "last")]
    #[arg(value_parser = clap::value_parser!(u16).range(..=TAIL_MAX))]
    tail: Option<u16>,
    /// Stop after this many records
    #[arg(long, short = 'n', value_name = "N", aliases = ["max-messages", "num", "limit"])]
    count: Option<u64>,
    /// Keep printing new records until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    /// Also print new records, at most for this time; with -n, fail if fewer records arrive
    #[arg(long, value_name = "TIME", value_parser = parse_timeout, conflicts_with_all = ["to", "latest_per_key"])]
    wait: Option<Duration>,
    /// Print only the number of records
    #[arg(long, conflicts_with_all = ["tail", "count", "follow", "group", "latest_per_key"])]
    count_only: bool,
    /// Read only these partitions; can be repeated
    #[arg(long, short, value_name = "ID", value_delimiter = ',')]
    partition: Vec<i32>,
    /// Print only records with this key, starting with the partition that producers use by default
    #[arg(long, short, value_name = "KEY")]
    key: Option<String>,
    /// Print only the last record of each key that is not deleted, as after compaction
    #[arg(long, aliases = ["compact", "compacted"], conflicts_with_all = ["tail", "count", "follow", "group"])]
    latest_per_key: bool,
    #[command(flatten)]
    filter: FilterArgs,
    /// Read as a member of this consumer group, and commit the offsets
    ///
    /// The group assigns partitions to this member, which resumes from the committed offsets. A
    /// partition without a committed offset is read from --from. Offsets are committed every second
    /// and at the end, after the records have been written to standard output. After a crash, the
    /// group may therefore deliver records again, but it never skips any. Records that --grep or
    /// --where leave out count as processed.
    ///
    /// Without --follow, the command ends when the group has processed all records that existed at
    /// the start, including those that other members read.
    #[arg(long, short, value_name = "GROUP", conflicts_with_all = ["to", "tail", "partition", "key"])]
    group: Option<String>,
    /// Omit records of aborted transactions, and stop before the first open transaction
    #[arg(long, alias = "committed")]
    read_committed: bool,
    /// Output format: %t topic, %p partition, %o offset, %T timestamp, %d date, %k key, %s value,
    /// %h headers [default: the value; with --latest-per-key, also the key; with -o wide, all]
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<Template>,
    /// The same as `-o json`; `dmq produce --json` reads this format
    #[arg(long, conflicts_with = "format")]
    json: bool,
}

impl ConsumeCommand {
    pub(crate) async fn run(mut self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let has_timeout =
            std::env::args_os().any(|arg| arg.to_string_lossy().split('=').next() == Some("--timeout"));
        if has_timeout && self.wait.is_none() && (self.follow || self.count.is_some()) {
            let time = connection.timeout;
            say!("--timeout limits only retries; to wait for records at most this long, use --wait {time:?}");
        }
        self.follow |= self.wait.is_some();
        self.print_records(connection).await.map_err(|failure| self.explain_denial(failure))
    }

    fn explain_denial(&self, failure: Failure) -> Failure {
        // With several topics, the error already names the topic or the group.
        if self.regex || self.topic.contains(',') {
            return failure;
        }
        let topic = &self.topic;
        let Some(group) = &self.group else {
            let command = |user: &str| format!("allow {user} consume {topic}");
            return failure.explain_denial(&format!("read `{topic}`"), command);
        };
        let id = shell_word(group);
        let command = |user: &str| format!("allow {user} consume {topic} --group {id}");
        failure.explain_denial(&format!("read `{topic}` as group `{group}`"), command)
    }

    async fn print_records(&self, connection: &ConnectionArgs) -> Result<(), Failure> {
        if self.topic.contains('%') {
            // `-f` means `--format` in `kcat` but `--follow` here, so a format string can end up as
            // the topic name.
            let format = shell_word(&self.topic);
            let advice = format!("use `dmq consume TOPIC --format {format}`");
            return Err(Failure::usage(format!(
                "{format} is a format, not the name of a topic\n     {advice}"
            )));
        }
        let cluster = self.bootstrap.cluster(connection).await?;
        let topics = if self.regex {
            find_matching(&cluster, &self.topic).await?
        } else {
            find_named(&cluster, &self.topic).await?
        };
        let output = if self.json { Format::Json } else { connection.output };
        let default = match output {
            Format::Wide => "topic=%t partition=%p offset=%o time=%d key=%k headers=%h value=%s\n",
            _ if self.latest_per_key => "%k\t%s\n",
            _ => "%s\n",
        };
        let template = self.format.clone().map_or_else(|| default.parse(), Ok).map_err(Failure::usage)?;
        let format = match output {
            Format::Table | Format::Wide => RecordFormat::Template(&template),
            Format::Json => RecordFormat::Json,
            Format::Yaml => RecordFormat::Yaml,
        };
        let selection = Selection {
            filter: self.filter.to_filter(self.key.as_deref()),
            count: self.count,
            tail: self.tail.map(usize::from),
            latest_per_key: self.latest_per_key,
            count_only: self.count_only,
        };
        let decodes = !self.filter.raw && (selection.filter.is_set() || !self.count_only);
        let schemas = schema_resolver(&self.bootstrap, &cluster, connection);
        let mut printer = Printer {
            schemas: schemas.enabled(decodes).tolerating_outages(),
            output: SelectedOutput::new(format, selection),
        };
        let result = match &self.group {
            Some(group) => self.read_as_member(&cluster, &topics, group, &mut printer).await,
            None => self.read_topics(&cluster, &topics, &mut printer).await,
        };
        if result.is_ok() && self.filter.is_set() && printer.output.has_rejected_all() {
            say!("no record of `{}` in this range matches", self.topic);
        }
        let is_full = printer.output.is_full();
        printer.finish(result)?;
        match (self.wait, self.count) {
            (Some(wait), Some(expected)) if !is_full => {
                Err(Failure::failed(format!("did not receive {} within {wait:?}", count(expected, "record"))))
            }
            _ => Ok(()),
        }
    }

    /// Prints the existing records of one topic after the other, and then new records of all.
    async fn read_topics(
        &self,
        cluster: &Cluster,
        topics: &[Arc<TopicMetadata>],
        printer: &mut Printer<'_>,
    ) -> Result<(), Stop> {
        let isolation_level = self.isolation_level();
        let mut ranges = Vec::new();
        for topic in topics {
            let partitions = select_partitions(topic, &self.partition)?;
            let reader = Reader { cluster, topic: &topic.name, isolation_level };
            // The end is read first, so that records written during the command are excluded.
            let ends = reader.offsets_at(&partitions, self.to.unwrap_or(Position::END)).await?;
            ranges.push((reader, topic, reader.offsets_at(&partitions, self.from).await?, ends));
        }
        let mut positions = TopicOffsets::new();
        for (reader, topic, starts, ends) in ranges {
            if self.follow && self.tail.is_none() && self.key.is_none() {
                positions.extend(reader.with_topic(starts));
            } else {
                self.read_range(reader, topic, starts, &ends, printer).await?;
                positions.extend(reader.with_topic(ends));
            }
        }
        printer.output.print_latest()?;
        printer.output.print_tail()?;
        if !self.follow {
            return Ok(());
        }
        read_for(self.wait, follow(cluster, isolation_level, positions, printer)).await
    }

    async fn read_range(
        &self,
        reader: Reader<'_>,
        topic: &TopicMetadata,
        starts: Offsets,
        ends: &Offsets,
        printer: &mut Printer<'_>,
    ) -> Result<(), Stop> {
        let partition_count = topic.partitions.len();
        if !self.follow && non_empty(&starts, ends).is_empty() {
            let topic = reader.topic;
            if self.from == Position::END {
                say!("`{topic}` has no records after its end; add --follow to wait for new ones");
            } else {
                say!(
                    "`{topic}` has no records in this range; `dmq topic describe {topic}` shows its offsets"
                );
            }
            if let Position::At(StartAt::Offset(Offset(number @ TIMESTAMP_MIN..))) = self.from {
                say!("a number is an offset; for Unix milliseconds, use --from time={number}");
            }
            self.name_partition_of_key(partition_count);
            return Ok(());
        }
        match (&self.key, self.tail) {
            (Some(key), _) => {
                search(reader, key, topic, starts, ends, printer).await?;
                if !printer.output.has_found() && !self.filter.is_set() {
                    say!("`{}` has no record with the key `{key}` in this range", reader.topic);
                    self.name_partition_of_key(partition_count);
                }
            }
            (None, Some(count)) => reader.read_tail(starts, ends, count.into(), printer).await?,
            (None, None) => reader.read(&starts, ends, printer).await?,
        }
        Ok(())
    }

    /// Reports where `--key` belongs, for a key that was not found.
    fn name_partition_of_key(&self, partitions: usize) {
        if let Some(partition) =
            self.key.as_ref().and_then(|key| partition_of_key(key.as_bytes(), partitions))
        {
            say!("by default, producers write this key to partition {partition}");
        }
    }

    async fn read_as_member(
        &self,
        cluster: &Cluster,
        topics: &[Arc<TopicMetadata>],
        id: &str,
        printer: &mut Printer<'_>,
    ) -> Result<(), Stop> {
        let Position::At(StartAt::Listed(from)) = self.from else {
            let message = "with --group, --from is earliest, latest or a time, not an offset";
            return Err(Stop::Failed(Failure::usage(message)));
        };
        let isolation_level = self.isolation_level();
        let mut ends = (!self.follow).then(TopicOffsets::new);
        for topic in topics {
            let Some(ends) = &mut ends else { break };
            let reader = Reader { cluster, topic: &topic.name, isolation_level };
            let partitions: Vec<PartitionId> = topic.partition_ids().collect();
            let place = |spec| reader.offsets_at(&partitions, Position::At(StartAt::Listed(spec)));
            let latest = place(OffsetSpec::Latest).await?;
            ends.extend(reader.with_topic(non_empty(&place(OffsetSpec::Earliest).await?, &latest)));
        }
        let topics = topics.iter().map(|topic| topic.name.to_string()).collect();
        ReadingGroup { cluster, topics, id, from, ends, isolation_level, wait: self.wait }.read(printer).await
    }

    fn isolation_level(&self) -> IsolationLevel {
        if self.read_committed { IsolationLevel::ReadCommitted } else { IsolationLevel::ReadUncommitted }
    }
}

/// Searches for a key in the partition that Kafka's default partitioner chooses, then in the
/// others.
///
/// The key can be in another partition if the producer used a different partitioner, or if the
/// topic had fewer partitions at the time.
async fn search(
    reader: Reader<'_>,
    key: &str,
    topic: &TopicMetadata,
    starts: Offsets,
    ends: &Offsets,
    printer: &mut Printer<'_>,
) -> Result<(), Stop> {
    let default = partition_of_key(key.as_bytes(), topic.partitions.len());
    let (first, others): (Offsets, Offsets) =
        starts.into_iter().partition(|(partition, _)| Some(*partition) == default);
    reader.read(&first, ends, printer).await?;
    let left = non_empty(&others, ends).len();
    if left > 0 && !printer.output.is_full() {
        printer.output.flush()?;
        if let Some(partition) = first.keys().next() {
            say!(
                "searched partition {partition}, the default for this key; now searching {}",
                count(left, "other partition")
            );
        }
        reader.read(&others, ends, printer).await?;
    }
    Ok(())
}
