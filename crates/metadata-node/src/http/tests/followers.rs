//! Nodes that do not lead name the controller.

use std::time::Duration;

use axum::{
    body::Body,
    http::{Method, Request},
};
use http_api::ErrorCode;
use serde_json::json;
use testkit::with_network;

use super::harness::{SESSION, TestNode, founders};

/// Starts three nodes and waits until all of them know the leader. The leader is the first one.
pub(super) async fn quorum() -> Vec<TestNode> {
    let founders = founders(3).await;
    let mut nodes = Vec::new();
    for id in 1..=3 {
        nodes.push(TestNode::start(id, &founders, SESSION).await);
    }
    nodes.iter().for_each(TestNode::admit);
    let leader = nodes[0]
        .eventually("a leader that all know", || {
            let leader = nodes.iter().position(|node| node.consensus.leader().is_self)?;
            let id = nodes[leader].consensus.node_id();
            nodes.iter().all(|node| node.consensus.leader().is(id)).then_some(leader)
        })
        .await;
    nodes.swap(0, leader);
    nodes
}

#[test]
fn follower_names_the_leader_or_redirects() {
    with_network(async |_| {
        let nodes = quorum().await;
        let leader = &nodes[0];
        let follower = &nodes[1];
        let leader_id = leader.consensus.node_id().to_string();
        let writes = [
            (Method::POST, "/api/v1/metadata/topics"),
            (Method::PATCH, "/api/v1/metadata/topics/t"),
            (Method::DELETE, "/api/v1/metadata/topics/t"),
            (Method::POST, "/api/v1/metadata/brokers"),
            (Method::DELETE, "/api/v1/metadata/brokers/1"),
            (Method::POST, "/api/v1/metadata/heartbeat/1"),
            (Method::POST, "/api/v1/metadata/isr"),
            (Method::POST, "/api/v1/metadata/tiers"),
            (Method::POST, "/api/v1/metadata/suspicions"),
            (Method::POST, "/api/v1/metadata/elections"),
            (Method::POST, "/api/v1/metadata/producer-ids"),
            (Method::POST, "/api/v1/metadata/internal-topics"),
            (Method::POST, "/api/v1/metadata/features"),
            (Method::POST, "/api/v1/raft/members"),
            (Method::DELETE, "/api/v1/raft/members/9"),
            (Method::POST, "/api/v1/raft/members/9/replace"),
            (Method::POST, "/api/v1/raft/transfer-leader"),
        ];
        for (method, path) in writes {
            let response = follower.send_empty(method.clone(), path).await;
            response.expect_problem(ErrorCode::NotController);
            assert_eq!(response.header("x-controller-leader"), Some(leader_id.as_str()), "{method} {path}");
            assert_eq!(response.header("x-controller-url"), Some(leader.url.as_str()), "{method} {path}");
            assert_eq!(response.header("retry-after"), None, "{method} {path}");

            let response = follower.send_empty(method.clone(), &format!("{path}?redirect=true")).await;
            assert_eq!(response.status, 307, "{method} {path}");
            assert_eq!(response.expect_status(307)["status"], 307, "{method} {path}");
            let location = format!("{}{path}?redirect=true", leader.url);
            assert_eq!(response.header("location"), Some(location.as_str()), "{method} {path}");
            assert_eq!(response.header("x-controller-leader"), Some(leader_id.as_str()), "{method} {path}");
        }
    });
}

#[test]
fn linearizable_read_of_a_follower_includes_acknowledged_writes() {
    with_network(async |_| {
        let nodes = quorum().await;
        nodes[0].register(101, 1).await;
        for n in 0..20 {
            let name = format!("t{n}");
            let topic = json!({"topicName": name, "numPartitions": 1, "replicationFactor": 1});
            nodes[0].post("/api/v1/metadata/topics", &topic).await.expect_status(201);
            let path = format!("/api/v1/metadata/topics/{name}?consistency=linearizable");
            nodes[1].get(&path).await.expect_status(200);
        }
    });
}

#[test]
fn without_a_majority_only_plain_reads_succeed() {
    with_network(async |_| {
        let mut nodes = quorum().await;
        nodes[0].register(101, 1).await;
        let alone = nodes.pop().unwrap();
        alone
            .eventually("the broker", || {
                alone.consensus.read(|state| state.broker_count() == 1).then_some(())
            })
            .await;
        for node in &nodes {
            node.tasks.drain(Duration::from_secs(5)).await;
        }
        alone.eventually("no leader", || alone.consensus.leader().leader.is_none().then_some(())).await;
        let response = alone.post("/api/v1/metadata/topics", &json!({})).await;
        response.expect_problem(ErrorCode::NotController);
        assert_eq!(response.header("x-controller-leader"), None);
        assert_eq!(response.header("x-controller-url"), None);
        assert_eq!(response.header("retry-after"), Some("1"));
        // The node does not redirect if it knows no controller.
        alone
            .post("/api/v1/metadata/topics?redirect=true", &json!({}))
            .await
            .expect_problem(ErrorCode::NotController);

        alone.get("/api/v1/metadata/brokers/101").await.expect_status(200);
        assert_eq!(
            alone.get("/api/v1/metadata/cluster").await.expect_status(200)["controllerInfo"],
            json!(null)
        );
        alone.get("/api/v1/metadata/controller").await.expect_problem(ErrorCode::NotController);
        alone
            .get("/api/v1/metadata/brokers?consistency=linearizable")
            .await
            .expect_problem(ErrorCode::QuorumUnavailable);
        let ready = alone.get("/readyz?verbose").await.expect_status(503);
        assert_eq!((&ready["ready"], &ready["checks"][0]["ok"]), (&json!(false), &json!(false)));
        assert!(ready["checks"][0]["detail"].as_str().unwrap().contains("no leader is known"));
    });
}

#[test]
fn leader_reports_when_members_were_caught_up() {
    with_network(async |_| {
        let nodes = quorum().await;
        nodes[0].register(101, 1).await;
        let all = || {
            let contacts = nodes[0].consensus.status().contacts;
            let caught_up = contacts.values().filter(|contact| contact.last_caught_up.is_some()).count();
            (caught_up == nodes.len()).then_some(contacts)
        };
        let contacts = nodes[0].eventually("all are caught up", all).await;
        assert!(
            contacts.values().all(|contact| contact.last_caught_up <= Some(contact.last_answer)),
            "{contacts:?}"
        );
        let shown = nodes[0].get("/api/v1/raft/status").await.expect_status(200);
        assert!(shown["contacts"]["1"]["lastAnswer"].is_u64(), "{shown}");
        assert!(nodes[1].consensus.status().contacts.is_empty());
    });
}

#[test]
fn only_the_leader_knows_the_heartbeats() {
    with_network(async |_| {
        let nodes = quorum().await;
        nodes[0].register(101, 1).await;
        let seen = nodes[0].get("/api/v1/metadata/brokers/101").await.expect_status(200);
        assert!(seen["lastHeartbeat"].is_u64());
        let follower = &nodes[1];
        follower
            .eventually("the broker", || {
                follower.consensus.read(|state| state.broker_count() == 1).then_some(())
            })
            .await;
        let request = Request::get("/api/v1/metadata/brokers/101").body(Body::empty()).unwrap();
        assert!(follower.send(request).await.expect_status(200).get("lastHeartbeat").is_none());
    });
}
