//! A broker whose files were altered is elected, because all other brokers are down.

use std::path::Path;

use common::BrokerId;
use metadata_client::api;
use serde_json::{Value, json};
use sim::{BrokerFiles, SimCluster, eventually, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    metadata::{create_topic, reassign, set_topic_config, wait_until_offline},
};

async fn start(cluster: &SimCluster) -> BrokerFixture {
    cluster.start_brokers(&[101, 102, 103], &["log.cleaner.backoff.ms=500"]).await;
    create_topic(cluster, "users", 1, &[101, 102, 103]).await;
    BrokerFixture::of(cluster, 101)
}

async fn write(broker: &BrokerFixture, keys: &[&str], value: Option<&str>) {
    for key in keys {
        let records = json!({"records": [{"key": key, "value": value}]});
        let written: Value = broker.post("/api/v1/topics/users/records", &records).await.json().unwrap();
        assert!(written[0]["offset"].is_i64(), "{written}");
    }
}

/// Returns each record as `offset:key`, except for those that only cause compactions.
async fn read(broker: &BrokerFixture) -> Vec<String> {
    let mut page = Value::Null;
    eventually("the partition is readable", async || {
        page = broker.get("/api/v1/topics/users/partitions/0/records?offset=earliest").await.json().unwrap();
        page["records"].is_array()
    })
    .await;
    let records = page["records"].as_array().unwrap().iter().filter(|record| record["key"] != "filler");
    records.map(|record| format!("{}:{}", record["offset"], record["key"].as_str().unwrap())).collect()
}

async fn crash_followers(cluster: &SimCluster) {
    cluster.crash(102).await;
    cluster.crash(103).await;
    wait_until_offline(cluster, 102).await;
    wait_until_offline(cluster, 103).await;
}

/// Starts broker 101 with these files before the others, and reads its replica once it is in sync.
async fn restart_and_read(broker: &BrokerFixture, files: BrokerFiles) -> Vec<String> {
    let cluster = &broker.cluster;
    cluster.replace_files(101, files).await;
    cluster.start(101).await;
    sleep_ms(2_000).await;
    cluster.start(102).await;
    cluster.start(103).await;
    reassign(cluster, "users", &[101, 102, 103]).await;
    eventually("broker 101 leads", async || {
        cluster.call(api::elect_leaders(&Default::default())).await;
        cluster.call(api::topic("users")).await.partitions[0].leader == Some(BrokerId(101))
    })
    .await;
    write(broker, &["filler"], Some("x")).await;
    read(broker).await
}

#[test]
fn a_snapshot_of_a_running_broker_loses_no_records() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, &["ann"], Some("x")).await;
        let snapshot = cluster.copy_files(101).await;
        write(&broker, &["bob"], Some("x")).await;
        crash_followers(cluster).await;
        cluster.crash(101).await;
        assert_eq!(restart_and_read(&broker, snapshot).await, ["0:ann", "1:bob"]);
    });
}

#[test]
fn three_flipped_bits_move_no_record() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, &["ann", "bob"], Some("x")).await;
        crash_followers(cluster).await;
        cluster.stop(101).await;
        let mut files = cluster.copy_files(101).await;
        let segment = Path::new("users-0/00000000000000000000.log");
        let second_batch = files[segment].bytes.len() / 2;
        files.get_mut(segment).unwrap().bytes[second_batch + 7] ^= 64;
        for path in [segment.with_extension("frames"), segment.with_file_name("checkpoint")] {
            files.get_mut(&path).unwrap().bytes[20] ^= 1;
        }
        assert_eq!(restart_and_read(&broker, files).await, ["0:ann", "1:bob"]);
    });
}

#[test]
fn a_copy_in_two_passes_revives_no_key() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        for (name, value) in
            [("segment.ms", "100"), ("delete.retention.ms", "500"), ("min.cleanable.dirty.ratio", "0")]
        {
            set_topic_config(cluster, "users", name, value).await;
        }
        for key in ["ann", "bob", "eve", "joe"] {
            write(&broker, &[key], Some("x")).await;
            sleep_ms(200).await;
        }
        let mut files = cluster.copy_files(101).await;
        write(&broker, &["bob", "eve"], None).await;
        set_topic_config(cluster, "users", "cleanup.policy", "compact").await;
        eventually("the tombstones are removed", async || {
            write(&broker, &["filler"], Some("x")).await;
            sleep_ms(200).await;
            read(&broker).await.len() == 2
        })
        .await;
        crash_followers(cluster).await;
        cluster.stop(101).await;
        files.extend(cluster.copy_files(101).await);
        assert_eq!(restart_and_read(&broker, files).await, ["0:ann", "3:joe"]);
    });
}

/// Appends a record that only the leader has, and stops that broker.
async fn write_uncommitted_and_stop(cluster: &SimCluster, leader: u16, key: &str) {
    let records = json!({"acks": "leader", "records": [{"key": key, "value": "x"}]});
    let broker = BrokerFixture::of(cluster, leader);
    let written: Value = broker.post("/api/v1/topics/users/records", &records).await.json().unwrap();
    assert_eq!(written[0]["offset"], 1, "{written}");
    cluster.stop(leader).await;
}

/// Leaves all brokers stopped. Broker 102 is eligible, and lacks the uncommitted record of 101.
async fn leave_uncommitted_record(cluster: &SimCluster) -> BrokerFixture {
    let broker = start(cluster).await;
    write(&broker, &["ann"], Some("x")).await;
    cluster.stop(103).await;
    cluster.stop(102).await;
    write_uncommitted_and_stop(cluster, 101, "bob").await;
    broker
}

#[test]
fn bit_rot_in_an_uncommitted_record_does_not_block_the_followers() {
    scenario(async |cluster| {
        let broker = leave_uncommitted_record(cluster).await;
        let mut files = cluster.copy_files(101).await;
        let segment = files.get_mut(Path::new("users-0/00000000000000000000.log")).unwrap();
        *segment.bytes.last_mut().unwrap() ^= 1;
        assert_eq!(restart_and_read(&broker, files).await, ["0:ann"]);
    });
}

#[test]
fn a_restored_record_of_a_later_epoch_replaces_no_committed_one() {
    scenario(async |cluster| {
        let broker = leave_uncommitted_record(cluster).await;
        cluster.start(102).await;
        cluster.wait_until_ready(102).await;
        write_uncommitted_and_stop(cluster, 102, "eve").await;
        let mut earlier = cluster.copy_files(102).await;
        cluster.start(101).await;
        cluster.wait_until_ready(101).await;
        let high_watermarks = Path::new("high-watermarks");
        let before_commit = cluster.copy_files(101).await.remove(high_watermarks).unwrap();
        cluster.start(102).await;
        eventually("the record of 101 is committed", async || read(&broker).await == ["0:ann", "1:bob"])
            .await;
        cluster.crash(101).await;
        cluster.crash(102).await;

        let is_restored =
            |path: &Path| ["users-0", "journal", "high-watermarks"].iter().any(|it| path.starts_with(it));
        let mut files = cluster.copy_files(102).await;
        files.retain(|path, _| !is_restored(path));
        earlier.retain(|path, _| is_restored(path));
        files.extend(earlier);
        cluster.replace_files(102, files).await;
        // The crash can always precede the next write of this file.
        let mut intact = cluster.copy_files(101).await;
        intact.insert(high_watermarks.to_owned(), before_commit);
        assert_eq!(restart_and_read(&broker, intact).await, ["0:ann", "1:bob"]);
    });
}

#[test]
fn the_log_of_an_earlier_topic_with_the_same_name_is_copied_again() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, &["old", "old"], Some("x")).await;
        cluster.stop(101).await;
        let mut earlier = cluster.copy_files(101).await;
        earlier.retain(|path, _| path.starts_with("users-0") && !path.ends_with("partition.metadata"));
        cluster.start(101).await;
        cluster.wait_until_ready(101).await;
        cluster.call(api::delete_topic("users")).await;
        create_topic(cluster, "users", 1, &[101, 102, 103]).await;
        write(&broker, &["ann", "bob"], Some("x")).await;
        crash_followers(cluster).await;
        cluster.stop(101).await;
        let mut files = cluster.copy_files(101).await;
        files.extend(earlier);
        assert_eq!(restart_and_read(&broker, files).await, ["0:ann", "1:bob"]);
    });
}

#[test]
fn a_restored_topic_needs_no_comparison() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        write(&broker, &["ann"], Some("x")).await;
        let id = cluster.call(api::topic("users")).await.topic_id;
        cluster.call(api::delete_topic("users")).await;
        cluster.call(api::restore_topic(id, &Default::default())).await;
        assert_eq!(read(&broker).await, ["0:ann"]);
        cluster.stop(103).await;
        cluster.stop(101).await;
        assert_eq!(read(&BrokerFixture::of(cluster, 102)).await, ["0:ann"]);
    });
}
