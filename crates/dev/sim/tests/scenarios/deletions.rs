//! Deletions of topics and records while a broker or a client has outdated metadata.

use common::{BrokerId, BrokerStatus, Offset, PartitionId, TopicId, TopicName};
use http_api::{
    AlterTopicRequest,
    backups::ImportQuery,
    reassignments::{ReassignRequest, ReassignmentRequest},
};
use kafka_wire::{
    ErrorCode,
    messages::{
        DeleteRecordsRequest, DeleteTopicsRequest,
        delete_records::{DeleteRecordsPartition, DeleteRecordsTopic},
        delete_topics::DeleteTopicState,
    },
};
use metadata_client::{HttpClient, api};
use sim::{SimCluster, Stopwatch, scenario, scenario_with_nodes, sleep_ms};

use crate::support::{
    kafka::{Client, batch, fetch_partition, fetch_request, produce_batch, record_values},
    metadata::{PUSH_MS, create_topic, delete_topic, id_of_topic, set_topic_config},
};

/// Starts two brokers, and writes a record to `orders`. Returns a client of its only replica, 101.
async fn start(cluster: &SimCluster) -> (Client, TopicId) {
    cluster.start_brokers(&[101, 102], &[]).await;
    let id = create_topic(cluster, "orders", 1, &[101]).await;
    sleep_ms(PUSH_MS).await;
    let mut client = Client::at(&cluster.kafka_address(101)).await;
    assert_eq!(produce(&mut client).await, (ErrorCode::NONE, 0));
    (client, id)
}

async fn produce(client: &mut Client) -> (ErrorCode, i64) {
    let response = produce_batch(client, batch(&["a"])).await;
    (response.error_code, response.base_offset)
}

/// Deletes topics through broker 102.
async fn delete_by_ids(cluster: &SimCluster, ids: &[TopicId], timeout_ms: i32) -> Vec<ErrorCode> {
    let topics = ids.iter().map(|id| DeleteTopicState { name: None, topic_id: id.0 }).collect();
    let request = DeleteTopicsRequest { topics, timeout_ms, ..Default::default() };
    let response = Client::at(&cluster.kafka_address(102)).await.call(6, &request).await;
    response.responses.iter().map(|it| it.error_code).collect()
}

async fn trim(client: &mut Client) -> ErrorCode {
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: -1 }];
    let topics = vec![DeleteRecordsTopic { name: "orders".into(), partitions }];
    let response = client.call(2, &DeleteRecordsRequest { topics, timeout_ms: 5_000 }).await;
    response.topics[0].partitions[0].error_code
}

#[test]
fn requests_with_an_id_do_not_affect_a_later_topic_with_the_same_name() {
    scenario(async |cluster| {
        let (_, old) = start(cluster).await;
        cluster.isolate(102).await;
        delete_topic(cluster, "orders").await;
        let new = create_topic(cluster, "orders", 1, &[101]).await;
        // The broker gives up catching up after 3 s, and resolves the id in its old metadata.
        let heal = async {
            sleep_ms(3_500).await;
            cluster.heal().await;
        };
        let ids = [old];
        let (codes, ()) = tokio::join!(delete_by_ids(cluster, &ids, 10_000), heal);
        assert_eq!(codes, [ErrorCode::UNKNOWN_TOPIC_ID]);
        assert_eq!(id_of_topic(cluster, "orders").await, new.0);

        set_topic_config(cluster, "orders", "read.only", "true").await;
        let http = HttpClient::default();
        for id in [old, new] {
            let topic_id = Some(id);
            let request = AlterTopicRequest { topic_id, num_partitions: Some(2), ..Default::default() };
            let altered = api::alter_topic("orders", &request).send(&http, &cluster.url(1)).await;
            assert_eq!(altered.is_ok(), id == new);
            let reassignments = vec![ReassignmentRequest {
                topic_name: TopicName::new("orders").unwrap(),
                topic_id,
                partition: PartitionId(0),
                replicas: Some(vec![BrokerId(101)]),
            }];
            let moved = cluster
                .call(api::reassign_partitions(&ReassignRequest { reassignments, dry_run: false }))
                .await;
            assert_eq!(moved.results[0].problem.is_none(), id == new);
            let query = ImportQuery { topic_id, ..Default::default() };
            let import = api::import_records("orders", PartitionId(0), &query, bytes::Bytes::new());
            assert_eq!(import.send(&http, &cluster.url(101)).await.is_ok(), id == new);
        }
    });
}

#[test]
fn a_deleted_topic_acknowledges_nothing_after_a_pause_of_its_leader() {
    scenario(async |cluster| {
        let (mut client, mut id) = start(cluster).await;
        // The longer pauses outlast the session.
        for pause_ms in [1_000, 2_000, 4_000, 8_000] {
            cluster.pause(101, pause_ms).await;
            assert_eq!(delete_by_ids(cluster, &[id], 10_000).await, [ErrorCode::NONE]);
            assert_eq!(produce(&mut client).await.0, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "{pause_ms}");
            sleep_ms(1_000).await;
            id = create_topic(cluster, "orders", 1, &[101]).await;
            sleep_ms(PUSH_MS).await;
            assert_eq!(produce(&mut client).await, (ErrorCode::NONE, 0));
        }
    });
}

#[test]
fn produce_continues_without_a_controller_even_after_a_pause() {
    scenario(async |cluster| {
        let (mut client, _) = start(cluster).await;
        cluster.crash(1).await;
        for round in 0..100 {
            let mut limit_ms = 100;
            if round == 70 {
                cluster.pause(101, 4_000).await;
                limit_ms += 7_000;
            }
            let watch = Stopwatch::start();
            assert_eq!(produce(&mut client).await.0, ErrorCode::NONE);
            assert!(watch.elapsed_ms() < limit_ms, "round {round}");
            sleep_ms(100).await;
        }
    });
}

#[test]
fn the_next_controller_continues_the_wait_for_a_broker() {
    scenario_with_nodes(3, async |cluster| {
        start(cluster).await;
        let controller = cluster.call(api::controller()).await.controller_id;
        cluster.isolate(101).await;
        let fail_over = async {
            sleep_ms(500).await;
            cluster.crash(u16::try_from(controller.0).unwrap()).await;
        };
        tokio::join!(delete_topic(cluster, "orders"), fail_over);
        let brokers = cluster.call(api::latest_cluster()).await.brokers;
        assert!(brokers.iter().any(|it| it.broker_id == BrokerId(101) && it.status == BrokerStatus::Offline));
    });
}

#[test]
fn deletions_share_their_confirmations_and_time_out_without_them() {
    scenario(async |cluster| {
        let (_, orders) = start(cluster).await;
        let mut ids = Vec::new();
        for number in 0..200 {
            ids.push(create_topic(cluster, &format!("t{number}"), 1, &[101]).await);
        }
        assert_eq!(delete_by_ids(cluster, &ids, 1_000).await, [ErrorCode::NONE; 200]);
        cluster.pause(101, 2_000).await;
        assert_eq!(delete_by_ids(cluster, &[orders], 1_000).await, [ErrorCode::REQUEST_TIMED_OUT]);
    });
}

#[test]
fn a_leader_that_has_missed_the_protection_deletes_no_records() {
    scenario(async |cluster| {
        let (mut client, _) = start(cluster).await;
        set_topic_config(cluster, "orders", "read.only", "true").await;
        cluster.isolate(101).await;
        set_topic_config(cluster, "orders", "deletion.protection", "true").await;
        assert_eq!(trim(&mut client).await, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        let query = ImportQuery { end: Offset(1), start: Some(Offset(1)), ..Default::default() };
        let import = api::import_records("orders", PartitionId(0), &query, bytes::Bytes::new());
        assert!(import.send(&HttpClient::default(), &cluster.url(101)).await.is_err());
        assert_eq!(record_values(&fetch_partition(&mut client, &fetch_request(0, 0, 0)).await), ["a"]);
        cluster.heal().await;
        assert_eq!(trim(&mut client).await, ErrorCode::TOPIC_DELETION_DISABLED);
    });
}
