//! Leaders validate the records of Kafka producers. The unit tests of `schemas` cover the
//! formats and strategies, and those of `replica-manager` the order of batches.

use std::{error::Error, time::Duration};

use common::{Offset, PartitionId};
use kafka_wire::{
    ErrorCode, Records,
    messages::{
        ProduceRequest,
        produce::{PartitionProduceData, PartitionProduceResponse, TopicProduceData},
    },
};
use metadata_client::{HttpClient, RegistryClient};
use record_batch::{BatchBuilder, Compression, ProducerId, ProducerStamp};
use reqwest::Method;
use runtime::clock::unix_ms;
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually, wait_until};

use crate::{
    dmq,
    metrics::Scrape,
    producing::{PRODUCE_WITH_NAMES, client},
    shell::{Shell, run},
};

pub(super) const ORDER: &str = r#"{"type":"record","name":"Order","fields":[
    {"name":"id","type":"long"},{"name":"note","type":"string","default":""}]}"#;

pub(super) const VALIDATED: &str = "-c confluent.value.schema.validation=true";

/// An order with the first id, and one whose note is cut off.
const VALID: &[u8] = &[0, 0, 0, 0, 1, 2, 0];
const TRUNCATED: &[u8] = &[0, 0, 0, 0, 1, 2, 8];

pub(super) struct SchemaCluster {
    cluster: Cluster,
    shell: Shell,
    pub(super) urls: Vec<String>,
}

impl SchemaCluster {
    /// Starts two brokers, so that one of them does not own the registry.
    pub(super) async fn start() -> Self {
        let mut cluster =
            Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 2)).await;
        let urls = cluster.config().brokers.iter().map(|broker| broker.url.clone()).collect();
        Self { shell: Shell::new(&mut cluster), cluster, urls }
    }

    /// Runs a command, and waits until the brokers have applied its changes.
    pub(super) async fn command(&self, line: &str) -> String {
        let output = run(&self.shell, &line.split(' ').collect::<Vec<_>>()).await;
        self.cluster.wait_for_metadata().await;
        output.stdout
    }

    fn registry(&self, broker: usize) -> RegistryClient {
        RegistryClient::new(HttpClient::default(), [self.urls[broker].clone()]).with_retry_time(DEADLINE)
    }

    pub(super) async fn register(&self, subject: &str, format: &str, schema: &str) -> Value {
        let path = format!("/subjects/{subject}/versions");
        let body = json!({"schemaType": format, "schema": schema});
        self.registry(0).send::<Value>(Method::POST, &path, &body).await.unwrap()["id"].take()
    }

    /// Sends a batch until its leader accepts or rejects it.
    async fn produce(&self, topic: &str, partition: i32, batch: &BatchBuilder) -> PartitionProduceResponse {
        let records = Records::Bytes(batch.build(Offset(0)).unwrap().into());
        let partition_data = vec![PartitionProduceData { index: partition, records }];
        let topic_data =
            vec![TopicProduceData { name: topic.to_owned(), partition_data, ..Default::default() }];
        let request = ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data, ..Default::default() };
        eventually("the leader decides", DEADLINE, async || -> Result<_, Box<dyn Error>> {
            let kafka = client(&self.cluster);
            let leader = kafka.await_leader(topic, PartitionId(partition)).await?;
            let connection = kafka.connection(leader.broker).await?;
            let mut response =
                connection.start(&request, PRODUCE_WITH_NAMES, Duration::ZERO).await?.response().await?;
            let result = response.responses.remove(0).partition_responses.remove(0);
            if result.error_code.is_retriable() { Err(format!("{result:?}").into()) } else { Ok(result) }
        })
        .await
    }

    async fn counter(&self, name: &str, topic: &str) -> f64 {
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        let mut sum = 0.0;
        for url in &self.urls {
            let series = format!("{name}_total{{topic=\"{topic}\"}}");
            sum += Scrape::fetch(&http, url).await.value(&series).unwrap_or_default();
        }
        sum
    }
}

fn batch(mut builder: BatchBuilder, values: &[&[u8]]) -> BatchBuilder {
    for value in values {
        builder.record(i64::try_from(unix_ms()).unwrap(), None, Some(value));
    }
    builder
}

#[track_caller]
fn assert_rejected(response: &PartitionProduceResponse, reason: &str) {
    assert_eq!(response.error_code, ErrorCode::INVALID_RECORD, "{response:?}");
    assert!(response.error_message.as_ref().unwrap().contains(reason), "{response:?}");
}

/// sr#437, sr#406: one node did not know an id. ka#1260: a cache let the id of another topic pass.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_leader_accepts_a_new_id_at_once_and_only_for_its_subject() {
    let site = SchemaCluster::start().await;
    site.command(&format!("topic create orders -p 2 {VALIDATED} -c schema.validation.mode=payload")).await;
    site.command(&format!("topic create refunds -p 2 {VALIDATED}")).await;
    let valid = batch(BatchBuilder::default(), &[VALID]);
    for partition in 0..2 {
        assert_rejected(&site.produce("orders", partition, &valid).await, "the registry has no schema 1");
    }
    assert_eq!(site.register("orders-value", "AVRO", ORDER).await, 1);
    for partition in 0..2 {
        assert_eq!(site.produce("orders", partition, &valid).await.error_code, ErrorCode::NONE);
    }
    for partition in 0..2 {
        assert_rejected(&site.produce("refunds", partition, &valid).await, "subject `refunds-value`");
    }
    assert_eq!(site.register("refunds-value", "AVRO", ORDER).await, 1);
    site.registry(1).delete::<Value>("/subjects/refunds-value").await.unwrap();
    let truncated = batch(BatchBuilder::default(), &[TRUNCATED]);
    for partition in 0..2 {
        let response = site.produce("refunds", partition, &truncated).await;
        assert_eq!(response.error_code, ErrorCode::NONE, "mode `id` and a soft deletion: {response:?}");
    }

    for codec in [Compression::None, Compression::Zstd] {
        let response =
            site.produce("orders", 0, &batch(BatchBuilder::new(codec), &[VALID, TRUNCATED, b"{}"])).await;
        assert_rejected(&response, "record 1 (and 1 more): value: Order.note");
        assert_eq!(response.record_errors.iter().map(|it| it.batch_index).collect::<Vec<_>>(), [1, 2]);
        assert!(response.record_errors[1].batch_index_error_message.as_ref().unwrap().contains("0x7b"));
    }
    assert_eq!(site.counter("dmq_schema_rejected_records", "orders").await, 6.0);
    assert_eq!(site.produce("orders", 0, &valid).await.base_offset, 1, "rejected batches are not stored");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_first_reports_then_rejects_and_still_accepts_a_retry() {
    let site = SchemaCluster::start().await;
    site.command(&format!("topic create orders -p 1 {VALIDATED} -c schema.validation.mode=report")).await;
    let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence: 0 };
    let first = batch(BatchBuilder::default().producer(stamp), &[b"text"]);
    assert_eq!(site.produce("orders", 0, &first).await.base_offset, 0);
    assert!(site.counter("dmq_schema_invalid_records", "orders").await >= 1.0);

    site.command("topic config orders -c schema.validation.mode=id").await;
    let other = batch(BatchBuilder::default(), &[b"text"]);
    wait_until("the leader rejects invalid records", DEADLINE, async || {
        site.produce("orders", 0, &other).await.error_code == ErrorCode::INVALID_RECORD
    })
    .await;
    let retry = site.produce("orders", 0, &first).await;
    assert_eq!((retry.error_code, retry.base_offset), (ErrorCode::NONE, 0));
}
