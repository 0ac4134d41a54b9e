//! Damage to one replica while all of them are down.

use common::BrokerId;
use http_api::{CreateTopicRequest, broker_configs::AlterBrokerConfigsRequest};
use metadata_client::api;
use serde_json::{Value, json};
use sim::{GrayFailure, SimCluster, Stopwatch, eventually, scenario, sleep_ms};

use crate::support::{BrokerFixture, metadata::wait_until_offline};

/// Writes records with these sizes to brokers 101 and 102, while 103 is stopped.
async fn write_records(cluster: &SimCluster, set: &[&str], sizes: [usize; 2]) {
    cluster.start_brokers(&[101, 102, 103], set).await;
    let request = CreateTopicRequest {
        topic_name: "orders".to_owned(),
        assignments: Some(vec![[101, 102, 103].map(BrokerId).to_vec()]),
        ..CreateTopicRequest::default()
    };
    cluster.call(api::create_topic(&request)).await;
    cluster.stop(103).await;
    let broker = BrokerFixture::of(cluster, 101);
    for bytes in sizes {
        let records = json!({"records": [{"value": "x".repeat(bytes)}]});
        let written: Value = broker.post("/api/v1/topics/orders/records", &records).await.json().unwrap();
        assert!(written[0]["offset"].is_i64(), "{written}");
    }
}

/// Leaves broker 101 as the elected leader without the second record.
async fn lose_newest_record(cluster: &SimCluster, set: &[&str]) -> BrokerFixture {
    // The second record is too large for the journal, so the segment has its only copy.
    write_records(cluster, set, [1, 600_000]).await;
    cluster.crash(101).await;
    cluster.crash(102).await;
    cluster.damage_log(101, "orders-0/00000000000000000000.log", 1_000).await;
    elect_damaged_replica(cluster).await
}

/// Starts broker 101, which is elected, and 103, which is not eligible. Broker 102 stays offline.
async fn elect_damaged_replica(cluster: &SimCluster) -> BrokerFixture {
    let broker = BrokerFixture::of(cluster, 101);
    wait_until_offline(cluster, 102).await;
    cluster.start(101).await;
    cluster.start(103).await;
    cluster.wait_until_ready(101).await;
    sleep_ms(3_000).await;
    assert!(problem(&broker).await.unwrap().contains("orders-0 waits for broker 102"));
    broker
}

async fn problem(broker: &BrokerFixture) -> Option<String> {
    broker.readiness().await.checks.into_iter().find(|check| check.name == "unsure").map(|check| check.detail)
}

async fn count_records(cluster: &SimCluster, in_sync: usize) -> usize {
    eventually("the replicas are in sync", async || {
        cluster.call(api::topic("orders")).await.partitions[0].isr.len() == in_sync
    })
    .await;
    sleep_ms(500).await;
    let path = "/api/v1/topics/orders/partitions/0/records?offset=earliest";
    let page: Value = BrokerFixture::of(cluster, 101).get(path).await.json().unwrap();
    page["records"].as_array().unwrap_or_else(|| panic!("{page}")).len()
}

#[test]
fn the_longer_log_leads_even_after_a_second_crash() {
    scenario(async |cluster| {
        let broker = lose_newest_record(cluster, &[]).await;
        cluster.crash(101).await;
        cluster.start(101).await;
        sleep_ms(5_000).await;
        assert!(problem(&broker).await.is_some());
        let watch = Stopwatch::start();
        cluster.start(102).await;
        assert_eq!(count_records(cluster, 3).await, 2);
        watch.assert_ms(0..=3_000);

        // A clean shutdown proves that the log is complete.
        sleep_ms(2_000).await;
        cluster.stop(103).await;
        cluster.stop(102).await;
        cluster.stop(101).await;
        cluster.start(101).await;
        sleep_ms(5_000).await;
        assert_eq!((problem(&broker).await, count_records(cluster, 1).await), (None, 2));
    });
}

#[test]
fn the_wait_for_a_lost_broker_is_bounded() {
    scenario(async |cluster| {
        lose_newest_record(cluster, &["unsure.replica.wait.ms=8000"]).await;
        let watch = Stopwatch::start();
        assert_eq!(count_records(cluster, 2).await, 1);
        watch.assert_ms(4_000..=8_000);
    });
}

#[test]
fn the_wait_does_not_end_while_the_other_broker_is_only_cut_off() {
    scenario(async |cluster| {
        let broker = lose_newest_record(cluster, &["unsure.replica.wait.ms=8000"]).await;
        cluster.impair(102, GrayFailure::SeparatedFrom(101), 20_000).await;
        cluster.start(102).await;
        sleep_ms(15_000).await;
        assert_ne!(problem(&broker).await.or(problem(&BrokerFixture::of(cluster, 102)).await), None);
        sleep_ms(40_000).await;
        assert_eq!(count_records(cluster, 3).await, 2);
    });
}

#[test]
fn the_wait_does_not_end_while_no_controller_can_register_the_other_broker() {
    scenario(async |cluster| {
        lose_newest_record(cluster, &["unsure.replica.wait.ms=10000"]).await;
        cluster.isolate(1).await;
        cluster.start(102).await;
        sleep_ms(15_000).await;
        cluster.heal().await;
        assert_eq!(count_records(cluster, 3).await, 2);
    });
}

#[test]
fn an_operator_can_end_the_wait() {
    scenario(async |cluster| {
        let broker = lose_newest_record(cluster, &[]).await;
        let configs = [("unsure.replica.wait.ms".to_owned(), Some("0".to_owned()))].into();
        cluster.call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await;
        sleep_ms(2_000).await;
        assert_eq!((problem(&broker).await, count_records(cluster, 2).await), (None, 1));
    });
}

#[test]
fn records_that_vanish_without_a_trace_in_a_power_failure_are_kept() {
    scenario(async |cluster| {
        write_records(cluster, &[], [1, 1]).await;
        cluster.cut_power(101).await;
        cluster.cut_power(102).await;
        cluster.erase_records(101, "orders-0").await;
        cluster.erase_records(101, "journal").await;
        elect_damaged_replica(cluster).await;
        cluster.start(102).await;
        assert_eq!(count_records(cluster, 3).await, 2);
    });
}

#[test]
fn records_that_vanish_while_the_machine_keeps_running_are_kept() {
    scenario(async |cluster| {
        write_records(cluster, &[], [1, 1]).await;
        cluster.crash(101).await;
        cluster.crash(102).await;
        cluster.erase_records(101, "orders-0").await;
        cluster.erase_records(101, "journal").await;
        elect_damaged_replica(cluster).await;
        cluster.start(102).await;
        assert_eq!(count_records(cluster, 3).await, 2);
    });
}

#[test]
fn a_last_member_that_cannot_open_its_log_hands_over_to_an_eligible_replica() {
    scenario(async |cluster| {
        write_records(cluster, &[], [1, 1]).await;
        cluster.stop(101).await;
        cluster.stop(102).await;
        let directory = cluster.data_dir(102).join("orders-0");
        std::fs::remove_dir_all(&directory).unwrap();
        std::fs::write(&directory, "not a directory").unwrap();
        cluster.start(102).await;
        eventually("the last member leads", async || {
            cluster.call(api::topic("orders")).await.partitions[0].leader == Some(BrokerId(102))
        })
        .await;
        cluster.start(101).await;
        cluster.start(103).await;
        assert_eq!(count_records(cluster, 2).await, 2);
    });
}

#[test]
fn a_replica_on_a_full_disk_is_compared() {
    scenario(async |cluster| {
        lose_newest_record(cluster, &["unsure.replica.wait.ms=10000"]).await;
        cluster.fill_disk(102, 15_000).await;
        cluster.start(102).await;
        assert_eq!(count_records(cluster, 3).await, 2);
    });
}
