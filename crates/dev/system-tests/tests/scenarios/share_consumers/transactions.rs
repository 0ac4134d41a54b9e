//! Records of transactions.

use common::PartitionId;
use kafka_client::{
    Cluster, ErrorCode, NewRecord, ProducerOptions, TransactionOptions, TransactionalProducer,
};
use lab_bench::share_consumer::Acknowledgement::{Accept, Release};

use super::{
    consumer::{TestConsumer, deliveries, values},
    topic::{SharedTopic, set_group},
};

const ISOLATION: &str = "share.isolation.level";

pub(super) async fn the_isolation_level_hides_aborted_records(kafka: &Cluster) {
    let topic = SharedTopic::create(kafka, "isolation").await;
    set_group(kafka, "committed", "share.auto.offset.reset", "earliest").await;
    set_group(kafka, "committed", ISOLATION, "read_committed").await;
    let options = TransactionOptions::new("writer");
    let producer = TransactionalProducer::init(kafka.clone(), ProducerOptions::default(), options).await;
    let mut producer = producer.unwrap();
    for (value, is_committed) in [("a", true), ("aborted", false), ("c", true)] {
        write(&mut producer, topic.name, value, is_committed).await;
    }
    let mut uncommitted = topic.consumer();
    let mut committed = TestConsumer::new(kafka, "committed", &[topic.name]);
    let all = uncommitted.receive(3).await;
    assert_eq!(values(&all), ["a", "aborted", "c"]);
    let records = committed.receive(2).await;
    assert_eq!(values(&records), ["a", "c"]);
    committed.reply(&records, Accept);
    committed.receive_nothing_until(topic.wait_until_finished_by("committed")).await;

    // The new level also applies to records that the group has already received.
    topic.set(ISOLATION, "read_committed").await;
    uncommitted.reply(&all, Release);
    assert_eq!(uncommitted.commit().await, [ErrorCode::NONE]);
    let again = uncommitted.receive(2).await;
    assert_eq!(deliveries(&again), [("a", 2), ("c", 2)]);
    uncommitted.reply(&again, Accept);
    uncommitted.receive_nothing_until(topic.wait_until_finished()).await;
}

/// Writes a record in its own transaction.
async fn write(producer: &mut TransactionalProducer, topic: &str, value: &str, is_committed: bool) {
    producer.begin().await.unwrap();
    let record = NewRecord { timestamp_ms: 1, value: Some(value.as_bytes()), ..NewRecord::default() };
    let delivery = producer.send(topic, Some(PartitionId(0)), &record).await.unwrap();
    delivery.acked().await.unwrap();
    let ended = if is_committed { producer.commit().await } else { producer.abort().await };
    ended.unwrap();
}
