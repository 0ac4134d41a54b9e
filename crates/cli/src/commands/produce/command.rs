//! Arguments and execution of `dmq produce`.

use std::{
    collections::{BTreeMap, VecDeque},
    fs::File,
    io::{self, BufRead, BufReader, IsTerminal as _, Read as _, Write},
    os::{fd::AsFd as _, unix::fs::FileExt as _},
    path::{Path, PathBuf},
    pin::pin,
    time::Duration,
};

use clap::Args;
use common::PartitionId;
use explain::text::shell_word;
use kafka_client::{
    Ack, Cluster, Delivery, NewRecord, ProduceError, Producer, ProducerOptions, RecordHeader,
};
use runtime::{blocking, clock};
use serde::Serialize;
use settings::Quantity;
use tokio::{sync::mpsc, time::Instant};

use super::{
    encoder::{Encoder, SchemaOptions},
    input::{InputOptions, ParsedRecord, separator_in_format},
    placement::{Partitioner, Rotation, repartition},
};
use crate::{
    commands::shared::time::{parse_time, parse_timeout},
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    kafka::{AcksArg, BootstrapArgs, CompressionArg, find_topic},
    output::{Render, Table, count, or_dash, say},
};

/// Maximum length of a line, in bytes. It is much larger than the default `max.message.bytes`.
const LINE_BYTES_MAX: u64 = 64 << 20;

/// Maximum size of a record, in bytes. The topic decides whether it accepts a large one.
pub(crate) const RECORD_BYTES_MAX: usize = 32 << 20;

/// Interval at which to check whether the producer is retrying.
const RETRY_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Time after which the reason for retries is reported. Most elections are shorter.
const RETRY_REPORT_DELAY: Duration = Duration::from_secs(2);

/// Number of lines that are read ahead.
const LINES_AHEAD: usize = 1024;

/// Number of bytes at the start of a file that decide whether it is binary.
const BINARY_PROBE_BYTES: usize = 8192;

/// Write each line of a file or of standard input as a record, and print the offsets
#[derive(Debug, Args)]
pub(crate) struct ProduceCommand {
    /// Name of the topic
    topic: String,
    #[command(flatten)]
    bootstrap: BootstrapArgs,
    /// File to read; `-` is standard input, the default
    #[arg(long, short, alias = "input", value_name = "FILE")]
    file: Option<PathBuf>,
    /// Parse each line as a JSON object and use this field as the key; the whole line is the value.
    /// Use dots for nested fields, as in `user.id`
    #[arg(long, alias = "key-field", value_name = "FIELD", conflicts_with_all = ["json", "key_separator"])]
    key: Option<String>,
    /// Separator between key and value [default: the whole line is the value]
    #[arg(long, short, short_alias = 'K', value_name = "TEXT", conflicts_with = "json")]
    key_separator: Option<String>,
    /// Key for all records
    #[arg(long, value_name = "KEY", conflicts_with_all = ["json", "key", "key_separator"])]
    fixed_key: Option<String>,
    /// Read JSON lines: {"key", "value", "headers", "partition", "timestamp"}; only `value` is
    /// required
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    schemas: SchemaOptions,
    /// Write the whole input as one record, including line feeds; it can be binary
    #[arg(long)]
    whole_file: bool,
    /// Write an empty value as null: a tombstone, which deletes its key in a compacted topic
    #[arg(long)]
    empty_as_null: bool,
    /// Timestamp for records without one: Unix milliseconds, 15m (ago) or 2026-12-01T10:00
    /// [default: now]
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp)]
    timestamp: Option<i64>,
    /// Header for every record; can be repeated
    #[arg(long = "header", short = 'H', value_name = "NAME=VALUE", value_parser = parse_header)]
    headers: Vec<(String, String)>,
    /// Partition to write all records to [default: chosen by key; without a key, each in turn]
    #[arg(long, short)]
    partition: Option<i32>,
    /// Hash that chooses the partition of a key [default: murmur2]
    #[arg(long, value_enum, conflicts_with = "partition")]
    partitioner: Option<Partitioner>,
    /// Required acknowledgement
    #[arg(long, value_enum, default_value_t, allow_negative_numbers = true)]
    acks: AcksArg,
    /// Compression codec for record batches
    #[arg(long, value_enum, default_value_t)]
    compression: CompressionArg,
    /// Maximum rate, in records per second
    #[arg(long, value_name = "RATE")]
    #[arg(value_parser = Quantity::PerSecond.parser::<u32>(1..=u32::MAX.into()))]
    rate: Option<u32>,
    /// How long to keep retrying each record: 30s, 2m, or a number of seconds
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_timeout)]
    delivery_timeout: Duration,
}

impl ProduceCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let cluster = self.bootstrap.cluster(connection).await?;
        if self.key_separator.as_deref() == Some("") {
            return Err(Failure::usage("--key-separator is empty"));
        }
        let input = Input::open(self.file.as_deref(), &self.topic)?;
        self.refuse_binary(&input)?;
        // Report a missing topic before the user types any input.
        let topic = find_topic(&cluster, &self.topic).await.map_err(|failure| {
            let topic = &self.topic;
            let command = |user: &str| format!("allow {user} produce {topic}");
            self.explain_file(failure.explain_denial(&format!("write to `{topic}`"), command))
        })?;
        let unverified = self.bootstrap.unverified(&cluster, connection);
        let encoder = Encoder::new(&self.schemas, connection, unverified).await?;
        if input.is_terminal() {
            say!("each line that you type becomes a record; Ctrl-D ends the input");
        }
        let options = ProducerOptions {
            acks: self.acks.into(),
            compression: self.compression.into(),
            delivery_timeout: self.delivery_timeout,
            request_bytes_max: RECORD_BYTES_MAX,
            ..ProducerOptions::default()
        };
        let producer = Producer::new(cluster.clone(), options);
        let partitions = topic.partitions.len();
        let mut placement = Placement {
            cluster,
            partitions,
            rotation: Rotation::default(),
            has_moved: false,
            tombstone_key: None,
        };
        let mut deliveries = Deliveries::default();
        let produced = self.send_and_report(input, encoder, &producer, &mut placement, &mut deliveries).await;
        deliveries.collect_results();
        let summary = deliveries.summary(&self.topic);
        connection.output.emit(&summary)?;
        if let Some(key) = placement.tombstone_key.filter(|_| summary.records > 0 && partitions > 1) {
            self.explain_tombstone(&key);
        }
        // A record with an unknown result matters more than a later line that was not sent.
        deliveries.failure().and(produced).map_err(|mut failure| {
            if summary.records > 0 {
                let records = count(summary.records, "record");
                failure.message += &format!("\n     stopped after writing {records} to `{}`", self.topic);
            }
            failure
        })
    }

    /// Warns that the key can be in another partition. Checking this would read the whole topic.
    fn explain_tombstone(&self, key: &[u8]) {
        let key = str::from_utf8(key).ok().filter(|key| !key.contains(char::is_control)).unwrap_or("KEY");
        say!(
            "a tombstone deletes its key only in its own partition, and clients such as kcat choose other \
             partitions\n     if `dmq consume {} --key {} --latest-per-key --json` still shows the key, \
             repeat this command with --partitioner crc32, or with the key's --partition",
            self.topic,
            shell_word(key)
        );
    }

    /// Refuses to cut an image or an archive into records at its line feeds.
    fn refuse_binary(&self, input: &Input) -> Result<(), Failure> {
        let has_format = self.whole_file || self.json || self.key.is_some() || self.key_separator.is_some();
        if has_format || !input.is_binary_file() {
            return Ok(());
        }
        Err(Failure::usage(format!(
            "{} is binary, so no records were written\n     to write it as one record, add --whole-file; \
             to write each of its lines, pass it through a pipe",
            input.name()
        )))
    }

    /// Suggests `--file` if the topic does not exist but a file with its name does.
    fn explain_file(&self, failure: Failure) -> Failure {
        if self.file.is_some() || failure.exit != Exit::Failed || !Path::new(&self.topic).is_file() {
            return failure;
        }
        let file = shell_word(&self.topic);
        let advice = format!("to write its lines to a topic, use `dmq produce TOPIC --file {file}`");
        let message = format!("{file} is a file, not a topic\n     {advice}");
        Failure { message, ..failure }
    }

    /// Sends all records and waits for their results. Reports persistent errors while it waits.
    async fn send_and_report(
        &self,
        input: Input,
        encoder: Encoder<'_>,
        producer: &Producer,
        placement: &mut Placement,
        deliveries: &mut Deliveries,
    ) -> Result<(), Failure> {
        let mut sending = pin!(async {
            let produced = self.send_all(input, encoder, producer, placement, deliveries).await;
            producer.flush().await;
            produced
        });
        let mut retries = RetryReport::default();
        loop {
            tokio::select! {
                produced = &mut sending => return produced,
                () = tokio::time::sleep(RETRY_CHECK_INTERVAL) => retries.update(producer),
            }
        }
    }

    async fn send_all(
        &self,
        input: Input,
        mut encoder: Encoder<'_>,
        producer: &Producer,
        placement: &mut Placement,
        deliveries: &mut Deliveries,
    ) -> Result<(), Failure> {
        let options = InputOptions {
            is_json: self.json,
            key_separator: self.key_separator.clone(),
            key_field: self.key.clone(),
            encodes_keys: self.schemas.key_schema.is_some(),
            encodes_values: self.schemas.schema.is_some(),
        };
        let name = input.name();
        let mut lines = input.read_lines(self.whole_file);
        let begun = Instant::now();
        let mut number = 0_u64;
        while let Some(line) = lines.recv().await {
            number += 1;
            let mut parsed = line
                .map_err(|error| format!("cannot read {name}: {error}"))
                .and_then(|line| options.parse(&line).map_err(|error| self.explain_line(number, &error)))
                .map_err(Failure::failed)?;
            parsed.key = parsed.key.or_else(|| self.fixed_key.clone().map(String::into_bytes));
            parsed.value.take_if(|value| self.empty_as_null && value.is_empty());
            let in_line =
                |failure: Failure| Failure { message: format!("line {number}: {failure}"), ..failure };
            encoder.encode(&mut parsed).await.map_err(in_line)?;
            if let Some(rate) = self.rate {
                let due = Duration::from_secs_f64((number - 1) as f64 / f64::from(rate));
                tokio::time::sleep_until(begun + due).await;
            }
            let partition = self.choose_partition(&parsed, placement);
            if partition.is_none() && placement.tombstone_key.is_none() && parsed.value.is_none() {
                placement.tombstone_key.clone_from(&parsed.key);
            }
            let delivery = self.send(producer, partition, &parsed).await.map_err(in_line)?;
            deliveries.pending.push_back((number, delivery));
            deliveries.collect_results();
            if deliveries.failed > 0 {
                break;
            }
        }
        Ok(())
    }

    /// Describes an invalid line. In other tools, `--key` and `-k` are the key itself.
    fn explain_line(&self, number: u64, error: &str) -> String {
        let separator = self.key_separator.as_ref().filter(|text| text.contains(char::is_alphanumeric));
        let key = self.key.as_ref().or(separator).filter(|_| number == 1);
        let advice =
            key.map(|key| format!("\n     if this is the key itself, use --fixed-key {}", shell_word(key)));
        format!("line {number}: {error}{}", advice.unwrap_or_default())
    }

    /// Returns `None` to let the producer choose the partition by the key.
    fn choose_partition(&self, record: &ParsedRecord, placement: &mut Placement) -> Option<PartitionId> {
        let option = self.partition.map(PartitionId);
        let by_key = self.partitioner.zip(record.key.as_deref());
        let option =
            option.or_else(|| by_key.and_then(|(it, key)| it.partition_of(key, placement.partitions)));
        match record.partition {
            Some(_) if self.partition.is_some() || (record.is_exported && option.is_some()) => option,
            Some(source) if record.is_exported && !placement.has(source) => {
                if !std::mem::replace(&mut placement.has_moved, true) {
                    say!(
                        "`{}` has no partition {source}; records of missing partitions are placed by their \
                         keys\n     `dmq topic copy` places all records by their keys",
                        self.topic
                    );
                }
                repartition(source, record.key.as_deref(), placement.partitions)
            }
            Some(partition) => Some(partition),
            None if option.is_some() || record.key.is_some() => option,
            None => placement.rotation.next(&placement.cluster, &self.topic),
        }
    }

    async fn send(
        &self,
        producer: &Producer,
        partition: Option<PartitionId>,
        parsed: &ParsedRecord,
    ) -> Result<Delivery, Failure> {
        let common = self.headers.iter().map(|(key, value)| (key, Some(value.as_bytes())));
        let own = parsed.headers.iter().map(|(key, value)| (key, value.as_deref()));
        let headers: Vec<RecordHeader<'_>> =
            common.chain(own).map(|(key, value)| RecordHeader { key: key.as_bytes(), value }).collect();
        let record = NewRecord {
            timestamp_ms: parsed.timestamp_ms.or(self.timestamp).unwrap_or_else(clock::timestamp_ms),
            key: parsed.key.as_deref(),
            value: parsed.value.as_deref(),
            headers: &headers,
        };
        Ok(producer.send(&self.topic, partition, &record).await?)
    }
}

/// The state of the choice of partitions.
struct Placement {
    cluster: Cluster,
    /// The number of partitions at the start.
    partitions: usize,
    rotation: Rotation,
    /// Whether an exported record had a partition that the topic lacks.
    has_moved: bool,
    /// The key of the first tombstone for which the default partitioner chose the partition.
    tombstone_key: Option<Vec<u8>>,
}

impl Placement {
    fn has(&self, partition: PartitionId) -> bool {
        usize::try_from(partition.0).is_ok_and(|index| index < self.partitions)
    }
}

/// Reports a partition's error once if it persists while the producer retries.
#[derive(Default)]
struct RetryReport {
    failing_since: Option<Instant>,
    is_reported: bool,
}

impl RetryReport {
    fn update(&mut self, producer: &Producer) {
        let Some(reason) = producer.retry_reason() else {
            *self = Self::default();
            return;
        };
        let since = *self.failing_since.get_or_insert_with(Instant::now);
        if !self.is_reported && since.elapsed() >= RETRY_REPORT_DELAY {
            self.is_reported = true;
            say!("still trying: {reason}\n     `dmq cluster status` shows the problems of the cluster");
        }
    }
}

/// The source of the lines.
enum Input {
    File(PathBuf, File),
    Stdin,
}

impl Input {
    /// Opens a file, or standard input if no path is given. The error can suggest a command that
    /// writes to `topic`.
    fn open(path: Option<&Path>, topic: &str) -> Result<Self, Failure> {
        match path.filter(|path| *path != Path::new("-")) {
            None => Ok(Self::Stdin),
            Some(path) => match File::open(path) {
                Ok(file) => Ok(Self::File(path.to_owned(), file)),
                Err(error) => {
                    let suggest = |separator| {
                        let separator = shell_word(separator);
                        format!("\n     to write keys, use `dmq produce {topic} --key-separator {separator}`")
                    };
                    let advice = path.to_str().and_then(separator_in_format).map(suggest).unwrap_or_default();
                    Err(Failure::usage(format!("cannot read {}: {error}{advice}", path.display())))
                }
            },
        }
    }

    /// The name for error messages.
    fn name(&self) -> String {
        match self {
            Self::File(path, _) => path.display().to_string(),
            Self::Stdin => "standard input".to_owned(),
        }
    }

    /// Whether the start of the input has a zero byte. Pipes and terminals refuse the read.
    fn is_binary_file(&self) -> bool {
        let mut start = [0; BINARY_PROBE_BYTES];
        let read = match self {
            Self::File(_, file) => file.read_at(&mut start, 0),
            Self::Stdin => {
                io::stdin().as_fd().try_clone_to_owned().and_then(|fd| File::from(fd).read_at(&mut start, 0))
            }
        };
        read.is_ok_and(|length| start.iter().take(length).any(|byte| *byte == 0))
    }

    fn is_terminal(&self) -> bool {
        matches!(self, Self::Stdin) && io::stdin().is_terminal()
    }

    /// Reads the lines on a separate thread, because a pipe may block it indefinitely.
    fn read_lines(self, is_one_record: bool) -> mpsc::Receiver<io::Result<Vec<u8>>> {
        let (lines, receiver) = mpsc::channel(LINES_AHEAD);
        let read = blocking::run(move || match self {
            Self::File(_, file) => send_lines(&mut BufReader::new(file), is_one_record, &lines),
            Self::Stdin => send_lines(&mut io::stdin().lock(), is_one_record, &lines),
        });
        // The thread continues after its handle is dropped.
        drop(read);
        receiver
    }
}

fn send_lines(input: &mut impl BufRead, is_one_record: bool, lines: &mpsc::Sender<io::Result<Vec<u8>>>) {
    if is_one_record {
        let _ = lines.blocking_send(read_all(input));
        return;
    }
    while let Some(line) = read_line(input).transpose() {
        let failed = line.is_err();
        if lines.blocking_send(line).is_err() || failed {
            return;
        }
    }
}

fn read_all(input: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if input.take(LINE_BYTES_MAX).read_to_end(&mut bytes)? as u64 == LINE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the input is longer than 64 MiB"));
    }
    Ok(bytes)
}

/// Reads the next line without its line terminator. The last line may have no line feed.
fn read_line(input: &mut impl BufRead) -> io::Result<Option<Vec<u8>>> {
    let mut line = Vec::new();
    let read = input.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
    if read == 0 {
        return Ok(None);
    }
    if line.last() == Some(&b'\n') {
        line.pop();
        if line.last() == Some(&b'\r') {
            line.pop();
        }
    } else if line.len() as u64 == LINE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a line is longer than 64 MiB"));
    }
    Ok(Some(line))
}

fn parse_timestamp(text: &str) -> Result<i64, String> {
    text.parse().ok().filter(|time_ms| *time_ms >= 0).map_or_else(|| parse_time(text), Ok)
}

/// Parses `NAME=VALUE`, or `NAME:VALUE` as in `rpk`.
fn parse_header(text: &str) -> Result<(String, String), String> {
    match text.split_once('=').or_else(|| text.split_once(':')) {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected NAME=VALUE".to_owned()),
    }
}

/// The results of all records.
#[derive(Default)]
struct Deliveries {
    /// The records without a result, each with the number of its line.
    pending: VecDeque<(u64, Delivery)>,
    written: BTreeMap<PartitionId, PartitionSummary>,
    /// Number of records that were refused or have an unknown result.
    failed: usize,
    /// The first of the most important errors, and its line.
    first_failure: Option<(Importance, u64, ProduceError)>,
}

/// The order in which errors take precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Importance {
    /// A valid record is also refused if its batch has an invalid one.
    Refusal,
    InvalidRecord,
    UnknownResult,
}

/// A summary of the records written to a partition.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct PartitionSummary {
    partition: PartitionId,
    records: u64,
    first_offset: Option<i64>,
    last_offset: Option<i64>,
}

impl Deliveries {
    /// Collects the known results, in the order in which the records were sent.
    fn collect_results(&mut self) {
        while let Some(outcome) = self.pending.front().and_then(|(_, delivery)| delivery.try_acked())
            && let Some((line, delivery)) = self.pending.pop_front()
        {
            match outcome {
                Ok(ack) => self.count(ack),
                Err(mut error) => {
                    self.failed += 1;
                    let importance = match (&mut error, delivery.record_error()) {
                        (ProduceError::Unknown { .. }, _) => Importance::UnknownResult,
                        (ProduceError::Refused { message, .. }, Some(reason)) => {
                            *message = Some(reason.into());
                            Importance::InvalidRecord
                        }
                        _ => Importance::Refusal,
                    };
                    if self.first_failure.as_ref().is_none_or(|(first, ..)| importance > *first) {
                        self.first_failure = Some((importance, line, error));
                    }
                }
            }
        }
    }

    fn failure(self) -> Result<(), Failure> {
        let Some((importance, line, error)) = self.first_failure else { return Ok(()) };
        // The broker begins the reason of a failed validation with the part of the record.
        let advice = match &error {
            ProduceError::Refused { topic, message: Some(reason), .. }
                if importance == Importance::InvalidRecord
                    && (reason.starts_with("key:") || reason.starts_with("value:")) =>
            {
                format!(
                    "\n     `dmq topic describe {topic}` shows the validation; --schema and --key-schema encode JSON"
                )
            }
            _ => String::new(),
        };
        let mut failure = Failure::from(error);
        failure.message += &advice;
        // A missing permission applies to all lines.
        if failure.denied.is_none() {
            failure.message = format!("line {line}: {}", failure.message);
        }
        if self.failed > 1 {
            failure.message = format!(
                "{} records were refused or have an unknown result; {}",
                self.failed, failure.message
            );
        }
        Err(failure)
    }

    fn count(&mut self, ack: Ack) {
        let partition = ack.partition;
        let empty = PartitionSummary { partition, records: 0, first_offset: None, last_offset: None };
        let written = self.written.entry(partition).or_insert(empty);
        written.records += 1;
        if let Some(offset) = ack.offset {
            written.first_offset = Some(written.first_offset.map_or(offset.0, |first| first.min(offset.0)));
            written.last_offset = written.last_offset.max(Some(offset.0));
        }
    }

    fn summary(&self, topic: &str) -> Summary {
        let partitions: Vec<PartitionSummary> = self.written.values().cloned().collect();
        let records = partitions.iter().map(|partition| partition.records).sum();
        Summary { topic: topic.to_owned(), records, partitions }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary {
    topic: String,
    records: u64,
    partitions: Vec<PartitionSummary>,
}

impl Render for Summary {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.partitions.is_empty() {
            return Ok(());
        }
        let mut table = Table::new(["TOPIC", "PARTITION", "RECORDS", "FIRST OFFSET", "LAST OFFSET"]);
        for PartitionSummary { partition, records, first_offset, last_offset } in &self.partitions {
            table.row([
                self.topic.clone(),
                partition.to_string(),
                records.to_string(),
                or_dash(*first_offset),
                or_dash(*last_offset),
            ]);
        }
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_have_an_equals_sign_or_a_colon() {
        assert_eq!(parse_header("url=http://a"), Ok(("url".to_owned(), "http://a".to_owned())));
        assert_eq!(parse_header("trace:abc"), Ok(("trace".to_owned(), "abc".to_owned())));
        assert!(parse_header("trace").is_err());
    }

    #[test]
    fn lines_may_end_with_crlf_lf_or_nothing() {
        let mut input = io::Cursor::new(b"a\r\nb\n\nc");
        let mut lines = Vec::new();
        while let Some(line) = read_line(&mut input).unwrap() {
            lines.push(String::from_utf8(line).unwrap());
        }
        assert_eq!(lines, ["a", "b", "", "c"]);
    }
}
