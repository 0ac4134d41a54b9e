//! The broker creates replica directories when partitions are assigned to it. It deletes them only
//! after a committed deletion or reassignment.

use std::{fs, path::Path};

use common::{TopicId, TopicName};
use metadata_core::Command;
use tempfile::TempDir;

use crate::support::{BrokerFixture, Quorum, eventually};

async fn quorum_and_dir() -> (Quorum, TempDir) {
    (Quorum::start(1).await, tempfile::tempdir().unwrap())
}

async fn start(quorum: &Quorum, dir: &TempDir) -> BrokerFixture {
    BrokerFixture::start_ready(BrokerFixture::settings(quorum.urls(), dir.path())).await
}

/// The content of `partition.metadata` with only its format and topic. Empty without the file.
fn partition_metadata(dir: &Path) -> String {
    let text = fs::read_to_string(dir.join("partition.metadata")).unwrap_or_default();
    text.split_inclusive('\n')
        .filter(|line| !line.starts_with("log_id: ") && !line.starts_with("topic_id_copy: "))
        .collect()
}

fn metadata_for(id: TopicId) -> String {
    format!("version: 0\ntopic_id: {id}\n")
}

fn check(readiness: &http_api::Readiness, name: &str) -> http_api::Check {
    readiness.checks.iter().find(|check| check.name == name).unwrap().clone()
}

#[tokio::test]
async fn a_recreated_topic_gets_a_new_directory() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    let first = quorum.create_topic("orders", 1, &[101]);
    let replica = dir.path().join("orders-0");
    eventually("the directory exists", async || partition_metadata(&replica) == metadata_for(first)).await;
    quorum.delete_topic("orders");
    let second = quorum.create_topic("orders", 1, &[101]);
    eventually("the directory of the new topic exists", async || {
        partition_metadata(&replica) == metadata_for(second)
    })
    .await;
    eventually("the old directory is removed", async || broker.dirs() == ["orders-0"]).await;
}

/// Deletes `orders` so that it can be restored.
fn delete_restorably(quorum: &Quorum) {
    let topic_name = TopicName::new("orders").unwrap();
    quorum.apply(Command::DeleteTopic { topic_name, topic_id: None, time_ms: Some(0) }).result.unwrap();
}

fn restore(quorum: &Quorum, topic_id: TopicId, name: &str) {
    let topic_name = TopicName::new(name).unwrap();
    quorum.apply(Command::RestoreTopic { topic_id, topic_name, always_inherits: true }).result.unwrap();
}

/// Creates `orders` with two partitions, and writes a file to one of them.
async fn create_precious_topic(quorum: &Quorum, broker: &BrokerFixture, dir: &TempDir) -> TopicId {
    let id = quorum.create_topic("orders", 2, &[101]);
    eventually("the directories exist", async || broker.dirs() == ["orders-0", "orders-1"]).await;
    fs::write(dir.path().join("orders-0/note"), "precious").unwrap();
    id
}

#[tokio::test]
async fn a_deleted_topic_can_be_restored_until_it_is_purged() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    let id = create_precious_topic(&quorum, &broker, &dir).await;
    delete_restorably(&quorum);
    // The directory of another topic is removed in the meantime.
    quorum.create_topic("other", 1, &[101]);
    eventually("the other topic exists", async || broker.dirs().contains(&"other-0".to_owned())).await;
    quorum.delete_topic("other");
    eventually("the other topic is removed", async || {
        let dirs = broker.dirs();
        dirs.len() == 2 && dirs.iter().all(|name| name.starts_with("orders-") && name.ends_with("-delete"))
    })
    .await;
    restore(&quorum, id, "orders");
    eventually("the topic is restored", async || broker.dirs() == ["orders-0", "orders-1"]).await;
    assert_eq!(fs::read_to_string(dir.path().join("orders-0/note")).unwrap(), "precious");
    delete_restorably(&quorum);
    quorum.apply(Command::PurgeTopics { topic_ids: vec![id] }).result.unwrap();
    eventually("the directories are removed", async || broker.dirs().is_empty()).await;
}

#[tokio::test]
async fn a_topic_that_was_renamed_during_downtime_keeps_its_records() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    let id = create_precious_topic(&quorum, &broker, &dir).await;
    broker.stop().await.unwrap();
    delete_restorably(&quorum);
    restore(&quorum, id, "orders-old");
    let broker = start(&quorum, &dir).await;
    eventually("the directories have the new name", async || {
        broker.dirs() == ["orders-old-0", "orders-old-1"]
    })
    .await;
    assert_eq!(fs::read_to_string(dir.path().join("orders-old-0/note")).unwrap(), "precious");
}

#[tokio::test]
async fn a_restart_keeps_the_data_of_deleted_topics() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    let id = create_precious_topic(&quorum, &broker, &dir).await;
    delete_restorably(&quorum);
    eventually("the directories are renamed", async || {
        broker.dirs().iter().all(|name| name.ends_with("-delete"))
    })
    .await;
    broker.stop().await.unwrap();
    let broker = start(&quorum, &dir).await;
    quorum.create_topic("other", 1, &[101]);
    eventually("the other topic exists", async || broker.dirs().len() == 3).await;
    restore(&quorum, id, "orders");
    eventually("the topic is restored", async || broker.dirs() == ["orders-0", "orders-1", "other-0"]).await;
    assert_eq!(fs::read_to_string(dir.path().join("orders-0/note")).unwrap(), "precious");
}

#[tokio::test]
async fn a_deletion_during_downtime_is_found_in_the_history() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    quorum.create_topic("gone", 1, &[101]);
    quorum.create_topic("again", 1, &[101]);
    eventually("the directories exist", async || broker.dirs().len() == 2).await;
    broker.stop().await.unwrap();
    quorum.delete_topic("gone");
    quorum.delete_topic("again");
    quorum.register_broker(101);
    let again = quorum.create_topic("again", 1, &[101]);
    let broker = start(&quorum, &dir).await;
    eventually("only the directory of the new topic remains", async || {
        broker.dirs() == ["again-0"] && partition_metadata(&dir.path().join("again-0")) == metadata_for(again)
    })
    .await;
}

#[tokio::test]
async fn a_topic_without_a_recorded_deletion_is_not_deleted() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    quorum.create_topic("orders", 1, &[101]);
    eventually("the directory exists", async || broker.dirs() == ["orders-0"]).await;
    fs::write(dir.path().join("orders-0/00000000000000000000.log"), "records").unwrap();
    broker.stop().await.unwrap();
    // The topic is missing in the metadata, and the history has no reason for that.
    quorum.delete_topic("orders");
    quorum.state().history_is_lost = true;
    let broker = start(&quorum, &dir).await;
    eventually("the broker reports the unknown replica", async || {
        check(&broker.readiness().await, "replicas").detail.contains("1 of them are not in the metadata")
    })
    .await;
    assert_eq!(broker.dirs(), ["orders-0"]);
    let metrics = String::from_utf8(broker.get("/metrics").await.body.to_vec()).unwrap();
    assert!(metrics.contains("\ndmq_broker_stray_replicas 1\n"), "{metrics}");
    // A new topic with this name gets its own directory. The old data is kept.
    quorum.create_topic("orders", 1, &[101]);
    eventually("the old directory is renamed", async || broker.dirs().len() == 2).await;
    let stray = broker.dirs().into_iter().find(|name| name.ends_with("-stray")).unwrap();
    assert!(dir.path().join(stray).join("00000000000000000000.log").exists());
}

#[tokio::test]
async fn a_start_repairs_directories_that_a_crash_left_incomplete() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    let orders = quorum.create_topic("orders", 3, &[101]);
    eventually("the directories exist", async || broker.dirs().len() == 3).await;
    broker.stop().await.unwrap();
    let replica = |partition: u32| dir.path().join(format!("orders-{partition}"));
    for partition in 0..3 {
        // Simulates a crash before the log existed.
        fs::remove_dir_all(replica(partition)).unwrap();
        fs::create_dir(replica(partition)).unwrap();
    }
    // Replica 0 has a truncated metadata file, replica 1 has none, and replica 2 has an empty one
    // and unknown data.
    fs::write(replica(0).join("partition.metadata"), "version: 0\ntopic_").unwrap();
    fs::write(replica(2).join("partition.metadata"), "").unwrap();
    fs::write(replica(2).join("data"), "precious").unwrap();
    fs::create_dir(dir.path().join("left-0.6f9619ff8b86d011b42d00c04fc964ff-delete")).unwrap();
    fs::create_dir(dir.path().join("lost+found")).unwrap();
    let broker = start(&quorum, &dir).await;
    for partition in 0..3 {
        assert_eq!(partition_metadata(&replica(partition)), metadata_for(orders));
    }
    eventually("the deleted directory is removed", async || broker.dirs().len() == 5).await;
    let stray = broker.dirs().into_iter().find(|name| name.ends_with("-stray")).unwrap();
    assert_eq!(fs::read_to_string(dir.path().join(stray).join("data")).unwrap(), "precious");
    assert!(dir.path().join("lost+found").exists(), "directories of other programs are kept");
}

#[tokio::test]
async fn disk_errors_are_reported_and_the_operation_is_retried() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    // A file with the name of the directory prevents its creation.
    fs::write(dir.path().join("orders-1"), "").unwrap();
    quorum.create_topic("orders", 3, &[101]);
    eventually("the broker is not ready", async || !broker.readiness().await.ready).await;
    let failed = check(&broker.readiness().await, "replicas");
    assert!(
        failed.detail.contains("cannot update the replica directories") && failed.detail.contains("orders-1"),
        "{failed:?}"
    );
    fs::remove_file(dir.path().join("orders-1")).unwrap();
    eventually("the broker is ready again", async || broker.readiness().await.ready).await;
    assert_eq!(broker.dirs(), ["orders-0", "orders-1", "orders-2"]);
}

#[tokio::test]
async fn the_longest_topic_name_fits_into_directory_names() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    let name = "x".repeat(249);
    quorum.create_topic(&name, 1, &[101]);
    eventually("the directory exists", async || broker.dirs() == [format!("{name}-0")]).await;
    quorum.delete_topic(&name);
    eventually("the directory is removed", async || broker.dirs().is_empty()).await;
    assert!(broker.readiness().await.ready);
}

#[tokio::test]
async fn the_directory_of_a_moved_replica_is_removed() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    quorum.register_broker(102);
    quorum.create_topic("orders", 2, &[101]);
    quorum.create_topic("other", 1, &[102]);
    eventually("the directories exist", async || broker.dirs().len() == 2).await;
    // One replica moves away, and another moves here.
    quorum.reassign("other", &[101]);
    quorum.reassign("orders", &[102]);
    eventually("only the assigned replicas remain", async || broker.dirs() == ["orders-1", "other-0"]).await;
    // The first replica moves back. Its new directory is empty.
    quorum.reassign("orders", &[101]);
    eventually("the directory exists again", async || broker.dirs() == ["orders-0", "orders-1", "other-0"])
        .await;
    assert!(broker.readiness().await.ready);
}

#[tokio::test]
async fn a_reassignment_during_downtime_is_applied_after_the_next_registration() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    quorum.register_broker(102);
    quorum.create_topic("orders", 2, &[101]);
    eventually("the directories exist", async || broker.dirs().len() == 2).await;
    // The broker cannot announce its shutdown, so it remains ONLINE in the metadata.
    quorum.remove_leader();
    broker.stop().await.unwrap();
    quorum.reassign("orders", &[102]);
    quorum.elect(1);
    let broker = start(&quorum, &dir).await;
    eventually("only the assigned replica remains", async || broker.dirs() == ["orders-1"]).await;
}

#[tokio::test]
async fn a_broker_that_missed_a_recovery_keeps_its_unassigned_replicas() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir).await;
    quorum.register_broker(102);
    quorum.create_topic("orders", 1, &[101]);
    eventually("the directory exists", async || broker.dirs().len() == 1).await;
    quorum.remove_leader();
    broker.stop().await.unwrap();
    quorum.state().index += 1 << 40;
    quorum.reassign("orders", &[102]);
    quorum.elect(1);
    let broker = start(&quorum, &dir).await;
    eventually("the replica is kept", async || broker.dirs().iter().any(|name| name.ends_with("-stray")))
        .await;
}
