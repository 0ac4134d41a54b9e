//! A member of a group that copies its partitions in transactions (KIP-447).
//!
//! After any error, it reads the committed offsets again, because the transaction may have
//! committed and other members may have copied the same records.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use common::{Offset, PartitionId};
use drill::{DrillError, progress};
use futures_util::FutureExt as _;
use kafka_client::{
    AssignmentChange, ChangeKind, Cluster, Consumer, FetchedRecords, GroupMember, GroupMetadata, NewRecord,
    ProducerOptions, StartAt, TopicPartition, TransactionError, TransactionOptions, TransactionalProducer,
    group::Partitions,
};
use runtime::clock;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use super::content::{Values, copy_of, values};

/// Pause before an operation is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// How long to wait for records before the assignment is checked again.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

/// The maximum number of fetched partition chunks per transaction.
const PARTS_PER_TRANSACTION: usize = 8;

/// How long a record is retried. After this time, the transaction is aborted.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// A running copier.
pub(super) struct Copier {
    pub(super) name: String,
    pub(super) cluster: Cluster,
    pub(super) member: GroupMember,
    pub(super) consumer: Consumer,
    /// The topic of the copies.
    pub(super) output: String,
    pub(super) transaction: TransactionOptions,
    /// `None` at the start, and after an error that ended the producer.
    pub(super) producer: Option<TransactionalProducer>,
    /// Partitions that are currently being read.
    pub(super) reading: Partitions,
    /// Assigned partitions whose start offset is not known yet.
    pub(super) without_position: Partitions,
    /// When the last committed transaction began.
    pub(super) last_commit: watch::Sender<Option<Instant>>,
    pub(super) stop: Arc<AtomicBool>,
}

/// Consecutive records of a partition.
struct Part {
    topic: Arc<str>,
    partition: PartitionId,
    /// The offset after the last record.
    next: Offset,
    values: Values,
}

impl Part {
    fn decode(fetched: &FetchedRecords) -> Result<Self, DrillError> {
        let topic = fetched.topic.clone();
        let partition = fetched.partition;
        let next = fetched.next;
        Ok(Self { topic, partition, next, values: values(fetched)? })
    }
}

impl Copier {
    /// Copies records until `stop` is set. No transaction is open when this returns.
    pub(super) async fn run(mut self) {
        loop {
            while let Some(change) = self.member.next().now_or_never() {
                match change {
                    Ok(change) => self.apply(&change),
                    Err(error) => return progress!("{} is no longer a group member: {error}", self.name),
                }
            }
            if self.producer.is_none() {
                self.start_producer().await;
            } else if self.stop.load(Ordering::Relaxed) {
                break;
            } else if !self.without_position.is_empty() {
                self.find_positions().await;
            } else {
                self.copy_next().await;
            }
        }
        // If the request is lost, the session timeout removes the member.
        if let Err(error) = self.member.leave().await {
            progress!("{} cannot leave the group: {error}", self.name);
        }
    }

    fn apply(&mut self, change: &AssignmentChange) {
        for partition in &change.partitions {
            self.consumer.release(&partition.topic, partition.partition);
            self.reading.remove(partition);
            self.without_position.remove(partition);
        }
        if change.kind == ChangeKind::Assigned {
            self.without_position.extend(change.partitions.iter().cloned());
        }
    }

    /// Starts a producer. This also ends the transaction of the previous one.
    async fn start_producer(&mut self) {
        let options = ProducerOptions { delivery_timeout: DELIVERY_TIMEOUT, ..ProducerOptions::default() };
        let started = TransactionalProducer::init(self.cluster.clone(), options, self.transaction.clone());
        match started.await {
            Ok(producer) => self.producer = Some(producer),
            Err(error) => {
                progress!("{} cannot start its producer: {error}", self.name);
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Reads the committed offsets. This fails while an open transaction could still change them.
    async fn find_positions(&mut self) {
        let Ok(committed) = self.member.committed(self.without_position.clone()).await else {
            return sleep(RETRY_PAUSE).await;
        };
        let starts = self.without_position.iter().map(|partition| {
            let start = committed.get(partition).copied().unwrap_or_default();
            (partition.clone(), StartAt::Offset(start))
        });
        match self.consumer.assign(starts.collect::<Vec<_>>()).await {
            Ok(()) => self.reading.append(&mut self.without_position),
            Err(error) => {
                progress!("{} cannot assign its partitions: {error}", self.name);
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Copies all records that are available.
    async fn copy_next(&mut self) {
        let mut next = timeout(POLL_TIMEOUT, self.consumer.next()).await.ok();
        let mut parts = Vec::new();
        while let Some(fetched) = next.take() {
            let part = match fetched {
                Ok(fetched) => Part::decode(&fetched),
                Err(error) => Err(error.into()),
            };
            match part {
                Ok(part) => parts.push(part),
                Err(error) => {
                    progress!("{} cannot read records: {error}", self.name);
                    return self.forget_positions();
                }
            }
            if parts.len() < PARTS_PER_TRANSACTION {
                next = self.consumer.next().now_or_never();
            }
        }
        if !parts.is_empty() {
            self.copy(&parts).await;
        }
    }

    async fn copy(&mut self, parts: &[Part]) {
        // After the member rejoins, its new identity becomes valid only once this task has handled
        // the loss of its old partitions.
        let Ok(group) = self.member.metadata() else { return self.forget_positions() };
        let Some(mut producer) = self.producer.take() else { return };
        let begun = Instant::now();
        match copy_in_transaction(&mut producer, &self.output, &group, parts).await {
            Ok(()) => {
                self.last_commit.send_replace(Some(begun));
                self.producer = Some(producer);
            }
            Err(error) => {
                progress!("{} cannot complete its transaction: {error}", self.name);
                let is_abortable = matches!(error, TransactionError::Abortable(_));
                if is_abortable && producer.abort().await.is_ok() {
                    self.producer = Some(producer);
                }
                self.forget_positions();
            }
        }
    }

    /// Stops reading all partitions until their committed offsets are known.
    fn forget_positions(&mut self) {
        for partition in &self.reading {
            self.consumer.release(&partition.topic, partition.partition);
        }
        self.without_position.append(&mut self.reading);
    }
}

/// Writes the copies and commits the offsets of the records.
async fn copy_in_transaction(
    producer: &mut TransactionalProducer,
    output: &str,
    group: &GroupMetadata,
    parts: &[Part],
) -> Result<(), TransactionError> {
    producer.begin().await?;
    let timestamp_ms = clock::timestamp_ms();
    let mut offsets = BTreeMap::new();
    for part in parts {
        for (offset, value) in &part.values {
            let copy = copy_of(*offset, value);
            let record = NewRecord { timestamp_ms, value: Some(&copy), ..NewRecord::default() };
            producer.send(output, Some(part.partition), &record).await?;
        }
        offsets.insert(TopicPartition::new(&*part.topic, part.partition), part.next);
    }
    producer.send_offsets(group, &offsets).await?;
    producer.commit().await
}
