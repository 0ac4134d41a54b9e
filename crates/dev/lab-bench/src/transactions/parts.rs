//! The parts of the benchmark, its options, and the measurement of the selected parts.

use std::time::Duration;

use bench::{Measurement, Measurements, Measuring};
use clap::ValueEnum;
use drill::{DrillError, progress};

use super::{outage::measure_outages, small::SmallTransactions, throughput::measure_throughput};
use crate::{
    BenchCluster,
    samples::{SampleLimit, Samples},
};

/// Number of partitions per transaction in the concurrent part.
const PARTITIONS_PER_TRANSACTION: usize = 3;

/// A part of the benchmark. The variant comments appear in the help text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TransactionsPart {
    /// One producer that runs single-record transactions sequentially
    Sequential,
    /// Many producers; each transaction writes one record to each of three partitions
    Concurrent,
    /// Records per second with 100 ms transactions, compared with no transactions
    Throughput,
    /// The coordinator is killed: time until the next commit
    Outage,
}

/// Options of the benchmark.
#[derive(Debug, Clone)]
pub struct TransactionsOptions {
    /// Parts to measure; empty for all that the cluster allows.
    pub parts: Vec<TransactionsPart>,
    /// Number of concurrent producers.
    pub producers: usize,
    /// Number of times that the coordinator is killed.
    pub kills: u32,
    /// Time limit for starting new kills. The first kill always happens.
    pub time_limit: Option<Duration>,
    /// Duration of each of the other measurements.
    pub duration: Duration,
}

/// Measures transactions.
///
/// # Errors
/// If the cluster cannot be used, or a producer cannot continue.
pub fn measure<'a>(cluster: &'a mut BenchCluster, options: &'a TransactionsOptions) -> Measuring<'a> {
    Box::pin(async move {
        let mut parts = options.parts.clone();
        if parts.is_empty() {
            parts.extend(TransactionsPart::value_variants());
            parts.retain(|part| *part != TransactionsPart::Outage || cluster.can_kill());
        }
        let mut measurements = Vec::new();
        for part in parts {
            let measured = measure_part(part, cluster, options).await;
            cluster.delete_topics().await;
            measurements.extend(measured?);
        }
        let setting = format!("each load runs for {} s", options.duration.as_secs());
        Ok(Measurements { setting, measurements })
    })
}

async fn measure_part(
    part: TransactionsPart,
    cluster: &mut BenchCluster,
    options: &TransactionsOptions,
) -> Result<Vec<Measurement>, DrillError> {
    let duration = options.duration;
    match part {
        TransactionsPart::Sequential => {
            progress!("measuring transactions of one producer");
            let load = SmallTransactions { producers: 1, partitions: 1, duration };
            Ok(load.measure(cluster, "one producer, one record").await?.into())
        }
        TransactionsPart::Concurrent => {
            progress!("measuring transactions of {} producers", options.producers);
            let producers = options.producers;
            let partitions = PARTITIONS_PER_TRANSACTION;
            let load = SmallTransactions { producers, partitions, duration };
            let name = format!("{producers} producers, {partitions} records");
            Ok(load.measure(cluster, &name).await?.into())
        }
        TransactionsPart::Throughput => {
            progress!("measuring records with and without transactions");
            Ok(measure_throughput(cluster, duration).await?.into())
        }
        TransactionsPart::Outage => {
            let limit = SampleLimit { count: options.kills, time: options.time_limit };
            let mut samples = Samples::new("coordinator killed until the next commit".to_owned(), limit);
            measure_outages(cluster, &mut samples).await?;
            Ok(vec![samples.summarize()])
        }
    }
}
