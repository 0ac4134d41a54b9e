//! Quotas of Kafka and REST clients.

use access::quota::{QuotaEntity, QuotaKey, QuotaTarget, QuotaValue};
use http_api::{Problem, quotas::AlterQuotasRequest};
use kafka_wire::{
    ErrorCode,
    messages::{
        AlterClientQuotasRequest, CreateTopicsRequest, DescribeClientQuotasRequest, MetadataRequest,
        alter_client_quotas::{OpData, RequestEntityData, RequestEntryData},
        create_topics::CreatableTopic,
        describe_client_quotas::ComponentData,
    },
};
use metadata_client::{HttpResponse, api};
use serde_json::json;
use sim::{SimCluster, Stopwatch, eventually, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    kafka::{Client, batch, fetch_request, produce_request, start},
    metadata::PUSH_MS,
};

/// The quota of all client ids, in bytes per second, and the size of a record that exceeds it.
const RATE: f64 = 20_000.0;
const RECORD_BYTES: usize = 30_000;

pub(crate) fn all_client_ids() -> QuotaEntity {
    QuotaEntity { client_id: Some(QuotaTarget::Default), ..QuotaEntity::default() }
}

/// Changes a quota, and waits until the broker knows it.
pub(crate) async fn set_quota(cluster: &SimCluster, entity: &QuotaEntity, key: QuotaKey, value: Option<f64>) {
    let limits = [(key, value.map(|value| QuotaValue::new(value).unwrap()))].into();
    cluster.call(api::alter_quotas(&AlterQuotasRequest { entity: entity.clone(), limits })).await;
    sleep_ms(PUSH_MS).await;
}

#[test]
fn producers_pause_when_their_quota_is_exhausted() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let request = produce_request(1, 0, batch(&[&"x".repeat(RECORD_BYTES)]));
        let mut client = Client::new(&broker).await;
        assert_eq!(client.call(9, &request).await.throttle_time_ms, 0);

        set_quota(cluster, &all_client_ids(), QuotaKey::ProducerByteRate, Some(RATE)).await;
        // The request is still executed. It exceeds the quota of one second by half of it.
        let response = client.call(9, &request).await;
        let throttled = Stopwatch::start();
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
        assert!((500..=510).contains(&response.throttle_time_ms), "{response:?}");
        // The broker reads the next request after the pause.
        let response = client.call(9, &request).await;
        throttled.assert_ms(500..=520);
        assert!((1_490..=1_520).contains(&response.throttle_time_ms), "{response:?}");

        // A quota of the client id replaces that of all client ids.
        let test = QuotaEntity { client_id: Some("test".to_owned().into()), ..QuotaEntity::default() };
        set_quota(cluster, &test, QuotaKey::ProducerByteRate, Some(1e9)).await;
        eventually("the client has another quota", async || {
            client.call(9, &request).await.throttle_time_ms == 0
        })
        .await;
    });
}

#[test]
fn consumers_get_no_records_while_their_quota_is_exhausted() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        client.call(9, &produce_request(-1, 0, batch(&[&"x".repeat(RECORD_BYTES)]))).await;
        let fetch = fetch_request(0, 0, 0);
        set_quota(cluster, &all_client_ids(), QuotaKey::ConsumerByteRate, Some(RATE)).await;
        eventually("a response has a throttle time", async || {
            let response = client.call(12, &fetch).await;
            assert_eq!(response.responses.is_empty(), response.throttle_time_ms > 0, "{response:?}");
            response.throttle_time_ms > 0
        })
        .await;
        // The broker reads this request after the pause.
        let throttled = Stopwatch::start();
        let response = client.call(12, &fetch).await;
        throttled.assert_ms(490..=520);
        assert!(response.responses[0].partitions[0].records.len() >= RECORD_BYTES, "{response:?}");
    });
}

#[test]
fn new_partitions_count_against_a_quota() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut topics = 0;
        // Each topic uses the quota of 20 s. The connection pauses afterwards, so each has its own.
        let mut create = async |version| {
            topics += 1;
            let topic = CreatableTopic {
                name: format!("topic-{topics}"),
                num_partitions: 20,
                replication_factor: 1,
                ..CreatableTopic::default()
            };
            let request = CreateTopicsRequest {
                topics: vec![topic],
                timeout_ms: 60_000,
                ..CreateTopicsRequest::default()
            };
            let response = broker.call(version, &request).await;
            (response.topics[0].error_code, response.throttle_time_ms > 0)
        };
        set_quota(cluster, &all_client_ids(), QuotaKey::ControllerMutationRate, Some(1.0)).await;
        eventually("the quota is exhausted", async || {
            create(7).await == (ErrorCode::THROTTLING_QUOTA_EXCEEDED, true)
        })
        .await;
        // Old clients do not support this error.
        assert_eq!(create(5).await, (ErrorCode::NONE, true));
    });
}

#[test]
fn connections_of_an_address_are_limited() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let is_refused = async || {
            let mut client = Client::new(&broker).await;
            client.send(1, 12, &MetadataRequest::default()).await;
            client.is_closed().await
        };
        assert!(!is_refused().await);
        let address =
            QuotaEntity { ip: Some(cluster.client_address().to_string().into()), ..QuotaEntity::default() };
        set_quota(cluster, &address, QuotaKey::ConnectionCreationRate, Some(1.0)).await;
        eventually("a connection is refused", async || is_refused().await).await;
        set_quota(cluster, &address, QuotaKey::ConnectionCreationRate, None).await;
        eventually("the quota does not apply anymore", async || !is_refused().await && !is_refused().await)
            .await;
    });
}

#[test]
fn rest_connections_of_an_address_are_limited() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let address =
            QuotaEntity { ip: Some(cluster.client_address().to_string().into()), ..QuotaEntity::default() };
        set_quota(cluster, &address, QuotaKey::ConnectionCreationRate, Some(0.01)).await;
        let path = "/api/v1/topics/orders/partitions/0/records?offset=earliest";
        assert_eq!(broker.get(path).await.status, 200);
        let on_new_connection = async |path: &str| BrokerFixture::of(cluster, 101).get(path).await;
        check_refusal(async || on_new_connection(path).await).await;
        assert_eq!(broker.get(path).await.status, 200, "an open connection counts once");
        for path in ["/livez", "/metrics"] {
            assert_eq!(on_new_connection(path).await.status, 200, "{path}");
        }
    });
}

#[test]
fn kafka_clients_manage_quotas() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        let part = |entity_type: &str, name: Option<&str>| RequestEntityData {
            entity_type: entity_type.to_owned(),
            entity_name: name.map(str::to_owned),
        };
        let mut alter = async |value: Option<f64>, validate_only| {
            let entity = vec![part("user", None), part("client-id", Some("app"))];
            let remove = value.is_none();
            let value = value.unwrap_or_default().into();
            let ops = vec![OpData { key: "producer_byte_rate".to_owned(), value, remove }];
            let entries = vec![RequestEntryData { entity, ops }];
            let entry =
                client.call(1, &AlterClientQuotasRequest { entries, validate_only }).await.entries.remove(0);
            assert_eq!((entry.entity.len(), entry.entity[0].entity_name.as_deref()), (2, None));
            entry.error_code
        };
        let describe = async |entity_type: &str, strict| {
            let component =
                ComponentData { entity_type: entity_type.to_owned(), match_type: 2, r#match: None };
            let request = DescribeClientQuotasRequest { components: vec![component], strict };
            let response = broker.call(1, &request).await;
            assert_eq!((response.error_code, response.error_message), (ErrorCode::NONE, None));
            response.entries.unwrap()
        };

        assert_eq!(alter(Some(1e6), true).await, ErrorCode::NONE);
        assert_eq!(alter(Some(-1.0), true).await, ErrorCode::INVALID_REQUEST);
        assert_eq!(describe("user", false).await, []);
        assert_eq!(alter(Some(1e6), false).await, ErrorCode::NONE);
        let found = describe("user", false).await;
        let names: Vec<_> =
            found[0].entity.iter().map(|it| (it.entity_type.as_str(), it.entity_name.as_deref())).collect();
        assert_eq!(names, [("user", None), ("client-id", Some("app"))]);
        assert_eq!(
            (found[0].values[0].key.as_str(), found[0].values[0].value.get()),
            ("producer_byte_rate", 1e6)
        );
        assert_eq!(describe("user", true).await, []);
        assert_eq!(describe("ip", false).await, []);
        assert_eq!(alter(None, false).await, ErrorCode::NONE);
        assert_eq!(describe("user", false).await, []);
    });
}

#[test]
fn rest_clients_are_refused_when_their_quota_is_exhausted() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let records = json!({"records": [{"value": "x".repeat(RECORD_BYTES), "partition": 0}]});
        let write = async || broker.post("/api/v1/topics/orders/records", &records).await;
        let read = async || broker.get("/api/v1/topics/orders/partitions/0/records?offset=earliest").await;
        assert_eq!(write().await.status, 200);
        assert_eq!(read().await.status, 200);

        // The broker writes the records over its own connections, which have no quota.
        for key in [QuotaKey::ProducerByteRate, QuotaKey::ConsumerByteRate] {
            set_quota(cluster, &all_client_ids(), key, Some(RATE)).await;
        }
        check_refusal(write).await;
        check_refusal(read).await;
        // All other requests that return records or jobs have the same quota.
        set_quota(cluster, &all_client_ids(), QuotaKey::ProducerByteRate, None).await;
        eventually("the broker accepts records", async || write().await.status == 200).await;
        let lease = json!({"lease": {"topics": ["orders"]}});
        check_refusal(async || {
            read().await;
            broker.post("/api/v1/groups/ci/partitions", &lease).await
        })
        .await;
        for path in ["/api/v1/groups/ci/dead", "/api/v1/queues/mail/jobs", "/api/v1/queues/mail/jobs/1"] {
            check_refusal(async || {
                read().await;
                broker.get(path).await
            })
            .await;
        }
    });
}

/// Repeats a request until it is refused.
async fn check_refusal(request: impl AsyncFn() -> HttpResponse) {
    let mut refusal = None;
    eventually("the quota is exhausted", async || {
        let response = request().await;
        refusal = (response.status == 429).then_some(response);
        refusal.is_some()
    })
    .await;
    let refusal = refusal.unwrap();
    let problem: Problem = refusal.json().unwrap();
    assert_eq!(problem.code, http_api::ErrorCode::QuotaExceeded);
    assert!(refusal.header("retry-after").unwrap().parse::<u64>().unwrap() >= 1);
}
