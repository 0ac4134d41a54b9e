//! Tests against a mock broker that leads one partition and coordinates all transactions.

use std::{
    future::ready,
    sync::{Arc, Mutex},
    time::Duration,
};

use common::{BrokerId, Offset, PartitionId};
use kafka_wire::{
    ApiKey, ErrorCode,
    messages::{
        DescribeProducersResponse, DescribeTransactionsRequest, DescribeTransactionsResponse,
        FindCoordinatorResponse, ListTransactionsRequest, ListTransactionsResponse, WriteTxnMarkersRequest,
        WriteTxnMarkersResponse,
        describe_producers::{PartitionResponse, ProducerState, TopicResponse},
        describe_transactions::{TopicData, TransactionState as DescribedState},
        find_coordinator::Coordinator,
        list_transactions::TransactionState as ListedState,
        write_txn_markers::{
            WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
            WritableTxnMarkerTopic, WritableTxnMarkerTopicResult,
        },
    },
};
use uuid::Uuid;

use super::*;
use crate::{
    Cluster, ClusterOptions, TopicPartition,
    mock_broker::{MockBroker, MockResponse, ReceivedRequest, metadata},
};

const TOPIC: &str = "orders";

/// The markers that the broker has received.
type Markers = Arc<Mutex<Vec<WritableTxnMarker>>>;

async fn start(markers: &Markers) -> (MockBroker, Cluster) {
    let markers = markers.clone();
    let broker = MockBroker::start(move |request| ready(respond(&request, &markers))).await;
    let pause = Duration::from_millis(1);
    let options =
        ClusterOptions { retry_backoff: pause, retry_backoff_max: pause, ..ClusterOptions::default() };
    let cluster = Cluster::new([broker.address.clone()], options);
    (broker, cluster)
}

fn respond(request: &ReceivedRequest, markers: &Markers) -> MockResponse {
    match request.header.key {
        ApiKey::ApiVersions => request.respond_versions(&[
            (ApiKey::Metadata, 12),
            (ApiKey::FindCoordinator, 6),
            (ApiKey::DescribeProducers, 0),
            (ApiKey::ListTransactions, 2),
            (ApiKey::DescribeTransactions, 0),
            (ApiKey::WriteTxnMarkers, 2),
        ]),
        ApiKey::Metadata => {
            let topic = (TOPIC, Uuid::from_u128(1));
            request.respond(&metadata(std::slice::from_ref(&request.broker), topic, &[(1, 0)]))
        }
        ApiKey::FindCoordinator => {
            let host = request.broker.host.clone();
            let port = i32::from(request.broker.port);
            let found = Coordinator { node_id: 1, host, port, ..Coordinator::default() };
            request.respond(&FindCoordinatorResponse { coordinators: vec![found], ..Default::default() })
        }
        ApiKey::DescribeProducers => request.respond(&producers()),
        ApiKey::ListTransactions => request.respond(&list(&request.read())),
        ApiKey::DescribeTransactions => request.respond(&describe(&request.read())),
        ApiKey::WriteTxnMarkers => {
            let body: WriteTxnMarkersRequest = request.read();
            let mut markers = markers.lock().unwrap();
            markers.extend(body.markers);
            // The leader changes before the first request.
            let error_code =
                if markers.len() == 1 { ErrorCode::NOT_LEADER_OR_FOLLOWER } else { ErrorCode::NONE };
            let partition = WritableTxnMarkerPartitionResult { partition_index: 0, error_code };
            let topic = WritableTxnMarkerTopicResult { name: TOPIC.into(), partitions: vec![partition] };
            let marker = WritableTxnMarkerResult { producer_id: 8, topics: vec![topic] };
            request.respond(&WriteTxnMarkersResponse { markers: vec![marker] })
        }
        key => panic!("unexpected request {key:?}"),
    }
}

/// Producer 7 has a transactional id, 8 has none, 9 was active recently, and 10 has no transaction.
fn producers() -> DescribeProducersResponse {
    let states = [(7, 10, 1_000), (8, 20, 1_000), (9, 30, 5_000), (10, -1, 1_000)];
    let active = states.map(|(producer_id, current_txn_start_offset, last_timestamp)| ProducerState {
        producer_id,
        producer_epoch: 3,
        last_timestamp,
        coordinator_epoch: -1,
        current_txn_start_offset,
        ..ProducerState::default()
    });
    let partition = PartitionResponse { active_producers: active.to_vec(), ..PartitionResponse::default() };
    let topic = TopicResponse { name: TOPIC.into(), partitions: vec![partition] };
    DescribeProducersResponse { topics: vec![topic], ..DescribeProducersResponse::default() }
}

fn list(request: &ListTransactionsRequest) -> ListTransactionsResponse {
    let ids = &request.producer_id_filters;
    let is_listed = ids.is_empty() || ids.contains(&7);
    let known =
        ListedState { transactional_id: "known".into(), producer_id: 7, transaction_state: "Ongoing".into() };
    let transaction_states = if is_listed { vec![known] } else { Vec::new() };
    ListTransactionsResponse { transaction_states, ..ListTransactionsResponse::default() }
}

fn describe(request: &DescribeTransactionsRequest) -> DescribeTransactionsResponse {
    let transactional_id = request.transactional_ids[0].clone();
    let is_known = transactional_id == "known";
    let topic = TopicData { topic: TOPIC.into(), partitions: vec![0] };
    let state = DescribedState {
        error_code: if is_known { ErrorCode::NONE } else { ErrorCode::TRANSACTIONAL_ID_NOT_FOUND },
        transactional_id,
        transaction_state: "Ongoing".into(),
        transaction_timeout_ms: 60_000,
        transaction_start_time_ms: 500,
        producer_id: 7,
        producer_epoch: 3,
        topics: vec![topic],
    };
    DescribeTransactionsResponse {
        transaction_states: vec![state],
        ..DescribeTransactionsResponse::default()
    }
}

fn partition() -> TopicPartition {
    TopicPartition::new(TOPIC, PartitionId(0))
}

/// The transaction of producer 8.
fn hanging() -> OpenTransaction {
    OpenTransaction {
        partition: partition(),
        producer_id: 8,
        producer_epoch: 3,
        coordinator_epoch: -1,
        start: Offset(20),
        last_timestamp_ms: 1_000,
    }
}

#[tokio::test]
async fn transactions_without_a_coordinator_are_hanging() {
    let (_broker, cluster) = start(&Markers::default()).await;
    let open = cluster.open_transactions([partition()]).await.unwrap();
    assert_eq!(open.iter().map(|open| open.producer_id).collect::<Vec<_>>(), [7, 8, 9]);
    assert_eq!(cluster.hanging_transactions([partition()], 2_000).await.unwrap(), [hanging()]);
    assert!(cluster.hanging_transactions([partition()], 1_000).await.unwrap().is_empty());
}

#[tokio::test]
async fn a_transaction_is_aborted_by_the_leader_of_its_partition() {
    let markers = Markers::default();
    let (_broker, cluster) = start(&markers).await;
    cluster.abort_in_partition(&hanging()).await.unwrap();
    let topic =
        WritableTxnMarkerTopic { name: TOPIC.into(), partition_indexes: vec![0], ..Default::default() };
    let expected = WritableTxnMarker {
        producer_id: 8,
        producer_epoch: 3,
        transaction_result: false,
        topics: vec![topic],
        coordinator_epoch: 0,
        transaction_version: 0,
    };
    assert_eq!(*markers.lock().unwrap(), [expected.clone(), expected]);
}

#[tokio::test]
async fn transactions_are_listed_and_described() {
    let (_broker, cluster) = start(&Markers::default()).await;
    let listed = cluster.transactions(&TransactionFilter::default()).await.unwrap();
    let expected = ListedTransaction {
        transactional_id: "known".into(),
        coordinator: BrokerId(1),
        producer_id: 7,
        state: "Ongoing".into(),
    };
    assert_eq!(listed, [expected]);
    let described = cluster.transaction("known").await.unwrap().unwrap();
    assert_eq!((described.started_ms, described.timeout), (Some(500), Duration::from_secs(60)));
    assert_eq!(described.partitions, [partition()].into());
    assert_eq!(cluster.transaction("unknown").await.unwrap(), None);
}
