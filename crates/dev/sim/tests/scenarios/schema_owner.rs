//! The owner of the schema registry and its internal topic.

use std::{collections::BTreeSet, time::Duration};

use common::{BrokerId, SchemaId, topic_name::SCHEMA_REGISTRY_TOPIC};
use futures_util::future::join_all;
use http::Method;
use http_api::{AlterTopicRequest, CreateTopicRequest, schemas::RegistryQuery};
use kafka_wire::{
    ErrorCode,
    messages::{
        DeleteRecordsRequest,
        delete_records::{DeleteRecordsPartition, DeleteRecordsTopic},
    },
};
use metadata_client::{HttpClient, HttpRequest, RegistryClient, api};
use registry::{SchemaRequest, Subject};
use serde_json::{Value, json};
use sim::{SimCluster, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    kafka::{batch, produce_request},
    metadata::{PUSH_MS, find_topic},
};

const BROKERS: [u16; 3] = [101, 102, 103];

fn client(cluster: &SimCluster, broker: u16) -> RegistryClient {
    RegistryClient::new(HttpClient::default(), [cluster.url(broker)])
}

fn subject(name: &str) -> Subject {
    name.parse().unwrap()
}

/// Returns one of many schemas that are compatible with each other.
fn schema(doc: usize) -> SchemaRequest {
    let schema = json!({"type": "record", "name": "Order", "doc": doc.to_string(), "fields": []}).to_string();
    SchemaRequest { schema, ..SchemaRequest::default() }
}

/// Registers these schemas at the same time through all brokers. Returns the ids and versions.
async fn register_all(cluster: &SimCluster, docs: impl Iterator<Item = usize>) -> BTreeSet<(i32, i32)> {
    let register = async |(doc, broker)| {
        let version = client(cluster, broker).register(&subject("a"), &schema(doc)).await.unwrap();
        (version.id.0, version.version)
    };
    join_all(docs.zip(BROKERS.into_iter().cycle()).map(register)).await.into_iter().collect()
}

/// sr#858, ka#876
#[test]
fn concurrent_registrations_give_each_schema_one_id_and_one_version() {
    scenario(async |cluster| {
        cluster.start_brokers(&BROKERS, &[]).await;
        assert_eq!(register_all(cluster, std::iter::repeat_n(0, 100)).await, [(1, 1)].into());
        assert_eq!(register_all(cluster, 1..=20).await, (2..=21).map(|it| (it, it)).collect());
    });
}

/// sr#893, sr#3910, sr#2492: the owner is the next leader of the partition, after its replay.
#[test]
fn a_new_owner_continues_after_the_highest_id() {
    scenario(async |cluster| {
        cluster.start_brokers(&BROKERS, &[]).await;
        let registry = client(cluster, 101);
        registry.register(&subject("a"), &schema(1)).await.unwrap();
        registry.register(&subject("b"), &schema(2)).await.unwrap();
        for permanent in [false, true] {
            registry.delete_subject(&subject("b"), permanent).await.unwrap();
        }
        let partition = async || cluster.call(api::topic(SCHEMA_REGISTRY_TOPIC)).await.partitions.remove(0);
        let before = partition().await;
        let is_owner = |broker: &u16| before.leader == Some(BrokerId((*broker).into()));
        cluster.crash(BROKERS.into_iter().find(is_owner).unwrap()).await;

        let registry = client(cluster, BROKERS.into_iter().find(|it| !is_owner(it)).unwrap());
        assert_eq!(registry.register(&subject("b"), &schema(3)).await.unwrap().id, SchemaId(3));
        assert_eq!(registry.register(&subject("b"), &schema(1)).await.unwrap().id, SchemaId(1));
        assert_eq!(partition().await.leader_epoch.0, before.leader_epoch.0 + 1);
    });
}

/// sr#698, sr#1075, ka#91
#[test]
fn the_first_write_creates_a_topic_that_clients_cannot_change() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let registry = client(cluster, 101);
        let http = HttpClient::default();
        let node = cluster.url(1);
        let creation = api::create_topic(&CreateTopicRequest {
            topic_name: SCHEMA_REGISTRY_TOPIC.to_owned(),
            num_partitions: Some(1),
            replication_factor: Some(1),
            ..CreateTopicRequest::default()
        });
        let is_refused = |error: metadata_client::CallError| error.to_string().contains("is internal");
        assert!(is_refused(creation.send(&http, &node).await.unwrap_err()));
        assert_eq!(registry.subjects(&RegistryQuery::default()).await, Ok(Vec::new()));
        assert!(registry.delete_subject(&subject("a"), false).await.unwrap_err().is_not_found());
        let invalid = SchemaRequest { schema: "{".to_owned(), ..SchemaRequest::default() };
        assert!(registry.register(&subject("a"), &invalid).await.is_err());
        assert!(find_topic(cluster, SCHEMA_REGISTRY_TOPIC).await.is_none());

        registry.register(&subject("a"), &schema(1)).await.unwrap();
        sleep_ms(PUSH_MS).await;
        let topic = cluster.call(api::topic(SCHEMA_REGISTRY_TOPIC)).await;
        assert_eq!(topic.partitions.len(), 1);
        assert_eq!(topic.configs["cleanup.policy"], "compact");
        assert_eq!(topic.configs["unclean.leader.election.enable"], "false");

        let configs = [("cleanup.policy".to_owned(), Some("delete".to_owned()))].into();
        let change =
            api::alter_topic(SCHEMA_REGISTRY_TOPIC, &AlterTopicRequest { configs, ..Default::default() });
        assert!(is_refused(change.send(&http, &node).await.unwrap_err()));
        assert!(is_refused(api::delete_topic(SCHEMA_REGISTRY_TOPIC).send(&http, &node).await.unwrap_err()));
        let mut produce = produce_request(-1, 0, batch(&["x"]));
        produce.topic_data[0].name = SCHEMA_REGISTRY_TOPIC.into();
        let written = broker.call(9, &produce).await;
        assert_eq!(
            written.responses[0].partition_responses[0].error_code,
            ErrorCode::INVALID_TOPIC_EXCEPTION
        );
        let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: -1 }];
        let topics = vec![DeleteRecordsTopic { name: SCHEMA_REGISTRY_TOPIC.into(), partitions }];
        let trimmed = broker.call(2, &DeleteRecordsRequest { topics, timeout_ms: 5_000 }).await;
        assert_eq!(trimmed.topics[0].partitions[0].error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
    });
}

/// rp#12654, rp#12892. A second deletion of `latest` would delete another version.
#[test]
fn a_deletion_without_a_response_from_the_owner_has_an_unknown_outcome() {
    scenario(async |cluster| {
        BrokerFixture::start(cluster, &[]).await;
        client(cluster, 101).register(&subject("a"), &schema(1)).await.unwrap();
        cluster.start_brokers(&[102], &[]).await;
        // This opens the connection on which broker 102 forwards the deletion.
        client(cluster, 102).register(&subject("a"), &schema(2)).await.unwrap();
        cluster.partition(101, 102).await;
        let url = format!("{}/subjects/a/versions/latest", cluster.url(102));
        let deletion = HttpRequest::new(Method::DELETE, url).timeout(Duration::from_secs(60));
        let response = HttpClient::default().send(deletion).await.unwrap();
        let code = response.json::<Value>().unwrap()["error_code"].take();
        assert_eq!((response.status.as_u16(), code), (504, json!(50002)));
    });
}
