//! A leader that neither the controllers nor its followers contact may have been replaced. It
//! rejects requests of clients until the controller confirms its metadata.

use std::ops::RangeInclusive;

use common::BrokerId;
use kafka_wire::{
    ErrorCode,
    messages::{
        FetchRequest, ListOffsetsRequest, MetadataRequest, OffsetForLeaderEpochRequest, ProduceRequest,
        list_offsets::{ListOffsetsPartition, ListOffsetsTopic},
        metadata::MetadataRequestTopic,
        offset_for_leader_epoch::{OffsetForLeaderPartition, OffsetForLeaderTopic},
    },
};
use metadata_client::api;
use sim::{SimCluster, Stopwatch, eventually, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    kafka::{Client, batch, fetch_partition, fetch_request, produce_batch, produce_request, record_values},
    metadata::create_topic,
};

const NOT_LEADER: ErrorCode = ErrorCode::NOT_LEADER_OR_FOLLOWER;

/// A leader stops serving 3 s after it sent its last heartbeat, which it does every 500 ms.
const SUSPENDED_AFTER_MS: RangeInclusive<u64> = 2_500..=3_200;

/// The last fetch of a follower can end 500 ms after its network has failed. Requests that are
/// already waiting fail within a second after the session timeout.
const SUSPENDED_BY_FOLLOWER_AFTER_MS: RangeInclusive<u64> = 2_500..=4_000;

/// Starts broker 101 as leader of `orders`, and broker 102 as its follower.
async fn start_leader(cluster: &SimCluster) -> BrokerFixture {
    let broker = BrokerFixture::start(cluster, &[]).await;
    cluster.start_brokers(&[102], &[]).await;
    create_topic(cluster, "orders", 1, &[101, 102]).await;
    eventually("the broker leads the partition", async || {
        list_offsets(&mut Client::new(&broker).await).await == ErrorCode::NONE
    })
    .await;
    // This record gets committed, because the follower fetches it.
    assert_eq!(
        produce_batch(&mut Client::new(&broker).await, batch(&["kept"])).await.error_code,
        ErrorCode::NONE
    );
    broker
}

async fn list_offsets(client: &mut Client) -> ErrorCode {
    let partitions = vec![ListOffsetsPartition { timestamp: -1, ..ListOffsetsPartition::default() }];
    let topics = vec![ListOffsetsTopic { name: "orders".into(), partitions }];
    let request = ListOffsetsRequest { topics, ..ListOffsetsRequest::default() };
    client.call(6, &request).await.topics[0].partitions[0].error_code
}

async fn offset_for_leader_epoch(client: &mut Client) -> ErrorCode {
    let partition = OffsetForLeaderPartition { current_leader_epoch: -1, ..Default::default() };
    let topics = vec![OffsetForLeaderTopic { topic: "orders".into(), partitions: vec![partition] }];
    let request = OffsetForLeaderEpochRequest { topics, ..Default::default() };
    client.call(3, &request).await.topics[0].partitions[0].error_code
}

/// The leader of `orders` in the metadata response, and the error code of the partition.
async fn metadata_leader(client: &mut Client) -> (i32, ErrorCode) {
    let topics = Some(vec![MetadataRequestTopic { name: Some("orders".into()), ..Default::default() }]);
    let response = client.call(12, &MetadataRequest { topics, ..MetadataRequest::default() }).await;
    let partition = &response.topics[0].partitions[0];
    (partition.leader_id, partition.error_code)
}

#[test]
fn an_isolated_leader_rejects_requests_of_clients() {
    scenario(async |cluster| {
        let broker = start_leader(cluster).await;
        let mut producer = Client::new(&broker).await;
        let mut consumer = Client::new(&broker).await;
        let mut other = Client::new(&broker).await;
        // Without a controller, no other leader is elected.
        cluster.crash(1).await;
        cluster.partition(101, 102).await;
        let isolated = Stopwatch::start();
        // Two requests wait: one for the follower, the other for records.
        producer.send(2, 9, &produce_request(-1, 0, batch(&["uncommitted"]))).await;
        consumer.send(2, 12, &fetch_request(0, 1, 600_000)).await;
        let (_, response) = producer.receive::<ProduceRequest>(9).await;
        isolated.assert_ms(SUSPENDED_BY_FOLLOWER_AFTER_MS);
        assert_eq!(response.responses[0].partition_responses[0].error_code, NOT_LEADER);
        let (_, response) = consumer.receive::<FetchRequest>(12).await;
        isolated.assert_ms(SUSPENDED_BY_FOLLOWER_AFTER_MS);
        assert_eq!(response.responses[0].partitions[0].error_code, NOT_LEADER);
        // New requests are rejected, too. The metadata names no leader, so that clients do not
        // return to this broker.
        assert_eq!(fetch_partition(&mut consumer, &fetch_request(0, 0, 0)).await.error_code, NOT_LEADER);
        assert_eq!(produce_batch(&mut other, batch(&["more"])).await.error_code, NOT_LEADER);
        assert_eq!(
            (list_offsets(&mut other).await, offset_for_leader_epoch(&mut other).await),
            (NOT_LEADER, NOT_LEADER)
        );
        assert_eq!(metadata_leader(&mut other).await, (-1, ErrorCode::LEADER_NOT_AVAILABLE));
        assert!(other.is_closed().await);
        // The broker leads again and has kept both records.
        let mut other = Client::new(&broker).await;
        cluster.start(1).await;
        eventually("the broker leads again", async || list_offsets(&mut other).await == ErrorCode::NONE)
            .await;
        assert_eq!(metadata_leader(&mut other).await, (101, ErrorCode::NONE));
        cluster.heal().await;
        assert_eq!(
            record_values(&fetch_partition(&mut consumer, &fetch_request(0, 1, 10_000)).await),
            ["uncommitted"]
        );
        assert_eq!(
            record_values(&fetch_partition(&mut consumer, &fetch_request(0, 0, 0)).await),
            ["kept", "uncommitted"]
        );
    });
}

#[test]
fn without_a_controller_a_leader_continues_while_the_whole_isr_follows_it() {
    scenario(async |cluster| {
        let broker = start_leader(cluster).await;
        let mut client = Client::new(&broker).await;
        cluster.crash(1).await;
        for _ in 0..100 {
            assert_eq!(produce_batch(&mut client, batch(&["more"])).await.error_code, ErrorCode::NONE);
            sleep_ms(100).await;
        }
        cluster.partition(101, 102).await;
        let isolated = Stopwatch::start();
        eventually("the leader is isolated", async || list_offsets(&mut client).await == NOT_LEADER).await;
        isolated.assert_ms(SUSPENDED_BY_FOLLOWER_AFTER_MS);
        // No other broker can have been elected.
        cluster.heal().await;
        let healed = Stopwatch::start();
        eventually("the leader continues", async || list_offsets(&mut client).await == ErrorCode::NONE).await;
        // The next fetch of the follower is enough.
        healed.assert_ms(0..=600);
    });
}

#[test]
fn a_replaced_leader_becomes_a_follower_before_it_accepts_requests() {
    scenario(async |cluster| {
        let broker = start_leader(cluster).await;
        let mut client = Client::new(&broker).await;
        let partition = async || cluster.call(api::topic("orders")).await.partitions.remove(0);
        let mut old_request = fetch_request(0, 0, 0);
        old_request.topics[0].partitions[0].current_leader_epoch = partition().await.leader_epoch.0;
        cluster.isolate(101).await;
        let isolated = Stopwatch::start();
        eventually("the leader is isolated", async || list_offsets(&mut client).await == NOT_LEADER).await;
        isolated.assert_ms(SUSPENDED_AFTER_MS);
        eventually("broker 102 is elected", async || partition().await.leader == Some(BrokerId(102))).await;
        cluster.heal().await;
        eventually("the broker knows the new leader", async || {
            let code = fetch_partition(&mut client, &old_request).await.error_code;
            assert_ne!(code, ErrorCode::NONE, "the broker accepted a request in its old role");
            code == ErrorCode::FENCED_LEADER_EPOCH
        })
        .await;
        assert_eq!(list_offsets(&mut client).await, NOT_LEADER);
    });
}
