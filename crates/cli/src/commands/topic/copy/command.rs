//! Arguments of `dmq topic copy`, the offsets that it copies, and its report.

use std::{
    io::{self, Write},
    time::Duration,
};

use clap::{Args, ValueEnum as _};
use common::TopicName;
use explain::text::shell_word;
use itertools::Itertools as _;
use kafka_client::{
    Cluster, ErrorCode, IsolationLevel, ProduceError, Producer, ProducerOptions, cluster::TopicMetadata,
};
use record_io::{
    copier::{Copier, CopyPlan},
    ledger::{CopySummary, Ledger, OffsetRange},
};
use runtime::{Tasks, clock};
use settings::Quantity;

use super::{source::SourceReader, target::Target};
use crate::{
    commands::{
        consume::{FilterArgs, Position, Reader, select_partitions},
        produce::RECORD_BYTES_MAX,
        schema::SchemaResolver,
        shared::time::parse_timeout,
    },
    connection::ConnectionArgs,
    exit::Failure,
    kafka::{BootstrapArgs, CompressionArg, find_topic},
    output::{Render, Table, count, say},
    suggestions::keep_cluster,
};

/// The arguments of `dmq topic copy`.
#[derive(Debug, Args)]
pub(crate) struct CopyArgs {
    /// Topic to read
    source: String,
    /// Topic to write; it is created if it does not exist
    #[arg(value_parser = TopicName::new)]
    target: TopicName,
    #[command(flatten)]
    bootstrap: BootstrapArgs,
    /// Start at: earliest, an offset, -10 (before the end of each partition), 15m (ago), yesterday,
    /// or 2026-12-01T10:00 (local time; add Z for UTC)
    #[arg(long, value_name = "PLACE", default_value = "earliest", alias = "since")]
    #[arg(allow_hyphen_values = true)]
    from: Position,
    /// Stop before this position, in the same format [default: the current end]
    #[arg(long, value_name = "PLACE", alias = "until", allow_hyphen_values = true)]
    to: Option<Position>,
    /// Read only this partition of the source; can be repeated
    #[arg(long, value_name = "ID")]
    partition: Vec<i32>,
    /// Only records with this key
    #[arg(long, short, value_name = "KEY")]
    key: Option<String>,
    #[command(flatten)]
    filter: FilterArgs,
    /// Number of partitions of a new target [default: that of the source]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(i32::MAX)))]
    partitions: Option<u32>,
    /// Write to a target that already has records
    #[arg(long)]
    append: bool,
    /// Continue with these offsets, which an incomplete copy has printed
    #[arg(long, value_name = "PARTITION:START-END", value_delimiter = ',')]
    #[arg(conflicts_with_all = ["from", "to", "partition"])]
    resume: Vec<OffsetRange>,
    /// Maximum number of records per second, such as 500 or 10k/s
    #[arg(long, value_name = "RATE", value_parser = Quantity::PerSecond.parser::<u32>(1..=u32::MAX.into()))]
    rate: Option<u32>,
    /// Compression codec for the batches in the target
    #[arg(long, value_enum, default_value_t, short = 'z', aliases = ["codec", "compress"])]
    compression: CompressionArg,
    /// How long to keep retrying each record: 30s, 2m, or a number of seconds
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = parse_timeout)]
    delivery_timeout: Duration,
}

impl CopyArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let name = self.target.as_str();
        if self.source == name {
            return Err(Failure::usage(format!(
                "`{name}` cannot be copied onto itself; name another target"
            )));
        }
        if self.target.is_internal() {
            return Err(Failure::usage(format!("`{name}` is an internal topic; name another target")));
        }
        if self.to.is_some_and(|to| self.from.is_after(to)) {
            return Err(Failure::usage("--from is after --to, so the range is empty; swap them"));
        }
        let cluster = self.bootstrap.cluster(connection).await?;
        let source = find_topic(&cluster, &self.source).await?;
        let ranges = self.ranges(&cluster, &source).await?;
        let may_append = self.append || !self.resume.is_empty();
        let target = Target { cluster: &cluster, name, partitions: self.partitions, may_append };
        let partitions = target.prepare(&source).await?;
        let filter = self.filter.to_filter(self.key.as_deref());
        let schemas = SchemaResolver::new(connection, self.bootstrap.unverified(&cluster, connection));
        let plan = CopyPlan {
            target: name,
            other_partitions: (partitions != source.partitions.len()).then_some(partitions),
            rate: self.rate,
        };
        let settings = target.settings().await;
        let options = ProducerOptions {
            batch_bytes: settings.batch_bytes(),
            compression: self.compression.into(),
            delivery_timeout: self.delivery_timeout,
            request_bytes_max: RECORD_BYTES_MAX,
            ..ProducerOptions::default()
        };
        let tasks = Tasks::new();
        runtime::shutdown::watch_signals(&tasks)?;
        let mut reader = SourceReader {
            schemas: schemas.enabled(filter.is_set() && !self.filter.raw),
            filter,
            copier: Copier::new(plan, Producer::new(cluster.clone(), options), &ranges),
        };
        let copied = tokio::select! {
            biased;
            _ = tasks.shutdown().requested() => Err(Failure::failed("the copy was interrupted")),
            copied = reader.run(&cluster, &self.source, &ranges) => copied,
        };
        let (ledger, oldest_timestamp_ms) = reader.copier.finish().await;
        let summary = ledger.summary(&self.source, name);
        let printed = connection.output.emit(&summary);
        if !summary.complete {
            let failure = ledger.error.clone().map(Failure::from).or_else(|| copied.err());
            let failure = failure.unwrap_or_else(|| Failure::failed("the copy is incomplete"));
            return Err(self.explain_rest(failure, &ledger, &summary));
        }
        let skipped =
            (ledger.skipped > 0).then(|| format!("; {} did not match", count(ledger.skipped, "record")));
        let records = count(ledger.records(), "record");
        say!("copied {records} from `{}` to `{name}`{}", self.source, skipped.unwrap_or_default());
        let age_ms = oldest_timestamp_ms.map(|oldest| clock::timestamp_ms().saturating_sub(oldest));
        if let Some(risk) = age_ms.and_then(|age_ms| settings.describe_risk(age_ms)) {
            say!("warning: `{name}` {risk}");
        }
        printed
    }

    /// Returns the offsets to copy. Records that arrive later are not among them.
    async fn ranges(&self, cluster: &Cluster, source: &TopicMetadata) -> Result<Vec<OffsetRange>, Failure> {
        let resumed: Vec<i32> = self.resume.iter().map(|range| range.partition.0).collect();
        if let Some(partition) = resumed.iter().duplicates().next() {
            return Err(Failure::usage(format!("--resume has partition {partition} more than once")));
        }
        let partitions =
            select_partitions(source, if resumed.is_empty() { &self.partition } else { &resumed })?;
        let reader = |isolation_level| Reader { cluster, topic: &self.source, isolation_level };
        let committed = reader(IsolationLevel::ReadCommitted);
        // In this order, a difference cannot come from records that were written in between.
        let written = reader(IsolationLevel::ReadUncommitted).offsets_at(&partitions, Position::END).await?;
        let ends = committed.offsets_at(&partitions, Position::END).await?;
        let end_of = |partition| ends.get(&partition).copied().unwrap_or_default();
        if self.to.is_none() && resumed.is_empty() && written.iter().any(|(id, end)| *end > end_of(*id)) {
            say!("warning: the copy ends at an open transaction; `dmq transaction list` shows it");
        }
        let mut ranges = self.resume.clone();
        if ranges.is_empty() {
            let stops = committed.offsets_at(&partitions, self.to.unwrap_or(Position::END)).await?;
            let starts = committed.offsets_at(&partitions, self.from).await?;
            let range =
                |(partition, start)| Some(OffsetRange { partition, start, end: *stops.get(&partition)? });
            ranges = starts.into_iter().filter_map(range).collect();
        }
        let limit = |range: OffsetRange| OffsetRange { end: range.end.min(end_of(range.partition)), ..range };
        Ok(ranges.into_iter().map(limit).filter(|range| range.start < range.end).collect())
    }

    /// Adds what the target has, and the command that copies the rest.
    fn explain_rest(&self, failure: Failure, ledger: &Ledger, summary: &CopySummary) -> Failure {
        let mut lines = vec![failure.message.clone()];
        if matches!(ledger.error, Some(ProduceError::Refused { code: ErrorCode::MESSAGE_TOO_LARGE, .. })) {
            // The source may have accepted the record only because its producer compressed it.
            let or =
                if self.compression == CompressionArg::None { ", or add --compression zstd" } else { "" };
            lines.push(format!("raise `max.message.bytes` of `{}`{or}", self.target));
        }
        lines.push(format!("copied {} to `{}`", count(ledger.records(), "record"), self.target));
        if ledger.after_failure > 0 {
            let records = count(ledger.after_failure, "record");
            lines.push(format!("this includes {records} after a failed one, which would be copied again"));
        }
        if ledger.unknown > 0 {
            let records = count(ledger.unknown, "more record");
            lines.push(format!("{records} may have been written, and would be copied again"));
        }
        let rest = summary.remaining().join(",");
        let command = format!("dmq topic copy {} {} --resume {rest}", self.source, self.target);
        let args: Vec<_> =
            std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned()).collect();
        let mut words = vec![keep_cluster(&command, &args)];
        words.extend(self.key.iter().map(|key| format!("--key={}", shell_word(key))));
        words.extend(self.filter.to_words());
        words.extend(self.rate.map(|rate| format!("--rate {rate}")));
        let codec = self.compression.to_possible_value().filter(|_| self.compression != CompressionArg::None);
        words.extend(codec.map(|codec| format!("--compression {}", codec.get_name())));
        lines.push(format!("to copy the rest, use `{}`", words.join(" ")));
        Failure { message: lines.join("\n     "), ..failure }
    }
}

impl Render<crate::Dmq> for CopySummary {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.partitions.is_empty() {
            return Ok(());
        }
        let mut table =
            Table::new(["SOURCE PARTITION", "RECORDS", "FIRST OFFSET", "NEXT OFFSET", "END OFFSET"]);
        for it in &self.partitions {
            table.row([
                it.partition.to_string(),
                it.records.to_string(),
                it.start_offset.to_string(),
                it.next_offset.to_string(),
                it.end_offset.to_string(),
            ]);
        }
        table.write(out)
    }
}
