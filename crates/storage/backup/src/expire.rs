//! Deletes old backups, and the objects that no backup needs.
//!
//! The order of the steps protects backups that are being created at the same time:
//!
//! 1. List the log objects.
//! 2. Stop if a backup is being created.
//! 3. Read all manifests. A backup that has ended since step 1 has one.
//! 4. Delete the objects listed in step 1 that no manifest references.
//!
//! Objects whose names do not have the documented form belong to other programs, and always stay.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_storage::{ObjectInfo, ObjectStorage};
use uuid::Uuid;

use crate::{
    BackupError, BackupTask,
    ages::BackupAges,
    manifest::{self, Manifest, manifest_name},
    names::{self, BACKUPS, OBJECTS, RUNNING},
};

/// A backup that started longer ago than this is assumed to have failed without removing its mark.
const RUNNING_MS_MAX: u64 = 7 * 24 * 3_600_000;

/// Without confirmation, a run deletes at most one of this many backups, or a single backup.
const EXPIRED_SHARE: usize = 4;

/// The number of objects that are deleted concurrently.
const CONCURRENT_DELETIONS: usize = 16;

/// The result of an expiry.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ExpiredBackups {
    /// The ids of the deleted backups.
    pub backups: Vec<String>,
    /// Whether so many backups are old that a clock may be wrong.
    pub needs_force: bool,
    /// The deleted objects except the manifests, sorted by name.
    pub objects: Vec<ObjectInfo>,
    /// The number of objects that were left alone because they are not part of a backup.
    pub foreign_objects: usize,
    /// A backup in progress that prevented the deletion of objects.
    pub running: Option<String>,
}

/// The content of a backup. Each scope includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum BackupScope {
    Records,
    Metadata,
    Passwords,
}

impl BackupScope {
    fn of(manifest: &Manifest) -> Self {
        match &manifest.metadata {
            None => Self::Records,
            Some(file) if file.encrypted => Self::Passwords,
            Some(_) => Self::Metadata,
        }
    }
}

/// Tracks which backups must not expire. Backups must be checked from newest to oldest.
#[derive(Debug, Default)]
struct NewestBackups {
    /// The id and the topic ids of each cluster. The other fields refer to a cluster by its index.
    clusters: Vec<(Option<String>, BTreeSet<Uuid>)>,
    /// The most that a complete backup of all topics of each cluster contains.
    complete: BTreeMap<usize, BackupScope>,
    /// The topics in each cluster's newest whole-cluster backup.
    current: BTreeMap<usize, BTreeSet<String>>,
    /// Whether the newest backup of each topic has all of its records and groups.
    topics: BTreeMap<(usize, String), bool>,
}

impl NewestBackups {
    /// Returns the index of a backup's cluster. A replacement cluster can have the same cluster id
    /// and the same topic names, but it never has the same topic ids. Nothing proves that two
    /// backups without topics are of the same cluster.
    fn find_cluster(&mut self, manifest: &Manifest) -> usize {
        let topic_ids: BTreeSet<Uuid> = manifest.topics.iter().map(|topic| topic.id).collect();
        for (index, (id, known)) in self.clusters.iter_mut().enumerate() {
            if *id == manifest.cluster_id && !known.is_disjoint(&topic_ids) {
                known.extend(topic_ids);
                return index;
            }
        }
        self.clusters.push((manifest.cluster_id.clone(), topic_ids));
        self.clusters.len() - 1
    }

    /// Whether a backup is a cluster's latest complete one, or holds the newest copy of a topic. A
    /// topic that was deleted before a later whole-cluster backup counts only if it was explicitly
    /// selected for this backup.
    fn contain(&mut self, manifest: &Manifest) -> bool {
        let cluster = self.find_cluster(manifest);
        let is_whole = manifest.covers_cluster();
        let scope = BackupScope::of(manifest);
        let mut is_needed = is_whole && manifest.is_complete() && self.complete.get(&cluster) < Some(&scope);
        if is_needed {
            self.complete.insert(cluster, scope);
        }
        let current = self.current.get(&cluster);
        for topic in &manifest.topics {
            let is_deleted = current.is_some_and(|current| !current.contains(&topic.name));
            let key = (cluster, topic.name.clone());
            let is_complete = manifest.missing_groups.is_none()
                && topic.partitions.iter().all(|partition| partition.missing.is_empty());
            let is_newest = self.topics.get(&key).is_none_or(|has_all| !has_all && is_complete);
            if is_newest && (manifest.partial || !is_deleted) {
                self.topics.insert(key, is_complete);
                is_needed = true;
            }
        }
        if is_whole && current.is_none() {
            let topics = manifest.topics.iter().map(|topic| topic.name.clone());
            self.current.insert(cluster, topics.collect());
        }
        is_needed
    }
}

/// Deletes the backups that are older than `keep_ms`, except each cluster's latest complete backup
/// and any that hold the newest copy of a topic. Ages count from the latest backup, or from
/// `now_ms` if that is earlier.
///
/// # Errors
/// Returns [`BackupError`], also for an address without backups, and without `force` if more than
/// a quarter of the backups would expire. The call can be repeated.
pub fn expire(
    storage: &ObjectStorage,
    keep_ms: u64,
    now_ms: u64,
    force: bool,
) -> BackupTask<'_, ExpiredBackups> {
    Box::pin(async move {
        let (old, ages) = find_old_backups(storage, keep_ms, now_ms).await?;
        if old.needs_force && !force {
            return Err(BackupError::Request(format!(
                "{} of {} backups would expire, which is more than a quarter, so a clock may be wrong; \
                 nothing was deleted; check the times in `dmq backup list`, then add --force",
                old.backups.len(),
                ages.created_ms.len()
            )));
        }
        // Delete the manifests first, since a backup without a manifest does not exist.
        for id in &old.backups {
            storage.delete(&manifest_name(id)).await?;
        }
        let expired = find_unneeded_objects(storage, old, &ages).await?;
        let deletions = stream::iter(&expired.objects).map(|object| storage.delete(&object.name));
        deletions.buffer_unordered(CONCURRENT_DELETIONS).try_collect::<Vec<()>>().await?;
        Ok(expired)
    })
}

/// Returns what [`expire`] would delete, and changes nothing.
///
/// # Errors
/// Returns the same errors as [`expire`].
pub fn plan_expiry(storage: &ObjectStorage, keep_ms: u64, now_ms: u64) -> BackupTask<'_, ExpiredBackups> {
    Box::pin(async move {
        let (old, ages) = find_old_backups(storage, keep_ms, now_ms).await?;
        find_unneeded_objects(storage, old, &ages).await
    })
}

async fn find_old_backups(
    storage: &ObjectStorage,
    keep_ms: u64,
    now_ms: u64,
) -> Result<(ExpiredBackups, BackupAges), BackupError> {
    let ids = manifest::ids(storage).await?;
    if ids.is_empty() {
        let message = "there is no backup at this address, so nothing was deleted; use the same address \
                       as for `dmq backup create`";
        return Err(BackupError::Request(message.to_owned()));
    }
    let mut newest = NewestBackups::default();
    let mut backups = Vec::new();
    for id in ids.into_iter().rev() {
        let manifest = Manifest::read(storage, &id).await?;
        backups.push((id, manifest.created_ms, newest.contain(&manifest)));
    }
    let created_ms = backups.iter().rev().map(|(_, created_ms, _)| *created_ms).collect();
    let ages = BackupAges { created_ms, now_ms };
    let total = backups.len();
    // A `keep_ms` of 0 selects all backups that are not needed, so no clock matters.
    let recent = if keep_ms == 0 { 0 } else { total.saturating_sub(ages.count_old(keep_ms)) };
    let old = backups.into_iter().skip(recent);
    let backups: Vec<String> = old.filter(|(_, _, is_needed)| !is_needed).map(|(id, ..)| id).collect();
    let needs_force = keep_ms > 0 && backups.len() > (total / EXPIRED_SHARE).max(1);
    let old = ExpiredBackups { backups, needs_force, ..ExpiredBackups::default() };
    Ok((old, ages))
}

/// Finds the objects that are not needed without the given backups.
async fn find_unneeded_objects(
    storage: &ObjectStorage,
    old: ExpiredBackups,
    ages: &BackupAges,
) -> Result<ExpiredBackups, BackupError> {
    let mut listed = storage.list(OBJECTS).await?;
    listed.extend(storage.list(BACKUPS).await?);
    let foreign_objects = listed.extract_if(.., |object| !names::is_part_of_backup(&object.name)).count();
    let mut expired = ExpiredBackups { foreign_objects, ..old };
    for mark in storage.list(RUNNING).await? {
        match names::parse_running_mark(&mark.name) {
            Some((id, started_ms)) if !ages.has_passed(started_ms.saturating_add(RUNNING_MS_MAX)) => {
                expired.running = Some(id.to_owned());
            }
            Some(_) => expired.objects.push(mark),
            None => expired.foreign_objects += 1,
        }
    }
    if expired.running.is_none() {
        let needed = referenced_objects(storage, &expired.backups).await?;
        listed.retain(|it| !needed.contains(&it.name) && names::manifest_directory(&it.name).is_none());
        expired.objects.extend(listed);
    }
    expired.objects.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    Ok(expired)
}

/// Returns the names in all manifests, except in those of the `expired` backups.
async fn referenced_objects(
    storage: &ObjectStorage,
    expired: &[String],
) -> Result<BTreeSet<String>, BackupError> {
    let files = storage.list(BACKUPS).await?;
    let directories = files.iter().filter_map(|file| names::manifest_directory(&file.name));
    let mut referenced = BTreeSet::new();
    for directory in directories.filter(|directory| !expired.iter().any(|id| id == directory)) {
        // A directory with another name belongs to another program, unless it is the copy of a
        // backup that an operator wants to keep.
        let manifest = match Manifest::read(storage, directory).await {
            Err(BackupError::File { .. }) if names::started_ms(directory).is_none() => continue,
            read => read?,
        };
        referenced.extend(manifest.objects().map(|object| object.name.clone()));
        referenced.extend(manifest.files().map(|file| file.name.clone()));
    }
    Ok(referenced)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use object_storage::SimulatedStorage;
    use serde_json::{Value, json};

    use super::*;

    /// Stores a backup of the time `id`. Names that end with `?` are topics with missing records.
    async fn store(storage: &ObjectStorage, id: u64, partial: bool, topics: &[&str]) {
        store_with_id(storage, id, partial, topics, Uuid::nil()).await;
    }

    /// Like [`store`], but all topics have the id `topic_id`.
    async fn store_with_id(storage: &ObjectStorage, id: u64, partial: bool, topics: &[&str], topic_id: Uuid) {
        let topic = |name: &&str| -> Value {
            let missing = json!([{ "start": 0, "end": 5, "reason": "no leader" }]);
            let missing = if name.ends_with('?') { missing } else { json!([]) };
            let partition = json!({
                "partition": 0, "start": 0, "end": 0, "copiedSinceMs": 0, "objects": [], "missing": missing,
            });
            json!({
                "name": name.trim_end_matches('?'), "id": topic_id,
                "replicationFactor": 1, "configs": {}, "partitions": [partition],
            })
        };
        let manifest = json!({
            "format": 1, "id": names::backup_id(id, 0), "createdMs": id, "clusterId": "c", "partial": partial,
            "hasWholeTransactions": true, "metadata": null,
            "groups": { "name": format!("backups/{id}/groups"), "bytes": 0, "crc32c": 0 },
            "topics": topics.iter().map(topic).collect::<Vec<_>>(),
        });
        let name = manifest_name(&names::backup_id(id, 0));
        storage.put(&name, Bytes::from(manifest.to_string())).await.unwrap();
    }

    async fn left(storage: &ObjectStorage) -> Vec<u64> {
        expire(storage, 0, 100, false).await.unwrap();
        manifest::ids(storage).await.unwrap().iter().filter_map(|id| names::started_ms(id)).collect()
    }

    #[tokio::test]
    async fn the_only_backup_of_a_topic_is_kept() {
        let storage = ObjectStorage::from(SimulatedStorage::new());
        store(&storage, 1, true, &["a"]).await;
        store(&storage, 2, true, &["a"]).await;
        store(&storage, 3, true, &["b"]).await;
        assert_eq!(left(&storage).await, [2, 3]);
        store(&storage, 4, true, &["a?"]).await;
        store(&storage, 5, true, &["a?"]).await;
        assert_eq!(left(&storage).await, [2, 3, 5], "the last backup of `a` is not complete");
        store(&storage, 6, false, &["a", "c"]).await;
        assert_eq!(left(&storage).await, [3, 6]);
    }

    #[tokio::test]
    async fn a_backup_without_some_groups_replaces_no_complete_one() {
        for partial in [false, true] {
            let storage = ObjectStorage::from(SimulatedStorage::new());
            store(&storage, 1, partial, &["a"]).await;
            let mut manifest = Manifest::read(&storage, &names::backup_id(1, 0)).await.unwrap();
            (manifest.id, manifest.created_ms) = (names::backup_id(2, 0), 2);
            manifest.missing_groups = Some("no coordinator".to_owned());
            manifest.store(&storage).await.unwrap();
            assert!(!manifest.is_complete());
            assert_eq!(left(&storage).await, [1, 2]);
        }
    }

    #[tokio::test]
    async fn a_replacement_with_the_same_cluster_id_does_not_expire_the_lost_cluster() {
        let storage = ObjectStorage::from(SimulatedStorage::new());
        let lost = Uuid::from_u128(1);
        let replacement = Uuid::from_u128(2);
        store_with_id(&storage, 1, false, &["a", "b"], lost).await;
        store_with_id(&storage, 2, false, &["a", "b"], lost).await;
        // A client has created its topic again.
        store_with_id(&storage, 3, false, &["a"], replacement).await;
        store_with_id(&storage, 4, false, &["a"], replacement).await;
        assert_eq!(left(&storage).await, [2, 4]);
    }

    #[tokio::test]
    async fn a_backup_with_only_keys_is_kept_and_an_empty_one_expires() {
        let storage = ObjectStorage::from(SimulatedStorage::new());
        for (id, count) in [(1, 1), (2, 0), (3, 1)] {
            store(&storage, id, false, &[]).await;
            let mut manifest = Manifest::read(&storage, &names::backup_id(id, 0)).await.unwrap();
            let file = manifest.groups.clone();
            manifest.keys = Some(manifest::StoredKeys { revision: common::Revision(id), count, file });
            manifest.store(&storage).await.unwrap();
        }
        assert_eq!(left(&storage).await, [1, 3]);
    }

    #[tokio::test]
    async fn nothing_expires_while_a_manifest_is_damaged() {
        let storage = ObjectStorage::from(SimulatedStorage::new());
        storage.put(&manifest_name(&names::backup_id(1, 0)), Bytes::from_static(b"{")).await.unwrap();
        store(&storage, 2, false, &["a"]).await;
        store(&storage, 3, false, &["a"]).await;
        assert!(expire(&storage, 0, 100, false).await.is_err());
        assert_eq!(manifest::ids(&storage).await.unwrap().len(), 3);
    }

    #[tokio::test]
    async fn backups_of_deleted_topics_expire() {
        let storage = ObjectStorage::from(SimulatedStorage::new());
        store(&storage, 1, false, &["a", "deleted"]).await;
        store(&storage, 2, false, &["a"]).await;
        store(&storage, 3, false, &["a?"]).await;
        assert_eq!(left(&storage).await, [2, 3]);
    }

    #[tokio::test]
    async fn a_backup_without_metadata_or_passwords_does_not_replace_one_with_them() {
        let storage = ObjectStorage::from(SimulatedStorage::new());
        store(&storage, 1, false, &["a"]).await;
        let mut manifest =
            Manifest::read(&storage, manifest::ids(&storage).await.unwrap().first().unwrap()).await.unwrap();
        let mut newest = NewestBackups::default();
        let needed = [None, None, Some(false), Some(true), Some(true), Some(false)].map(|encrypted| {
            manifest.metadata =
                encrypted.map(|encrypted| manifest::StoredFile { encrypted, ..manifest.groups.clone() });
            newest.contain(&manifest)
        });
        assert_eq!(needed, [true, false, true, true, false, false]);
    }
}
