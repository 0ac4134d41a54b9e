//! Each request that deletes or redirects data has an audit entry.

use std::collections::BTreeSet;

use access::{Operation, ResourceType};
use http::Method;
use http_api::{
    route::{Audit, Server},
    routes,
};
use kafka_client::{
    ClusterOptions, CommittedOffset, NewRecord, ProducerOptions, TopicPartition, TransactionOptions,
    TransactionalProducer,
};
use kafka_wire::messages::{
    CreateTopicsRequest, DeleteGroupsRequest, DeleteRecordsRequest, DeleteShareGroupOffsetsRequest,
    OffsetDeleteRequest,
    create_topics::CreatableTopic,
    delete_records::{DeleteRecordsPartition, DeleteRecordsTopic},
    delete_share_group_offsets::DeleteShareGroupOffsetsRequestTopic,
    offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic},
};
use metadata_client::{HttpClient, HttpRequest, api};
use serde_json::{Value, json};
use settings::services_json::{AuthorizationMode, SecurityMode};
use sim::{SimCluster, scenario, sleep_ms};

use super::{TOPIC_DENIED, alter_acls, rule};
use crate::support::{
    BrokerFixture,
    groups::set_group_config,
    kafka::produce_undecodable,
    metadata::{PUSH_MS, create_topic},
};

/// Longer than the time for which a broker collects entries.
const DELIVERY_MS: u64 = 7_000;

async fn start(cluster: &SimCluster) -> BrokerFixture {
    let partitions =
        ["share.coordinator.state.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];
    let mut settings = cluster.broker_settings(101, &partitions);
    settings.security.mode = SecurityMode::Optional;
    settings.security.authorization = AuthorizationMode::Report;
    let broker = BrokerFixture::start_with(cluster, settings).await;
    for topic in ["orders", "later", "copy"] {
        create_topic(cluster, topic, 1, &[101]).await;
    }
    sleep_ms(PUSH_MS).await;
    broker
}

async fn entries(broker: &BrokerFixture, activity: &str) -> BTreeSet<String> {
    sleep_ms(DELIVERY_MS).await;
    let path = "/api/v1/topics/__audit/partitions/0/records?offset=earliest&maxRecords=1000";
    let page: Value = broker.get(path).await.json().unwrap();
    let entries = page["records"].as_array().unwrap().iter().map(|record| &record["value"]);
    let selected = entries.filter(|entry| entry["activity_name"] == activity);
    selected.map(|entry| entry["message"].as_str().unwrap().to_owned()).collect()
}

/// Returns requests with the facts that their entries add. Those with `None` have no entry.
fn rest_requests() -> Vec<(&'static str, &'static str, Value, Option<&'static str>)> {
    let reset = |dry_run: bool| json!({"to": "latest", "topics": [{"topic": "orders"}], "dryRun": dry_run});
    let start = json!({"start": {"topics": ["orders"], "start": "earliest"}});
    vec![
        ("PUT", "queues/later", json!({"deliverTo": "orders"}), Some("; deliverTo: orders")),
        ("PUT", "queues/mail", json!({}), Some("")),
        ("PUT", "queues/mail/jobs/a", json!(1), None),
        ("PATCH", "queues/mail/jobs/a", json!({"priority": 1}), Some("")),
        ("DELETE", "queues/mail/jobs/a", Value::Null, Some("")),
        ("PUT", "queues/mail/schedules/s", json!({"cron": "0 0 29 2 *", "body": 1}), Some("")),
        ("DELETE", "queues/mail/schedules/s", Value::Null, Some("")),
        ("POST", "queues/later/redrive", json!({"dryRun": true}), None),
        ("POST", "queues/mail/redrive", json!({"dryRun": false}), Some("")),
        ("DELETE", "queues/mail", Value::Null, Some("")),
        ("POST", "groups/dry/offsets", reset(true), None),
        ("POST", "groups/c/offsets", reset(false), Some(r#"; to: "latest"; topic: orders"#)),
        ("DELETE", "groups/c", Value::Null, Some("")),
        ("POST", "groups/g/partitions", start, Some("")),
        ("POST", "groups/g/redrive", json!({"dryRun": false}), Some("")),
        (
            "POST",
            "topics/copy/partitions/0/import?end=0&start=5",
            Value::Null,
            Some("; deletes before offset: 5"),
        ),
    ]
}

#[test]
fn each_route_that_deletes_or_redirects_has_an_entry() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let read_only = serde_json::from_value(json!({"configs": {"read.only": "true"}})).unwrap();
        cluster.call(api::alter_topic("copy", &read_only)).await;
        let mut expected = BTreeSet::new();
        let mut tested = vec![&routes::APPEND_AUDIT];
        for (method, path, body, facts) in rest_requests() {
            let url = format!("{}/api/v1/{path}", broker.url());
            let mut request = HttpRequest::new(Method::from_bytes(method.as_bytes()).unwrap(), url);
            request.body = (!body.is_null()).then(|| body.to_string().into());
            let response = HttpClient::default().send(request).await.unwrap();
            assert!(response.status.is_success(), "{method} {path}: {:?}", response.body);
            let Some(facts) = facts else { continue };
            let path = format!("/api/v1/{}", path.split('?').next().unwrap());
            tested.push(routes::find(method, &path).unwrap());
            expected.insert(format!("{method} {path}{facts}"));
        }
        assert_eq!(broker.delete("/api/v1/queues/unknown").await.status, 404);
        assert_eq!(entries(&broker, "DATA_CHANGE").await, expected);

        for route in routes::all().filter(|route| route.server == Server::Broker) {
            let needs_entry = route.method == "DELETE" || route.audit == Audit::Request;
            assert_eq!(tested.contains(&route), needs_entry, "{route}");
        }
    });
}

#[test]
fn an_incomplete_redrive_fails_and_has_an_entry() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        create_topic(cluster, "dlq.g", 1, &[101]).await;
        sleep_ms(PUSH_MS).await;
        produce_undecodable(&broker, "dlq.g").await;
        assert_eq!(broker.post("/api/v1/groups/g/redrive", &json!({"dryRun": false})).await.status, 409);
        assert!(entries(&broker, "DATA_CHANGE").await.contains("POST /api/v1/groups/g/redrive"));
    });
}

#[test]
fn kafka_requests_that_delete_or_redirect_have_entries() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let client = broker.kafka_cluster(ClusterOptions::default());
        let offset = CommittedOffset { offset: common::Offset(0), metadata: String::new() };
        let offsets = [(TopicPartition::new("orders", common::PartitionId(0)), offset)].into();
        client.set_committed_offsets("c", &offsets).await.unwrap();
        client.set_share_offsets("g", &offsets).await.unwrap();
        let partitions = vec![OffsetDeleteRequestPartition { partition_index: 0 }];
        let topics = vec![OffsetDeleteRequestTopic { name: "orders".into(), partitions }];
        broker.call(0, &OffsetDeleteRequest { group_id: "c".into(), topics }).await;
        let topics = vec![DeleteShareGroupOffsetsRequestTopic { topic_name: "orders".into() }];
        broker.call(0, &DeleteShareGroupOffsetsRequest { group_id: "g".into(), topics }).await;
        broker.call(2, &DeleteGroupsRequest { groups_names: vec!["g".into(), "unknown".into()] }).await;
        let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: -1 }];
        let topics = vec![DeleteRecordsTopic { name: "orders".into(), partitions }];
        broker.call(2, &DeleteRecordsRequest { topics, timeout_ms: 5_000 }).await;
        set_group_config(&broker, "errors.deadletterqueue.topic.name", "copy").await;

        let expected = [
            "AlterShareGroupOffsets partition orders-0 to offset 0, group g",
            "DeleteGroups group g",
            "DeleteRecords partition orders-0 before its end",
            "DeleteShareGroupOffsets topic orders, group g",
            "OffsetCommit requested from outside of group c",
            "OffsetDelete topic orders, group c",
        ];
        assert_eq!(entries(&broker, "DATA_CHANGE").await, expected.map(str::to_owned).into());
        let changes = entries(&broker, "CHANGE").await;
        assert!(changes.iter().any(|it| it.ends_with("group: g; dead letters: copy")), "{changes:?}");
    });
}

#[test]
fn aborts_of_other_clients_transactions_have_entries() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let client = broker.kafka_cluster(ClusterOptions::default());
        let init = async |id: &str| {
            let options = TransactionOptions::new(id);
            TransactionalProducer::init(client.clone(), ProducerOptions::default(), options).await.unwrap()
        };
        init("idle").await;
        init("idle").await;
        let mut producer = init("copier").await;
        producer.begin().await.unwrap();
        let record = NewRecord { timestamp_ms: 1, key: None, value: Some(b"a"), headers: &[] };
        let partition = common::PartitionId(0);
        producer.send("orders", Some(partition), &record).await.unwrap().acked().await.unwrap();
        let open = client.open_transactions([TopicPartition::new("orders", partition)]).await.unwrap();
        client.abort_in_partition(&open[0]).await.unwrap();
        init("copier").await;

        let id = open[0].producer_id;
        let expected = [
            "InitProducerId aborts the transaction of copier".to_owned(),
            format!("WriteTxnMarkers aborts the transaction of producer {id} in partition orders-0"),
        ];
        let mut found = entries(&broker, "DATA_CHANGE").await;
        found.retain(|entry| entry.contains("aborts"));
        assert_eq!(found, expected.into());
    });
}

/// The response omits the settings of the topic, but the client has not requested them.
#[test]
fn a_topic_that_is_created_without_describe_configs_has_no_refusal() {
    scenario(async |cluster| {
        let added = vec![
            rule("*", Operation::Create, ResourceType::Topic, "invoices"),
            rule("*", Operation::Read, ResourceType::Topic, "__audit"),
        ];
        alter_acls(cluster, added, None).await;
        let mut settings = cluster.broker_settings(101, &[]);
        settings.security.mode = SecurityMode::Optional;
        settings.security.authorization = AuthorizationMode::Enforce;
        let broker = BrokerFixture::start_with(cluster, settings).await;
        sleep_ms(PUSH_MS).await;
        let topic = |name: &str| CreatableTopic {
            name: name.into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        let topics = ["invoices", "payroll"].map(topic).into();
        let request = CreateTopicsRequest { topics, timeout_ms: 5_000, validate_only: false };
        let created = broker.call(7, &request).await.topics;
        assert!(created[0].error_code.is_none() && created[0].topic_config_error_code == TOPIC_DENIED);
        let refusals = entries(&broker, "REQUEST_REFUSED").await;
        assert!(refusals.iter().any(|it| it.contains("payroll")), "{refusals:?}");
        assert!(!refusals.iter().any(|it| it.contains("invoices")), "{refusals:?}");
    });
}
