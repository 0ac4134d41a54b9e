//! Records per second with transactions of 100 ms, and without transactions.

use std::collections::VecDeque;

use bench::{Measurement, measurement::latency_histogram};
use drill::DrillError;
use hdrhistogram::Histogram;
use kafka_client::{
    Delivery, NewRecord, Producer, ProducerOptions, TransactionOptions, TransactionalProducer,
};
use runtime::clock;
use tokio::time::{Duration, Instant};

use crate::BenchCluster;

const PARTITIONS: usize = 6;

/// How long records are added to a transaction.
const TRANSACTION_TIME: Duration = Duration::from_millis(100);

/// The producers take turns in short rounds, so that fluctuations in machine load affect all.
/// The first round is a warm-up.
const ROUNDS: u32 = 10;

/// The value of each record.
const VALUE: [u8; 1024] = [b'x'; 1024];

/// Maximum size of unacknowledged records. A commit has to wait for them, so a larger buffer would
/// make the transactions longer.
const BUFFER_BYTES: usize = 8 << 20;

/// A producer with or without transactions.
enum Writer {
    Plain(Producer),
    /// Waits for its records wherever a transaction would end. The protocol requires this before a
    /// commit, so this is the rate with commits that take no time.
    Flushing(Producer),
    Transactional(Box<TransactionalProducer>),
}

/// The results for the records that one producer wrote.
struct Written {
    latencies_us: Histogram<u64>,
    failed: u64,
    time: Duration,
}

/// Measures each kind of [`Writer`].
pub(super) async fn measure_throughput(
    cluster: &BenchCluster,
    duration: Duration,
) -> Result<[Measurement; 3], DrillError> {
    let topic = cluster.create_topic(PARTITIONS).await?;
    let options = ProducerOptions {
        linger: Duration::from_millis(5),
        batch_bytes: 256 << 10,
        buffer_bytes: BUFFER_BYTES,
        ..ProducerOptions::default()
    };
    let mut plain = Writer::Plain(Producer::new(cluster.connect_patiently(), options.clone()));
    let mut flushing = Writer::Flushing(Producer::new(cluster.connect_patiently(), options.clone()));
    let transaction = TransactionOptions::new(&topic);
    let started = TransactionalProducer::init(cluster.connect_patiently(), options, transaction).await;
    let mut transactional = Writer::Transactional(Box::new(started.map_err(DrillError::failed)?));
    let mut without = Written::new();
    let mut flushed = Written::new();
    let mut with = Written::new();
    for round in 0..=ROUNDS {
        if round == 1 {
            (without, flushed, with) = (Written::new(), Written::new(), Written::new());
        }
        plain.write(&topic, duration / ROUNDS, &mut without).await?;
        flushing.write(&topic, duration / ROUNDS, &mut flushed).await?;
        transactional.write(&topic, duration / ROUNDS, &mut with).await?;
    }
    Ok([
        without.summarize("records without transactions"),
        flushed.summarize("records with a flush every 100 ms"),
        with.summarize("records in transactions of 100 ms"),
    ])
}

impl Writer {
    /// Writes as many records as possible, and waits until all are written.
    async fn write(
        &mut self,
        topic: &str,
        duration: Duration,
        written: &mut Written,
    ) -> Result<(), DrillError> {
        let begun = Instant::now();
        let mut pending = VecDeque::new();
        while begun.elapsed() < duration {
            if let Self::Transactional(producer) = self {
                producer.begin().await.map_err(DrillError::failed)?;
            }
            let transaction_begun = Instant::now();
            while transaction_begun.elapsed() < TRANSACTION_TIME {
                pending.push_back((self.send(topic).await?, Instant::now()));
                written.collect(&mut pending);
            }
            match self {
                Self::Plain(_) => {}
                Self::Flushing(producer) => producer.flush().await,
                Self::Transactional(producer) => producer.commit().await.map_err(DrillError::failed)?,
            }
        }
        if let Self::Plain(producer) = self {
            producer.flush().await;
        }
        written.collect(&mut pending);
        written.time += begun.elapsed();
        Ok(())
    }

    async fn send(&self, topic: &str) -> Result<Delivery, DrillError> {
        let timestamp_ms = clock::timestamp_ms();
        let record = NewRecord { timestamp_ms, value: Some(&VALUE), ..NewRecord::default() };
        match self {
            Self::Plain(producer) | Self::Flushing(producer) => {
                Ok(producer.send(topic, None, &record).await?)
            }
            Self::Transactional(producer) => {
                producer.send(topic, None, &record).await.map_err(DrillError::failed)
            }
        }
    }
}

impl Written {
    fn new() -> Self {
        Self { latencies_us: latency_histogram(), failed: 0, time: Duration::ZERO }
    }

    /// Counts all records whose result is known. `pending` holds the time at which each was sent.
    fn collect(&mut self, pending: &mut VecDeque<(Delivery, Instant)>) {
        while let Some((delivery, sent)) = pending.front() {
            match delivery.try_acked() {
                Some(Ok(ack)) => {
                    let latency_us = ack.at.saturating_duration_since(*sent).as_micros();
                    self.latencies_us.saturating_record(u64::try_from(latency_us).unwrap_or(u64::MAX).max(1));
                }
                Some(Err(_)) => self.failed += 1,
                None => return,
            }
            pending.pop_front();
        }
    }

    fn summarize(&self, name: &str) -> Measurement {
        let per_second = Some(self.latencies_us.len() as f64 / self.time.as_secs_f64());
        let measurement = Measurement::from_histogram(name, &self.latencies_us);
        Measurement { per_second, refused: self.failed, ..measurement }
    }
}
