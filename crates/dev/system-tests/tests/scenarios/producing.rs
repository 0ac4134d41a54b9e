//! Not a scenario: Kafka clients that several scenarios use.

use std::{error::Error, time::Duration};

use common::{Offset, PartitionId};
use kafka_client::{Address, ClusterOptions, NewRecord, Producer, ProducerOptions};
use kafka_wire::{
    Records,
    messages::{
        ProduceRequest,
        produce::{PartitionProduceData, TopicProduceData},
    },
};
use record_batch::{BatchBuilder, ProducerId, ProducerStamp};
use runtime::clock::unix_ms;
use testkit::{Cluster, DEADLINE, eventually};

/// The last version of Produce in which topics have names.
pub(crate) const PRODUCE_WITH_NAMES: i16 = 12;

/// Creates a client with default options.
pub(crate) fn client(cluster: &Cluster) -> kafka_client::Cluster {
    client_with(cluster, ClusterOptions::default())
}

pub(crate) fn client_with(cluster: &Cluster, options: ClusterOptions) -> kafka_client::Cluster {
    let brokers = cluster.config().brokers.iter();
    let addresses = brokers.filter_map(|broker| Some(Address::new(broker.host.clone(), broker.kafka_port?)));
    kafka_client::Cluster::new(addresses, options)
}

/// Creates a producer with default options.
pub(crate) fn producer(cluster: &Cluster) -> Producer {
    Producer::new(client(cluster), ProducerOptions::default())
}

/// Writes records to partition 0 and waits until all are acknowledged.
pub(crate) async fn write(producer: &Producer, topic: &str, records: usize, bytes: usize) {
    let value = vec![7; bytes];
    let record = NewRecord { value: Some(&value), ..NewRecord::default() };
    let mut sent = Vec::new();
    for _ in 0..records {
        sent.push(producer.send(topic, Some(PartitionId(0)), &record).await.unwrap());
    }
    for delivery in sent {
        delivery.acked().await.unwrap();
    }
}

/// Writes two records, always with the same producer id and sequence numbers, as soon as the only
/// broker accepts them. Returns the first offset.
pub(crate) async fn write_first_batch(
    kafka: &kafka_client::Cluster,
    topic: &str,
    partition: PartitionId,
) -> Offset {
    let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence: 0 };
    let mut batch = BatchBuilder::default().producer(stamp);
    let now_ms = i64::try_from(unix_ms()).unwrap();
    for value in ["a", "b"] {
        batch.record(now_ms, None, Some(value.as_bytes()));
    }
    let records = Records::Bytes(batch.build(Offset(0)).unwrap().into());
    let partition_data = vec![PartitionProduceData { index: partition.0, records }];
    let data = TopicProduceData { name: topic.to_owned(), partition_data, ..TopicProduceData::default() };
    let request =
        ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data: vec![data], ..ProduceRequest::default() };
    eventually("the partition accepts records", DEADLINE, async || send(kafka, &request).await).await
}

/// Sends a request with one batch to any broker. Returns the first offset.
async fn send(kafka: &kafka_client::Cluster, request: &ProduceRequest) -> Result<Offset, Box<dyn Error>> {
    let connection = kafka.any().await?;
    let response = connection.start(request, PRODUCE_WITH_NAMES, Duration::ZERO).await?.response().await?;
    let result = &response.responses[0].partition_responses[0];
    if result.error_code.is_none() {
        Ok(Offset(result.base_offset))
    } else {
        Err(result.error_code.to_string().into())
    }
}
