//! `dmq bench produce`, `consume` and `end-to-end`.

use std::time::Duration;

use bench::data::{
    Bootstrap, ConsumeOptions, DataReport, EndToEndOptions, LoadOptions, ProduceOptions, TopicOptions,
    consume, end_to_end, produce,
};
use clap::Args;
use kafka_client::ProducerOptions;
use settings::Quantity;

use crate::{
    commands::shared::configs::parse_setting,
    connection::ConnectionArgs,
    exit::Failure,
    kafka::{AcksArg, BootstrapArgs, CompressionArg},
};

/// Measure the throughput and latency of producers
#[derive(Debug, Args)]
pub(crate) struct ProduceBench {
    #[command(flatten)]
    topic: TopicArgs,
    /// Number of records
    #[arg(long, short = 'n', default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    /// Number of warm-up records, which are not measured
    #[arg(long, default_value_t = 0)]
    warm_up: u64,
    #[command(flatten)]
    load: LoadArgs,
}

/// Measure the throughput of a consumer that reads a topic from the start
#[derive(Debug, Args)]
pub(crate) struct ConsumeBench {
    #[command(flatten)]
    topic: TopicArgs,
    /// Number of records
    #[arg(long, short = 'n', default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    /// Maximum size of a partition's data in a response, in bytes
    #[arg(long, default_value_t = 1 << 20, value_name = "SIZE")]
    #[arg(value_parser = Quantity::Bytes.parser::<usize>(0..=1 << 30))]
    partition_bytes: usize,
    /// Give up after this many seconds without a record
    #[arg(long, default_value_t = 10, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u64>(0..=86_400))]
    patience: u64,
}

/// Measure the latency from producer to consumer
#[derive(Debug, Args)]
pub(crate) struct EndToEndBench {
    #[command(flatten)]
    topic: TopicArgs,
    /// Number of records
    #[arg(long, short = 'n', default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    /// Number of warm-up records, which are not measured
    #[arg(long, default_value_t = 500)]
    warm_up: u64,
    #[command(flatten)]
    load: LoadArgs,
}

/// The topic that the benchmark uses.
#[derive(Debug, Args)]
struct TopicArgs {
    #[command(flatten)]
    bootstrap: BootstrapArgs,
    /// Topic, created if missing [default: a new topic that is deleted when the benchmark ends]
    #[arg(long, short)]
    topic: Option<String>,
    /// Number of partitions for a new topic
    #[arg(long, default_value_t = 6)]
    partitions: i32,
    /// Replicas per partition of a new topic
    #[arg(long, default_value_t = 3)]
    replication_factor: i16,
    /// Setting for a new topic, by its Kafka name; can be repeated
    #[arg(long = "config", short, value_name = "NAME=VALUE", value_parser = parse_setting)]
    configs: Vec<(String, String)>,
}

/// The records that are written.
#[derive(Debug, Args)]
struct LoadArgs {
    /// Size of each value, in bytes
    #[arg(long, default_value_t = 1024, value_name = "SIZE")]
    #[arg(value_parser = Quantity::Bytes.parser::<u64>(16..=16 << 20))]
    size: u64,
    /// Records per second [default: unlimited]
    #[arg(long, value_name = "RATE")]
    #[arg(value_parser = Quantity::PerSecond.parser::<u32>(1..=u32::MAX.into()))]
    rate: Option<u32>,
    /// Required acknowledgement
    #[arg(long, value_enum, default_value_t, allow_negative_numbers = true)]
    acks: AcksArg,
    /// Compression codec for record batches
    #[arg(long, value_enum, default_value_t)]
    compression: CompressionArg,
    /// Time to wait for more records before sending a batch, in ms [default: 5, or 0 with a rate]
    #[arg(long, value_name = "TIME")]
    #[arg(value_parser = Quantity::Milliseconds.parser::<u64>(0..=3_600_000))]
    linger: Option<u64>,
    /// Maximum batch size, in bytes
    #[arg(long, default_value_t = 256 << 10, value_name = "SIZE")]
    #[arg(value_parser = Quantity::Bytes.parser::<usize>(0..=1 << 30))]
    batch_bytes: usize,
    /// Maximum size of unacknowledged data, in bytes
    #[arg(long, default_value_t = 64 << 20, value_name = "SIZE")]
    #[arg(value_parser = Quantity::Bytes.parser::<usize>(0..=1 << 40))]
    buffer_bytes: usize,
    /// Number of producers, each with its own connections
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=64))]
    producers: u64,
    /// Write to --topic even if it has records, which its retention can then delete
    #[arg(long, requires = "topic")]
    append: bool,
}

impl ProduceBench {
    /// Runs the benchmark. Exits with code 1 if records were not acknowledged.
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let bootstrap = self.topic.bootstrap(connection).await?;
        let has_rate = self.load.rate.is_some();
        let options = ProduceOptions {
            topic: self.topic.options(),
            records: self.records,
            warm_up: self.warm_up,
            load: self.load.options(has_rate),
        };
        emit(connection, &produce(&bootstrap, &options).await?)
    }
}

impl ConsumeBench {
    /// Runs the benchmark. Exits with code 1 if the topic has fewer records than requested.
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let bootstrap = self.topic.bootstrap(connection).await?;
        let options = ConsumeOptions {
            topic: self.topic.options(),
            records: self.records,
            partition_bytes: self.partition_bytes,
            record_timeout: Duration::from_secs(self.patience),
        };
        emit(connection, &consume(&bootstrap, &options).await?)
    }
}

impl EndToEndBench {
    /// Runs the benchmark. Exits with code 1 if records were not acknowledged or did not arrive.
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let bootstrap = self.topic.bootstrap(connection).await?;
        let options = EndToEndOptions {
            topic: self.topic.options(),
            records: self.records,
            warm_up: self.warm_up,
            // This benchmark is always rate-limited.
            load: self.load.options(true),
        };
        emit(connection, &end_to_end(&bootstrap, options).await?)
    }
}

/// Prints the report. Fails if the measurement is incomplete.
fn emit(connection: &ConnectionArgs, report: &DataReport) -> Result<(), Failure> {
    connection.output.emit(report)?;
    report.problem.as_ref().map_or(Ok(()), |problem| Err(Failure::failed(problem)))
}

impl TopicArgs {
    async fn bootstrap(&self, connection: &ConnectionArgs) -> Result<Bootstrap, Failure> {
        let addresses = self.bootstrap.addresses(connection).await?;
        Ok(Bootstrap { addresses, options: BootstrapArgs::cluster_options(connection) })
    }

    fn options(&self) -> TopicOptions {
        TopicOptions {
            name: self.topic.clone(),
            partitions: self.partitions,
            replication_factor: self.replication_factor,
            configs: self.configs.iter().cloned().collect(),
        }
    }
}

impl LoadArgs {
    fn options(&self, has_rate: bool) -> LoadOptions {
        let linger_ms = self.linger.unwrap_or(if has_rate { 0 } else { 5 });
        let producer = ProducerOptions {
            acks: self.acks.into(),
            compression: self.compression.into(),
            linger: Duration::from_millis(linger_ms),
            batch_bytes: self.batch_bytes,
            buffer_bytes: self.buffer_bytes,
            ..ProducerOptions::default()
        };
        LoadOptions {
            producer,
            value_bytes: usize::try_from(self.size).unwrap_or(usize::MAX),
            rate: self.rate,
            producers: self.producers,
            append: self.append,
        }
    }
}
