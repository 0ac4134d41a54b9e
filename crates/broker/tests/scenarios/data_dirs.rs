//! A broker with several data directories: each replica is in one of them, can move to another one,
//! and does not depend on the disks of the others.

use std::{fs, path::Path};

use broker::Settings;
use common::{BrokerId, TopicName};
use http_api::storage::StoredLogList;
use kafka_wire::{
    ErrorCode,
    messages::{
        AlterReplicaLogDirsRequest, DescribeLogDirsRequest,
        alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic},
        produce::PartitionProduceResponse,
    },
};
use metadata_core::Command;

use crate::support::{
    BrokerFixture, Quorum, eventually,
    kafka::{Client, batch, fetch_partition, fetch_request, produce_request, record_values},
};

/// The settings of a broker with the data directories `a` and `b` in `root`.
fn settings(quorum: &Quorum, root: &Path) -> Settings {
    let mut settings = BrokerFixture::settings(quorum.urls(), &root.join("a"));
    settings.more_data_dirs = vec![root.join("b")];
    settings.listeners = vec![BrokerFixture::listener()];
    settings
}

fn produce(broker: &BrokerFixture, partition: i32, value: &str) -> PartitionProduceResponse {
    let request = produce_request(-1, partition, batch(&[value]));
    Client::new(broker).call(9, &request).responses[0].partition_responses[0].clone()
}

async fn produce_when_possible(broker: &BrokerFixture, partition: i32, value: &str) {
    eventually("the broker accepts a record", async || {
        produce(broker, partition, value).error_code.is_none()
    })
    .await;
}

fn values(broker: &BrokerFixture, partition: i32) -> Vec<String> {
    let data = fetch_partition(&mut Client::new(broker), &fetch_request(partition, 0, 0));
    if data.error_code.is_none() { record_values(&data) } else { Vec::new() }
}

/// Returns the partition of a topic whose replica is in this data directory.
fn partition_in(dir: &Path, topic: &str) -> Option<i32> {
    (0..2).find(|partition| dir.join(format!("{topic}-{partition}")).exists())
}

/// Waits until each data directory has an open log of the topic `copies`. Its files exist earlier,
/// but a replica that is not durable yet moves to another disk before the failure is reported.
async fn wait_for_copies(broker: &BrokerFixture, dirs: [&Path; 2]) {
    eventually("both directories have a log", async || {
        let results = Client::new(broker).call(4, &DescribeLogDirsRequest { topics: None }).results;
        let with_copies = results.iter().filter(|dir| dir.topics.iter().any(|topic| topic.name == "copies"));
        with_copies.filter(|dir| dirs.contains(&Path::new(&dir.log_dir))).count() == dirs.len()
    })
    .await;
}

/// The partitions that Kafka clients see in this data directory.
fn described(broker: &BrokerFixture, dir: &Path) -> Vec<i32> {
    let response = Client::new(broker).call(4, &DescribeLogDirsRequest { topics: None });
    let result = response.results.iter().find(|result| Path::new(&result.log_dir) == dir).unwrap();
    let partitions = result.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.filter(|it| !it.is_future_key).map(|partition| partition.partition_index).collect()
}

/// Replaces the disk of a data directory by one that cannot be used.
fn break_disk(dir: &Path) {
    fs::rename(dir, dir.with_extension("away")).unwrap();
    fs::write(dir, "this is not a directory").unwrap();
}

fn repair_disk(dir: &Path) {
    fs::remove_file(dir).unwrap();
    fs::rename(dir.with_extension("away"), dir).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_moves_to_another_directory_with_its_records() {
    let quorum = Quorum::start(1).await;
    let root = tempfile::tempdir().unwrap();
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    quorum.create_topic("orders", 2, &[101]);
    produce_when_possible(&broker, 0, "before").await;
    produce_when_possible(&broker, 1, "other").await;
    let [a, b] = ["a", "b"].map(|name| root.path().join(name));
    let (from, to) = if described(&broker, &a) == [0] { (a, b) } else { (b, a) };
    assert_eq!((described(&broker, &from), described(&broker, &to)), (vec![0], vec![1]));

    let topic = AlterReplicaLogDirTopic { name: "orders".into(), partitions: vec![0] };
    let dir = AlterReplicaLogDir { path: to.display().to_string(), topics: vec![topic] };
    let response = Client::new(&broker).call(2, &AlterReplicaLogDirsRequest { dirs: vec![dir] });
    assert_eq!(response.results[0].partitions[0].error_code, ErrorCode::NONE);
    eventually("the replica has moved", async || described(&broker, &to) == [0, 1]).await;
    produce_when_possible(&broker, 0, "after").await;
    assert_eq!(values(&broker, 0), ["before", "after"]);
    eventually("the old directory is removed", async || {
        !fs::read_dir(&from).unwrap().any(|entry| entry.unwrap().path().join("checkpoint").exists())
    })
    .await;
    broker.stop().await.unwrap();
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    eventually("the records can be read", async || values(&broker, 0) == ["before", "after"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_disk_affects_only_its_own_partitions() {
    let quorum = Quorum::start(1).await;
    let root = tempfile::tempdir().unwrap();
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    quorum.create_topic("orders", 2, &[101]);
    for partition in 0..2 {
        produce_when_possible(&broker, partition, "before").await;
    }
    broker.stop().await.unwrap();
    let failed_dir = root.path().join("b");
    let lost = partition_in(&failed_dir, "orders").unwrap();
    break_disk(&failed_dir);

    // The broker serves clients, but is not ready while a replica has no disk.
    let broker = BrokerFixture::start(settings(&quorum, root.path())).await;
    broker.wait_for_listener().await;
    produce_when_possible(&broker, 1 - lost, "without the disk").await;
    eventually("the other partition reports its disk", async || {
        produce(&broker, lost, "lost").error_code == ErrorCode::KAFKA_STORAGE_ERROR
    })
    .await;
    assert_eq!(partition_in(&root.path().join("a"), "orders"), Some(1 - lost), "no empty replica is created");
    let metrics = broker.get(http_api::routes::METRICS.path).await;
    let metrics = std::str::from_utf8(&metrics.body).unwrap();
    assert!(metrics.contains("\nkafka_log_logmanager_offlinelogdirectorycount 1\n"), "{metrics}");
    broker.stop().await.unwrap();

    repair_disk(&failed_dir);
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    produce_when_possible(&broker, lost, "after").await;
    assert_eq!(values(&broker, lost), ["before", "after"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_a_failed_disk_are_created_again_on_another_one() {
    let quorum = Quorum::start(1).await;
    let root = tempfile::tempdir().unwrap();
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    quorum.register_broker(102);
    quorum.create_topic("copies", 2, &[102, 101]);
    let failed_dir = root.path().join("b");
    wait_for_copies(&broker, [&root.path().join("a"), &failed_dir]).await;
    let lost = partition_in(&failed_dir, "copies").unwrap();
    broker.stop().await.unwrap();
    break_disk(&failed_dir);
    let broker = BrokerFixture::start(settings(&quorum, root.path())).await;
    eventually("the replica exists on the other disk", async || {
        root.path().join("a").join(format!("copies-{lost}")).exists()
    })
    .await;
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_a_disk_that_fails_later_are_created_again_without_a_restart() {
    check_later_failure("b", "a").await;
}

/// The first directory also has the files of the broker.
#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_the_first_directory_are_created_again_without_a_restart() {
    check_later_failure("a", "b").await;
}

/// Breaks the disk of a data directory while the broker runs, and repairs it before the next start.
async fn check_later_failure(failed: &str, other: &str) {
    let quorum = Quorum::start(1).await;
    let root = tempfile::tempdir().unwrap();
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    quorum.register_broker(102);
    quorum.create_topic("orders", 2, &[101]);
    for partition in 0..2 {
        produce_when_possible(&broker, partition, "before").await;
    }
    quorum.create_topic("copies", 2, &[102, 101]);
    let [other_dir, failed_dir] = [other, failed].map(|name| root.path().join(name));
    wait_for_copies(&broker, [&other_dir, &failed_dir]).await;
    let lost = format!("copies-{}", partition_in(&failed_dir, "copies").unwrap());
    let kept = partition_in(&failed_dir, "orders").unwrap();
    break_disk(&failed_dir);
    eventually("the replica has a log on the other disk", async || {
        fs::read_dir(other_dir.join(&lost)).is_ok_and(|files| files.count() > 1)
    })
    .await;
    assert_eq!(partition_in(&other_dir, "orders"), Some(1 - kept), "no empty leader is created");
    let checks = broker.readiness().await.checks;
    let disk = checks.iter().find(|check| check.name == "data-directory").unwrap();
    assert!(disk.degraded && disk.detail.contains(failed_dir.to_str().unwrap()), "{disk:?}");
    broker.stop().await.unwrap();

    // The disk returns with an outdated copy of the replica.
    repair_disk(&failed_dir);
    let broker = BrokerFixture::start(settings(&quorum, root.path())).await;
    eventually("the outdated copy is renamed", async || !failed_dir.join(&lost).exists()).await;
    assert!(other_dir.join(&lost).exists());
    broker.wait_for_listener().await;
    eventually("the last replica has its records", async || values(&broker, kept) == ["before"]).await;
    broker.stop().await.unwrap();
}

/// The other directory had newer records and knew that the first one was outdated.
#[tokio::test(flavor = "multi_thread")]
async fn a_first_directory_that_returns_alone_is_an_older_copy() {
    let quorum = Quorum::start(1).await;
    let root = tempfile::tempdir().unwrap();
    quorum.state().stores_stamps = true;
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    quorum.register_broker(102);
    quorum.create_topic("copies", 2, &[102, 101]);
    let [first, other] = ["a", "b"].map(|name| root.path().join(name));
    wait_for_copies(&broker, [&first, &other]).await;
    let lost = format!("copies-{}", partition_in(&first, "copies").unwrap());
    break_disk(&first);
    eventually("the replica exists on the other disk", async || other.join(&lost).exists()).await;
    broker.stop().await.unwrap();

    let lost_at = || quorum.state().metadata.broker(BrokerId(101)).unwrap().disk_lost_at;
    // The broker has reported the failed disk.
    let reported = lost_at();
    repair_disk(&first);
    break_disk(&other);
    let broker = BrokerFixture::start(settings(&quorum, root.path())).await;
    eventually("the broker leaves the ISRs", async || lost_at() > reported).await;
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_disk_with_only_deleted_replicas_is_reported() {
    check_loss_of_deleted_replica(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_without_the_disk_of_a_deleted_replica_is_reported() {
    check_loss_of_deleted_replica(true).await;
}

/// Without the report, the broker with the last copy could be removed.
async fn check_loss_of_deleted_replica(restarts: bool) {
    let quorum = Quorum::start(1).await;
    let root = tempfile::tempdir().unwrap();
    let mut broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    quorum.register_broker(102);
    let topic_id = quorum.create_topic("copies", 2, &[102, 101]);
    let [other_dir, failed_dir] = ["a", "b"].map(|name| root.path().join(name));
    wait_for_copies(&broker, [&other_dir, &failed_dir]).await;
    let topic_name = TopicName::new("copies").unwrap();
    quorum.apply(Command::DeleteTopic { topic_name, topic_id: None, time_ms: Some(0) }).result.unwrap();
    eventually("the topic is deleted", async || partition_in(&failed_dir, "copies").is_none()).await;
    let needs_other_broker = || {
        let state = quorum.state();
        let deleted = state.metadata.deleted_topics().get(topic_id).unwrap();
        deleted.needs_brokers(&[BrokerId(102)], |id| state.metadata.broker(id))
    };
    assert!(!needs_other_broker());

    if restarts {
        broker.stop().await.unwrap();
        break_disk(&failed_dir);
        broker = BrokerFixture::start(settings(&quorum, root.path())).await;
    } else {
        break_disk(&failed_dir);
    }
    eventually("the other broker has the last copy", async || needs_other_broker()).await;
    broker.stop().await.unwrap();
}

/// An empty leader would lose the records of the topic.
#[tokio::test(flavor = "multi_thread")]
async fn a_restored_topic_waits_for_its_missing_disk() {
    let quorum = Quorum::start(1).await;
    let root = tempfile::tempdir().unwrap();
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    let topic_id = quorum.create_topic("orders", 2, &[101]);
    for partition in 0..2 {
        produce_when_possible(&broker, partition, "before").await;
    }
    broker.stop().await.unwrap();
    let [other_dir, failed_dir] = ["a", "b"].map(|name| root.path().join(name));
    let lost = partition_in(&failed_dir, "orders").unwrap();
    let topic_name = TopicName::new("orders").unwrap();
    let deletion = Command::DeleteTopic { topic_name: topic_name.clone(), topic_id: None, time_ms: Some(0) };
    quorum.apply(deletion).result.unwrap();
    break_disk(&failed_dir);

    let broker = BrokerFixture::start(settings(&quorum, root.path())).await;
    eventually("the topic is deleted", async || partition_in(&other_dir, "orders").is_none()).await;
    quorum.apply(Command::RestoreTopic { topic_id, topic_name, always_inherits: true }).result.unwrap();
    broker.wait_for_listener().await;
    eventually("the other partition is restored", async || values(&broker, 1 - lost) == ["before"]).await;
    eventually("the partition waits for its disk", async || {
        produce(&broker, lost, "lost").error_code == ErrorCode::KAFKA_STORAGE_ERROR
    })
    .await;
    broker.stop().await.unwrap();

    repair_disk(&failed_dir);
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    eventually("the partition has its records", async || values(&broker, lost) == ["before"]).await;
    broker.stop().await.unwrap();
}

/// As the leader, the broker would assign the offsets of the lost records again.
#[tokio::test(flavor = "multi_thread")]
async fn a_broker_with_an_older_copy_of_its_second_disk_does_not_lead() {
    let quorum = Quorum::start(1).await;
    let root = tempfile::tempdir().unwrap();
    quorum.state().stores_stamps = true;
    let [second, copy] = ["b", "copy"].map(|name| root.path().join(name));
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    let topic_id = quorum.create_topic("orders", 2, &[101]);
    for partition in 0..2 {
        produce_when_possible(&broker, partition, "before").await;
    }
    broker.stop().await.unwrap();
    assert!(std::process::Command::new("cp").arg("-R").args([&second, &copy]).status().unwrap().success());
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    produce_when_possible(&broker, partition_in(&second, "orders").unwrap(), "lost").await;
    broker.stop().await.unwrap();

    fs::remove_dir_all(&second).unwrap();
    fs::rename(&copy, &second).unwrap();
    let broker = BrokerFixture::start(settings(&quorum, root.path())).await;
    eventually("the broker registers", async || broker.link_status().broker_epoch.is_some()).await;
    let topic = quorum.state().metadata.topic_by_id(topic_id).cloned().unwrap();
    assert!(topic.partitions.iter().all(|it| it.leader.is_none() && it.isr.is_empty()), "{topic:?}");
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_is_not_mounted_is_reported_to_a_recovery() {
    let quorum = Quorum::start(1).await;
    let root = tempfile::tempdir().unwrap();
    BrokerFixture::start_ready(settings(&quorum, root.path())).await.stop().await.unwrap();
    let unreadable = async || {
        let metadata_nodes = vec!["http://127.0.0.1:1".to_owned()];
        let broker =
            BrokerFixture::start(Settings { metadata_nodes, ..settings(&quorum, root.path()) }).await;
        let found: StoredLogList = broker.get(http_api::routes::STORED_LOGS.path).await.json().unwrap();
        broker.stop().await.unwrap();
        found.unreadable.concat()
    };
    let [second, away] = ["b", "away"].map(|name| root.path().join(name));
    fs::rename(&second, &away).unwrap();
    assert!(unreadable().await.contains("may not be mounted"));
    fs::remove_dir_all(&second).unwrap();
    fs::rename(&away, &second).unwrap();
    assert_eq!(unreadable().await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sole_replica_without_its_identity_or_directory_is_not_emptied() {
    for fault in ["deleted", "earlier", "vanished"] {
        let quorum = Quorum::start(1).await;
        let root = tempfile::tempdir().unwrap();
        let settings = || Settings { more_data_dirs: Vec::new(), ..settings(&quorum, root.path()) };
        let broker = BrokerFixture::start_ready(settings()).await;
        let earlier = quorum.create_topic("orders", 1, &[101]);
        broker.stop().await.unwrap();
        quorum.delete_topic("orders");
        let broker = BrokerFixture::start_ready(settings()).await;
        let topic_id = quorum.create_topic("orders", 2, &[101]);
        produce_when_possible(&broker, 0, "before").await;
        broker.stop().await.unwrap();
        let replica = root.path().join("a/orders-0");
        let file = replica.join("partition.metadata");
        let identify = |id| fs::write(&file, format!("version: 0\ntopic_id: {id}\n"));
        match fault {
            "deleted" => {
                fs::remove_file(&file).and_then(|()| fs::remove_file(root.path().join("a/high-watermarks")))
            }
            "earlier" => identify(earlier),
            _ => fs::remove_dir_all(&replica),
        }
        .unwrap();

        // The evidence must survive a restart.
        for _ in 0..2 {
            let broker = BrokerFixture::start(settings()).await;
            broker.wait_for_listener().await;
            produce_when_possible(&broker, 1, "other").await;
            eventually(fault, async || {
                produce(&broker, 0, "lost").error_code == ErrorCode::KAFKA_STORAGE_ERROR
            })
            .await;
            assert!(!broker.readiness().await.ready);
            broker.stop().await.unwrap();
        }

        fs::create_dir_all(&replica).unwrap();
        identify(topic_id).unwrap();
        let broker = BrokerFixture::start_ready(settings()).await;
        if fault == "vanished" {
            let leader = || quorum.state().metadata.topic_by_id(topic_id).unwrap().partitions[0].leader;
            eventually("the empty replica withdraws", async || leader().is_none()).await;
            // It withdraws again if it receives the election together with its own withdrawal.
            eventually("an unclean election accepts the loss", async || {
                quorum.apply(Command::ElectUncleanLeaders { partitions: Vec::new() });
                produce(&broker, 0, "first").error_code.is_none()
            })
            .await;
        }
        produce_when_possible(&broker, 0, "after").await;
        assert!(fault == "vanished" || values(&broker, 0) == ["before", "after"], "{fault}");
        broker.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_earlier_topic_on_another_disk_does_not_displace_a_replica() {
    let quorum = Quorum::start(1).await;
    let root = tempfile::tempdir().unwrap();
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    quorum.create_topic("orders", 2, &[101]);
    for partition in 0..2 {
        produce_when_possible(&broker, partition, "current").await;
    }
    broker.stop().await.unwrap();
    let partition = partition_in(&root.path().join("b"), "orders").unwrap();
    let earlier = root.path().join(format!("a/orders-{partition}"));
    fs::create_dir(&earlier).unwrap();
    let identity = format!("version: 0\ntopic_id: {}\n", common::TopicId(uuid::Uuid::new_v4()));
    fs::write(earlier.join("partition.metadata"), identity).unwrap();
    fs::write(earlier.join("00000000000000000000.log"), "earlier").unwrap();
    let broker = BrokerFixture::start_ready(settings(&quorum, root.path())).await;
    eventually("the records can be read", async || values(&broker, partition) == ["current"]).await;
    broker.stop().await.unwrap();
}
