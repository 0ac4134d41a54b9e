//! Failure detection and pushes, with a real node and brokers that behave like separate processes
//! on the network. The clock is paused.

use std::{sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::{Request, State},
    middleware::{Next, from_fn},
    routing::post,
};
use common::{BrokerId, BrokerStatus, IncarnationId};
use http_api::{ErrorCode, Livez, MetadataPush, ProcessRole, PushAck, UpdateType, routes};
use http_server::{HttpLimits, KnownHosts};
use metadata_core::Event;
use runtime::Tasks;
use serde_json::json;
use settings::services_json::{BrokerTimings, ClusterConfig};
use testkit::{Network, with_network};
use tokio::{
    sync::watch,
    time::{Instant, advance, sleep, timeout},
};
use uuid::Uuid;

use super::{Controller, ControllerConfig};
use crate::http::tests::harness::TestNode;

/// A session timeout that has no effect on a test.
const LONG: Duration = Duration::from_secs(60);

/// The time to detect the end of a process: a pause of 5 ms, and a connection that is refused.
const DETECTION: Duration = Duration::from_millis(10);

/// The highest feature level that the brokers support.
const SUPPORTED_LEVEL: u16 = 7;

/// A broker that responds to probes and pushes.
struct FakeBroker {
    id: i32,
    port: u16,
    incarnation: Uuid,
    tasks: Tasks,
    pushes: watch::Receiver<Vec<MetadataPush>>,
    watches: watch::Receiver<usize>,
}

impl FakeBroker {
    /// Starts a broker on `port`, or on a free port if it is 0.
    async fn start(id: i32, port: u16) -> Self {
        Self::start_as(id, port, Uuid::new_v4()).await
    }

    async fn start_as(id: i32, port: u16, incarnation: Uuid) -> Self {
        let tasks = Tasks::new();
        let (sender, pushes) = watch::channel(Vec::new());
        let (counter, watches) = watch::channel(0);
        let livez = Livez {
            alive: true,
            role: ProcessRole::Broker,
            id: u64::try_from(id).unwrap(),
            incarnation_id: IncarnationId(incarnation),
            public_key: None,
            max_feature_level: Some(SUPPORTED_LEVEL),
        };
        let router = Router::new()
            .route(routes::PUSH_METADATA.path, post(receive_push))
            .with_state((BrokerId(id), Arc::new(sender)))
            .merge(http_server::livez(&tasks, livez))
            .layer(from_fn(move |request: Request, next: Next| {
                if request.uri().query() == Some("watch=true") {
                    counter.send_modify(|count| *count += 1);
                }
                next.run(request)
            }));
        let listener = runtime::listen::bind("127.0.0.1", port).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        http_server::serve(&tasks, listener, router, HttpLimits::default(), KnownHosts::default());
        Self { id, port, incarnation, tasks, pushes, watches }
    }

    async fn register(&self, node: &TestNode) {
        node.register_as(self.id, self.port, self.incarnation).await.expect_status(201);
    }

    /// Waits until the controller has seen the broker and watches it.
    async fn watched(&mut self) {
        self.watches.wait_for(|count| *count > 0).await.unwrap();
        // The response is still on its way.
        sleep(2 * Network::LATENCY).await;
    }
}

type PushState = (BrokerId, Arc<watch::Sender<Vec<MetadataPush>>>);

async fn receive_push(
    State((broker_id, pushes)): State<PushState>,
    Json(push): Json<MetadataPush>,
) -> Json<PushAck> {
    pushes.send_modify(|all| all.push(push));
    Json(PushAck { success: true, broker_id, applied: true })
}

fn status(node: &TestNode, id: i32) -> BrokerStatus {
    node.consensus.read(|state| state.broker(BrokerId(id)).unwrap().status)
}

/// Returns the time until the broker has the status.
async fn wait_for_status(node: &TestNode, id: i32, expected: BrokerStatus) -> Duration {
    let start = Instant::now();
    let mut versions = node.consensus.watch_version();
    let changed = versions.wait_for(|_| status(node, id) == expected);
    assert!(timeout(2 * LONG, changed).await.is_ok(), "broker {id} is not {expected:?}");
    start.elapsed()
}

#[test]
fn broker_is_offline_immediately_after_its_process_was_killed() {
    with_network(async |network| {
        let node = TestNode::leading_with(LONG).await;
        let mut brokers = Vec::new();
        for id in 101..=103 {
            brokers.push(FakeBroker::start(id, 0).await);
            brokers.last().unwrap().register(&node).await;
        }
        let topic = json!({"topicName": "t", "numPartitions": 6, "replicationFactor": 3});
        node.post("/api/v1/metadata/topics", &topic).await.expect_status(201);
        for broker in &mut brokers {
            broker.watched().await;
        }
        network.close_port(brokers[0].port);
        let elapsed = wait_for_status(&node, 101, BrokerStatus::Offline).await;
        assert!(elapsed <= DETECTION, "{elapsed:?}");
        let without_leader = node.consensus.read(metadata_core::State::offline_partitions);
        assert_eq!(without_leader, 0);
        assert_eq!(node.consensus.read(|state| state.leader_partitions(BrokerId(101))), 0);
        assert_eq!(status(&node, 102), BrokerStatus::Online);
        // A new process on the same port gets the id immediately.
        let successor = FakeBroker::start(101, brokers[0].port).await;
        successor.register(&node).await;
        assert_eq!(status(&node, 101), BrokerStatus::Online);
    });
}

#[test]
fn processes_that_prevent_a_feature_level_are_named() {
    with_network(async |_| {
        let node = TestNode::leading_with(LONG).await;
        let broker = FakeBroker::start(101, 0).await;
        broker.register(&node).await;
        assert_eq!(node.controller().find_older_processes(SUPPORTED_LEVEL).await, [""; 0]);
        let older = node.controller().find_older_processes(SUPPORTED_LEVEL + 1).await;
        assert_eq!(older, ["broker 101 supports level 7"]);
        // No process listens on port 1.
        node.register(102, 1).await;
        let older = node.controller().find_older_processes(1).await;
        assert!(older.contains(&"broker 102 does not respond".to_owned()), "{older:?}");
    });
}

#[test]
fn silent_broker_is_offline_after_its_session_and_returns_with_a_heartbeat() {
    with_network(async |_| {
        let session = Duration::from_millis(600);
        let node = TestNode::leading_with(session).await;
        let broker = FakeBroker::start(101, 0).await;
        broker.register(&node).await;
        let elapsed = wait_for_status(&node, 101, BrokerStatus::Offline).await;
        assert!((session..=session + DETECTION).contains(&elapsed), "{elapsed:?}");
        // The process is alive, but was silent.
        let heartbeat = "/api/v1/metadata/heartbeat/101";
        let answer = node.send_empty(axum::http::Method::POST, heartbeat).await.expect_status(200);
        assert_eq!(answer["brokerStatus"], "ONLINE");
        assert_eq!(status(&node, 101), BrokerStatus::Online);
    });
}

#[test]
fn paused_controller_does_not_fence_brokers() {
    with_network(async |_| {
        let session = Duration::from_secs(3);
        let node = TestNode::leading_with(session).await;
        let mut broker = FakeBroker::start(101, 0).await;
        broker.register(&node).await;
        broker.watched().await;
        let version = node.consensus.read(metadata_core::State::version);
        advance(session + session / 4).await;
        // The controller refreshes before it watches another broker, and it commits its proposals
        // before a later write.
        let mut other = FakeBroker::start(102, 0).await;
        other.register(&node).await;
        other.watched().await;
        let topic = json!({"topicName": "t", "numPartitions": 1, "replicationFactor": 1});
        node.post("/api/v1/metadata/topics", &topic).await.expect_status(201);
        assert_eq!(status(&node, 101), BrokerStatus::Online);
        let statuses = node.consensus.deltas_since(version).unwrap();
        let statuses =
            statuses.iter().filter(|(_, event)| matches!(**event, Event::BrokerStatusChanged { .. }));
        assert_eq!(statuses.count(), 0);
    });
}

#[test]
fn silent_broker_is_fenced_although_the_controller_stalls_again_and_again() {
    with_network(async |_| {
        let session = Duration::from_secs(1);
        let node = TestNode::leading_with(session).await;
        let broker = FakeBroker::start(101, 0).await;
        broker.register(&node).await;
        tokio::select! {
            _ = wait_for_status(&node, 101, BrokerStatus::Offline) => {}
            () = stall_repeatedly(session * 3 / 5) => {}
        }
    });
}

/// Stalls the whole node, and lets it run for a moment in between. Does not end.
async fn stall_repeatedly(stall: Duration) {
    loop {
        advance(stall).await;
        sleep(Duration::from_millis(20)).await;
    }
}

#[test]
fn broker_is_fenced_after_its_shutdown() {
    with_network(async |network| {
        let node = TestNode::leading_with(LONG).await;
        let mut broker = FakeBroker::start(101, 0).await;
        broker.register(&node).await;
        broker.watched().await;
        let body = json!({
            "brokerEpoch": node.consensus.read(|state| state.broker(BrokerId(101)).unwrap().broker_epoch),
            "wantShutdown": true,
        });
        let answer = node.post("/api/v1/metadata/heartbeat/101", &body).await.expect_status(200);
        assert_eq!(answer["brokerStatus"], "DRAINING");
        // The broker announces its shutdown and closes its port.
        broker.tasks.drain(Duration::from_secs(5)).await;
        network.close_port(broker.port);
        let elapsed = wait_for_status(&node, 101, BrokerStatus::Offline).await;
        assert!(elapsed <= DETECTION, "{elapsed:?}");
    });
}

#[test]
fn broker_id_is_refused_while_another_process_uses_it() {
    with_network(async |network| {
        let node = TestNode::leading_with(LONG).await;
        let first = FakeBroker::start(101, 0).await;
        first.register(&node).await;
        let second = FakeBroker::start(101, 0).await;
        let refused = node.register_as(101, second.port, second.incarnation).await;
        refused.expect_problem(ErrorCode::DuplicateBrokerId);
        // The first process still has the id.
        let answer = node
            .send_empty(axum::http::Method::POST, "/api/v1/metadata/heartbeat/101")
            .await
            .expect_status(200);
        assert_eq!(answer["brokerStatus"], "ONLINE");
        // After its end, the second process does not have to wait for a session timeout.
        network.close_port(first.port);
        second.register(&node).await;
    });
}

#[test]
fn suspicion_of_a_live_broker_does_not_fence_it() {
    with_network(async |_| {
        let node = TestNode::leading_with(LONG).await;
        let mut broker = FakeBroker::start(101, 0).await;
        broker.register(&node).await;
        broker.watched().await;
        let suspicion = json!({"suspect": 101, "reporter": 102, "reason": "connection reset"});
        let answer = node.post(routes::SUSPECT_BROKER.path, &suspicion).await.expect_status(202);
        assert_eq!(answer["checking"], true);
        // Further reports do not cause another check within a short time.
        let answer = node.post(routes::SUSPECT_BROKER.path, &suspicion).await.expect_status(202);
        assert_eq!(answer["checking"], false);
        // The same task processes this registration after the check.
        let mut other = FakeBroker::start(102, 0).await;
        other.register(&node).await;
        other.watched().await;
        assert_eq!(status(&node, 101), BrokerStatus::Online);
    });
}

#[test]
fn refusing_address_proves_nothing_while_heartbeats_arrive() {
    with_network(async |_| {
        let node = TestNode::leading_with(Duration::from_secs(6)).await;
        // No process listens on port 1. The test sends the heartbeats of the broker.
        node.register(101, 1).await;
        let deadline = Instant::now() + Duration::from_secs(1);
        let mut interval = tokio::time::interval(Duration::from_millis(50));
        while Instant::now() < deadline {
            let answer = node
                .send_empty(axum::http::Method::POST, "/api/v1/metadata/heartbeat/101")
                .await
                .expect_status(200);
            assert_eq!(answer["brokerStatus"], "ONLINE");
            interval.tick().await;
        }
        // After a third of a session without heartbeats, the refused connection counts as proof.
        wait_for_status(&node, 101, BrokerStatus::Offline).await;
    });
}

#[test]
fn first_push_names_the_controller_and_later_ones_new_versions() {
    with_network(async |_| {
        let node = TestNode::leading_with(LONG).await;
        let mut broker = FakeBroker::start(101, 0).await;
        broker.register(&node).await;
        let term = node.consensus.leader().term;
        let first = broker.pushes.wait_for(|pushes| !pushes.is_empty()).await.unwrap()[0].clone();
        assert_eq!(first.update_type, UpdateType::ControllerChanged);
        assert_eq!((first.controller_id.0, first.controller_term), (1, term));
        assert_eq!(first.controller_url, node.url);
        for n in 0..20 {
            let topic = json!({"topicName": format!("t{n}"), "numPartitions": 1, "replicationFactor": 1});
            node.post("/api/v1/metadata/topics", &topic).await.expect_status(201);
        }
        let version = node.consensus.read(metadata_core::State::version);
        let pushes =
            broker.pushes.wait_for(|pushes| pushes.last().is_some_and(|push| push.version == version));
        let pushes = pushes.await.unwrap().clone();
        assert!(pushes[1..].iter().all(|push| push.update_type == UpdateType::MetadataChanged), "{pushes:?}");
        assert!(pushes.is_sorted_by(|a, b| a.version <= b.version), "{pushes:?}");
    });
}

#[test]
fn partitions_return_to_their_preferred_leader_when_it_is_in_sync() {
    with_network(async |network| {
        let node = TestNode::leading_with(LONG).await;
        let mut brokers = Vec::new();
        for id in [101, 102] {
            brokers.push(FakeBroker::start(id, 0).await);
            brokers.last().unwrap().register(&node).await;
        }
        for broker in &mut brokers {
            broker.watched().await;
        }
        let topic = json!({"topicName": "t", "assignments": [[101, 102]]});
        let topic = node.post("/api/v1/metadata/topics", &topic).await.expect_status(201);
        network.close_port(brokers[0].port);
        wait_for_status(&node, 101, BrokerStatus::Offline).await;
        let successor = FakeBroker::start(101, brokers[0].port).await;
        successor.register(&node).await;
        let (partition, epochs) = node.consensus.read(|state| {
            let partition = state.topic("t").unwrap().partitions[0].clone();
            (partition, [101, 102].map(|id| state.broker(BrokerId(id)).unwrap().broker_epoch))
        });
        assert_eq!(partition.leader, Some(BrokerId(102)));
        let change = json!({
            "topicName": "t", "topicId": topic["topicId"], "partition": 0, "leaderEpoch": partition.leader_epoch,
            "partitionEpoch": partition.partition_epoch,
            "newIsr": [{"brokerId": 101, "brokerEpoch": epochs[0]}, {"brokerId": 102, "brokerEpoch": epochs[1]}],
        });
        let body = json!({"brokerId": 102, "brokerEpoch": epochs[1], "changes": [change]});
        let answer = node.post("/api/v1/metadata/isr", &body).await.expect_status(200);
        assert_eq!(answer["results"][0]["state"]["isr"], json!([101, 102]));
        let leader = || node.consensus.read(|state| state.topic("t").unwrap().partitions[0].leader);
        node.eventually("101 to lead again", || (leader() == Some(BrokerId(101))).then_some(())).await;
    });
}

#[test]
fn leadership_returns_only_to_a_process_that_was_reachable_for_the_delay() {
    with_network(async |network| {
        let node = TestNode::leading_with(10 * LONG).await;
        let mut old = FakeBroker::start(101, 0).await;
        let other = FakeBroker::start(102, 0).await;
        old.register(&node).await;
        other.register(&node).await;
        old.watched().await;
        let topic = json!({"topicName": "t", "assignments": [[101, 102]]});
        let topic = node.post("/api/v1/metadata/topics", &topic).await.expect_status(201);
        network.close_port(old.port);
        wait_for_status(&node, 101, BrokerStatus::Offline).await;

        // The new process has a DNS name for clients, and cannot be reached at first.
        let incarnation = Uuid::new_v4();
        let registration = json!({
            "brokerId": 101, "host": "127.0.0.1", "port": old.port, "incarnationId": incarnation,
            "listeners": [{"name": "PLAINTEXT", "protocol": "PLAINTEXT", "host": "broker-101.example.com", "port": 9092}],
        });
        node.post("/api/v1/metadata/brokers", &registration).await.expect_status(201);
        let partition = || node.consensus.read(|state| state.topic("t").unwrap().partitions[0].clone());
        let epoch = |id| node.consensus.read(|state| state.broker(BrokerId(id)).unwrap().broker_epoch);
        let change = json!({
            "topicName": "t", "topicId": topic["topicId"], "partition": 0, "leaderEpoch": partition().leader_epoch,
            "partitionEpoch": partition().partition_epoch,
            "newIsr": [{"brokerId": 101, "brokerEpoch": epoch(101)}, {"brokerId": 102, "brokerEpoch": epoch(102)}],
        });
        let body = json!({"brokerId": 102, "brokerEpoch": epoch(102), "changes": [change]});
        node.post("/api/v1/metadata/isr", &body).await.expect_status(200);
        sleep(Duration::from_secs(90)).await;
        assert_eq!((partition().leader, partition().isr.len()), (Some(BrokerId(102)), 2));

        let mut new = FakeBroker::start_as(101, old.port, incarnation).await;
        new.watched().await;
        sleep(Duration::from_secs(59)).await;
        assert_eq!(partition().leader, Some(BrokerId(102)));
        sleep(Duration::from_secs(2)).await;
        assert_eq!(partition().leader, Some(BrokerId(101)));
    });
}

#[test]
fn next_controller_does_not_add_removed_brokers() {
    with_network(async |_| {
        let node = TestNode::leading_with(LONG).await;
        let start_controller = |brokers| {
            let config = ControllerConfig {
                timings: BrokerTimings {
                    session_timeout: LONG,
                    leader_rebalance: Duration::ZERO,
                    ..BrokerTimings::default()
                },
                configured_brokers: ClusterConfig::local(1, brokers).brokers,
                replication_factor_cap: None,
            };
            Controller::start(node.consensus.clone(), Arc::default(), config, &node.tasks)
        };
        let is_known = |id| node.consensus.read(|state| state.broker(BrokerId(id)).is_some());
        let _first = start_controller(2);
        node.eventually("the configured brokers", || is_known(102).then_some(())).await;
        let removed = node.send_empty(axum::http::Method::DELETE, "/api/v1/metadata/brokers/101").await;
        removed.expect_status(204);
        // The next controller adds the missing brokers in the order of their ids.
        let _second = start_controller(3);
        node.eventually("another configured broker", || is_known(103).then_some(())).await;
        assert!(!is_known(101));
    });
}
