//! Expiry never deletes what a backup needs, wherever it stops.

#![allow(clippy::unwrap_used, reason = "a panic here is a failed test")]

use backup::{
    expire::expire,
    manifest::{self, Manifest, ObjectRef, PartitionBackup, StoredFile, TopicBackup},
    verify::verify,
};
use bytes::Bytes;
use common::{LeaderEpoch, Offset, PartitionId};
use object_storage::{Fault, ObjectStorage, SimulatedStorage};
use uuid::Uuid;

const DAY_MS: u64 = 24 * 3_600_000;

/// Stores a backup of all topics that has these objects.
async fn store(storage: &ObjectStorage, day: u64, objects: &[&str]) {
    store_with(storage, day, objects, false).await;
}

/// Stores a backup of all or some topics. Without objects, it has no topics.
async fn store_with(storage: &ObjectStorage, day: u64, objects: &[&str], partial: bool) {
    let id = format!("{:013}-x", day * DAY_MS);
    let groups = format!("backups/{id}/groups.ndjson.zst");
    storage.put(&groups, Bytes::from_static(b"g")).await.unwrap();
    for object in objects {
        storage.put(object, Bytes::from_static(b"o")).await.unwrap();
    }
    let object = |name: &&str| ObjectRef {
        name: (*name).to_owned(),
        bytes: 1,
        first_offset: Offset(0),
        end_offset: Offset(1),
        leader_epoch: LeaderEpoch(0),
    };
    let partition = PartitionBackup {
        partition: PartitionId(0),
        start: Offset(0),
        end: Offset(1),
        copied_since_ms: 0,
        objects: objects.iter().map(object).collect(),
        missing: Vec::new(),
    };
    let topic = TopicBackup {
        name: "orders".to_owned(),
        id: Uuid::nil(),
        replication_factor: 1,
        configs: [].into(),
        partitions: vec![partition],
    };
    let manifest = Manifest {
        retention_defaults: [].into(),
        broker_defaults: [].into(),
        format: 1,
        id: id.clone(),
        created_ms: day * DAY_MS,
        cluster_id: None,
        partial,
        has_whole_transactions: true,
        metadata: None,
        groups: StoredFile { name: groups, bytes: 1, crc32c: 0, encrypted: false },
        keys: None,
        topics: if objects.is_empty() { Vec::new() } else { vec![topic] },
    };
    let json = serde_json::to_vec(&manifest).unwrap();
    storage.put(&format!("backups/{id}/manifest.json"), json.into()).await.unwrap();
}

/// Three backups. The last two share an object.
async fn stored() -> (SimulatedStorage, ObjectStorage) {
    let simulated = testkit::simulated_storage();
    let storage = ObjectStorage::from(simulated.clone());
    store(&storage, 1, &["objects/a"]).await;
    store(&storage, 5, &["objects/b"]).await;
    store(&storage, 9, &["objects/b", "objects/c"]).await;
    storage.put("objects/failed", Bytes::new()).await.unwrap();
    (simulated, storage)
}

async fn all_are_intact(storage: &ObjectStorage) -> bool {
    for id in manifest::ids(storage).await.unwrap() {
        let manifest = Manifest::load(storage, &id).await.unwrap();
        if !verify(storage, &manifest, None, true).await.unwrap().damage.is_empty() {
            return false;
        }
    }
    true
}

#[tokio::test]
async fn old_backups_and_unneeded_objects_are_deleted() {
    let (simulated, storage) = stored().await;
    let expired = expire(&storage, 6 * DAY_MS, 10 * DAY_MS).await.unwrap();
    assert_eq!(expired.backups.len(), 1);
    let objects: Vec<_> = simulated.names().into_iter().filter(|name| name.starts_with("objects")).collect();
    assert_eq!(objects, ["objects/b", "objects/c"]);
    assert!(all_are_intact(&storage).await);
    expire(&storage, 0, 100 * DAY_MS).await.unwrap();
    assert_eq!(manifest::ids(&storage).await.unwrap().len(), 1, "the last complete backup remains");
}

#[tokio::test]
async fn backups_of_some_or_no_topics_do_not_replace_the_last_one_of_the_cluster() {
    let (_, storage) = stored().await;
    store_with(&storage, 11, &["objects/d"], true).await;
    // A new cluster was backed up before the lost one was restored.
    store_with(&storage, 12, &[], false).await;
    let latest = Manifest::load(&storage, "latest").await.unwrap();
    assert_eq!(latest.created_ms, 9 * DAY_MS);
    expire(&storage, 0, 100 * DAY_MS).await.unwrap();
    assert_eq!(days(&storage).await, [9, 11], "the last one of all topics and the last one of some");
    assert!(all_are_intact(&storage).await);
}

/// Returns the days of all backups.
async fn days(storage: &ObjectStorage) -> Vec<u64> {
    let mut days = Vec::new();
    for id in manifest::ids(storage).await.unwrap() {
        days.push(Manifest::read(storage, &id).await.unwrap().created_ms / DAY_MS);
    }
    days
}

#[tokio::test]
async fn nothing_is_deleted_while_a_backup_is_created() {
    let (simulated, storage) = stored().await;
    let mark = format!("running/{:013}-y", 10 * DAY_MS);
    storage.put(&mark, Bytes::new()).await.unwrap();
    let expired = expire(&storage, 0, 10 * DAY_MS).await.unwrap();
    assert!(expired.running.is_some());
    assert!(simulated.names().contains(&"objects/failed".to_owned()));
    // The mark of a backup that failed long ago has no effect.
    expire(&storage, 0, 30 * DAY_MS).await.unwrap();
    assert!(!simulated.names().contains(&"objects/failed".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn every_interruption_leaves_intact_backups() {
    let (simulated, storage) = stored().await;
    let first = simulated.requests();
    expire(&storage, 0, 10 * DAY_MS).await.unwrap();
    let requests = simulated.requests() - first;
    for stop in 0..requests {
        let (simulated, storage) = stored().await;
        simulated.fail_at(simulated.requests() + stop, Fault::FromHere);
        assert!(expire(&storage, 0, 10 * DAY_MS).await.is_err(), "request {stop} fails");
        simulated.recover();
        assert!(all_are_intact(&storage).await, "stopped at request {stop}");
        expire(&storage, 0, 10 * DAY_MS).await.unwrap();
        assert_eq!(manifest::ids(&storage).await.unwrap().len(), 1);
        assert!(all_are_intact(&storage).await);
    }
}
