//! Several faults in the older files of replicas. Scrubs are disabled, so reads must find them.

use common::{BrokerId, Offset};
use http_api::elections::ElectLeadersRequest;
use kafka_wire::{
    ErrorCode,
    messages::{
        DeleteRecordsRequest,
        delete_records::{DeleteRecordsPartition, DeleteRecordsTopic},
        fetch::PartitionData,
    },
};
use metadata_client::api;
use record_batch::{Batch, BatchBuilder};
use sim::{SimCluster, eventually, scenario, sleep_ms};

use crate::{
    support::{
        BrokerFixture,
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
fn a_compacted_leader_learns_its_start() {
    scenario(async |cluster| {
        write_records(cluster).await;
        configure(cluster, "orders", ("min.compaction.lag.ms", &i64::MAX.to_string())).await;
        configure(cluster, "orders", ("cleanup.policy", "compact,delete")).await;
        configure(cluster, "orders", ("min.insync.replicas", "3")).await;
        lose_start_of_log(cluster, 25, true).await;
    });
}

/// Damages one batch of a compacted topic on each of these brokers, and waits until they find it.
async fn damage_compacted(cluster: &SimCluster, batches: &[(u16, usize)]) {
    let batch_bytes = write_records(cluster).await;
    configure(cluster, "orders", ("min.compaction.lag.ms", &i64::MAX.to_string())).await;
    configure(cluster, "orders", ("cleanup.policy", "compact")).await;
    for broker in [103, 102, 101] {
        cluster.stop(broker).await;
    }
    for (broker, index) in batches {
        cluster.damage_log(*broker, FIRST_SEGMENT, (index + 1) * batch_bytes - 2).await;
    }
    for broker in [101, 102, 103] {
        cluster.start(broker).await;
        cluster.wait_until_ready(broker).await;
    }
    sleep_ms(5_000).await;
    for (broker, index) in batches {
        read_replica(cluster, *broker, 2 * i64::try_from(*index).unwrap()).await;
    }
    sleep_ms(10_000).await;
}

/// Reads from the replica of a broker, even if it is a follower.
async fn read_replica(cluster: &SimCluster, broker: u16, from: i64) -> PartitionData {
    let mut request = fetch_request(0, from, 0);
    request.rack_id = "any".into();
    fetch_partition(&mut Client::at(&cluster.kafka_address(broker)).await, &request).await
}

async fn assert_all_replicas_have_records(cluster: &SimCluster, from: i64) {
    let expected: Vec<_> = (from..RECORDS).map(|offset| format!("{offset:02}")).collect();
    for broker in [101, 102, 103] {
        assert_eq!(record_values(&read_replica(cluster, broker, from).await), expected, "broker {broker}");
    }
}

#[test]
fn compacted_replicas_with_damage_at_different_offsets_repair_each_other() {
    scenario(async |cluster| {
        damage_compacted(cluster, &[(101, 2), (102, 0), (103, 7)]).await;
        assert_all_replicas_have_records(cluster, 0).await;
    });
}

#[test]
fn a_compacted_leader_and_follower_are_repaired_from_the_third_replica() {
    scenario(async |cluster| {
        damage_compacted(cluster, &[(101, 2), (102, 2)]).await;
        assert_all_replicas_have_records(cluster, 0).await;
    });
}

#[test]
fn compacted_replicas_keep_their_other_records_if_none_has_the_damaged_ones() {
    scenario(async |cluster| {
        damage_compacted(cluster, &[(101, 0), (102, 0), (103, 0)]).await;
        assert_all_replicas_have_records(cluster, 2).await;
        for broker in [101, 102, 103] {
            let checks = BrokerFixture::of(cluster, broker).readiness().await.checks;
            let detail = &checks.iter().find(|check| check.name == "logs").unwrap().detail;
            assert!(detail.contains("offsets 0 to 1 are damaged"), "{detail}");
            assert!(detail.contains("cannot read them either"), "{detail}");
        }
    });
}

/// Broker 101 compacts its log, and the others do not. Its repair thus restores a deleted record.
#[test]
fn a_deleted_key_does_not_return_from_a_replica_that_is_not_compacted() {
    scenario(async |cluster| {
        cluster.start_brokers(&[101], &["log.cleaner.backoff.ms=500"]).await;
        cluster.start_brokers(&[102, 103], &["log.cleaner.backoff.ms=30000"]).await;
        create_topic(cluster, "orders", 1, &[101, 102, 103]).await;
        for setting in [
            ("cleanup.policy", "compact"),
            ("delete.retention.ms", "0"),
            ("min.cleanable.dirty.ratio", "0"),
            ("segment.bytes", "1000"),
        ] {
            configure(cluster, "orders", setting).await;
        }
        let mut client = Client::at(&cluster.kafka_address(101)).await;
        let mut write = async |key: &[u8], value: Option<&[u8]>| {
            let batch = BatchBuilder::default().record(1_000, Some(key), value).build(Offset(0)).unwrap();
            assert_eq!(produce_batch(&mut client, batch.into()).await.error_code, ErrorCode::NONE);
            sleep_ms(2_000).await;
        };
        let first_offsets = async |broker| -> Vec<i64> {
            let records = read_replica(cluster, broker, 0).await.records.bytes().cloned().unwrap_or_default();
            let headers = Batch::all(&records).map(|batch| *batch.unwrap().header());
            headers.filter(|it| it.record_count > 0).map(|it| it.base_offset.0).filter(|it| *it < 3).collect()
        };
        write(b"ann", Some(b"deleted")).await;
        write(b"bob", Some(b"remains")).await;
        write(b"ann", None).await;
        for _ in 0..3 {
            write(b"other", Some(&[0; 900])).await;
        }
        assert_eq!((first_offsets(101).await, first_offsets(102).await), (vec![1, 2], vec![0, 1, 2]));
        cluster.damage_log(101, FIRST_SEGMENT, 70).await;
        for _ in 0..45 {
            write(b"other", Some(&[0; 900])).await;
        }
        for broker in [101, 102, 103] {
            assert_eq!(first_offsets(broker).await, [1], "broker {broker}");
        }
    });
}
