//! Arguments and output of `dmq topic copy`.

use std::{
    io::{self, Write},
    time::Duration,
};

use clap::{Args, ValueEnum as _};
use common::TopicName;
use explain::text::shell_word;
use itertools::Itertools as _;
use kafka_client::{ErrorCode, ProduceError};
use operations::topics::{
    copy::{CopyOptions, CopyReport, copy_topic},
    position::Position,
};
use record_io::ledger::{CopySummary, Ledger, OffsetRange};
use settings::Quantity;

use crate::{
    commands::{
        consume::{FilterArgs, parse_position, schema_resolver},
        shared::{execution::Retarget, time::parse_timeout},
    },
    connection::ConnectionArgs,
    exit::Failure,
    kafka::{BootstrapArgs, CompressionArg},
    output::{Render, Table, count, notify, say},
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
    #[arg(allow_hyphen_values = true, value_parser = parse_position)]
    from: Position,
    /// Stop before this position, in the same format [default: the current end]
    #[arg(long, value_name = "PLACE", alias = "until", allow_hyphen_values = true)]
    #[arg(value_parser = parse_position)]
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
    pub(crate) async fn run(self, connection: &ConnectionArgs, retarget: Retarget) -> Result<(), Failure> {
        let name = self.target.as_str();
        let options = CopyOptions {
            source: self.source.clone(),
            target: self.target.clone(),
            from: self.from,
            to: self.to,
            source_partitions: self.partition.clone(),
            resume: self.resume.clone(),
            filter: self.filter.to_filter(self.key.as_deref()),
            target_partitions: self.partitions,
            append: self.append,
            rate: self.rate,
            compression: self.compression.into(),
            delivery_timeout: self.delivery_timeout,
        };
        options.check()?;
        let cluster = self.bootstrap.cluster(connection).await?;
        let decodes = options.filter.is_set() && !self.filter.raw;
        let schemas = schema_resolver(&self.bootstrap, &cluster, connection).enabled(decodes);
        let CopyReport { ledger, summary, failure, risk } =
            copy_topic(connection, &cluster, &options, schemas, notify).await?;
        let printed = connection.output.emit(&summary);
        if let Some(failure) = failure {
            return Err(self.explain_rest(failure, &ledger, &summary, retarget));
        }
        let skipped =
            (ledger.skipped > 0).then(|| format!("; {} did not match", count(ledger.skipped, "record")));
        let records = count(ledger.records(), "record");
        say!("copied {records} from `{}` to `{name}`{}", self.source, skipped.unwrap_or_default());
        if let Some(risk) = risk {
            say!("warning: `{name}` {risk}");
        }
        printed
    }

    /// Adds what the target has, and the command that copies the rest.
    fn explain_rest(
        &self,
        failure: Failure,
        ledger: &Ledger,
        summary: &CopySummary,
        retarget: Retarget,
    ) -> Failure {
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
        let mut words = vec![retarget(&command)];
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
