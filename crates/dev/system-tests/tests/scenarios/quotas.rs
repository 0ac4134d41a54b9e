//! Quotas of a real cluster: set with `dmq quota`, enforced for clients, but not for replicas.

use std::{process::Command, time::Duration};

use common::{Offset, PartitionId};
use kafka_wire::{
    ErrorCode,
    messages::{
        ProduceRequest,
        produce::{PartitionProduceData, TopicProduceData},
    },
};
use metadata_client::api;
use record_batch::BatchBuilder;
use testkit::{Cluster, Storage};

use crate::{
    dmq,
    producing::{PRODUCE_WITH_NAMES, client, producer, write},
    topic,
};

const TOPIC: &str = "limited";

/// Bytes per second.
const RATE: usize = 256 << 10;

const RECORD_BYTES: usize = 64 << 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quotas_limit_clients_but_not_replicas() {
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    cluster.client().call(&api::create_topic(&topic(TOPIC, 1, 3))).await.unwrap();
    let producer = producer(&cluster);
    write(&producer, TOPIC, 1, RECORD_BYTES).await;

    // If this quota applied to followers, writes with acks=all would time out.
    let limits = [format!("producer_byte_rate={RATE}"), "consumer_byte_rate=1".to_owned()];
    let set = quota(&cluster, &["set", "--client-id", "<default>", &limits[0], &limits[1]]).await;
    assert!(set.contains("<default>") && set.contains(&limits.join(",")), "{set}");
    cluster.wait_for_metadata().await;
    // The data of one second is accepted immediately. The rest includes the headers of the request.
    let pause_ms = throttle_time_ms(&cluster, 3 * RATE).await;
    assert!((2_000..2_010).contains(&pause_ms), "{pause_ms}");
    for _ in 0..4 {
        write(&producer, TOPIC, 1, RECORD_BYTES).await;
    }

    assert_eq!(quota(&cluster, &["list"]).await, set);
    let deleted = quota(&cluster, &["delete", "--client-id", "<default>"]).await;
    assert!(!deleted.contains("<default>"), "{deleted}");
    assert_eq!(quota(&cluster, &["list"]).await, deleted);
}

/// Writes a record with `acks=all`. Returns the pause that the broker imposes on the client.
async fn throttle_time_ms(cluster: &Cluster, bytes: usize) -> i32 {
    let batch = BatchBuilder::default().record(1, None, Some(&vec![7; bytes])).build(Offset(0)).unwrap();
    let partition_data = vec![PartitionProduceData { index: 0, records: bytes::Bytes::from(batch).into() }];
    let data = TopicProduceData { name: TOPIC.to_owned(), partition_data, ..TopicProduceData::default() };
    let request =
        ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data: vec![data], ..ProduceRequest::default() };
    let kafka = client(cluster);
    let leader = kafka.await_leader(TOPIC, PartitionId(0)).await.unwrap().broker;
    let connection = kafka.connection(leader).await.unwrap();
    let pending = connection.start(&request, PRODUCE_WITH_NAMES, Duration::ZERO).await.unwrap();
    let response = pending.response().await.unwrap();
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    response.throttle_time_ms
}

/// Runs `dmq quota` and returns its output.
async fn quota(cluster: &Cluster, args: &[&str]) -> String {
    let mut command = Command::new(dmq());
    command.arg("quota").args(args).env("DMQ_METADATA", cluster.observer().urls().join(","));
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}
