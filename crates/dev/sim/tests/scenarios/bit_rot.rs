//! Several faults in the older files of one replica. Scrubs are disabled, so reads must find them.

use common::BrokerId;
use http_api::elections::ElectLeadersRequest;
use kafka_wire::{
    ErrorCode,
    messages::{
        DeleteRecordsRequest,
        delete_records::{DeleteRecordsPartition, DeleteRecordsTopic},
    },
};
use metadata_client::api;
use sim::{SimCluster, eventually, scenario, sleep_ms};

use crate::{
    support::{
        kafka::{Client, batch, fetch_partition, fetch_request, produce_batch, record_values},
        metadata::create_topic,
    },
    waiting_records::configure,
};

const FIRST_SEGMENT: &str = "orders-0/00000000000000000000.log";

const RECORDS: i64 = 50;

/// Writes batches of two records, whose values are their offsets. Each segment has ten batches.
/// Returns the size of a batch.
async fn write_records(cluster: &SimCluster) -> usize {
    cluster
        .start_brokers(
            &[101, 102, 103],
            &["log.scrub.io.max.bytes.per.second=0", "log.retention.check.interval.ms=100"],
        )
        .await;
    create_topic(cluster, "orders", 1, &[101, 102, 103]).await;
    let batch_at = |offset: i64| batch(&[&format!("{offset:02}"), &format!("{:02}", offset + 1)]);
    let batch_bytes = batch_at(0).len();
    configure(cluster, "orders", ("segment.bytes", &(10 * batch_bytes).to_string())).await;
    configure(cluster, "orders", ("retention.ms", "-1")).await;
    let mut client = Client::at(&cluster.kafka_address(101)).await;
    for offset in (0..RECORDS).step_by(2) {
        assert_eq!(produce_batch(&mut client, batch_at(offset)).await.error_code, ErrorCode::NONE);
    }
    batch_bytes
}

async fn trim(cluster: &SimCluster, offset: i64) {
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
    let topics = vec![DeleteRecordsTopic { name: "orders".into(), partitions }];
    let mut client = Client::at(&cluster.kafka_address(101)).await;
    let response = client.call(2, &DeleteRecordsRequest { topics, timeout_ms: 5_000 }).await;
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE);
}

/// Makes broker 101 the leader, and reads all records from `start` on from it.
async fn read_from_damaged_replica(cluster: &SimCluster, start: i64) {
    let partition = async || cluster.call(api::topic("orders")).await.partitions.remove(0);
    eventually("all replicas are in sync", async || partition().await.isr.len() == 3).await;
    cluster.call(api::elect_leaders(&ElectLeadersRequest::default())).await;
    assert_eq!(partition().await.leader, Some(BrokerId(101)));
    let mut client = Client::at(&cluster.kafka_address(101)).await;
    let mut next = start;
    eventually("all records are read", async || {
        let data = fetch_partition(&mut client, &fetch_request(0, next, 100)).await;
        let values = if data.error_code.is_none() { record_values(&data) } else { Vec::new() };
        for offset in values.iter().map(|value| value.parse::<i64>().unwrap()).filter(|it| *it >= start) {
            assert_eq!(offset, next);
            next += 1;
        }
        next == RECORDS
    })
    .await;
    eventually("the offsets before the start are deleted", async || {
        let data = fetch_partition(&mut client, &fetch_request(0, start - 1, 100)).await;
        data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE
    })
    .await;
}

#[test]
fn several_damaged_batches_of_one_segment_are_repaired() {
    scenario(async |cluster| {
        let batch_bytes = write_records(cluster).await;
        cluster.stop(101).await;
        for index in [1, 2, 3, 5, 8] {
            cluster.damage_log(101, FIRST_SEGMENT, (index + 1) * batch_bytes - 2).await;
        }
        cluster.start(101).await;
        read_from_damaged_replica(cluster, 0).await;
    });
}

#[test]
fn a_damaged_batch_is_repaired_although_its_index_is_damaged() {
    scenario(async |cluster| {
        let batch_bytes = write_records(cluster).await;
        cluster.stop(101).await;
        cluster.damage_log(101, FIRST_SEGMENT, 2 * batch_bytes - 2).await;
        cluster.damage_log(101, "orders-0/00000000000000000000.frames", 35).await;
        cluster.start(101).await;
        read_from_damaged_replica(cluster, 0).await;
    });
}

/// Deletes the checkpoint and the first segment of broker 101, whose log starts at `start`.
async fn lose_start_of_log(cluster: &SimCluster, start: i64, returns_as_leader: bool) {
    trim(cluster, start).await;
    let stopped: &[u16] = if returns_as_leader { &[103, 102, 101] } else { &[101] };
    // The replicas delete their obsolete segments.
    sleep_ms(2_000).await;
    for broker in stopped {
        cluster.stop(*broker).await;
    }
    cluster.delete_log_file(101, "orders-0/checkpoint").await;
    if start < 20 {
        cluster.delete_log_file(101, FIRST_SEGMENT).await;
    }
    for broker in stopped.iter().rev() {
        cluster.start(*broker).await;
        cluster.wait_until_ready(*broker).await;
    }
    read_from_damaged_replica(cluster, start).await;
}

#[test]
fn a_leader_that_has_lost_the_start_of_its_log_fetches_it() {
    scenario(async |cluster| {
        write_records(cluster).await;
        lose_start_of_log(cluster, 0, true).await;
    });
}

#[test]
fn a_leader_fetches_only_the_part_of_a_lost_segment_that_was_not_deleted() {
    scenario(async |cluster| {
        write_records(cluster).await;
        lose_start_of_log(cluster, 7, true).await;
    });
}

#[test]
fn a_follower_fetches_only_the_part_of_a_lost_segment_that_was_not_deleted() {
    scenario(async |cluster| {
        write_records(cluster).await;
        lose_start_of_log(cluster, 7, false).await;
    });
}

#[test]
fn a_leader_without_a_checkpoint_learns_that_its_first_segment_was_deleted() {
    scenario(async |cluster| {
        write_records(cluster).await;
        lose_start_of_log(cluster, 25, true).await;
    });
}

#[test]
fn a_compacted_leader_that_cannot_be_rebuilt_learns_its_start() {
    scenario(async |cluster| {
        write_records(cluster).await;
        configure(cluster, "orders", ("min.compaction.lag.ms", &i64::MAX.to_string())).await;
        configure(cluster, "orders", ("cleanup.policy", "compact,delete")).await;
        configure(cluster, "orders", ("min.insync.replicas", "3")).await;
        lose_start_of_log(cluster, 25, true).await;
    });
}
