//! Arguments and execution of `dmq produce`.

use std::{
    fs::File,
    io::{self, IsTerminal as _, Write},
    os::{fd::AsFd as _, unix::fs::FileExt as _},
    path::{Path, PathBuf},
    pin::pin,
    time::Duration,
};

use clap::{Args, ValueEnum};
use common::PartitionId;
use explain::text::shell_word;
use kafka_client::{
    Cluster, ProduceError, Producer, ProducerOptions, cluster::TopicMetadata, producer::partition_of_key,
};
use operations::topics::lookup::find_topic;
use record_io::{
    RECORD_BYTES_MAX,
    deliveries::{Deliveries, Importance, LineRanges, PartitionSummary},
    input::InputOptions,
    output::StoredKeys,
    placement::{KeyPartitioner, partition_by_crc32},
    send_error::SendError,
    sender::{LineSender, SendPlan},
};
use serde::Serialize;
use settings::Quantity;
use tokio::time::Instant;

use super::schemas::{SchemaLoader, SchemaOptions};
use crate::{
    commands::{
        consume::{find_key, schema_resolver},
        shared::time::{parse_time, parse_timeout},
    },
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    kafka::{AcksArg, BootstrapArgs, CompressionArg},
    output::{Render, Table, count, or_dash, say},
};

/// Interval at which to check whether the producer is retrying.
const RETRY_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Time after which the reason for retries is reported. Most elections are shorter.
const RETRY_REPORT_DELAY: Duration = Duration::from_secs(2);

/// Number of bytes at the start of a file that decide whether it is binary.
const BINARY_PROBE_BYTES: usize = 8192;

/// Maximum number of ranges of lines in a message.
const RANGES_SHOWN_MAX: usize = 8;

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
    /// Key for all records
    #[arg(long, short, value_name = "KEY", conflicts_with_all = ["json", "key_field", "key_separator"])]
    key: Option<String>,
    /// Separator between key and value; `\t` is a tab [default: the whole line is the value]
    #[arg(long, short = 'K', value_name = "TEXT", conflicts_with = "json")]
    key_separator: Option<String>,
    /// Parse each line as a JSON object and use this field as the key; the whole line is the value.
    /// Use dots for nested fields, as in `user.id`
    #[arg(long, value_name = "FIELD", conflicts_with_all = ["json", "key_separator"])]
    key_field: Option<String>,
    /// Read JSON lines: {"key", "value", "headers", "partition", "timestamp"}; only `value` is
    /// required
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    schemas: SchemaOptions,
    /// Write the whole input as one record, including line feeds; it can be binary
    #[arg(long)]
    whole_file: bool,
    /// Delete --key from a compacted topic: search the topic, and write a null value to each
    /// partition that has the key. With --partition or --partitioner, do not search
    #[arg(long, requires = "key")]
    #[arg(conflicts_with_all = ["file", "whole_file", "schema", "json", "key_field", "key_separator"])]
    tombstone: bool,
    /// Write an empty value as null: a tombstone, which deletes its key in a compacted topic
    #[arg(long)]
    empty_as_null: bool,
    /// Timestamp for records without one: Unix milliseconds, 15m (ago) or 2026-12-01T10:00
    /// [default: now]
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp, alias = "time")]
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
    #[arg(long, value_enum, default_value_t, short = 'z', aliases = ["codec", "compress"])]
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
        let mut schemas = SchemaLoader::new(&self.schemas, connection, unverified).await?;
        let tombstones = Box::pin(self.find_tombstones(&cluster, &topic, connection)).await?;
        if input.is_terminal() && !self.tombstone {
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
        let plan = SendPlan {
            topic: &self.topic,
            partitions,
            input: InputOptions {
                is_json: self.json,
                key_separator: self.key_separator.as_ref().map(|text| text.replace("\\t", "\t")),
                key_field: self.key_field.clone(),
                encodes_keys: self.schemas.key_schema.is_some(),
                encodes_values: self.schemas.schema.is_some(),
            },
            is_one_record: self.whole_file,
            key: self.key.as_deref(),
            tombstones,
            empty_as_null: self.empty_as_null,
            timestamp_ms: self.timestamp,
            headers: &self.headers,
            partition: self.partition.map(PartitionId),
            partitioner: self.partitioner.map(Partitioner::function),
            rate: self.rate,
        };
        let input_name = input.name();
        let mut sender = LineSender::new(plan, &cluster, &producer, input.into_file());
        let produced = self.send_and_report(&input_name, &mut schemas, &producer, &mut sender).await;
        sender.deliveries.collect_results();
        let written = &sender.deliveries.written;
        let summary = Summary {
            topic: self.topic.clone(),
            records: written.values().map(|partition| partition.records).sum(),
            partitions: written.values().cloned().collect(),
        };
        connection.output.emit(&summary)?;
        let may_miss_key = summary.records > 0 && partitions > 1 && !self.tombstone;
        if let Some(key) = sender.tombstone_key.filter(|_| may_miss_key) {
            self.explain_tombstone(&key);
        }
        // A record with an unknown result matters more than a later line that was not sent.
        let result = check_deliveries(&mut sender.deliveries).and(produced);
        if sender.has_plain_value && summary.records > 0 {
            schemas.warn_about_plain_values(&self.topic).await;
        }
        result.map_err(|mut failure| {
            let Deliveries { written_lines, unknown_lines, .. } = &sender.deliveries;
            if summary.records > 0 {
                let (records, lines) = (count(summary.records, "record"), describe_lines(written_lines));
                failure.message +=
                    &format!("\n     stopped after writing {records} to `{}`: {lines}", self.topic);
            }
            if !unknown_lines.0.is_empty() {
                failure.message +=
                    &format!("\n     may have been written: {}", describe_lines(unknown_lines));
            }
            failure
        })
    }

    /// Finds the partitions for `--tombstone`. Returns `None` without this option.
    async fn find_tombstones(
        &self,
        cluster: &Cluster,
        topic: &TopicMetadata,
        connection: &ConnectionArgs,
    ) -> Result<Option<StoredKeys>, Failure> {
        let Some(key) = self.key.as_ref().filter(|_| self.tombstone) else { return Ok(None) };
        if self.partition.is_some() || self.partitioner.is_some() {
            return Ok(Some(StoredKeys::new()));
        }
        let keys =
            find_key(cluster, topic, key, schema_resolver(&self.bootstrap, cluster, connection)).await?;
        if keys.is_empty() {
            say!(
                "`{}` has no value with the key `{key}`; writing to the key's default partition",
                self.topic
            );
        }
        Ok(Some(keys))
    }

    /// Warns that the key can be in another partition. Checking this would read the whole topic.
    fn explain_tombstone(&self, key: &[u8]) {
        let key = str::from_utf8(key).ok().filter(|key| !key.contains(char::is_control)).unwrap_or("KEY");
        say!(
            "a tombstone deletes its key only in its own partition, and clients such as kcat choose other \
             partitions\n     `dmq produce {} --key {} --tombstone` deletes a key in all partitions",
            self.topic,
            shell_word(key)
        );
    }

    /// Refuses to cut an image or an archive into records at its line feeds.
    fn refuse_binary(&self, input: &Input) -> Result<(), Failure> {
        let has_format =
            self.whole_file || self.json || self.key_field.is_some() || self.key_separator.is_some();
        if has_format || self.tombstone || !input.is_binary_file() {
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
        input_name: &str,
        schemas: &mut SchemaLoader<'_>,
        producer: &Producer,
        sender: &mut LineSender<'_>,
    ) -> Result<(), Failure> {
        let mut sending = pin!(async {
            let produced = self.send_all(input_name, schemas, sender).await;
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

    /// Sends all lines, and loads the schemas that they name.
    async fn send_all(
        &self,
        input_name: &str,
        schemas: &mut SchemaLoader<'_>,
        sender: &mut LineSender<'_>,
    ) -> Result<(), Failure> {
        loop {
            let Err(error) = sender.send_all(&schemas.encoder).await else { return Ok(()) };
            let number = sender.line_number;
            let in_line =
                |failure: Failure| Failure { message: format!("line {number}: {failure}"), ..failure };
            return Err(match error {
                SendError::MissingSchema(named) => {
                    schemas.load(named).await.map_err(in_line)?;
                    continue;
                }
                SendError::Read(error) => Failure::failed(format!("cannot read {input_name}: {error}")),
                SendError::Invalid(error) => in_line(Failure::failed(error)),
                SendError::Produce(error) => in_line(error.into()),
            });
        }
    }
}

/// The hash that chooses the partition of a key.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Partitioner {
    /// Like Kafka's Java client, KafkaJS, kafka-python and franz-go
    #[value(alias = "java", alias = "murmur2_random")]
    Murmur2,
    /// Like kcat, confluent-kafka and other clients that use librdkafka
    #[value(alias = "librdkafka", alias = "consistent", alias = "consistent_random")]
    Crc32,
}

impl Partitioner {
    fn function(self) -> KeyPartitioner {
        match self {
            Self::Murmur2 => partition_of_key,
            Self::Crc32 => partition_by_crc32,
        }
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

    fn into_file(self) -> Option<File> {
        if let Self::File(_, file) = self { Some(file) } else { None }
    }
}

/// Returns `:` for `%k:%v\n`. In `rpk`, `-f` is the format of the input, not a file.
pub(crate) fn separator_in_format(format: &str) -> Option<&str> {
    let (_, rest) = format.split_once("%k")?;
    let (separator, _) = rest.split_once("%v")?;
    (!separator.is_empty()).then_some(separator)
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

/// Lists lines. If a partition fails, thousands of ranges are possible; they are saved in a file.
fn describe_lines(lines: &LineRanges) -> String {
    let save = || {
        let mut file = tempfile::Builder::new().prefix("dmq-lines-").tempfile().ok()?;
        file.write_all(format!("{lines}\n").as_bytes()).ok()?;
        Some(format!("; all are listed in {}", file.keep().ok()?.1.display()))
    };
    let shown = LineRanges(lines.0.iter().copied().take(RANGES_SHOWN_MAX).collect());
    match lines.0.len().saturating_sub(RANGES_SHOWN_MAX) {
        0 => shown.to_string(),
        more => format!("{shown} and {}{}", count(more, "more range"), save().unwrap_or_default()),
    }
}

/// Returns the most important error of the records that were sent.
fn check_deliveries(deliveries: &mut Deliveries) -> Result<(), Failure> {
    let Some((importance, line, error)) = deliveries.first_failure.take() else { return Ok(()) };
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
    if deliveries.failed > 1 {
        failure.message = format!(
            "{} were refused or have an unknown result; {}",
            count(deliveries.failed, "record"),
            failure.message
        );
    }
    Err(failure)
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
    fn formats_of_rpk_contain_the_separator() {
        assert_eq!(separator_in_format(r"%k:%v\n"), Some(":"));
        assert_eq!(separator_in_format("%k%v"), None);
        assert_eq!(separator_in_format("orders.json"), None);
    }
}
