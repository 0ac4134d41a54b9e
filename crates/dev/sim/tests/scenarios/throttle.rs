//! Throttled replication (KIP-73).

use common::BrokerId;
use http_api::{AlterTopicRequest, broker_configs::AlterBrokerConfigsRequest};
use kafka_wire::ErrorCode;
use metadata_client::api;
use sim::{SimCluster, Stopwatch, eventually, scenario, sleep_ms};

use crate::support::{
    kafka::{Client, batch, produce_batch},
    metadata::{PUSH_MS, create_topic, start_reassignment},
};

const BYTES_PER_SECOND: usize = 2 << 20;
const BEHIND_BYTES: usize = 16 << 20;
const RECORD_BYTES: usize = 64 << 10;

/// Lets broker 103 catch up while a producer writes. `side` is the one that throttles.
async fn catch_up(cluster: &SimCluster, side: &str) {
    cluster.start_brokers(&[101, 102, 103], &[]).await;
    create_topic(cluster, "orders", 1, &[101, 102, 103]).await;
    let is_in_sync =
        async || cluster.call(api::topic("orders")).await.partitions[0].isr.contains(&BrokerId(103));
    cluster.stop(103).await;
    eventually("the replica leaves the ISR", async || !is_in_sync().await).await;
    sleep_ms(PUSH_MS).await;
    let mut client = Client::at(&cluster.kafka_address(101)).await;
    let record = batch(&[&"x".repeat(RECORD_BYTES)]);
    for _ in 0..BEHIND_BYTES / RECORD_BYTES {
        assert_eq!(produce_batch(&mut client, record.clone()).await.error_code, ErrorCode::NONE);
    }

    // The throttle starts only now. Otherwise, the traffic of the other follower would count.
    let configs = [(format!("{side}.replication.throttled.replicas"), Some("*".to_owned()))].into();
    cluster.call(api::alter_topic("orders", &AlterTopicRequest { configs, ..Default::default() })).await;
    let configs = [(format!("{side}.replication.throttled.rate"), Some(BYTES_PER_SECOND.to_string()))].into();
    cluster.call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await;
    cluster.start(103).await;
    let started = Stopwatch::start();
    eventually("the replica is in sync", async || {
        let sent = Stopwatch::start();
        assert_eq!(produce_batch(&mut client, batch(&["a"])).await.error_code, ErrorCode::NONE);
        let has_joined = is_in_sync().await;
        if !has_joined {
            sent.assert_ms(0..=PUSH_MS);
        }
        has_joined
    })
    .await;
    // The data is that of 8 s. That of the first second and of the last fetch is sent at once.
    started.assert_ms(6_500..=9_000);
}

#[test]
fn a_leader_sends_at_the_configured_rate_without_delaying_producers() {
    scenario(async |cluster| catch_up(cluster, "leader").await);
}

#[test]
fn a_follower_fetches_at_the_configured_rate_without_delaying_producers() {
    scenario(async |cluster| catch_up(cluster, "follower").await);
}

#[test]
fn replicas_that_a_move_adds_do_not_raise_the_minimum_isr() {
    scenario(async |cluster| {
        cluster.start_brokers(&[101, 102], &[]).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        let configs = [("min.insync.replicas".to_owned(), Some("2".to_owned()))].into();
        cluster.call(api::alter_topic("orders", &AlterTopicRequest { configs, ..Default::default() })).await;
        cluster.isolate(102).await;
        start_reassignment(cluster, "orders", &[102]).await;
        sleep_ms(PUSH_MS).await;
        let mut client = Client::at(&cluster.kafka_address(101)).await;
        assert_eq!(produce_batch(&mut client, batch(&["a"])).await.error_code, ErrorCode::NONE);
        assert!(cluster.call(api::topic("orders")).await.partitions[0].reassignment.is_some());
    });
}
