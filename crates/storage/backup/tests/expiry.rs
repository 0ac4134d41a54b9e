//! Expiry never deletes what a backup needs, wherever it stops.

#![allow(clippy::unwrap_used, reason = "a panic here is a failed test")]

use backup::{
    expire::{expire, plan_expiry},
    manifest::{self, Manifest, ObjectRef, PartitionBackup, StoredFile, TopicBackup},
    verify::verify,
};
use bytes::Bytes;
use common::{LeaderEpoch, Offset, PartitionId};
use object_storage::{Fault, ObjectStorage, SimulatedStorage};
use uuid::Uuid;

const DAY_MS: u64 = 24 * 3_600_000;

/// Returns a name with the form in `docs/develop/data-files.md`.
fn object_name(number: u8) -> String {
    let hash = crc32c::crc32c(b"orders/0") & 0xff;
    format!("objects/{hash:02x}/orders/0/{number:020}-0-{number:032x}")
}

/// The object of a backup that failed.
const ORPHAN: u8 = 9;

/// Stores a backup of all topics that has these objects.
async fn store(storage: &ObjectStorage, day: u64, objects: &[u8]) {
    store_with(storage, day, objects, false).await;
}

/// Stores a backup of all or some topics. Without objects, it has no topics.
async fn store_with(storage: &ObjectStorage, day: u64, objects: &[u8], partial: bool) {
    let id = format!("{:013}-0000000a", day * DAY_MS);
    let groups = format!("backups/{id}/groups.ndjson.zst");
    storage.put(&groups, Bytes::from_static(b"g")).await.unwrap();
    for object in objects {
        storage.put(&object_name(*object), Bytes::from_static(b"o")).await.unwrap();
    }
    let object = |number: &u8| ObjectRef {
        name: object_name(*number),
        bytes: 1,
        first_offset: Offset(0),
        end_offset: Offset(1),
        leader_epoch: LeaderEpoch(0),
        footer_crc32c: None,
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
        missing_groups: None,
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
    store(&storage, 1, &[1]).await;
    store(&storage, 5, &[2]).await;
    store(&storage, 9, &[2, 3]).await;
    storage.put(&object_name(ORPHAN), Bytes::new()).await.unwrap();
    (simulated, storage)
}

async fn all_are_intact(storage: &ObjectStorage) -> bool {
    for id in manifest::ids(storage).await.unwrap() {
        let manifest = Manifest::load(storage, &id).await.unwrap();
        if !verify(&[], storage, &manifest, None, true).await.unwrap().damage.is_empty() {
            return false;
        }
    }
    true
}

#[tokio::test]
async fn old_backups_and_unneeded_objects_are_deleted() {
    let (simulated, storage) = stored().await;
    let expired = expire(&storage, 6 * DAY_MS, 10 * DAY_MS, false).await.unwrap();
    assert_eq!(expired.backups.len(), 1);
    let objects: Vec<_> = simulated.names().into_iter().filter(|name| name.starts_with("objects")).collect();
    assert_eq!(objects, [2, 3].map(object_name));
    assert!(all_are_intact(&storage).await);
    expire(&storage, 0, 100 * DAY_MS, false).await.unwrap();
    assert_eq!(manifest::ids(&storage).await.unwrap().len(), 1, "the last complete backup remains");
}

#[tokio::test]
async fn backups_of_some_or_no_topics_do_not_replace_the_last_one_of_the_cluster() {
    let (_, storage) = stored().await;
    store_with(&storage, 11, &[4], true).await;
    // A new cluster was backed up before the lost one was restored.
    store_with(&storage, 12, &[], false).await;
    let latest = Manifest::load(&storage, "latest").await.unwrap();
    assert_eq!(latest.created_ms, 9 * DAY_MS);
    expire(&storage, 0, 100 * DAY_MS, false).await.unwrap();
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
    let mark = format!("running/{:013}-0000000b", 10 * DAY_MS);
    storage.put(&mark, Bytes::new()).await.unwrap();
    let expired = expire(&storage, 0, 10 * DAY_MS, false).await.unwrap();
    assert!(expired.running.is_some());
    assert!(simulated.names().contains(&object_name(ORPHAN)));
    let expired = expire(&storage, 0, 400 * DAY_MS, false).await.unwrap();
    assert!(expired.running.is_some(), "the clock is wrong");
    // The mark of a backup that failed long ago has no effect.
    store(&storage, 20, &[3]).await;
    store(&storage, 21, &[3]).await;
    expire(&storage, 0, 30 * DAY_MS, false).await.unwrap();
    assert!(!simulated.names().contains(&object_name(ORPHAN)));
}

#[tokio::test(start_paused = true)]
async fn every_interruption_leaves_intact_backups() {
    let (simulated, storage) = stored().await;
    let first = simulated.requests();
    expire(&storage, 0, 10 * DAY_MS, false).await.unwrap();
    let requests = simulated.requests() - first;
    for stop in 0..requests {
        let (simulated, storage) = stored().await;
        simulated.fail_at(simulated.requests() + stop, Fault::FromHere);
        assert!(expire(&storage, 0, 10 * DAY_MS, false).await.is_err(), "request {stop} fails");
        simulated.recover();
        assert!(all_are_intact(&storage).await, "stopped at request {stop}");
        expire(&storage, 0, 10 * DAY_MS, false).await.unwrap();
        assert_eq!(manifest::ids(&storage).await.unwrap().len(), 1);
        assert!(all_are_intact(&storage).await);
    }
}

#[tokio::test]
async fn files_of_other_programs_stay() {
    let (simulated, storage) = stored().await;
    let foreign = [
        "backups/postgres/shop.dump".to_owned(),
        "backups/postgres/manifest.json".to_owned(),
        "objects/invoices/0001.pdf".to_owned(),
        "running/2024-marathon.gpx".to_owned(),
        format!("backups/{DAY_MS:013}-0000000a/notes.txt"),
        format!("backups/prod/{}", object_name(1)),
        format!("{}.bak", object_name(1)),
    ];
    for name in &foreign {
        storage.put(name, Bytes::from_static(b"the only copy")).await.unwrap();
    }
    let expired = expire(&storage, 0, 100 * DAY_MS, false).await.unwrap();
    assert_eq!(expired.foreign_objects, foreign.len());
    let left = simulated.names();
    assert_eq!(foreign.iter().find(|name| !left.contains(name)), None);
    assert!(!left.contains(&object_name(1)));
    assert_eq!(Manifest::load(&storage, "latest").await.unwrap().created_ms, 9 * DAY_MS);
}

#[tokio::test]
async fn the_copy_of_a_manifest_keeps_its_objects() {
    let (simulated, storage) = stored().await;
    let manifest = storage.get(&format!("backups/{DAY_MS:013}-0000000a/manifest.json")).await.unwrap();
    storage.put("backups/before-upgrade/manifest.json", manifest).await.unwrap();
    expire(&storage, 0, 100 * DAY_MS, false).await.unwrap();
    assert_eq!(days(&storage).await, [9]);
    assert!(simulated.names().contains(&object_name(1)));
}

#[tokio::test]
async fn an_address_without_a_manifest_is_refused() {
    let simulated = testkit::simulated_storage();
    let storage = ObjectStorage::from(simulated.clone());
    storage.put(&object_name(1), Bytes::new()).await.unwrap();
    let error = expire(&storage, 0, DAY_MS, false).await.unwrap_err().to_string();
    assert!(error.contains("no backup at this address"), "{error}");
    assert_eq!(simulated.names(), [object_name(1)]);
}

#[tokio::test]
async fn a_plan_changes_nothing_and_names_what_is_deleted() {
    let (simulated, storage) = stored().await;
    storage.put("running/0000000000001-0000000b", Bytes::new()).await.unwrap();
    let before = simulated.names();
    let plan = plan_expiry(&storage, 0, 100 * DAY_MS).await.unwrap();
    assert_eq!(simulated.names(), before);
    assert_eq!(expire(&storage, 0, 100 * DAY_MS, false).await.unwrap(), plan);
    assert_eq!(before.len() - simulated.names().len(), plan.backups.len() + plan.objects.len());
}

#[tokio::test]
async fn a_wrong_clock_expires_nothing() {
    let (simulated, storage) = stored().await;
    assert!(expire(&storage, 30 * DAY_MS, 400 * DAY_MS, false).await.unwrap().backups.is_empty());
    // Each of these backups has another wrong clock.
    for day in [400, 800, 1_200] {
        store(&storage, day, &[3]).await;
        let before = simulated.names();
        let error = expire(&storage, 30 * DAY_MS, day * DAY_MS, false).await.unwrap_err().to_string();
        assert!(error.contains("--force"), "{error}");
        assert!(plan_expiry(&storage, 30 * DAY_MS, day * DAY_MS).await.unwrap().needs_force);
        assert_eq!(simulated.names(), before);
    }
    expire(&storage, 30 * DAY_MS, 1_200 * DAY_MS, true).await.unwrap();
    assert_eq!(days(&storage).await, [1_200]);
}

#[tokio::test]
async fn a_real_pause_does_not_let_a_wrong_clock_expire_backups() {
    let (_, storage) = stored().await;
    for day in [300, 301, 302] {
        store(&storage, day, &[3]).await;
    }
    expire(&storage, 350 * DAY_MS, 700 * DAY_MS, false).await.unwrap();
    assert_eq!(days(&storage).await, [1, 5, 9, 300, 301, 302]);
}
