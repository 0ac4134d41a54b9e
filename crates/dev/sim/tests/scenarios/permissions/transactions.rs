//! Permissions for transactions. All requests are refused before they reach a coordinator.

use access::{Operation, ResourceType};
use http_api::routes;
use kafka_wire::{
    ErrorCode,
    messages::{
        AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest,
        TxnOffsetCommitRequest, WriteTxnMarkersRequest,
        add_partitions_to_txn::AddPartitionsToTxnTopic,
        txn_offset_commit::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
        write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic},
    },
};
use serde_json::{Value, json};
use sim::{eventually, scenario};

use super::{CLUSTER_DENIED, GROUP_DENIED, TOPIC_DENIED, alter_acls, rule, start};
use crate::support::{kafka::Client, metadata::id_of_topic};

const DENIED: ErrorCode = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;

/// Adds the topics `orders` and `payroll` to a transaction. Returns their error codes.
async fn add_partitions(client: &mut Client, id: &str) -> Vec<ErrorCode> {
    let topic =
        |name: &str| AddPartitionsToTxnTopic { name: name.into(), partitions: vec![0], ..Default::default() };
    let request = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: id.into(),
        v3_and_below_topics: ["orders", "payroll"].map(topic).into(),
        ..AddPartitionsToTxnRequest::default()
    };
    let response = client.call(3, &request).await;
    let topics = response.results_by_topic_v3_and_below.iter();
    topics.map(|topic| topic.results_by_partition[0].partition_error_code).collect()
}

async fn commit_offset(client: &mut Client, id: &str, group: &str) -> ErrorCode {
    let partitions = vec![TxnOffsetCommitRequestPartition::default()];
    let request = TxnOffsetCommitRequest {
        transactional_id: id.into(),
        group_id: group.into(),
        topics: vec![TxnOffsetCommitRequestTopic {
            name: "payroll".into(),
            partitions,
            ..Default::default()
        }],
        ..TxnOffsetCommitRequest::default()
    };
    client.call(3, &request).await.topics[0].partitions[0].error_code
}

#[test]
fn transactions_need_permissions() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut client = Client::new(&broker).await;
        assert_eq!(add_partitions(&mut client, "copier").await, [DENIED, DENIED]);
        let added = vec![
            rule("*", Operation::Write, ResourceType::TransactionalId, "copier"),
            rule("*", Operation::Write, ResourceType::Topic, "payroll"),
        ];
        alter_acls(cluster, added, None).await;
        let expected = [TOPIC_DENIED, ErrorCode::OPERATION_NOT_ATTEMPTED];
        eventually("only one topic is refused", async || {
            add_partitions(&mut client, "copier").await == expected
        })
        .await;

        assert_eq!(commit_offset(&mut client, "other", "ci").await, DENIED);
        assert_eq!(commit_offset(&mut client, "copier", "other").await, GROUP_DENIED);
        assert_eq!(commit_offset(&mut client, "copier", "ci").await, TOPIC_DENIED);
        let partitions = vec![TxnOffsetCommitRequestPartition::default()];
        let topic_id = id_of_topic(cluster, "payroll").await;
        let by_id = TxnOffsetCommitRequest {
            transactional_id: "copier".into(),
            group_id: "ci".into(),
            topics: vec![TxnOffsetCommitRequestTopic { topic_id, partitions, ..Default::default() }],
            ..TxnOffsetCommitRequest::default()
        };
        let refused = client.call(6, &by_id).await.topics.remove(0);
        assert_eq!((refused.topic_id, refused.partitions[0].error_code), (topic_id, TOPIC_DENIED));
        let request = AddOffsetsToTxnRequest {
            transactional_id: "copier".into(),
            group_id: "other".into(),
            ..AddOffsetsToTxnRequest::default()
        };
        assert_eq!(client.call(3, &request).await.error_code, GROUP_DENIED);
        let request = EndTxnRequest { transactional_id: "other".into(), ..EndTxnRequest::default() };
        assert_eq!(client.call(3, &request).await.error_code, DENIED);
        let request = DescribeTransactionsRequest { transactional_ids: vec!["other".into()] };
        assert_eq!(client.call(0, &request).await.transaction_states[0].error_code, DENIED);

        // Only brokers and administrators may send these requests.
        assert_eq!(client.call(5, &AddPartitionsToTxnRequest::default()).await.error_code, CLUSTER_DENIED);
        let topic = WritableTxnMarkerTopic {
            name: "payroll".into(),
            partition_indexes: vec![0],
            ..Default::default()
        };
        let marker = WritableTxnMarker { topics: vec![topic], ..WritableTxnMarker::default() };
        let request = WriteTxnMarkersRequest { markers: vec![marker], ..WriteTxnMarkersRequest::default() };
        let refused = client.call(1, &request).await;
        assert_eq!(refused.markers[0].topics[0].partitions[0].error_code, CLUSTER_DENIED);

        let topics = json!([{"topic": "orders", "records": [{"value": "a"}]}]);
        let refused = broker.post(routes::WRITE_TRANSACTION.path, &json!({"topics": topics})).await;
        assert_eq!(refused.status, 403);
        assert_eq!(refused.json::<Value>().unwrap()["code"], "PERMISSION_DENIED");
    });
}
