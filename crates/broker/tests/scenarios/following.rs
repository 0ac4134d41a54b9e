//! A broker follows its controller through elections, failures and outdated information.

use broker::Settings;
use common::{BrokerEpoch, BrokerId, BrokerStatus, MetadataVersion, NodeId, Term};
use http_api::{ErrorCode, MetadataPush, UpdateType, routes, storage::ReplicaRole};
use metadata_core::Command;
use runtime::StartError;
use tempfile::TempDir;
use tokio::net::TcpListener;

use crate::support::{BrokerFixture, Quorum, eventually, fixture::WAIT_TIMEOUT, send_push};

/// Starts three metadata nodes, and a broker that is ready.
async fn ready_broker() -> (Quorum, TempDir, BrokerFixture) {
    let quorum = Quorum::start(3).await;
    let dir = tempfile::tempdir().unwrap();
    let broker = BrokerFixture::start_ready(BrokerFixture::settings(quorum.urls(), dir.path())).await;
    (quorum, dir, broker)
}

/// Like [`ready_broker`], but the broker learns of changes only through pushes.
async fn ready_broker_without_heartbeats() -> (Quorum, TempDir, BrokerFixture) {
    let quorum = Quorum::start(3).await;
    let dir = tempfile::tempdir().unwrap();
    let settings = BrokerFixture::settings_without_heartbeats(quorum.urls(), dir.path());
    let broker = BrokerFixture::start_ready(settings).await;
    (quorum, dir, broker)
}

/// Like [`ready_broker`], with a shutdown timeout that is longer than the timeout of the test.
async fn ready_broker_with_long_shutdown() -> (Quorum, TempDir, BrokerFixture) {
    let quorum = Quorum::start(3).await;
    let dir = tempfile::tempdir().unwrap();
    let shutdown_timeout = WAIT_TIMEOUT * 2;
    let settings = Settings { shutdown_timeout, ..BrokerFixture::settings(quorum.urls(), dir.path()) };
    let broker = BrokerFixture::start_ready(settings).await;
    (quorum, dir, broker)
}

/// Shuts the broker down. This must not take as long as its shutdown timeout.
async fn stop_in_time(broker: BrokerFixture) {
    tokio::time::timeout(WAIT_TIMEOUT, broker.stop())
        .await
        .expect("the broker did not stop in time")
        .unwrap();
}

/// Waits until the broker ends by itself, and returns the reason.
async fn wait_for_end(broker: BrokerFixture) -> StartError {
    tokio::time::timeout(WAIT_TIMEOUT, broker.wait_for_end())
        .await
        .expect("the broker did not end in time")
        .unwrap_err()
}

#[tokio::test]
async fn a_new_broker_registers_and_loads_the_metadata() {
    let quorum = Quorum::start(3).await;
    for id in [101, 102, 103] {
        quorum.register_broker(id);
    }
    quorum.create_topic("orders", 2, &[101, 102]);
    quorum.create_topic("elsewhere", 1, &[102, 103]);
    let dir = tempfile::tempdir().unwrap();
    let broker = BrokerFixture::start(BrokerFixture::settings(quorum.urls(), dir.path())).await;
    eventually("the broker is connected", async || broker.readiness().await.is_connected()).await;
    assert!(!broker.readiness().await.ready, "no leader has added its replicas to the ISR");
    assert_eq!(broker.dirs(), ["orders-0", "orders-1"]);
    let status = broker.status().await;
    assert_eq!(status.metadata_version, quorum.version());
    assert_eq!(status.status, Some(BrokerStatus::Online));
    assert_eq!(status.controller.unwrap().id, NodeId(1));
    assert!(status.heartbeat.last_success.is_some());
    // The topics existed before the broker registered again with its id, so the other replica
    // leads.
    let orders = &status.partitions[0];
    assert_eq!((orders.topic_name.as_str(), orders.role), ("orders", ReplicaRole::Follower));
    assert_eq!(status.partitions.len(), 2);
    assert_eq!(quorum.state().registrations, 1);
    // The registration contains the id of the disk, so that the controllers notice a replaced disk.
    let directory_id = quorum.state().metadata.broker(BrokerId(101)).unwrap().directory_id.unwrap();
    let own = std::fs::read_to_string(dir.path().join("meta.properties")).unwrap();
    assert!(own.contains(&format!("directory.id={directory_id}\n")), "{own}");
    broker.stop().await.unwrap();
}

#[tokio::test]
async fn the_controller_is_found_while_other_nodes_are_down_or_silent() {
    let quorum = Quorum::start(3).await;
    quorum.stop(2).await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent_url = format!("http://{}", silent.local_addr().unwrap());
    let dir = tempfile::tempdir().unwrap();
    let nodes = vec![quorum.url(2), silent_url, quorum.url(1)];
    let broker = BrokerFixture::start(BrokerFixture::settings(nodes, dir.path())).await;
    eventually("the broker follows the controller", async || broker.link_status().following).await;
}

#[tokio::test]
async fn a_push_makes_the_broker_pull_deltas() {
    let (quorum, _dir, broker) = ready_broker_without_heartbeats().await;
    let full = quorum.state().full_responses;
    quorum.create_topic("pushed", 1, &[101]);
    assert!(send_push(&broker, &quorum.push(UpdateType::MetadataChanged)).await.applied);
    eventually("the broker has created the directory", async || broker.dirs() == ["pushed-0"]).await;
    assert_eq!(quorum.state().full_responses, full, "the broker did not pull the full metadata");
}

#[tokio::test]
async fn a_heartbeat_makes_the_broker_pull_deltas() {
    let (quorum, _dir, broker) = ready_broker().await;
    quorum.register_broker(102);
    let full = quorum.state().full_responses;
    quorum.create_topic("found", 1, &[101]);
    eventually("the broker has created the directory", async || broker.dirs() == ["found-0"]).await;
    assert_eq!(quorum.state().full_responses, full, "the broker did not pull the full metadata");
    let status = broker.status().await;
    assert_eq!(status.metadata_version, quorum.version());
    assert!(status.partitions.iter().all(|replica| replica.role == ReplicaRole::Leader && replica.in_sync));
}

#[tokio::test]
async fn the_broker_pulls_the_full_metadata_if_the_deltas_are_truncated() {
    let (quorum, _dir, broker) = ready_broker().await;
    let full = quorum.state().full_responses;
    {
        // Heartbeats fail, so that the broker does not pull before the deltas are truncated.
        let mut state = quorum.state();
        state.heartbeat_error = Some(ErrorCode::Overloaded);
    }
    quorum.create_topic("orders", 3, &[101]);
    quorum.truncate_deltas();
    quorum.state().heartbeat_error = None;
    eventually("the broker has created all directories", async || broker.dirs().len() == 3).await;
    assert_eq!(quorum.state().full_responses, full + 1);
}

#[tokio::test]
async fn a_push_makes_the_broker_switch_to_the_new_controller() {
    let (quorum, _dir, broker) = ready_broker_without_heartbeats().await;
    quorum.elect(2);
    assert!(send_push(&broker, &quorum.push(UpdateType::ControllerChanged)).await.applied);
    eventually("the new controller receives heartbeats", async || quorum.last_heartbeat_node() == Some(2))
        .await;
    let status = broker.status().await;
    let controller = status.controller.unwrap();
    assert_eq!((controller.id, controller.term), (NodeId(2), Term(2)));
    assert_eq!(status.heartbeat.rediscoveries, 0);
    assert_eq!(quorum.state().registrations, 1, "the registration remains valid");
}

#[tokio::test]
async fn a_push_that_the_controllers_do_not_confirm_reports_no_success() {
    let (quorum, _dir, broker) = ready_broker_without_heartbeats().await;
    let real = quorum.push(UpdateType::ControllerChanged);
    let forged_term =
        MetadataPush { controller_id: NodeId(7), controller_term: Term(1 << 40), ..real.clone() };
    let forged_version = MetadataPush { version: MetadataVersion(1 << 40), ..real };
    for forged in [forged_term, forged_version] {
        let ack = send_push(&broker, &forged).await;
        assert!(!ack.success && !ack.applied, "{forged:?}: {ack:?}");
    }
}

#[tokio::test]
async fn outdated_pushes_are_ignored() {
    let (quorum, _dir, broker) = ready_broker_without_heartbeats().await;
    let old = quorum.push(UpdateType::ControllerChanged);
    quorum.elect(3);
    let new = quorum.push(UpdateType::ControllerChanged);
    assert!(send_push(&broker, &new).await.applied);
    let follows =
        || broker.link_status().controller.is_some_and(|controller| controller.term == new.controller_term);
    eventually("the broker follows the new controller", async || follows()).await;
    for late in [&old, &new] {
        let ack = send_push(&broker, late).await;
        assert!(ack.success && !ack.applied);
        assert_eq!(ack.broker_id, BrokerId(101));
    }
    let mut older_version = new.clone();
    older_version.update_type = UpdateType::MetadataChanged;
    older_version.version = MetadataVersion(0);
    assert!(!send_push(&broker, &older_version).await.applied);
    let mut older_term_newer_version = old.clone();
    older_term_newer_version.version = MetadataVersion(1_000_000);
    assert!(!send_push(&broker, &older_term_newer_version).await.applied);
    assert_eq!(broker.link_status().controller.unwrap().id, NodeId(3));
    assert_eq!(broker.link_status().known_version, quorum.version());
}

#[tokio::test]
async fn the_broker_follows_the_leader_that_a_503_response_names() {
    let (quorum, _dir, broker) = ready_broker().await;
    quorum.elect(3);
    eventually("node 3 receives heartbeats", async || quorum.last_heartbeat_node() == Some(3)).await;
    assert_eq!(broker.status().await.heartbeat.rediscoveries, 0);
}

#[tokio::test]
async fn after_three_failures_the_broker_searches_for_the_controller() {
    let (quorum, _dir, broker) = ready_broker().await;
    // Node 1 never names its successor, and the first search already finds node 2.
    quorum.state().stale_leaders.insert(1, (1, 1));
    quorum.elect(2);
    quorum.stop(1).await;
    eventually("node 2 receives heartbeats", async || quorum.last_heartbeat_node() == Some(2)).await;
    let status = broker.status().await;
    assert_eq!(status.heartbeat.rediscoveries, 1);
    assert_eq!(status.controller.unwrap().id, NodeId(2));
    assert_eq!(quorum.state().registrations, 1);
}

#[tokio::test]
async fn a_leader_of_an_older_term_is_ignored() {
    let (quorum, _dir, broker) = ready_broker().await;
    quorum.elect(2);
    send_push(&broker, &quorum.push(UpdateType::ControllerChanged)).await;
    // Node 1 still considers itself the leader of term 1, and the other nodes are unreachable.
    quorum.state().stale_leaders.insert(1, (1, 1));
    let heartbeats_at_node_1 = || quorum.state().heartbeats.iter().filter(|(node, _)| *node == 1).count();
    eventually("node 2 receives heartbeats", async || quorum.last_heartbeat_node() == Some(2)).await;
    let before = heartbeats_at_node_1();
    quorum.stop(2).await;
    quorum.stop(3).await;
    eventually("the broker searches for the controller", async || broker.link_status().rediscoveries > 0)
        .await;
    eventually("the broker has contacted node 1", async || {
        broker.link_status().error.is_some_and(|error| error.contains("term 1"))
    })
    .await;
    assert_eq!(heartbeats_at_node_1(), before);
    assert!(!broker.readiness().await.is_connected());
    // The partition ends. Node 1 is elected and sends a push.
    quorum.state().stale_leaders.clear();
    quorum.elect(1);
    send_push(&broker, &quorum.push(UpdateType::ControllerChanged)).await;
    eventually("node 1 receives heartbeats", async || heartbeats_at_node_1() > before).await;
}

#[tokio::test]
async fn the_broker_follows_the_last_of_many_leaders() {
    let (quorum, _dir, broker) = ready_broker().await;
    for round in 0..30 {
        quorum.elect(round % 3 + 1);
        quorum.create_topic(&format!("t{round}"), 1, &[101]);
        if round % 2 == 0 {
            send_push(&broker, &quorum.push(UpdateType::ControllerChanged)).await;
        }
    }
    eventually("the broker has created all directories", async || broker.dirs().len() == 30).await;
    eventually("the broker follows the last leader", async || {
        broker.link_status().controller.is_some_and(|controller| controller.term == Term(31))
    })
    .await;
    assert_eq!(quorum.state().registrations, 1);
    assert_eq!(broker.status().await.broker_epoch, Some(BrokerEpoch(1)));
}

#[tokio::test]
async fn a_removed_broker_registers_again_with_the_same_incarnation_id() {
    let (quorum, _dir, broker) = ready_broker().await;
    quorum.apply(Command::RemoveBroker { broker_id: BrokerId(101) }).result.unwrap();
    eventually("the broker registers again", async || quorum.state().registrations == 2).await;
    eventually("the broker is connected", async || broker.readiness().await.is_connected()).await;
    let incarnation = broker.status().await.incarnation_id;
    assert_eq!(quorum.state().metadata.broker(BrokerId(101)).unwrap().incarnation_id, incarnation);
}

#[tokio::test]
async fn a_broker_ends_when_a_newer_process_registers_with_its_id() {
    let (quorum, _dir, broker) = ready_broker().await;
    {
        let mut state = quorum.state();
        state.previous_is_gone = false;
    }
    quorum.register_broker(101);
    let error = wait_for_end(broker).await;
    assert!(matches!(error, StartError::Failed(_)), "{error:?}");
    assert!(error.to_string().contains("fenced by another process"), "{error}");
}

#[tokio::test]
async fn a_broker_of_another_cluster_ends() {
    let quorum = Quorum::start(1).await;
    let dir = tempfile::tempdir().unwrap();
    let mut settings = BrokerFixture::settings(quorum.urls(), dir.path());
    settings.cluster_id.0 = "other".into();
    let broker = BrokerFixture::start(settings).await;
    let error = wait_for_end(broker).await;
    assert_eq!(error.exit_code(), 3, "{error}");
    assert!(error.to_string().contains("metadata of cluster `test`"), "{error}");
}

#[tokio::test]
async fn a_shutdown_first_moves_the_leadership_of_partitions() {
    let (quorum, _dir, broker) = ready_broker_with_long_shutdown().await;
    quorum.register_broker(102);
    quorum.create_topic("orders", 4, &[101, 102]);
    eventually("the broker has created all directories", async || broker.dirs().len() == 4).await;
    assert_eq!(quorum.state().metadata.leader_partitions(BrokerId(101)), 4);
    stop_in_time(broker).await;
    let state = quorum.state();
    assert!(state.heartbeats.last().unwrap().1.want_shutdown);
    assert_eq!(state.metadata.broker(BrokerId(101)).unwrap().status, BrokerStatus::Draining);
    assert_eq!(state.metadata.leader_partitions(BrokerId(101)), 0);
    assert_eq!(state.metadata.leader_partitions(BrokerId(102)), 4);
}

#[tokio::test]
async fn a_shutdown_without_a_controller_does_not_wait() {
    let (quorum, _dir, broker) = ready_broker_with_long_shutdown().await;
    for node in 1..=3 {
        quorum.stop(node).await;
    }
    stop_in_time(broker).await;
}

#[tokio::test]
async fn metrics_have_the_documented_names() {
    let (quorum, _dir, broker) = ready_broker_without_heartbeats().await;
    quorum.create_topic("orders", 2, &[101]);
    send_push(&broker, &quorum.push(UpdateType::MetadataChanged)).await;
    // The broker creates the directories before it counts them and before it leads the partitions.
    eventually("the metrics contain both replicas", async || {
        let response = broker.get(routes::METRICS.path).await;
        let text = std::str::from_utf8(&response.body).unwrap();
        ["dmq_broker_replica_directories 2\n", "kafka_server_replicamanager_leadercount 2\n"]
            .iter()
            .all(|line| text.contains(line))
    })
    .await;
    let response = broker.get(routes::METRICS.path).await;
    let text = std::str::from_utf8(&response.body).unwrap();
    for line in [
        "kafka_server_replicamanager_partitioncount 2",
        "kafka_server_replicamanager_leadercount 2",
        "kafka_server_replicamanager_underreplicatedpartitions 0",
        "dmq_broker_following 1",
        "dmq_broker_replica_directories 2",
        "dmq_broker_metadata_lag 0",
        "dmq_broker_rediscoveries_total 0",
        "dmq_broker_metadata_pulls_total{kind=\"full\"} 1",
        "dmq_broker_metadata_pushes_total{applied=\"true\"} 1",
    ] {
        assert!(text.lines().any(|metric| metric == line), "`{line}` is missing in\n{text}");
    }
    assert!(text.contains("dmq_broker_heartbeat_duration_seconds_bucket"));
    assert!(text.contains("process_resident_memory_bytes"));
}
