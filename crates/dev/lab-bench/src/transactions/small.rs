//! Small transactions: their commit rate and commit latency.

use std::time::{Duration, Instant};

use bench::{Measurement, measurement::latency_histogram};
use common::PartitionId;
use drill::DrillError;
use futures_util::FutureExt as _;
use kafka_client::{
    Cluster, NewRecord, ProducerOptions, TransactionError, TransactionFailure, TransactionOptions,
    TransactionalProducer,
};
use runtime::clock;
use tokio::task::JoinSet;

use crate::BenchCluster;

/// Partitions of the topic. Each producer writes to all of them in turn, so that the result does
/// not depend on which brokers lead a few partitions.
pub(super) const PARTITIONS: usize = 30;

/// Transactions during this time are not measured, to let a JVM-based broker finish JIT
/// compilation.
const WARM_UP: Duration = Duration::from_secs(5);

/// Concurrent producers, each of which writes small transactions one after the other.
pub(super) struct SmallTransactions {
    pub(super) producers: usize,
    /// Partitions in each transaction. Each gets one record.
    pub(super) partitions: usize,
    pub(super) duration: Duration,
}

/// A producer of small transactions.
pub(super) struct SmallWriter {
    producer: TransactionalProducer,
    topic: String,
    next_partition: usize,
}

/// The results of a producer.
#[derive(Default)]
struct Results {
    /// For each transaction, its total duration and the duration of its commit.
    committed: Vec<(Duration, Duration)>,
    aborted: u64,
}

impl SmallTransactions {
    /// Measures whole transactions and their commits.
    pub(super) async fn measure(
        &self,
        cluster: &BenchCluster,
        name: &str,
    ) -> Result<[Measurement; 2], DrillError> {
        let topic = cluster.create_topic(PARTITIONS).await?;
        let mut writers = Vec::new();
        for position in 0..self.producers {
            let id = format!("{topic}-{position}");
            // Each producer has its own connections; otherwise, producers would wait for each
            // other.
            let mut writer = SmallWriter::start(cluster.connect_patiently(), &id, &topic).await?;
            writer.next_partition = position;
            writers.push(writer);
        }
        let begun = Instant::now() + WARM_UP;
        let mut tasks = JoinSet::new();
        for writer in writers {
            tasks.spawn(writer.run(self.partitions, begun, begun + self.duration).boxed());
        }
        let mut transactions_us = latency_histogram();
        let mut commits_us = latency_histogram();
        let mut aborted = 0;
        while let Some(done) = tasks.join_next().await {
            let results = done.map_err(DrillError::failed)??;
            aborted += results.aborted;
            for (transaction, commit) in results.committed {
                transactions_us.saturating_record(micros(transaction));
                commits_us.saturating_record(micros(commit));
            }
        }
        let per_second = Some(transactions_us.len() as f64 / begun.elapsed().as_secs_f64());
        let transactions = Measurement::from_histogram(format!("transactions, {name}"), &transactions_us);
        let commits = Measurement::from_histogram(format!("commits, {name}"), &commits_us);
        Ok([Measurement { per_second, refused: aborted, ..transactions }, commits])
    }
}

impl SmallWriter {
    /// Starts a producer with this transactional id.
    pub(super) async fn start(cluster: Cluster, id: &str, topic: &str) -> Result<Self, DrillError> {
        let producer = ProducerOptions::default();
        let transaction = TransactionOptions::new(id);
        let started = TransactionalProducer::init(cluster, producer, transaction).await;
        let producer = started.map_err(DrillError::failed)?;
        Ok(Self { producer, topic: topic.to_owned(), next_partition: 0 })
    }

    /// Writes transactions until `end`. Those that started before `begun` are not measured.
    async fn run(mut self, partitions: usize, begun: Instant, end: Instant) -> Result<Results, DrillError> {
        let mut results = Results::default();
        loop {
            let started = Instant::now();
            if started >= end {
                return Ok(results);
            }
            let is_measured = started >= begun;
            match self.write_transaction(partitions).await? {
                Some(commit) if is_measured => results.committed.push((started.elapsed(), commit)),
                None if is_measured => results.aborted += 1,
                _ => {}
            }
        }
    }

    /// Writes a record to each of the next partitions in a transaction. Returns the time that the
    /// commit took after all records were written, or `None` if the transaction aborted.
    pub(super) async fn write_transaction(
        &mut self,
        partitions: usize,
    ) -> Result<Option<Duration>, DrillError> {
        match self.try_write(partitions).await {
            Ok(commit) => Ok(Some(commit)),
            Err(TransactionError::Abortable(_)) => {
                self.producer.abort().await.map_err(DrillError::failed)?;
                Ok(None)
            }
            Err(error) => Err(DrillError::failed(error)),
        }
    }

    async fn try_write(&mut self, partitions: usize) -> Result<Duration, TransactionError> {
        self.producer.begin().await?;
        let timestamp_ms = clock::timestamp_ms();
        let record = NewRecord { timestamp_ms, value: Some(b"bench"), ..NewRecord::default() };
        let mut deliveries = Vec::new();
        for _ in 0..partitions {
            let partition = i32::try_from(self.next_partition % PARTITIONS).unwrap_or_default();
            self.next_partition += 1;
            deliveries.push(self.producer.send(&self.topic, Some(PartitionId(partition)), &record).await?);
        }
        for delivery in deliveries {
            let failure = |error| TransactionError::Abortable(TransactionFailure::Record(error));
            delivery.acked().await.map_err(failure)?;
        }
        let begun = Instant::now();
        self.producer.commit().await?;
        Ok(begun.elapsed())
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX).max(1)
}
