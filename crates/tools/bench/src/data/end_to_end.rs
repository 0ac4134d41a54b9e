//! The latency from the time at which a record is due until a consumer has read it.

use drill::DrillError;
use futures_util::FutureExt as _;
use kafka_client::{Cluster, Consumer, ConsumerOptions, NewRecord, OffsetSpec, Producer};
use runtime::clock;
use tokio::{
    task::JoinSet,
    time::{Duration, Instant, sleep_until, timeout},
};

use super::{
    Bootstrap, DataReport, TopicOptions,
    broker_usage::UsageSampler,
    produce::{Failures, LoadOptions},
    report::{Meter, Subject},
    topic::Payload,
};
use crate::Measuring;

/// Default rate, in records per second.
const DEFAULT_RATE: u32 = 1000;

/// How long the consumer waits for a record.
const RECORD_TIMEOUT: Duration = Duration::from_secs(10);

/// Options of the benchmark.
#[derive(Debug, Clone)]
pub struct EndToEndOptions {
    pub topic: TopicOptions,
    /// Number of measured records.
    pub records: u64,
    /// Number of warm-up records before the measurement starts.
    pub warm_up: u64,
    /// The load to generate. The default rate is 1000 records per second.
    pub load: LoadOptions,
}

/// Measures the latency from producer to consumer. The report includes a problem if records were
/// not acknowledged or did not arrive.
///
/// # Errors
/// If the cluster cannot be used.
pub fn end_to_end(bootstrap: &Bootstrap, mut options: EndToEndOptions) -> Measuring<'_, DataReport> {
    Box::pin(async move {
        options.load.rate.get_or_insert(DEFAULT_RATE);
        let cluster = bootstrap.connect();
        let topic = options.topic.prepare(&cluster).await?;
        topic.check_writable(&cluster, options.load.append).await?;
        let setting = format!("{}; {}", topic.describe(), options.load.describe());
        let mut consumer = Consumer::new(cluster.clone(), ConsumerOptions::default());
        consumer.assign(topic.all_partitions(OffsetSpec::Latest)).await?;
        let begun = Instant::now();
        let usage = UsageSampler::start(&cluster);
        let records = options.records;
        let warm_up = options.warm_up;
        let mut reading = JoinSet::new();
        reading.spawn(read(consumer, begun, records, warm_up).boxed());
        let failures = produce(bootstrap.connect(), &options, &topic.name, begun).await?;
        let (meter, left) = match reading.join_next().await {
            Some(Ok(read)) => read?,
            _ => return Err(DrillError::failed("the consumer ended early")),
        };
        let mut report = meter.report(Subject { benchmark: "end-to-end", setting }, usage.finish());
        topic.delete_if_temporary(&cluster).await;
        failures.add_to(&mut report);
        if left > 0 {
            report.problem.get_or_insert_with(|| format!("{left} of {records} records did not arrive"));
        }
        Ok(report)
    })
}

/// Writes records at the given rate. Each value begins with the time at which the record was due,
/// in nanoseconds since `begun`.
async fn produce(
    cluster: Cluster,
    options: &EndToEndOptions,
    topic: &str,
    begun: Instant,
) -> Result<Failures, DrillError> {
    let producer = Producer::new(cluster, options.load.producer.clone());
    let payload = Payload::new(options.load.value_bytes);
    let rate = f64::from(options.load.rate.unwrap_or(DEFAULT_RATE));
    let mut pending = Vec::new();
    let mut value = Vec::with_capacity(payload.size());
    let started = Instant::now();
    for number in 0..options.records + options.warm_up {
        let due = started + Duration::from_secs_f64(number as f64 / rate);
        sleep_until(due).await;
        value.clear();
        value.extend_from_slice(payload.value(number));
        let due_ns = due.saturating_duration_since(begun).as_nanos() as u64;
        if let Some(first_bytes) = value.first_chunk_mut() {
            *first_bytes = due_ns.to_be_bytes();
        }
        let record =
            NewRecord { timestamp_ms: clock::timestamp_ms(), value: Some(&value), ..NewRecord::default() };
        pending.push(producer.send(topic, None, &record).await?);
    }
    producer.flush().await;
    let mut failures = Failures::default();
    for delivery in pending {
        if let Some(Err(error)) = delivery.try_acked() {
            failures.count(&error);
        }
    }
    Ok(failures)
}

/// Reads until all records have arrived. Returns the number of missing records.
async fn read(
    mut consumer: Consumer,
    begun: Instant,
    records: u64,
    mut warm_up: u64,
) -> Result<(Meter, u64), DrillError> {
    let mut meter = Meter::new();
    let mut left = records;
    while left > 0 {
        let Ok(fetched) = timeout(RECORD_TIMEOUT, consumer.next()).await else { break };
        let fetched = fetched?;
        let at = Instant::now();
        let read = fetched.for_each_record(|record| {
            let value = record.value.unwrap_or_default();
            let Some(due_ns) = value.first_chunk().map(|bytes| u64::from_be_bytes(*bytes)) else {
                return true;
            };
            if warm_up > 0 {
                warm_up -= 1;
                if warm_up == 0 {
                    meter = Meter::new();
                }
                return true;
            }
            let due = begun + Duration::from_nanos(due_ns);
            meter.add(at, value.len(), Some(at.saturating_duration_since(due)));
            left -= 1;
            left > 0
        });
        read.map_err(DrillError::failed)?;
    }
    Ok((meter, left))
}
