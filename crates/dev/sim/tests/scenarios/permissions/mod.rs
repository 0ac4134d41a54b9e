//! Permissions and logins of Kafka clients, with `security.authorization` `enforce`.

mod audit;
mod copies;
mod dead_letters;
mod job_owners;
mod neighbors;
mod producer_ids;
mod streams_groups;
mod transactions;

use std::collections::BTreeMap;

use access::{AclBinding, AclFilter, Operation, PatternType, Permission, ResourceType};
use bytes::Bytes;
use common::{ListenerName, SecurityProtocol};
use http::Method;
use http_api::{
    acls::AlterAclsRequest,
    rights::Right,
    routes,
    users::{Password, SetPasswordRequest},
};
use kafka_wire::{
    ErrorCode,
    messages::{
        ConsumerGroupHeartbeatRequest, CreateAclsRequest, CreateTopicsRequest, DeleteTopicsRequest,
        DescribeConfigsRequest, DescribeUserScramCredentialsRequest, FindCoordinatorRequest,
        HeartbeatRequest, InitProducerIdRequest, ListOffsetsRequest, MetadataRequest, OffsetCommitRequest,
        OffsetForLeaderEpochRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
        create_acls::AclCreation,
        create_topics::CreatableTopic,
        describe_configs::DescribeConfigsResource,
        describe_user_scram_credentials::UserName,
        list_offsets::{ListOffsetsPartition, ListOffsetsTopic},
        metadata::MetadataRequestTopic,
        offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
        offset_for_leader_epoch::{OffsetForLeaderPartition, OffsetForLeaderTopic},
    },
};
use metadata_client::{HttpClient, HttpRequest, api};
use runtime::security::CREDENTIAL_CHECK_INTERVAL;
use settings::services_json::{AuthorizationMode, ListenerEntry};
use sim::{SimCluster, Stopwatch, eventually, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    kafka::{self, Client, batch, fetch_partition, fetch_request, produce_batch},
    metadata::{PUSH_MS, create_topic},
};

const TOPIC_DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
const GROUP_DENIED: ErrorCode = ErrorCode::GROUP_AUTHORIZATION_FAILED;
const CLUSTER_DENIED: ErrorCode = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;

fn rule(user: &str, operation: Operation, resource_type: ResourceType, name: &str) -> AclBinding {
    AclBinding {
        resource_type,
        resource_name: name.to_owned(),
        pattern_type: PatternType::Literal,
        principal: format!("User:{user}").parse().unwrap(),
        host: "*".to_owned(),
        operation,
        permission: Permission::Allow,
    }
}

/// Adds ACLs, and removes all others with the operation `removed`.
async fn alter_acls(cluster: &SimCluster, add: Vec<AclBinding>, removed: Option<Operation>) {
    let filter = removed.map(|_| AclFilter { operation: removed, ..AclFilter::default() });
    cluster
        .call(api::alter_acls(&AlterAclsRequest {
            add,
            remove: filter.into_iter().collect(),
            match_all: false,
        }))
        .await;
}

/// Starts a broker with the topics `orders` and `payroll`. All clients may read `orders` and use
/// the group `ci`.
async fn start(cluster: &SimCluster) -> BrokerFixture {
    let added = vec![
        rule("*", Operation::Read, ResourceType::Topic, "orders"),
        rule("*", Operation::Read, ResourceType::Group, "ci"),
    ];
    alter_acls(cluster, added, None).await;
    let mut settings = cluster.broker_settings(101, &[]);
    settings.security.authorization = AuthorizationMode::Enforce;
    let broker = BrokerFixture::start_with(cluster, settings).await;
    create_topic(cluster, "orders", 1, &[101]).await;
    create_topic(cluster, "payroll", 1, &[101]).await;
    eventually("the broker leads the topic", async || {
        fetch_partition(&mut Client::new(&broker).await, &fetch_request(0, 0, 0)).await.error_code.is_none()
    })
    .await;
    broker
}

#[test]
fn hidden_topics_look_like_missing_ones() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut client = Client::new(&broker).await;

        let all = client.call(12, &MetadataRequest { topics: None, ..MetadataRequest::default() }).await;
        let names: Vec<_> = all.topics.iter().map(|topic| topic.name.as_deref()).collect();
        assert_eq!(names, [Some("orders")]);

        let named = ["orders", "payroll", "missing"]
            .map(|name| MetadataRequestTopic { name: Some(name.into()), ..MetadataRequestTopic::default() });
        let response = client
            .call(12, &MetadataRequest { topics: Some(named.into()), ..MetadataRequest::default() })
            .await;
        let found: BTreeMap<_, _> = response
            .topics
            .iter()
            .map(|topic| (topic.name.as_deref().unwrap(), (topic.error_code, topic.topic_id.is_nil())))
            .collect();
        let expected = [
            ("missing", (TOPIC_DENIED, true)),
            ("orders", (ErrorCode::NONE, false)),
            ("payroll", (TOPIC_DENIED, true)),
        ];
        assert_eq!(found, BTreeMap::from(expected));

        for name in ["payroll", "missing"] {
            let partitions = vec![ListOffsetsPartition { timestamp: -1, ..ListOffsetsPartition::default() }];
            let topic = ListOffsetsTopic { name: name.into(), partitions };
            let offsets = client
                .call(6, &ListOffsetsRequest { topics: vec![topic], ..ListOffsetsRequest::default() })
                .await;
            assert_eq!(offsets.topics[0].partitions[0].error_code, TOPIC_DENIED, "{name}");
            let mut fetch = fetch_request(0, 0, 0);
            fetch.topics[0].topic = name.into();
            assert_eq!(fetch_partition(&mut client, &fetch).await.error_code, TOPIC_DENIED, "{name}");
        }
    });
}

#[test]
fn regular_expressions_match_only_visible_topics() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut client = Client::new(&broker).await;
        let find = FindCoordinatorRequest { key: "ci".into(), ..FindCoordinatorRequest::default() };
        let join = ConsumerGroupHeartbeatRequest {
            group_id: "ci".into(),
            member_id: "m".into(),
            rebalance_timeout_ms: 60_000,
            subscribed_topic_regex: Some(".*".into()),
            topic_partitions: Some(Vec::new()),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        eventually("the member joins", async || {
            let mut client = Client::new(&broker).await;
            client.call(3, &find).await.error_code.is_none()
                && client.call(1, &join).await.error_code.is_none()
        })
        .await;
        let assigned = client.call(1, &join).await.assignment.unwrap().topic_partitions;
        let visible =
            client.call(12, &MetadataRequest { topics: None, ..MetadataRequest::default() }).await.topics;
        assert_eq!((assigned.len(), assigned[0].topic_id), (1, visible[0].topic_id));
    });
}

#[test]
fn user_that_is_described_twice_is_a_duplicate_resource() {
    scenario(async |cluster| {
        let added = vec![rule("*", Operation::Describe, ResourceType::Cluster, "kafka-cluster")];
        alter_acls(cluster, added, None).await;
        let broker = start(cluster).await;
        let users = Some(["alice"; 2].map(|name| UserName { name: name.into() }).into());
        let response = broker.call(0, &DescribeUserScramCredentialsRequest { users }).await;
        let codes: Vec<_> = response.results.iter().map(|result| result.error_code).collect();
        assert_eq!(codes, [ErrorCode::DUPLICATE_RESOURCE]);
    });
}

#[test]
fn deletion_of_a_missing_topic_is_not_refused_if_the_client_may_describe_it() {
    scenario(async |cluster| {
        let added = vec![rule("*", Operation::Describe, ResourceType::Topic, "gone")];
        alter_acls(cluster, added, None).await;
        let broker = start(cluster).await;
        let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        for (name, expected) in [("gone", unknown), ("hidden", TOPIC_DENIED), ("orders", TOPIC_DENIED)] {
            let request =
                DeleteTopicsRequest { topic_names: vec![name.into()], ..DeleteTopicsRequest::default() };
            assert_eq!(broker.call(5, &request).await.responses[0].error_code, expected, "{name}");
        }
    });
}

#[test]
fn cluster_action_allows_offsets_for_leader_epochs() {
    scenario(async |cluster| {
        let added = vec![rule("*", Operation::ClusterAction, ResourceType::Cluster, "kafka-cluster")];
        alter_acls(cluster, added, None).await;
        let broker = start(cluster).await;
        let topic = OffsetForLeaderTopic {
            topic: "hidden".into(),
            partitions: vec![OffsetForLeaderPartition::default()],
        };
        let request =
            OffsetForLeaderEpochRequest { topics: vec![topic], ..OffsetForLeaderEpochRequest::default() };
        let response = broker.call(4, &request).await;
        assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    });
}

#[test]
fn requests_without_permission_are_refused() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let mut client = Client::new(&broker).await;
        assert_eq!(produce_batch(&mut client, batch(&["a"])).await.error_code, TOPIC_DENIED);

        let topic = CreatableTopic {
            name: "new".into(),
            num_partitions: 1,
            replication_factor: 1,
            ..CreatableTopic::default()
        };
        let created = client
            .call(7, &CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() })
            .await;
        assert_eq!(created.topics[0].error_code, TOPIC_DENIED);
        let request =
            DeleteTopicsRequest { topic_names: vec!["payroll".into()], ..DeleteTopicsRequest::default() };
        assert_eq!(client.call(5, &request).await.responses[0].error_code, TOPIC_DENIED);
        let resource = DescribeConfigsResource {
            resource_type: 2,
            resource_name: "orders".into(),
            ..DescribeConfigsResource::default()
        };
        let request =
            DescribeConfigsRequest { resources: vec![resource], ..DescribeConfigsRequest::default() };
        assert_eq!(client.call(4, &request).await.results[0].error_code, TOPIC_DENIED);

        for (group_id, topic, expected) in
            [("ci", "payroll", TOPIC_DENIED), ("other", "orders", GROUP_DENIED)]
        {
            let partitions = vec![OffsetCommitRequestPartition::default()];
            let topic = OffsetCommitRequestTopic {
                name: topic.into(),
                partitions,
                ..OffsetCommitRequestTopic::default()
            };
            let request = OffsetCommitRequest {
                group_id: group_id.into(),
                topics: vec![topic],
                ..OffsetCommitRequest::default()
            };
            assert_eq!(
                client.call(8, &request).await.topics[0].partitions[0].error_code,
                expected,
                "{group_id}"
            );
        }
        let request = HeartbeatRequest { group_id: "other".into(), ..HeartbeatRequest::default() };
        assert_eq!(client.call(4, &request).await.error_code, GROUP_DENIED);
        let request = FindCoordinatorRequest { key: "other".into(), ..FindCoordinatorRequest::default() };
        assert_eq!(client.call(3, &request).await.error_code, GROUP_DENIED);

        let request = InitProducerIdRequest { transactional_id: None, ..InitProducerIdRequest::default() };
        assert_eq!(client.call(4, &request).await.error_code, CLUSTER_DENIED);
        let request = CreateAclsRequest { creations: vec![AclCreation::default()] };
        assert_eq!(client.call(3, &request).await.results[0].error_code, CLUSTER_DENIED);

        // Changes apply to open connections.
        let added = vec![rule("*", Operation::Write, ResourceType::Topic, "orders")];
        alter_acls(cluster, added, Some(Operation::Read)).await;
        eventually("the client may write", async || {
            produce_batch(&mut client, batch(&["a"])).await.error_code.is_none()
        })
        .await;
        assert_eq!(fetch_partition(&mut client, &fetch_request(0, 0, 0)).await.error_code, TOPIC_DENIED);
    });
}

#[test]
fn a_bulk_write_ends_with_the_permission() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let write = vec![rule("*", Operation::Write, ResourceType::Topic, "orders")];
        alter_acls(cluster, write, None).await;
        eventually("the client may write", async || {
            produce_batch(&mut Client::new(&broker).await, batch(&["a"])).await.error_code.is_none()
        })
        .await;

        let mut writer = Client::at(&broker.rest_address()).await;
        let head = "POST /api/v1/topics/orders/records HTTP/1.1\r\nhost: localhost\r\n\
                    content-type: application/x-ndjson\r\ntransfer-encoding: chunked\r\n\r\n";
        writer.write_bytes(head.as_bytes()).await;
        let line = b"e\r\n{\"value\":\"a\"}\n\r\n";
        writer.write_bytes(line).await;
        eventually("the first line is written", async || {
            fetch_partition(&mut Client::new(&broker).await, &fetch_request(0, 0, 0)).await.high_watermark
                == 2
        })
        .await;
        alter_acls(cluster, Vec::new(), Some(Operation::Write)).await;
        // The broker checks the permission once per second, and responds before the end of the
        // body.
        sleep_ms(1_000 + PUSH_MS).await;
        writer.write_bytes(line).await;
        let response = writer.read_text().await;
        assert!(response.contains("PERMISSION_DENIED"), "{response}");
        assert_eq!(
            fetch_partition(&mut Client::new(&broker).await, &fetch_request(0, 0, 0)).await.high_watermark,
            2
        );
    });
}

/// Names in the path do not matter: the permission is checked first.
#[test]
fn each_rest_request_needs_a_permission() {
    scenario(async |cluster| {
        let broker = start(cluster).await;
        let document: serde_json::Value = broker.get(routes::OPENAPI.path).await.json().unwrap();
        let client = HttpClient::default();
        for (template, operations) in document["paths"].as_object().unwrap() {
            let path = template.split('/').map(|part| if part.starts_with('{') { "1" } else { part });
            let url = format!("{}{}", broker.url(), path.collect::<Vec<_>>().join("/"));
            for method in operations.as_object().unwrap().keys() {
                let method = Method::from_bytes(method.to_uppercase().as_bytes()).unwrap();
                let right = routes::find(method.as_str(), template).unwrap().right;
                let status = client.send(HttpRequest::new(method.clone(), &url)).await.unwrap().status;
                let is_open = matches!(right, Right::Anyone | Right::Contents(_));
                assert_eq!(status == 401, !is_open, "{method} {template}: {status}");
            }
        }
    });
}

/// Creates the user `alice` with the password `pencil`, and allows logins without TLS.
async fn add_alice(cluster: &SimCluster) {
    cluster.make_clients_local().await;
    let request = SetPasswordRequest { password: Some(Password("pencil".to_owned())) };
    cluster.call(api::set_password("alice", &request)).await;
}

/// Responses in version 0 do not contain the lifetime, so these clients do not log in again
/// (KAFKA-9241).
#[test]
fn a_session_ends_unless_the_client_logs_in_again() {
    scenario(async |cluster| {
        add_alice(cluster).await;
        let broker = kafka::start(cluster, &["connections.max.reauth.ms=3000"]).await;
        let log_in = async |client: &mut Client, version| {
            let plain = SaslHandshakeRequest { mechanism: "PLAIN".into() };
            assert_eq!(client.call(1, &plain).await.error_code, ErrorCode::NONE);
            let token = SaslAuthenticateRequest { auth_bytes: Bytes::from_static(b"\0alice\0pencil") };
            let response = client.call(version, &token).await;
            assert_eq!(response.error_code, ErrorCode::NONE);
            response.session_lifetime_ms
        };
        let mut old = Client::new(&broker).await;
        let mut current = Client::new(&broker).await;
        assert_eq!((log_in(&mut current, 2).await, log_in(&mut old, 0).await), (3_000, 0));
        let logged_in = Stopwatch::start();
        for (ms, is_closed) in [(2_990, false), (3_010, true)] {
            logged_in.sleep_until_ms(ms).await;
            old.send(1, 1, &HeartbeatRequest::default()).await;
            assert_eq!(old.is_closed().await, is_closed, "after {ms} ms");
        }
        assert_eq!(log_in(&mut current, 2).await, 3_000);
        current.call(1, &HeartbeatRequest::default()).await;
    });
}

#[test]
fn remote_clients_log_in_without_tls_only_behind_a_declared_proxy() {
    scenario(async |cluster| {
        let request = SetPasswordRequest { password: Some(Password("pencil".to_owned())) };
        cluster.call(api::set_password("alice", &request)).await;
        let mut settings = cluster.broker_settings(101, &[]);
        settings.listeners.push(ListenerEntry {
            name: ListenerName::new("PROXIED").unwrap(),
            protocol: SecurityProtocol::SaslSsl,
            port: 9093,
            advertised_port: 443,
            tls_ends_at_proxy: true,
            ..settings.listeners[0].clone()
        });
        let broker = BrokerFixture::start_with(cluster, settings).await;
        let plain = SaslHandshakeRequest { mechanism: "PLAIN".into() };
        assert_eq!(broker.call(1, &plain).await.error_code, ErrorCode::UNSUPPORTED_SASL_MECHANISM);
        let mut client = Client::at(&kafka_client::Address { port: 9093, ..broker.kafka_address() }).await;
        assert_eq!(client.call(1, &plain).await.error_code, ErrorCode::NONE);
        let token = SaslAuthenticateRequest { auth_bytes: Bytes::from_static(b"\0alice\0pencil") };
        assert_eq!(client.call(2, &token).await.error_code, ErrorCode::NONE);
    });
}

#[test]
fn a_login_gives_the_permissions_of_the_user() {
    scenario(async |cluster| {
        add_alice(cluster).await;
        let added = vec![rule("alice", Operation::Write, ResourceType::Topic, "orders")];
        alter_acls(cluster, added, None).await;
        let broker = start(cluster).await;

        let plain = SaslHandshakeRequest { mechanism: "PLAIN".into() };
        let log_in = async |client: &mut Client, message: &'static str| {
            assert_eq!(client.call(1, &plain).await.error_code, ErrorCode::NONE);
            client
                .call(2, &SaslAuthenticateRequest { auth_bytes: Bytes::from_static(message.as_bytes()) })
                .await
        };
        let mut idle = Client::new(&broker).await;
        assert_eq!(produce_batch(&mut idle, batch(&["a"])).await.error_code, TOPIC_DENIED);
        assert_eq!(log_in(&mut idle, "\0alice\0pencil").await.error_code, ErrorCode::NONE);
        assert_eq!(produce_batch(&mut idle, batch(&["a"])).await.error_code, ErrorCode::NONE);

        // Old clients send the token without a request header.
        let mut client = Client::new(&broker).await;
        assert_eq!(client.call(0, &plain).await.error_code, ErrorCode::NONE);
        client.write_bytes(b"\0\0\0\x0d\0alice\0pencil").await;
        assert_eq!(client.receive_frame().await, Bytes::new());
        assert_eq!(produce_batch(&mut client, batch(&["a"])).await.error_code, ErrorCode::NONE);

        let mut client = Client::new(&broker).await;
        let refused = log_in(&mut client, "\0alice\0pen").await;
        assert_eq!(refused.error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
        assert!(client.is_closed().await);

        cluster.call(api::delete_user("alice")).await;
        let deleted = Stopwatch::start();
        assert!(idle.is_closed().await, "connections of a deleted user end");
        deleted.assert_ms(0..=runtime::clock::as_ms(CREDENTIAL_CHECK_INTERVAL) + PUSH_MS);
    });
}
