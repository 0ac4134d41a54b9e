//! Transactions with both generations of the protocol: with the client library `kafka-client`, and
//! with single requests that the library never sends.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use common::{Audience, BrokerId, BrokerKey, Offset, PartitionId, TopicId};
use http_api::{routes, topics::RestoreTopicRequest};
use kafka_client::{
    ClusterOptions, Consumer, ConsumerOptions, GroupMetadata, IsolationLevel, NewRecord, ProducerOptions,
    StartAt, TopicPartition, TransactionError, TransactionOptions, TransactionalProducer,
};
use kafka_wire::{
    ErrorCode,
    messages::{
        DescribeTransactionsRequest, EndTxnRequest, InitProducerIdRequest, OffsetFetchRequest,
        TxnOffsetCommitRequest, WriteTxnMarkersRequest,
        offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopics},
        txn_offset_commit::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
        write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic},
    },
};
use metadata_client::api;
use record_batch::{BatchBuilder, ProducerId, ProducerStamp};
use serde_json::{Value, json};
use sim::{SimCluster, Stopwatch, eventually, scenario, sleep_ms};
use tokio::time::timeout;

use crate::support::{
    BrokerFixture, WAIT_TIMEOUT,
    groups::{NO_REBALANCE_DELAY, post_to_group, start_coordinator},
    kafka::{Client, produce_request},
    metadata::{PUSH_MS, create_topic, delete_topic, id_of_topic},
};

/// The levels of `transaction.version` with different protocols.
const VERSIONS: [i16; 2] = [1, 2];

/// A transaction timeout that no test reaches.
const NO_TIMEOUT: Duration = Duration::from_secs(600);

async fn start(cluster: &SimCluster) -> BrokerFixture {
    let config = [NO_REBALANCE_DELAY, &["transaction.state.log.num.partitions=1"]].concat();
    start_coordinator(cluster, &config).await
}

/// Starts a producer with the transactional id `copier`.
async fn producer(broker: &BrokerFixture, version: i16, timeout: Duration) -> TransactionalProducer {
    let options =
        TransactionOptions { timeout, transaction_version_max: version, ..TransactionOptions::new("copier") };
    TransactionalProducer::init(
        broker.kafka_cluster(ClusterOptions::default()),
        ProducerOptions::default(),
        options,
    )
    .await
    .unwrap()
}

/// Writes a record to the topic `orders` and waits until it is in the log.
async fn write(producer: &TransactionalProducer, partition: i32, value: &str) {
    let record = NewRecord { timestamp_ms: 1_000, key: None, value: Some(value.as_bytes()), headers: &[] };
    let delivery = producer.send("orders", Some(PartitionId(partition)), &record).await.unwrap();
    delivery.acked().await.unwrap();
}

/// Returns the first `count` values that a `read_committed` consumer receives, sorted.
async fn read_committed(broker: &BrokerFixture, count: usize) -> Vec<String> {
    let options =
        ConsumerOptions { isolation_level: IsolationLevel::ReadCommitted, ..ConsumerOptions::default() };
    let mut consumer = Consumer::new(broker.kafka_cluster(ClusterOptions::default()), options);
    let start = |id| (TopicPartition::new("orders", PartitionId(id)), StartAt::Offset(Offset(0)));
    consumer.assign([start(0), start(1)]).await.unwrap();
    let mut values = Vec::new();
    while values.len() < count {
        let fetched = timeout(WAIT_TIMEOUT, consumer.next()).await.expect("there were no records in time");
        let read = fetched.unwrap().for_each_record(|record| {
            values.push(String::from_utf8(record.value.unwrap().to_vec()).unwrap());
            true
        });
        read.unwrap();
    }
    values.sort();
    values
}

/// Returns the state of the transactional id `copier`, or the error code.
async fn state(broker: &BrokerFixture) -> String {
    let request = DescribeTransactionsRequest { transactional_ids: vec!["copier".into()] };
    let described = broker.call(0, &request).await.transaction_states.remove(0);
    match described.error_code {
        ErrorCode::NONE => described.transaction_state,
        code => code.to_string(),
    }
}

/// Returns the offset of group `g` for partition 0, or `None` while a transaction can change it.
async fn stable_offset(broker: &BrokerFixture) -> Option<i64> {
    let topic = OffsetFetchRequestTopics {
        name: "orders".into(),
        partition_indexes: vec![0],
        ..OffsetFetchRequestTopics::default()
    };
    let group = OffsetFetchRequestGroup {
        group_id: "g".into(),
        topics: Some(vec![topic]),
        ..OffsetFetchRequestGroup::default()
    };
    let request =
        OffsetFetchRequest { groups: vec![group], require_stable: true, ..OffsetFetchRequest::default() };
    let response = broker.call(9, &request).await;
    let partition = &response.groups[0].topics[0].partitions[0];
    match partition.error_code {
        ErrorCode::UNSTABLE_OFFSET_COMMIT => None,
        code => {
            assert_eq!(code, ErrorCode::NONE);
            Some(partition.committed_offset)
        }
    }
}

/// Without its own value, the topic needs two in-sync replicas as soon as it has them.
#[test]
fn a_transaction_log_with_one_replica_uses_the_default_min_insync_replicas() {
    scenario(async |cluster| {
        drop(producer(&start(cluster).await, 2, NO_TIMEOUT).await);
        let topic = cluster.call(api::topic("__transaction_state")).await;
        assert_eq!(topic.partitions[0].replicas.len(), 1);
        assert_eq!(topic.configs.get("min.insync.replicas"), None);
    });
}

#[test]
fn consumers_read_only_committed_transactions() {
    for version in VERSIONS {
        scenario(async move |cluster| {
            let broker = start(cluster).await;
            let mut producer = producer(&broker, version, NO_TIMEOUT).await;
            for (value, commits) in [("a", false), ("b", true), ("c", false), ("d", true)] {
                producer.begin().await.unwrap();
                for partition in [0, 1] {
                    write(&producer, partition, value).await;
                }
                let ended = if commits { producer.commit().await } else { producer.abort().await };
                ended.unwrap();
            }
            assert_eq!(read_committed(&broker, 4).await, ["b", "b", "d", "d"]);
            broker.stop().await;
        });
    }
}

#[test]
fn offsets_are_committed_with_the_transaction() {
    for version in VERSIONS {
        scenario(async move |cluster| {
            let broker = start(cluster).await;
            let mut producer = producer(&broker, version, NO_TIMEOUT).await;
            let group = GroupMetadata::without_member("g");
            let offsets =
                |offset| BTreeMap::from([(TopicPartition::new("orders", PartitionId(0)), Offset(offset))]);
            producer.begin().await.unwrap();
            write(&producer, 1, "copy").await;
            producer.send_offsets(&group, &offsets(5)).await.unwrap();
            assert_eq!(stable_offset(&broker).await, None);
            producer.commit().await.unwrap();
            eventually("the offset is visible", async || stable_offset(&broker).await == Some(5)).await;

            producer.begin().await.unwrap();
            producer.send_offsets(&group, &offsets(9)).await.unwrap();
            producer.abort().await.unwrap();
            eventually("the offset is not changed", async || stable_offset(&broker).await == Some(5)).await;
            broker.stop().await;
        });
    }
}

#[test]
fn offsets_are_committed_by_topic_id() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        // The library waits until the coordinator is ready.
        producer(&broker, 2, NO_TIMEOUT).await;
        let describe = DescribeTransactionsRequest { transactional_ids: vec!["copier".into()] };
        let current = broker.call(0, &describe).await.transaction_states.remove(0);
        let producer_id = current.producer_id;
        let producer_epoch = current.producer_epoch;
        let partition = TxnOffsetCommitRequestPartition { committed_offset: 5, ..Default::default() };
        let ids = [uuid::Uuid::from_u128(7), id_of_topic(cluster, "orders").await];
        let topic = |topic_id| TxnOffsetCommitRequestTopic {
            topic_id,
            partitions: vec![partition.clone()],
            ..Default::default()
        };
        let commit = TxnOffsetCommitRequest {
            transactional_id: "copier".into(),
            group_id: "g".into(),
            producer_id,
            producer_epoch,
            topics: ids.map(topic).into(),
            ..TxnOffsetCommitRequest::default()
        };
        let topics = broker.call(6, &commit).await.topics;
        let results: Vec<_> = topics.iter().map(|it| (it.topic_id, it.partitions[0].error_code)).collect();
        assert_eq!(results, [(ids[0], ErrorCode::UNKNOWN_TOPIC_ID), (ids[1], ErrorCode::NONE)]);
        let end =
            EndTxnRequest { transactional_id: "copier".into(), producer_id, producer_epoch, committed: true };
        assert_eq!(broker.call(5, &end).await.error_code, ErrorCode::NONE);
        eventually("the offset is visible", async || stable_offset(&broker).await == Some(5)).await;
        broker.stop().await;
    });
}

#[test]
fn a_new_producer_fences_the_previous_one() {
    for version in VERSIONS {
        scenario(async move |cluster| {
            let broker = start(cluster).await;
            let mut previous = producer(&broker, version, NO_TIMEOUT).await;
            previous.begin().await.unwrap();
            write(&previous, 0, "previous").await;
            let mut current = producer(&broker, version, NO_TIMEOUT).await;
            let refused = previous.commit().await;
            assert!(matches!(refused, Err(TransactionError::Fenced(_))), "{refused:?}");
            current.begin().await.unwrap();
            write(&current, 0, "current").await;
            current.commit().await.unwrap();
            assert_eq!(read_committed(&broker, 1).await, ["current"]);
            broker.stop().await;
        });
    }
}

#[test]
fn a_transaction_that_is_open_for_too_long_is_aborted() {
    for version in VERSIONS {
        scenario(async move |cluster| {
            let broker = start(cluster).await;
            let mut producer = producer(&broker, version, Duration::from_secs(10)).await;
            producer.begin().await.unwrap();
            write(&producer, 0, "late").await;
            let open = Stopwatch::start();
            for (ms, expected) in [(9_900, "Ongoing"), (10_100, "CompleteAbort")] {
                open.sleep_until_ms(ms).await;
                assert_eq!(state(&broker).await, expected, "after {ms} ms");
            }
            let refused = producer.commit().await;
            assert!(matches!(refused, Err(TransactionError::Fenced(_))), "{refused:?}");
            broker.stop().await;
        });
    }
}

/// Sends a marker for `orders-0` as a client, with the highest epoch of a coordinator.
async fn write_marker(broker: &BrokerFixture, producer: (i64, i16), is_commit: bool) -> ErrorCode {
    let marker = WritableTxnMarker {
        producer_id: producer.0,
        producer_epoch: producer.1,
        transaction_result: is_commit,
        topics: vec![WritableTxnMarkerTopic {
            name: "orders".into(),
            partition_indexes: vec![0],
            ..Default::default()
        }],
        coordinator_epoch: i32::MAX,
        transaction_version: 0,
    };
    let request = WriteTxnMarkersRequest { markers: vec![marker], ..WriteTxnMarkersRequest::default() };
    let response = broker.call(1, &request).await;
    response.markers[0].topics[0].partitions[0].error_code
}

#[test]
fn clients_can_abort_an_open_transaction_in_a_partition() {
    for version in VERSIONS {
        scenario(async move |cluster| {
            let broker = start(cluster).await;
            let mut producer = producer(&broker, version, NO_TIMEOUT).await;
            producer.begin().await.unwrap();
            write(&producer, 0, "aborted").await;
            write(&producer, 1, "committed").await;
            let request = DescribeTransactionsRequest { transactional_ids: vec!["copier".into()] };
            let described = broker.call(0, &request).await.transaction_states.remove(0);
            let id = described.producer_id;
            let epoch = described.producer_epoch;

            assert_eq!(
                write_marker(&broker, (id, epoch), true).await,
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            );
            // This epoch would fence the producer.
            assert_eq!(
                write_marker(&broker, (id, epoch + 1), false).await,
                ErrorCode::INVALID_PRODUCER_EPOCH
            );
            for _ in 0..2 {
                assert_eq!(write_marker(&broker, (id, epoch), false).await, ErrorCode::NONE);
            }
            producer.commit().await.unwrap();
            // The coordinator is not fenced.
            producer.begin().await.unwrap();
            write(&producer, 0, "next").await;
            producer.commit().await.unwrap();
            assert_eq!(read_committed(&broker, 2).await, ["committed", "next"]);
            broker.stop().await;
        });
    }
}

#[test]
fn markers_with_a_forged_proof_are_refused() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let topic = WritableTxnMarkerTopic {
            name: "orders".into(),
            partition_indexes: vec![0],
            ..Default::default()
        };
        let marker =
            WritableTxnMarker { producer_id: 7, topics: vec![topic], ..WritableTxnMarker::default() };
        let own_key = BrokerKey::new([7; 32]).prove_to(Audience::Broker(BrokerId(101)));
        for proof in [own_key.to_bytes(), b"no proof".to_vec()] {
            let request = WriteTxnMarkersRequest { markers: vec![marker.clone()], proof: proof.into() };
            let response = broker.call(1, &request).await;
            let code = response.markers[0].topics[0].partitions[0].error_code;
            assert_eq!(code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
        }
        broker.stop().await;
    });
}

/// Returns the committed values of `orders-0`.
async fn committed_values(broker: &BrokerFixture) -> Vec<String> {
    let path = routes::READ_RECORDS.path_with(&[&"orders", &PartitionId(0)]);
    let page: Value = broker.get(&format!("{path}?isolation=readCommitted")).await.json().unwrap();
    let records = page["records"].as_array().unwrap().iter();
    records.map(|record| record["value"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_rest_request_writes_to_several_topics_or_to_none() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        create_topic(cluster, "payments", 1, &[101]).await;
        let write = async |order: &str, partition: i32| {
            let topics = json!([
                {"topic": "orders", "records": [{"value": order, "partition": 0}]},
                {"topic": "payments", "records": [{"value": "paid", "partition": partition}]},
            ]);
            let response = broker.post(routes::WRITE_TRANSACTION.path, &json!({"topics": topics})).await;
            (response.status.as_u16(), response.json::<Value>().unwrap())
        };
        let (status, written) = write("first", 0).await;
        assert_eq!(status, 200, "{written}");
        let payment = &written["topics"][1];
        assert_eq!((&payment["topic"], &payment["records"][0]["offset"]), (&"payments".into(), &0.into()));
        // The first record is already sent when the second one is refused.
        let (status, problem) = write("refused", 9).await;
        assert_eq!((status, &problem["code"]), (404, &"UNKNOWN_PARTITION".into()));
        assert_eq!(write("second", 0).await.0, 200);
        eventually("the committed records are visible", async || {
            committed_values(&broker).await == ["first", "second"]
        })
        .await;
        broker.stop().await;
    });
}

#[test]
fn transactions_survive_a_restart() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut committed = producer(&broker, 2, NO_TIMEOUT).await;
        committed.begin().await.unwrap();
        write(&committed, 0, "first").await;
        committed.commit().await.unwrap();
        committed.begin().await.unwrap();
        write(&committed, 0, "open").await;
        broker.stop().await;

        let broker = start(cluster).await;
        eventually("the transaction is still open", async || state(&broker).await == "Ongoing").await;
        let mut next = producer(&broker, 2, NO_TIMEOUT).await;
        next.begin().await.unwrap();
        write(&next, 0, "second").await;
        next.commit().await.unwrap();
        assert_eq!(read_committed(&broker, 2).await, ["first", "second"]);
        broker.stop().await;
    });
}

/// Returns a transactional batch.
fn batch(producer: ProducerStamp) -> Bytes {
    let mut builder = BatchBuilder::default().producer(producer).transactional();
    builder.record(1_000, None, Some(b"value")).build(Offset(0)).unwrap().into()
}

#[test]
fn a_batch_needs_a_transaction_that_contains_its_partition() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        // Waits until the broker coordinates transactions.
        drop(producer(&broker, 1, NO_TIMEOUT).await);
        let mut client = Client::new(&broker).await;
        let init = InitProducerIdRequest {
            transactional_id: Some("copier".into()),
            transaction_timeout_ms: 60_000,
            ..InitProducerIdRequest::default()
        };
        let identity = client.call(4, &init).await;
        assert_eq!(identity.error_code, ErrorCode::NONE);
        let id = ProducerId(identity.producer_id);
        let mut send = async |version, epoch, transactional_id: Option<&str>| {
            let stamp = ProducerStamp { id, epoch, base_sequence: 0 };
            let mut request = produce_request(-1, 0, batch(stamp));
            request.transactional_id = transactional_id.map(str::to_owned);
            client.call(version, &request).await.responses[0].partition_responses[0].error_code
        };
        let epoch = identity.producer_epoch;
        assert_eq!(send(9, epoch, None).await, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
        assert_eq!(send(9, epoch, Some("copier")).await, ErrorCode::INVALID_TXN_STATE);
        assert_eq!(send(11, epoch, Some("copier")).await, ErrorCode::TRANSACTION_ABORTABLE);
        assert_eq!(send(11, epoch - 1, Some("copier")).await, ErrorCode::INVALID_PRODUCER_EPOCH);
        assert_eq!(send(11, epoch, Some("unknown")).await, ErrorCode::INVALID_PRODUCER_ID_MAPPING);
        // Since version 12, the broker adds the partition.
        assert_eq!(send(12, epoch, Some("copier")).await, ErrorCode::NONE);
        assert_eq!(state(&broker).await, "Ongoing");
        broker.stop().await;
    });
}

/// When a deleted topic returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Restoration {
    BeforeTheEnd,
    AfterTheEnd,
    /// The coordinator has to read the postponed markers from its log.
    AfterARestart,
    /// The transaction has also written to a new topic with the same name.
    AfterASuccessor,
}

async fn end_transaction_of_deleted_topic(
    cluster: &SimCluster,
    version: i16,
    restoration: Restoration,
    commits: bool,
) {
    let broker = start(cluster).await;
    let id = TopicId(id_of_topic(cluster, "orders").await);
    let restore = async || cluster.call(api::restore_topic(id, &RestoreTopicRequest::default())).await;
    let mut producer = producer(&broker, version, NO_TIMEOUT).await;
    producer.begin().await.unwrap();
    write(&producer, 0, "interrupted").await;
    delete_topic(cluster, "orders").await;
    match restoration {
        Restoration::BeforeTheEnd => drop(restore().await),
        Restoration::AfterASuccessor => drop(create_topic(cluster, "orders", 2, &[101]).await),
        Restoration::AfterTheEnd | Restoration::AfterARestart => {}
    }
    sleep_ms(PUSH_MS).await;
    if restoration == Restoration::AfterASuccessor {
        write(&producer, 1, "in the successor").await;
    }
    if commits {
        producer.commit().await.unwrap()
    } else {
        producer.abort().await.unwrap()
    }
    eventually("the transaction is complete", async || state(&broker).await.starts_with("Complete")).await;
    match restoration {
        Restoration::AfterARestart => cluster.restart(101).await,
        Restoration::AfterASuccessor => delete_topic(cluster, "orders").await,
        Restoration::BeforeTheEnd | Restoration::AfterTheEnd => {}
    }
    if restoration != Restoration::BeforeTheEnd {
        restore().await;
    }
    sleep_ms(PUSH_MS).await;
    producer.begin().await.unwrap();
    write(&producer, 0, "next").await;
    producer.commit().await.unwrap();
    let expected: &[&str] = if commits { &["interrupted", "next"] } else { &["next"] };
    assert_eq!(read_committed(&BrokerFixture::of(cluster, 101), expected.len()).await, expected);
}

#[test]
fn a_restored_topic_gets_the_verdict_of_a_transaction_that_it_missed() {
    use Restoration::{AfterARestart, AfterASuccessor, AfterTheEnd, BeforeTheEnd};
    for version in VERSIONS {
        for restoration in [BeforeTheEnd, AfterTheEnd, AfterARestart, AfterASuccessor] {
            for commits in [true, false] {
                scenario(async move |cluster| {
                    end_transaction_of_deleted_topic(cluster, version, restoration, commits).await;
                });
            }
        }
    }
}

#[test]
fn offsets_of_a_transaction_return_with_a_topic_whose_name_was_reused() {
    commit_offsets_of_deleted_topic(false);
    commit_offsets_of_deleted_topic(true);
}

fn commit_offsets_of_deleted_topic(is_superseded: bool) {
    scenario(async move |cluster| {
        let broker = start(cluster).await;
        let id = TopicId(id_of_topic(cluster, "orders").await);
        let mut producer = producer(&broker, 2, NO_TIMEOUT).await;
        let group = GroupMetadata::without_member("g");
        for offset in [7, 1] {
            let offsets = BTreeMap::from([(TopicPartition::new("orders", PartitionId(0)), Offset(offset))]);
            producer.begin().await.unwrap();
            producer.send_offsets(&group, &offsets).await.unwrap();
            if offset == 7 {
                delete_topic(cluster, "orders").await;
                create_topic(cluster, "orders", 2, &[101]).await;
                sleep_ms(1_000).await;
            }
            if offset == 7 && is_superseded {
                let reset = json!({"to": {"offset": 0}, "topics": [{"topic": "orders"}], "dryRun": false});
                post_to_group(&broker, "offsets", reset).await;
            }
            producer.commit().await.unwrap();
        }
        eventually("the new topic has its offset", async || stable_offset(&broker).await == Some(1)).await;
        delete_topic(cluster, "orders").await;
        cluster.call(api::restore_topic(id, &RestoreTopicRequest::default())).await;
        eventually("the old offset is back", async || stable_offset(&broker).await == Some(7)).await;
    });
}
