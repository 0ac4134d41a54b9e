//! Requests for brokers that registered with a key.

use std::time::Duration;

use axum::{
    body::Body,
    http::{Method, Request},
};
use common::{Audience, BrokerKey, IncarnationId};
use http_api::{
    ErrorCode, Livez, ProcessRole,
    headers::{BROKER_PROOF, IDEMPOTENCY_KEY, ON_BEHALF_OF},
};
use http_server::{HttpLimits, KnownHosts};
use runtime::Tasks;
use serde_json::{Value, json};
use uuid::Uuid;

use super::harness::{TestNode, TestResponse};

const BROKERS: &str = "/api/v1/metadata/brokers";
const HEARTBEAT: &str = "/api/v1/metadata/heartbeat/101";

/// A broker process that only serves `/livez`.
struct Process {
    key: BrokerKey,
    incarnation: Uuid,
    port: u16,
    tasks: Tasks,
}

impl Process {
    async fn start(seed: u8, port: u16) -> Self {
        let listener = runtime::listen::bind("127.0.0.1", port).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let key = BrokerKey::new([seed; 32]);
        let incarnation = Uuid::new_v4();
        let tasks = Tasks::new();
        let livez = Livez {
            alive: true,
            role: ProcessRole::Broker,
            id: 101,
            incarnation_id: IncarnationId(incarnation),
            public_key: Some(key.public_key()),
            max_feature_level: None,
        };
        let routes = http_server::livez(&tasks, livez);
        http_server::serve(&tasks, listener, routes, HttpLimits::default(), KnownHosts::default());
        Self { key, incarnation, port, tasks }
    }

    async fn stop(self) {
        self.tasks.drain(Duration::from_secs(1)).await;
    }

    /// Registers a process with this incarnation and port, and with this process's key.
    async fn register(&self, node: &TestNode, incarnation: Uuid, port: u16) -> TestResponse {
        let body = json!({"brokerId": 101, "host": "127.0.0.1", "port": port, "incarnationId": incarnation});
        send(node, Some(&self.key), BROKERS, &body).await
    }
}

async fn send(node: &TestNode, key: Option<&BrokerKey>, path: &str, body: &Value) -> TestResponse {
    let mut request = Request::post(path).header("content-type", "application/json");
    if let Some(key) = key {
        request = request.header(BROKER_PROOF, key.prove_to(Audience::Controllers).to_string());
    }
    node.send(request.body(Body::from(body.to_string())).unwrap()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_owner_of_the_key_can_act_for_a_broker() {
    let node = TestNode::leading().await;
    let owner = Process::start(1, 0).await;
    let other = Process::start(2, 0).await;
    let registered = owner.register(&node, owner.incarnation, owner.port).await.expect_status(201);
    let epoch = &registered["brokerEpoch"];
    let last_heartbeat =
        async || node.get(&format!("{BROKERS}/101")).await.expect_status(200)["lastHeartbeat"].clone();
    let before = last_heartbeat().await;
    let shutdown = json!({"brokerEpoch": epoch, "wantShutdown": true});
    let isr = json!({"brokerId": 101, "brokerEpoch": epoch, "changes": []});
    let id = "00000000-0000-0000-0000-000000000001";
    let next = json!({"manifest": id, "manifestEpoch": 0, "start": 0, "end": 9, "endEpoch": 0});
    let change = json!({"topicName": "t", "topicId": id, "partition": 0, "leaderEpoch": 0, "next": next});
    let tier = json!({"brokerId": 101, "brokerEpoch": epoch, "change": change});
    let ids = json!({"brokerId": 101, "brokerEpoch": epoch});
    for key in [None, Some(&other.key)] {
        let answer = send(&node, key, HEARTBEAT, &json!({"brokerEpoch": epoch})).await.expect_status(200);
        assert_eq!((&answer["success"], &answer["brokerStatus"]), (&json!(false), &json!("ONLINE")));
        send(&node, key, HEARTBEAT, &shutdown).await.expect_problem(ErrorCode::BrokerNotAuthenticated);
        send(&node, key, "/api/v1/metadata/isr", &isr)
            .await
            .expect_problem(ErrorCode::BrokerNotAuthenticated);
        send(&node, key, "/api/v1/metadata/tiers", &tier)
            .await
            .expect_problem(ErrorCode::BrokerNotAuthenticated);
        send(&node, key, "/api/v1/metadata/producer-ids", &ids)
            .await
            .expect_problem(ErrorCode::BrokerNotAuthenticated);
    }
    assert_eq!(last_heartbeat().await, before, "heartbeats of other senders do not count");
    let signed = send(&node, Some(&owner.key), HEARTBEAT, &json!({"brokerEpoch": epoch})).await;
    assert_eq!(signed.expect_status(200)["success"], true);
    send(&node, Some(&owner.key), "/api/v1/metadata/producer-ids", &ids).await.expect_status(200);
    let answer = send(&node, Some(&owner.key), HEARTBEAT, &shutdown).await.expect_status(200);
    assert_eq!(answer["brokerStatus"], "DRAINING");

    let request = Request::post(HEARTBEAT).header(BROKER_PROOF, "no proof").body(Body::empty()).unwrap();
    node.send(request).await.expect_problem(ErrorCode::InvalidParameter);
}

#[tokio::test(flavor = "multi_thread")]
async fn broker_id_can_be_taken_over_with_its_key_or_at_its_address() {
    let node = TestNode::leading().await;
    let owner = Process::start(1, 0).await;
    let other = Process::start(2, 0).await;
    owner.register(&node, owner.incarnation, owner.port).await.expect_status(201);
    // The process is alive, so its address and its id are in use.
    other
        .register(&node, owner.incarnation, other.port)
        .await
        .expect_problem(ErrorCode::BrokerNotAuthenticated);
    other.register(&node, other.incarnation, other.port).await.expect_problem(ErrorCode::DuplicateBrokerId);
    // The process has ended. With its data directory, the broker can return at any address.
    let port = owner.port;
    owner.stop().await;
    other
        .register(&node, other.incarnation, other.port)
        .await
        .expect_problem(ErrorCode::BrokerNotAuthenticated);
    other.register(&node, other.incarnation, port).await.expect_problem(ErrorCode::BrokerNotAuthenticated);
    let moved = Process::start(1, 0).await;
    moved.register(&node, moved.incarnation, moved.port).await.expect_status(201);
    // Without the data directory, it can return at its last address.
    let port = moved.port;
    moved.stop().await;
    let new_disk = Process::start(3, port).await;
    other.register(&node, new_disk.incarnation, port).await.expect_problem(ErrorCode::BrokerNotAuthenticated);
    new_disk.register(&node, new_disk.incarnation, port).await.expect_status(201);
}

/// Creates topic `name` with these values of `X-On-Behalf-Of`, and returns the response.
async fn create_for(node: &TestNode, key: Option<&BrokerKey>, users: &[&str], name: &str) -> TestResponse {
    let mut request = Request::post("/api/v1/metadata/topics")
        .header("content-type", "application/json")
        .header(IDEMPOTENCY_KEY, Uuid::nil().to_string());
    if let Some(key) = key {
        request = request.header(BROKER_PROOF, key.prove_to(Audience::Controllers).to_string());
    }
    for (position, user) in users.iter().enumerate() {
        let header = if position == 0 { ON_BEHALF_OF.to_owned() } else { ON_BEHALF_OF.to_uppercase() };
        request = request.header(header, *user);
    }
    let body = json!({"topicName": name, "numPartitions": 1, "replicationFactor": 1});
    node.send(request.body(Body::from(body.to_string())).unwrap()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_broker_can_name_the_user_behind_a_request() {
    let node = TestNode::leading().await;
    let owner = Process::start(1, 0).await;
    let other = Process::start(2, 0).await;
    owner.register(&node, owner.incarnation, owner.port).await.expect_status(201);
    let author = async |topic: &str| {
        let events = node.get(&format!("/api/v1/metadata/history?topic={topic}")).await.expect_status(200);
        events[0]["author"].as_str().unwrap().to_owned()
    };
    let [alice, bob] = ["10.0.0.9 User:alice", "10.0.0.9 User:bob"];
    // The same idempotency key of different users belongs to different requests.
    create_for(&node, Some(&owner.key), &[alice], "a").await.expect_status(201);
    create_for(&node, Some(&owner.key), &[bob], "b").await.expect_status(201);
    create_for(&node, Some(&owner.key), &[bob], "b").await.expect_status(201);
    create_for(&node, Some(&owner.key), &[alice], "b").await.expect_problem(ErrorCode::IdempotencyKeyReused);
    assert_eq!(author("a").await, "User:alice at 10.0.0.9 via broker 101");
    assert_eq!(author("b").await, "User:bob at 10.0.0.9 via broker 101");

    // Other clients cannot choose their name.
    create_for(&node, Some(&other.key), &[alice], "c").await.expect_status(201);
    create_for(&node, None, &[alice, bob], "c").await.expect_status(201);
    assert_eq!(author("c").await, "User:ANONYMOUS at 10.0.0.7");
    for users in [&[alice, bob][..], &["alice"], &[""]] {
        let refused = create_for(&node, Some(&owner.key), users, "d").await;
        refused.expect_problem(ErrorCode::InvalidParameter);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn broker_can_be_removed_after_it_has_stopped() {
    let node = TestNode::leading().await;
    let broker = Process::start(1, 0).await;
    let registered = broker.register(&node, broker.incarnation, broker.port).await.expect_status(201);
    let path = format!("{BROKERS}/101");
    let refused = node.send_empty(Method::DELETE, &path).await.expect_problem(ErrorCode::BrokerRunning);
    assert_eq!(refused.fields["brokerId"], 101);
    broker.stop().await;
    node.send_empty(Method::DELETE, &path).await.expect_status(204);
    // The key was removed, too. Another process gets the id and a higher epoch.
    let other = Process::start(2, 0).await;
    let again = other.register(&node, other.incarnation, other.port).await.expect_status(201);
    assert!(again["brokerEpoch"].as_i64() > registered["brokerEpoch"].as_i64(), "{again}");
}
