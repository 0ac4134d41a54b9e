//! Creates a backup.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use common::{Offset, PartitionId};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::routes::PAUSE_COMPACTION;
use kafka_client::{Cluster, TopicPartition};
use metadata_core::Record;
use object_storage::{ObjectStorage, StorageError};
use serde_json::{Value, value::RawValue};
use uuid::Uuid;

use crate::{
    BackupError, BackupTask, MetadataKey,
    compaction_pause::{PauseProof, during_pause},
    copy::{CopiedPartition, PartitionCopy},
    cut::{Cut, CutTopic, Source, retention_defaults},
    feature::Features,
    group_offsets::GroupOffset,
    keys,
    manifest::{self, Manifest, MissingRange, PartitionBackup, StoredFile, TopicBackup},
    names::{self, OBJECTS},
};

/// The number of partitions that are copied concurrently. Each uses up to 48 MiB of memory.
const CONCURRENT_COPIES: usize = 4;

/// How many cuts to attempt before failing because compaction could not be kept paused.
const ATTEMPTS: usize = 3;

/// Options of a backup.
#[derive(Debug, Default)]
pub struct CreateOptions {
    /// The topics to back up; empty means all.
    pub topics: BTreeSet<String>,
    /// The key that encrypts the metadata. Without one, the backup omits passwords.
    pub key: Option<MetadataKey>,
    /// Whether to copy all records, including those that are already in earlier backups.
    pub full: bool,
    /// Whether to create an incomplete backup if groups cannot be read, instead of failing.
    pub allow_missing_groups: bool,
    /// The current time, in Unix milliseconds.
    pub now_ms: u64,
}

/// A new backup.
#[derive(Debug)]
pub struct CreatedBackup {
    pub manifest: Manifest,
    /// The total size of the objects that this backup added.
    pub new_bytes: u64,
    /// The state that a restore would not reproduce exactly, or that is stored without protection.
    pub warnings: Vec<String>,
}

/// Creates a backup, copying only the records that are not in earlier backups of the cluster. If a
/// partition cannot be read, the backup reuses that partition's records from the previous backup
/// and is incomplete.
///
/// # Errors
/// Returns [`BackupError`]. The backup then does not exist, but some of its objects may remain.
/// [`expire`] deletes them.
///
/// [`expire`]: crate::expire::expire
pub fn create<'a>(
    features: Features<'a>,
    source: &'a Source,
    storage: &'a ObjectStorage,
    options: &'a CreateOptions,
) -> BackupTask<'a, CreatedBackup> {
    Box::pin(async move {
        let random = Uuid::new_v4().as_fields().0;
        // The ids define the order of the backups, so they must grow even if a clock was wrong.
        let last_ms = manifest::ids(storage).await?.last().and_then(|id| names::started_ms(id));
        let id = names::backup_id(options.now_ms.max(last_ms.map_or(0, |ms| ms.saturating_add(1))), random);
        // This mark prevents the deletion of objects that no manifest references yet.
        let running = names::running_mark(&names::backup_id(options.now_ms, random));
        storage.put(&running, Bytes::from_static(b"{}")).await?;
        let created = write(features, source, storage, options, &id).await;
        let ended = storage.delete(&running).await;
        let created = created?;
        ended?;
        Ok(created)
    })
}

async fn write(
    features: Features<'_>,
    source: &Source,
    storage: &ObjectStorage,
    options: &CreateOptions,
    id: &str,
) -> Result<CreatedBackup, BackupError> {
    let mut attempts = Attempts::default();
    for _ in 0..ATTEMPTS {
        if let Some((cut, topics)) = attempts.copy(features, source, storage, options).await? {
            let mut warnings = cut.warnings.clone();
            let has_passwords = cut.metadata.iter().flatten().any(|record| has_password(record));
            let manifest = describe(storage, options, id, cut, topics).await?;
            manifest.store(storage).await?;
            let has_keys = manifest.keys.as_ref().is_some_and(|keys| keys.count > 0);
            for (applies, risk) in
                [(has_passwords, "has no passwords"), (has_keys, "does not encrypt the key-value store")]
            {
                if applies && options.key.is_none() {
                    warnings.push(format!("without --key-file, the backup {risk}"));
                }
            }
            return Ok(CreatedBackup { manifest, new_bytes: attempts.new_bytes, warnings });
        }
    }
    let topics: Vec<&str> = attempts.at_risk.iter().map(String::as_str).collect();
    Err(BackupError::Request(format!(
        "compaction was not paused in {ATTEMPTS} attempts, so keys may be missing from: {}; check \
         that all brokers accept `{PAUSE_COMPACTION}` from this machine, and repeat the \
         backup",
        topics.join(", ")
    )))
}

fn has_password(record: &RawValue) -> bool {
    matches!(serde_json::from_str(record.get()), Ok(Record::User { user, .. }) if !user.credentials.is_empty())
}

/// The results of earlier attempts to copy all topics.
#[derive(Default)]
struct Attempts {
    /// The topics that compaction may have changed during a copy, regardless of their settings.
    at_risk: BTreeSet<String>,
    /// The topic copies that the next attempt can build on.
    copied: BTreeMap<String, TopicBackup>,
    new_bytes: u64,
}

impl Attempts {
    /// Makes a cut and copies its records. Returns `None` if compaction may have removed some of
    /// them, which requires a new cut.
    async fn copy(
        &mut self,
        features: Features<'_>,
        source: &Source,
        storage: &ObjectStorage,
        options: &CreateOptions,
    ) -> Result<Option<(Cut, Vec<TopicBackup>)>, BackupError> {
        let controllers = source.controllers.as_ref();
        let at_risk = self.at_risk.clone();
        let needs_pause =
            |topic: &CutTopic| topic.config.cleanup_policy.compact || at_risk.contains(&topic.name);
        let copy_compacted = async {
            let cut = source.cut(&options.topics, features, options.allow_missing_groups).await?;
            let mut previous = if options.full { BTreeMap::new() } else { previous(storage, &cut).await? };
            previous.extend(self.copied.clone());
            let stored = storage.list(OBJECTS).await?.into_iter().map(|it| (it.name, it.bytes)).collect();
            let cluster = &source.cluster;
            let now_ms = options.now_ms;
            let copier = PartitionCopier { cluster, storage, previous, stored, now_ms };
            let copied = copier.copy_topics(&cut, &needs_pause).await?;
            Ok((cut, copier, copied))
        };
        let ((cut, copier, copied), paused) = during_pause(controllers, Box::pin(copy_compacted)).await?;
        let has_gaps = copied.values().flatten().any(|partition| partition.has_gaps);
        let proof = match controllers {
            Some(controllers) if has_gaps => Some(PauseProof::read(controllers, &paused).await?),
            _ => None,
        };
        if !self.accept(&cut, copied, proof.as_ref()) {
            return Ok(None);
        }
        let copied = copier.copy_topics(&cut, &|topic| !needs_pause(topic)).await?;
        // Compaction may have been enabled after the cut, or by per-broker settings.
        if !self.accept(&cut, copied, controllers.map(|_| PauseProof::default()).as_ref()) {
            return Ok(None);
        }
        let topics = cut.topics.iter().filter_map(|topic| self.copied.remove(&topic.name)).collect();
        Ok(Some((cut, topics)))
    }

    /// Keeps the topics in which compaction did not remove any needed record. Returns whether all
    /// topics were kept. `proof` is `None` if there is nothing to check, or if the cluster cannot
    /// pause compaction.
    fn accept(&mut self, cut: &Cut, mut copied: CopiedTopics, proof: Option<&PauseProof>) -> bool {
        let mut is_complete = true;
        for (index, topic) in cut.topics.iter().enumerate() {
            let Some(mut partitions) = copied.remove(&index) else { continue };
            partitions.sort_by_key(|copied| copied.backup.partition);
            let is_safe = partitions.iter().zip(&topic.leaders).all(|(copied, leader)| {
                !copied.has_gaps
                    || proof.is_none_or(|proof| proof.covers(topic.id, copied.backup.partition, *leader))
            });
            if !is_safe {
                self.at_risk.insert(topic.name.clone());
                is_complete = false;
                continue;
            }
            self.new_bytes += partitions.iter().map(|copied| copied.new_bytes).sum::<u64>();
            let backup = TopicBackup {
                name: topic.name.clone(),
                id: topic.id,
                replication_factor: topic.replication_factor,
                configs: topic.configs.clone(),
                partitions: partitions.into_iter().map(|copied| copied.backup).collect(),
            };
            self.copied.insert(topic.name.clone(), backup);
        }
        is_complete
    }
}

/// The copied partitions, by the index of their topic in the cut.
type CopiedTopics = BTreeMap<usize, Vec<CopiedPartition>>;

/// Copies partitions.
struct PartitionCopier<'a> {
    cluster: &'a Cluster,
    storage: &'a ObjectStorage,
    /// The last backup of each topic.
    previous: BTreeMap<String, TopicBackup>,
    /// The sizes of the objects that exist, by name.
    stored: BTreeMap<String, u64>,
    now_ms: u64,
}

impl PartitionCopier<'_> {
    async fn copy_topics(
        &self,
        cut: &Cut,
        is_selected: &dyn Fn(&CutTopic) -> bool,
    ) -> Result<CopiedTopics, BackupError> {
        let topics = cut.topics.iter().enumerate().filter(|(_, topic)| is_selected(topic));
        let partitions = topics.flat_map(|(index, topic)| {
            let partitions = (0..).map(PartitionId).zip(&topic.partitions);
            partitions.map(move |(partition, range)| (index, topic, partition, *range))
        });
        let copied = stream::iter(partitions).map(async |(index, topic, partition, range)| {
            Ok::<_, BackupError>((index, self.copy(topic, partition, range).await?))
        });
        let copied: Vec<_> = copied.buffer_unordered(CONCURRENT_COPIES).try_collect().await?;
        let mut topics = CopiedTopics::new();
        for (index, partition) in copied {
            topics.entry(index).or_default().push(partition);
        }
        Ok(topics)
    }

    /// Whether all objects of a backup are still present at their full size. Reusing a deleted or
    /// truncated object would damage all later backups.
    fn is_stored(&self, backup: &PartitionBackup) -> bool {
        backup.objects.iter().all(|object| self.stored.get(&object.name) == Some(&object.bytes))
    }

    /// Copies the records between a partition's start and end offsets. `range` is `None` if the
    /// partition has no leader.
    async fn copy(
        &self,
        topic: &CutTopic,
        partition: PartitionId,
        range: Option<(Offset, Offset)>,
    ) -> Result<CopiedPartition, BackupError> {
        let known = self.previous.get(&topic.name).filter(|known| known.id == topic.id);
        let last = known.and_then(|known| known.partitions.iter().find(|known| known.partition == partition));
        let reason = match range {
            None => "the partition has no leader".to_owned(),
            Some(range) => {
                let copy = PartitionCopy {
                    cluster: self.cluster,
                    storage: self.storage,
                    topic_id: topic.id,
                    partition: TopicPartition::new(topic.name.clone(), partition),
                    range,
                    previous: last
                        .filter(|last| self.is_stored(last) && can_continue(last, topic, self.now_ms)),
                    now_ms: self.now_ms,
                };
                match copy.run().await {
                    Err(error) if error.concerns_partition() => error.to_string(),
                    copied => return copied,
                }
            }
        };
        Ok(CopiedPartition {
            backup: without_new_records(partition, last, reason),
            new_bytes: 0,
            has_gaps: false,
        })
    }
}

/// Builds the entry for a partition that cannot be read, reusing the records from the previous
/// backup.
fn without_new_records(
    partition: PartitionId,
    last: Option<&PartitionBackup>,
    reason: String,
) -> PartitionBackup {
    let mut backup = last.cloned().unwrap_or_else(|| PartitionBackup {
        partition,
        start: Offset(0),
        end: Offset(0),
        copied_since_ms: 0,
        objects: Vec::new(),
        missing: Vec::new(),
    });
    backup.missing.retain(|missing| missing.end <= backup.end);
    backup.missing.push(MissingRange { start: backup.end, end: Offset(i64::MAX), reason });
    backup
}

/// Returns the most recent backup of each topic from the same cluster.
async fn previous(storage: &ObjectStorage, cut: &Cut) -> Result<BTreeMap<String, TopicBackup>, BackupError> {
    let mut previous = BTreeMap::new();
    for id in manifest::ids(storage).await?.iter().rev() {
        let manifest = match Manifest::read(storage, id).await {
            Ok(manifest) if manifest.cluster_id == cut.cluster_id => manifest,
            // A damaged manifest must not prevent new backups, and `expire` may have deleted it.
            Ok(_) | Err(BackupError::File { .. } | BackupError::Storage(StorageError::NotFound { .. })) => {
                continue;
            }
            Err(error) => return Err(error),
        };
        for topic in manifest.topics {
            previous.entry(topic.name.clone()).or_insert(topic);
        }
        if !manifest.partial || cut.topics.iter().all(|topic| previous.contains_key(&topic.name)) {
            break;
        }
    }
    Ok(previous)
}

/// Whether the objects from the previous backup can be reused.
///
/// A compacted topic is recopied in full after `delete.retention.ms`. Otherwise, its backups would
/// keep all values that were ever replaced or deleted.
fn can_continue(last: &PartitionBackup, topic: &CutTopic, now_ms: u64) -> bool {
    let age_ms = i64::try_from(now_ms.abs_diff(last.copied_since_ms)).unwrap_or(i64::MAX);
    !topic.config.cleanup_policy.compact || age_ms < topic.config.delete_retention_ms
}

/// Writes the metadata, the group offsets and the keys, and returns the manifest.
async fn describe(
    storage: &ObjectStorage,
    options: &CreateOptions,
    id: &str,
    cut: Cut,
    topics: Vec<TopicBackup>,
) -> Result<Manifest, BackupError> {
    let key = options.key.as_ref();
    let metadata = match &cut.metadata {
        Some(records) => {
            let public = |record: &RawValue| {
                let mut record: Value = serde_json::from_str(record.get()).unwrap_or_default();
                if key.is_none() {
                    access::remove_secrets(&mut record);
                }
                record
            };
            let name = names::backup_file(id, names::METADATA);
            Some(StoredFile::write(storage, name, records.iter().map(|record| public(record)), key).await?)
        }
        None => None,
    };
    let offsets = cut.groups.into_iter().flat_map(|(group, offsets)| {
        offsets.into_iter().map(move |(partition, committed)| GroupOffset::new(&group, partition, committed))
    });
    let offsets = cut.feature_lines.into_iter().chain(offsets);
    let groups = StoredFile::write(storage, names::backup_file(id, names::GROUPS), offsets, None).await?;
    let keys = match cut.keys {
        Some(keys) => keys::write(storage, id, keys, key).await?,
        None => None,
    };
    Ok(Manifest {
        format: Manifest::FORMAT,
        id: id.to_owned(),
        created_ms: options.now_ms,
        cluster_id: cut.cluster_id,
        partial: !options.topics.is_empty(),
        has_whole_transactions: cut.has_whole_transactions,
        metadata,
        retention_defaults: cut.metadata.as_deref().map(retention_defaults).unwrap_or_default(),
        broker_defaults: cut.broker_defaults,
        groups,
        missing_groups: cut.missing_groups,
        keys,
        topics,
    })
}

#[cfg(test)]
mod tests {
    use common::LeaderEpoch;
    use kafka_client::ClusterOptions;
    use object_storage::SimulatedStorage;
    use settings::TopicConfig;

    use super::*;
    use crate::manifest::ObjectRef;

    fn partition(end: i64) -> PartitionBackup {
        let object = ObjectRef {
            name: format!("objects/{end}"),
            bytes: 1,
            first_offset: Offset(0),
            end_offset: Offset(end),
            leader_epoch: LeaderEpoch(0),
            footer_crc32c: None,
        };
        PartitionBackup {
            partition: PartitionId(0),
            start: Offset(0),
            end: Offset(end),
            copied_since_ms: 0,
            objects: vec![object],
            missing: Vec::new(),
        }
    }

    fn topic(name: &str, end: i64) -> TopicBackup {
        TopicBackup {
            name: name.to_owned(),
            id: Uuid::nil(),
            replication_factor: 1,
            configs: BTreeMap::new(),
            partitions: vec![partition(end)],
        }
    }

    async fn store(storage: &ObjectStorage, id: u64, partial: bool, topics: Vec<TopicBackup>) {
        let manifest = Manifest {
            format: Manifest::FORMAT,
            id: names::backup_id(id, 0),
            created_ms: 0,
            cluster_id: None,
            partial,
            has_whole_transactions: true,
            missing_groups: None,
            metadata: None,
            retention_defaults: BTreeMap::new(),
            broker_defaults: BTreeMap::new(),
            groups: StoredFile { name: String::new(), bytes: 0, crc32c: 0, encrypted: false },
            keys: None,
            topics,
        };
        manifest.store(storage).await.unwrap();
    }

    fn cut(topics: &[&str]) -> Cut {
        let topic = |name: &&str| CutTopic {
            name: (*name).to_owned(),
            id: Uuid::nil(),
            replication_factor: 1,
            configs: BTreeMap::new(),
            config: TopicConfig::default(),
            partitions: vec![None],
            leaders: vec![None],
        };
        Cut {
            cluster_id: None,
            has_whole_transactions: true,
            missing_groups: None,
            metadata: None,
            broker_defaults: BTreeMap::new(),
            keys: None,
            groups: BTreeMap::new(),
            feature_lines: Vec::new(),
            warnings: Vec::new(),
            topics: topics.iter().map(topic).collect(),
        }
    }

    #[tokio::test]
    async fn backups_continue_after_the_last_one_of_each_topic() {
        let storage = ObjectStorage::from(SimulatedStorage::new());
        store(&storage, 1, false, vec![topic("a", 1), topic("b", 1), topic("old", 1)]).await;
        store(&storage, 2, false, vec![topic("a", 2), topic("b", 2)]).await;
        store(&storage, 3, true, vec![topic("a", 3)]).await;
        storage
            .put(&manifest::manifest_name(&names::backup_id(4, 0)), Bytes::from_static(b"{"))
            .await
            .unwrap();
        let found = previous(&storage, &cut(&["a", "b", "new"])).await.unwrap();
        let ends = found.iter().map(|(name, topic)| (name.as_str(), topic.partitions[0].end.0));
        assert_eq!(ends.collect::<Vec<_>>(), [("a", 3), ("b", 2)]);
    }

    #[tokio::test]
    async fn a_partition_without_a_leader_keeps_the_records_of_the_last_backup() {
        let storage = ObjectStorage::from(SimulatedStorage::new());
        let cluster = Cluster::new([], ClusterOptions::default());
        let mut last = topic("a", 7);
        let cut = cut(&["a"]);
        for _ in 0..2 {
            let previous = [("a".to_owned(), last.clone())].into();
            let copier = PartitionCopier {
                cluster: &cluster,
                storage: &storage,
                previous,
                stored: BTreeMap::new(),
                now_ms: 1,
            };
            let copied = copier.copy(&cut.topics[0], PartitionId(0), None).await.unwrap().backup;
            assert_eq!((&copied.objects, copied.end), (&partition(7).objects, Offset(7)));
            let missing: Vec<_> = copied.missing.iter().map(|missing| missing.start.0).collect();
            assert_eq!(missing, [7], "the backup is not complete");
            last.partitions = vec![copied];
        }
    }
}
