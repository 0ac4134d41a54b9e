//! Transactions are atomic while their coordinators and the partition leaders are killed.
//!
//! A producer writes consecutive numbers in transactions. Each transaction also commits the next
//! number, as the offset of a group. After an error, another producer continues there. If a
//! transaction is lost, applied twice or applied only in part, the numbers therefore have a gap or
//! a duplicate.

use std::{cell::Cell, collections::BTreeMap, time::Duration};

use common::{
    BrokerId, Offset, PartitionId,
    topic_name::{CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC},
};
use kafka_client::{
    Consumer, ConsumerOptions, GroupError, GroupMetadata, GroupView, IsolationLevel, NewRecord, OffsetSpec,
    ProducerOptions, Record, StartAt, TopicPartition, TransactionError, TransactionOptions,
    TransactionalProducer,
};
use metadata_client::api;
use testkit::{Cluster, Storage, cluster, eventually};

use crate::{dmq, producing::client, topic};

/// The topic that contains the numbers.
const NUMBERS: &str = "numbers";
const PARTITIONS: i32 = 3;

/// The committed offset of this topic is the next number. The topic has no records.
const PROGRESS: &str = "progress";
const GROUP: &str = "writers";

const NUMBERS_PER_TRANSACTION: i64 = 20;

/// The amount of numbers that must be committed between two failures.
const NUMBERS_BETWEEN: i64 = 400;

const DEADLINE: Duration = Duration::from_secs(60);

/// The state that the producer and the test share.
#[derive(Default)]
struct Progress {
    /// The next number.
    next: Cell<i64>,
    is_stopped: Cell<bool>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_are_atomic() {
    write_while_brokers_fail(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_of_older_clients_are_atomic() {
    write_while_brokers_fail(1).await;
}

/// `version` is the level of `transaction.version` that the producer uses.
async fn write_while_brokers_fail(version: i16) {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    for (name, partitions) in [(NUMBERS, i64::from(PARTITIONS)), (PROGRESS, 1)] {
        cluster.client().call(&api::create_topic(&topic(name, partitions, 3))).await.unwrap();
    }
    let kafka = client(&cluster);
    let progress = Progress::default();
    let failures = async {
        for id in 101..=103 {
            let broker = cluster::broker_name(BrokerId(id));
            wait_for_numbers(&progress).await;
            cluster.kill(&broker).await;
            wait_for_numbers(&progress).await;
            cluster.restart(&broker).await;
            for name in [NUMBERS, PROGRESS, CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC] {
                cluster.wait_until_in_sync(name).await;
            }
        }
        progress.is_stopped.set(true);
    };
    tokio::join!(write_numbers(&kafka, version, &progress), failures);
    let written = read_committed(&kafka).await;
    for partition in 0..PARTITIONS {
        let expected =
            (0..progress.next.get()).filter(|number| partition_of(*number) == PartitionId(partition));
        assert_eq!(written.get(&PartitionId(partition)), Some(&expected.collect()), "partition {partition}");
    }
}

fn partition_of(number: i64) -> PartitionId {
    PartitionId(i32::try_from(number % i64::from(PARTITIONS)).unwrap())
}

/// Writes numbers until the test stops it.
async fn write_numbers(kafka: &kafka_client::Cluster, version: i16, progress: &Progress) {
    let view = GroupView::new(kafka.clone(), GROUP);
    loop {
        let options =
            TransactionOptions { transaction_version_max: version, ..TransactionOptions::new("writer") };
        // This also ends the transaction of the previous producer.
        let mut producer = eventually("a producer starts", DEADLINE, async || {
            TransactionalProducer::init(kafka.clone(), ProducerOptions::default(), options.clone()).await
        })
        .await;
        loop {
            let next =
                eventually("the last transaction is complete", DEADLINE, async || next_number(&view).await);
            progress.next.set(next.await);
            if progress.is_stopped.get() {
                return;
            }
            if write_transaction(&mut producer, progress.next.get()).await.is_err() {
                break;
            }
        }
    }
}

/// Returns the next number. Fails while a transaction can change it.
async fn next_number(view: &GroupView) -> Result<i64, GroupError> {
    let partition = TopicPartition::new(PROGRESS, PartitionId(0));
    let committed = view.committed(&[partition.clone()].into()).await?;
    Ok(committed.get(&partition).map_or(0, |offset| offset.0))
}

async fn write_transaction(producer: &mut TransactionalProducer, first: i64) -> Result<(), TransactionError> {
    let end = first + NUMBERS_PER_TRANSACTION;
    producer.begin().await?;
    for number in first..end {
        let value = number.to_be_bytes();
        let record = NewRecord { timestamp_ms: 1, key: None, value: Some(&value), headers: &[] };
        producer.send(NUMBERS, Some(partition_of(number)), &record).await?;
    }
    let next = [(TopicPartition::new(PROGRESS, PartitionId(0)), Offset(end))].into();
    producer.send_offsets(&GroupMetadata::without_member(GROUP), &next).await?;
    producer.commit().await
}

async fn wait_for_numbers(progress: &Progress) {
    let before = progress.next.get();
    eventually("the producer makes progress", DEADLINE, async || {
        let now = progress.next.get();
        if now >= before + NUMBERS_BETWEEN { Ok(()) } else { Err(format!("{now} after {before}")) }
    })
    .await;
}

/// Reads all committed numbers, by partition.
async fn read_committed(kafka: &kafka_client::Cluster) -> BTreeMap<PartitionId, Vec<i64>> {
    let partitions = || (0..PARTITIONS).map(|id| TopicPartition::new(NUMBERS, PartitionId(id)));
    let latest = async |isolation| {
        let specs = partitions().map(|partition| (partition, OffsetSpec::Latest));
        kafka.offsets_as(isolation, specs).await.map_err(|error| error.to_string())
    };
    let ends = eventually("no transaction is open", DEADLINE, async || {
        let all = latest(IsolationLevel::ReadUncommitted).await?;
        let stable = latest(IsolationLevel::ReadCommitted).await?;
        if stable == all { Ok(all) } else { Err(format!("{stable:?} instead of {all:?}")) }
    })
    .await;
    let options =
        ConsumerOptions { isolation_level: IsolationLevel::ReadCommitted, ..ConsumerOptions::default() };
    let mut consumer = Consumer::new(kafka.clone(), options);
    consumer.assign(partitions().map(|partition| (partition, StartAt::Offset(Offset(0))))).await.unwrap();
    let at_end = |consumer: &Consumer| {
        ends.iter().all(|(partition, end)| consumer.position(NUMBERS, partition.partition) >= *end)
    };
    let mut written: BTreeMap<PartitionId, Vec<i64>> = BTreeMap::new();
    while !at_end(&consumer) {
        let fetched = tokio::time::timeout(DEADLINE, consumer.next()).await.unwrap().unwrap();
        let numbers = written.entry(fetched.partition).or_default();
        let add = |record: Record<'_>| {
            numbers.push(i64::from_be_bytes(record.value.unwrap().try_into().unwrap()));
            true
        };
        fetched.for_each_record(add).unwrap();
    }
    written
}
