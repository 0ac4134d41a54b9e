//! The throughput and latency of producers, without a limit or at a fixed rate.

use std::collections::VecDeque;

use drill::{DrillError, progress};
use futures_util::FutureExt as _;
use kafka_client::{Delivery, NewRecord, Producer, ProducerOptions};
use runtime::clock;
use tokio::{
    task::JoinSet,
    time::{Duration, Instant, sleep_until},
};

use super::{
    Bootstrap, DataReport, TopicOptions,
    broker_usage::UsageSampler,
    report::{Meter, Subject},
    topic::Payload,
};
use crate::Measuring;

/// Options of the benchmark.
#[derive(Debug, Clone)]
pub struct ProduceOptions {
    pub topic: TopicOptions,
    /// Number of measured records.
    pub records: u64,
    /// Number of warm-up records before the measurement starts.
    pub warm_up: u64,
    pub load: LoadOptions,
}

/// The records that are written.
#[derive(Debug, Clone)]
pub struct LoadOptions {
    pub producer: ProducerOptions,
    /// Size of each value.
    pub value_bytes: usize,
    /// Records per second across all producers; `None` for no limit.
    pub rate: Option<u32>,
    /// Number of producers, each with its own connections.
    pub producers: u64,
    /// Whether the topic may already have records.
    pub append: bool,
}

impl LoadOptions {
    pub(super) fn describe(&self) -> String {
        let rate = self.rate.map_or_else(String::new, |rate| format!(", {rate} records/s"));
        let acks = format!("{:?}", self.producer.acks);
        let codec = format!("{:?}", self.producer.compression);
        format!(
            "acks {}, compression {}, {} bytes{rate}, {} producer(s)",
            acks.to_lowercase(),
            codec.to_lowercase(),
            self.value_bytes,
            self.producers
        )
    }
}

/// Measures producers. The report includes a problem if records were not acknowledged.
///
/// # Errors
/// If the cluster cannot be used.
pub fn produce<'a>(bootstrap: &'a Bootstrap, options: &'a ProduceOptions) -> Measuring<'a, DataReport> {
    Box::pin(async move {
        let cluster = bootstrap.connect();
        let topic = options.topic.prepare(&cluster).await?;
        topic.check_writable(&cluster, options.load.append).await?;
        let setting = format!("{}; {}", topic.describe(), options.load.describe());
        if options.warm_up > 0 {
            progress!("warming up with {} records", options.warm_up);
            ProducerRun::new(bootstrap, &options.load, &topic.name, options.warm_up).send_all().await?;
        }
        let usage = UsageSampler::start(&cluster);
        let mut runs = JoinSet::new();
        let records_per_producer = options.records / options.load.producers;
        for _ in 0..options.load.producers {
            let mut run = ProducerRun::new(bootstrap, &options.load, &topic.name, records_per_producer);
            runs.spawn(async move { run.send_all().await.map(|()| run) }.boxed());
        }
        let mut failures = Failures::default();
        let mut meters = Vec::new();
        while let Some(run) = runs.join_next().await {
            let run = run.map_err(DrillError::failed)??;
            failures.merge(run.failures);
            meters.push(run.meter);
        }
        let meter = meters.into_iter().reduce(Meter::merge).unwrap_or_else(Meter::new);
        let mut report = meter.report(Subject { benchmark: "produce", setting }, usage.finish());
        topic.delete_if_temporary(&cluster).await;
        failures.add_to(&mut report);
        Ok(report)
    })
}

/// Records that were not acknowledged.
#[derive(Debug, Default)]
pub(super) struct Failures {
    failed: u64,
    unknown: u64,
    /// One of the errors.
    example: Option<String>,
}

impl Failures {
    pub(super) fn count(&mut self, error: &kafka_client::ProduceError) {
        if error.is_unknown() {
            self.unknown += 1;
        } else {
            self.failed += 1;
        }
        self.example.get_or_insert_with(|| error.to_string());
    }

    fn merge(&mut self, other: Self) {
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.example = self.example.take().or(other.example);
    }

    pub(super) fn add_to(self, report: &mut DataReport) {
        (report.failed, report.unknown) = (self.failed, self.unknown);
        let count = self.failed + self.unknown;
        let problem = |example| format!("{count} records were not acknowledged: {example}");
        report.problem = self.example.map(problem);
    }
}

/// A producer that sends its share of the records.
struct ProducerRun {
    producer: Producer,
    topic: String,
    records: u64,
    /// Records per second of this producer.
    rate: Option<f64>,
    payload: Payload,
    meter: Meter,
    failures: Failures,
    /// Unacknowledged records in send order, with the time at which each was due.
    pending: VecDeque<(Delivery, Instant)>,
}

impl ProducerRun {
    fn new(bootstrap: &Bootstrap, load: &LoadOptions, topic: &str, records: u64) -> Self {
        Self {
            // Each producer has its own connections; otherwise, producers would wait for each
            // other.
            producer: Producer::new(bootstrap.connect(), load.producer.clone()),
            topic: topic.to_owned(),
            records,
            rate: load.rate.map(|rate| f64::from(rate) / load.producers as f64),
            payload: Payload::new(load.value_bytes),
            meter: Meter::new(),
            failures: Failures::default(),
            pending: VecDeque::new(),
        }
    }

    async fn send_all(&mut self) -> Result<(), DrillError> {
        let begun = Instant::now();
        for number in 0..self.records {
            let mut due = Instant::now();
            if let Some(rate) = self.rate {
                let planned = begun + Duration::from_secs_f64(number as f64 / rate);
                if planned > due {
                    sleep_until(planned).await;
                }
                due = planned;
            }
            let record = NewRecord {
                timestamp_ms: clock::timestamp_ms(),
                value: Some(self.payload.value(number)),
                ..NewRecord::default()
            };
            let delivery = self.producer.send(&self.topic, None, &record).await?;
            self.pending.push_back((delivery, due));
            self.collect_results();
        }
        self.producer.flush().await;
        self.collect_results();
        Ok(())
    }

    /// Counts all records whose result is known. Each acknowledgement carries the time at which it
    /// arrived.
    fn collect_results(&mut self) {
        while let Some((delivery, due)) = self.pending.front() {
            let Some(result) = delivery.try_acked() else { return };
            match result {
                Ok(ack) => {
                    let latency = ack.at.saturating_duration_since(*due);
                    self.meter.add(ack.at, self.payload.size(), Some(latency));
                }
                Err(error) => self.failures.count(&error),
            }
            self.pending.pop_front();
        }
    }
}
