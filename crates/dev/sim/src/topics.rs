//! A client that creates topics while servers are down. After the repair, each topic must accept
//! records.

use std::time::Duration;

use kafka_client::{Cluster, ClusterOptions, NewRecord, ProduceError, Producer, ProducerOptions};
use metadata_client::MetadataClient;
use tokio::time::sleep;

use crate::{
    cluster::kafka_addresses,
    records::create_topic,
    workload::{History, Phase},
};

/// The longest pause between creating two topics.
const PAUSE_MS: u64 = 4_000;

/// The timeout for writing a record.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// Creates topics until the repair, and then writes a record to each of them.
pub(crate) async fn create_and_use(metadata: MetadataClient, brokers: Vec<u16>, history: History) {
    let mut topics = Vec::new();
    while !history.has_begun(Phase::Repaired) {
        let topic = format!("topic-{}", topics.len());
        create_topic(&metadata, &topic).await;
        topics.push(topic);
        sleep(Duration::from_millis(fastrand::u64(1..=PAUSE_MS))).await;
    }
    let cluster = Cluster::new(kafka_addresses(&brokers), ClusterOptions::default());
    let options = ProducerOptions { delivery_timeout: TIME_LIMIT, ..ProducerOptions::default() };
    let producer = Producer::new(cluster, options);
    for topic in topics {
        if let Err(error) = write(&producer, &topic).await {
            return history.client_finished(Err(format!("{topic} accepts no records: {error}")));
        }
    }
    history.client_finished(Ok(()));
}

async fn write(producer: &Producer, topic: &str) -> Result<(), ProduceError> {
    let delivery = producer.send(topic, None, &NewRecord::default()).await?;
    delivery.acked().await.map(drop)
}
