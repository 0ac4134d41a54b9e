//! Metadata nodes as processes: shutdown, refused starts, and loss of leadership.

use std::time::{Duration, Instant};

use common::NodeId;
use http_api::ErrorCode;
use metadata_client::{CallError, HttpClient, HttpRequest, api, survey};

use super::support::{DEADLINE, Quorum, create_topic};
use crate::identity::wait_for_recorded_databases;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn terminated_leader_transfers_leadership_and_exits_successfully() {
    let mut quorum = Quorum::start(3).await.with_broker().await;
    for round in 0..3 {
        let leader = quorum.leader().await;
        let status = quorum.terminate(leader.id.0).await;
        assert!(status.success(), "{status}: {}", quorum.logged(leader.id.0));
        assert!(quorum.logged(leader.id.0).contains("raft.handed_over"), "{}", quorum.logged(leader.id.0));
        create_topic(&quorum.client, &format!("after-{round}")).await.unwrap();
        quorum.start_node(leader.id.0).await;
        quorum.converged().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_lost_its_disk_waits_unready() {
    let mut quorum = Quorum::start(3).await;
    let leader = quorum.leader().await;
    quorum.converged().await;
    let recorded = testkit::eventually("the leader logs recorded databases", DEADLINE, async || {
        let recorded = (1..=3).any(|id| quorum.logged(id).contains("raft.members_recorded"));
        if recorded { Ok(()) } else { Err("not yet") }
    });
    recorded.await;
    // The first entry may cover only some of the nodes.
    wait_for_recorded_databases(&quorum.observer).await;
    let wiped = (1..=3).find(|id| *id != leader.id.0).unwrap();
    quorum.kill(wiped).await;
    std::fs::remove_dir_all(quorum.database(wiped).parent().unwrap()).unwrap();
    quorum.start_node(wiped).await;
    let command = format!("dmq raft members replace {wiped}");
    testkit::wait_until("the log names the command", DEADLINE, async || {
        quorum.logged(wiped).contains(&command)
    })
    .await;
    let http = HttpClient::default();
    let url = quorum.observer.url(NodeId(wiped)).to_owned();
    let readiness = survey::readiness(&http, &url, DEADLINE).await.unwrap();
    assert!(!readiness.ready && readiness.checks.iter().any(|check| check.detail.contains(&command)));
    assert_eq!(http.send(HttpRequest::get(format!("{url}/livez"))).await.unwrap().status, 200);
    let topics = api::topics().send(&http, &url).await;
    assert_eq!(topics.unwrap_err().code(), Some(ErrorCode::NotReady));
    assert_eq!(api::raft_status().send(&http, &url).await.unwrap().last_log_index, 0);
    assert!(quorum.terminate(wiped).await.success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn port_in_use_and_invalid_configuration_are_reported() {
    let quorum = Quorum::start(1).await;
    let second = std::process::Command::new(testkit::dmq())
        .arg("metadata-node")
        .args(["--id", "1", "--services"])
        .arg(quorum.services())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&second.stderr);
    assert_eq!(second.status.code(), Some(3), "{text}");
    assert!(text.contains("in use"), "{text}");
    let unknown = std::process::Command::new(testkit::dmq())
        .arg("metadata-node")
        .args(["--id", "9", "--services"])
        .arg(quorum.services())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&unknown.stderr);
    assert_eq!(unknown.status.code(), Some(2), "{text}");
    assert!(text.contains("does not contain metadata node 9"), "{text}");
}

/// The other nodes elect a new leader while the old one is paused.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_leader_refuses_requests_after_it_has_resumed() {
    let mut quorum = Quorum::start(3).await.with_broker().await;
    let old = quorum.leader().await;
    quorum.process(old.id.0).pause().unwrap();
    let others = quorum.observer.without(&[old.id]);
    let new = testkit::eventually("the others elect one of them", DEADLINE, async || {
        match others.wait_for_leader(DEADLINE).await {
            Ok(new) if new.id != old.id => Ok(new),
            Ok(_) => Err("they still follow the paused leader".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    })
    .await;
    create_topic(&quorum.client, "while-away").await.unwrap();
    quorum.process(old.id.0).resume().unwrap();
    // Its first response must not come from its old role.
    let mut request = api::delete_topic("while-away");
    request.timeout = Some(DEADLINE);
    match quorum.observer.call(old.id, &request).await {
        Err(CallError::NotController { .. }) => {}
        Err(CallError::Problem(problem)) if problem.code == ErrorCode::NotController => {}
        other => panic!("{other:?}"),
    }
    quorum.converged().await;
    assert!(quorum.leader().await.term >= new.term);
    quorum.observer.call(NodeId(old.id.0), &api::topic("while-away")).await.unwrap();
}

/// A scenario of the simulator checks that these faults cause no election. Here, a busy machine
/// could cause one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_succeed_while_a_follower_is_paused_or_killed() {
    let mut quorum = Quorum::start(3).await.with_broker().await;
    let leader = quorum.leader().await;
    let follower = (1..=3).find(|id| *id != leader.id.0).unwrap();
    for round in 0..2 {
        quorum.process(follower).pause().unwrap();
        // This is longer than the timeout of the leader's requests to the follower.
        let end = Instant::now() + Duration::from_millis(2200);
        let mut number = 0;
        while Instant::now() < end {
            create_topic(&quorum.client, &format!("p-{round}-{number}")).await.unwrap();
            number += 1;
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        quorum.process(follower).resume().unwrap();
        quorum.converged().await;
        quorum.kill(follower).await;
        create_topic(&quorum.client, &format!("k-{round}")).await.unwrap();
        quorum.start_node(follower).await;
        quorum.converged().await;
    }
}
