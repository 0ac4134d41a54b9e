//! A broker gets producer ids in advance, so that new producers can start without a controller.

use std::collections::BTreeSet;

use http_api::Problem;
use kafka_wire::{ErrorCode, messages::InitProducerIdRequest};
use metadata_client::api;
use serde_json::json;
use sim::{SimCluster, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    kafka::{Client, start},
};

const RECORDS: &str = "/api/v1/topics/orders/records";

/// Starts `count` producers, and returns their ids.
async fn take_ids(broker: &BrokerFixture, count: usize) -> BTreeSet<i64> {
    let mut client = Client::new(broker).await;
    let request = InitProducerIdRequest { transactional_id: None, ..InitProducerIdRequest::default() };
    let mut ids = BTreeSet::new();
    for _ in 0..count {
        let response = client.call(4, &request).await;
        assert_eq!(response.error_code, ErrorCode::NONE);
        assert!(ids.insert(response.producer_id));
    }
    ids
}

async fn stop_the_idle_controller(cluster: &SimCluster) {
    let log_end = async || cluster.call(api::raft_status()).await.last_log_index;
    sleep_ms(1_000).await;
    let before = log_end().await;
    sleep_ms(15_000).await;
    assert_eq!(log_end().await, before, "an idle broker requests no further ids");
    cluster.crash(1).await;
}

#[test]
fn the_first_write_of_a_broker_needs_no_controller() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        stop_the_idle_controller(cluster).await;
        assert!(broker.post(RECORDS, &json!({"records": [{"value": "a"}]})).await.status.is_success());
    });
}

#[test]
fn a_broker_gets_the_next_block_early_and_reports_when_it_is_used_up() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let earlier = take_ids(&broker, 600).await;
        stop_the_idle_controller(cluster).await;
        assert!(take_ids(&broker, 1_400).await.is_disjoint(&earlier));

        let records = json!({"records": [{"value": "a"}]});
        let problem: Problem = broker.post(RECORDS, &records).await.json().unwrap();
        assert_eq!(problem.code, http_api::ErrorCode::QuorumUnavailable, "{problem}");
        assert!(problem.detail.contains("producer id"), "{problem}");
    });
}
