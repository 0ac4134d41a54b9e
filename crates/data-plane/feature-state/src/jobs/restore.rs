//! Lets restored queues resume reading their delay topics.
//!
//! `__jobs` is restored like any other topic. However, a position's key contains the delay topic's
//! id, which changes when that topic is restored. Without a position for the new id, the queue
//! would redeliver all records.

use std::collections::BTreeMap;

use backup::{
    BackupError, BackupTask, Controllers,
    import::ImportBatches,
    manifest::{Manifest, PartitionBackup},
    restore::{
        AppendedRecords, PlannedTopic, Restore, StateImport, marks::TopicOwners, plan::RestorePlan,
        reader::BatchReader,
    },
};
use common::{LeaderEpoch, Offset, topic_name::JOBS_TOPIC};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::TopicInfo;
use jobs::JobRecord;
use metadata_client::api;
use object_storage::ObjectStorage;
use queues::codec;
use record_batch::{Batch, BatchBuilder};
use settings::{TopicConfig, topic_config::is_read_only};
use uuid::Uuid;

use super::delay_queues::delay_queues;

/// The maximum size of a record after decompression.
const RECORD_BYTES_MAX: usize = 100 << 20;

/// The number of partitions of `__jobs` that are read concurrently.
const CONCURRENT_READS: usize = 16;

/// Adds a conflict for each delay topic whose records a queue would skip or deliver again.
pub(super) async fn plan(
    restore: Restore<'_>,
    existing: &[TopicInfo],
    plan: &mut RestorePlan,
) -> Result<Option<Box<dyn StateImport>>, BackupError> {
    let Restore { controllers, storage, manifest, options, .. } = restore;
    for (name, target) in delay_queues(controllers).await? {
        if plan.topics.iter().any(|topic| !topic.exists && topic.name == name) {
            plan.conflicts.push(format!(
                "queue `{name}` would deliver all records of the restored topic `{name}` to `{target}` \
                 again; it still has the waiting ones, so create an empty topic, or use another name \
                 with --as"
            ));
        }
    }
    let Some(jobs) = plan.topics.iter().find(|topic| topic.name == JOBS_TOPIC) else { return Ok(None) };
    // Brokers compact no read-only topic while `__jobs` is read-only. It is created early only if
    // necessary, because it cannot be deleted to restore another backup.
    if !jobs.exists && DelayTopics::any_compacted(storage, manifest, plan).await? {
        plan.early_topics.insert(JOBS_TOPIC.to_owned());
    }
    if options.resume {
        let owners = TopicOwners::read(controllers).await?;
        plan.conflicts.extend(DelayTopics::conflicts(storage, manifest, existing, &owners).await?);
    }
    Ok(Some(Box::new(PositionImport)))
}

/// Appends the positions for the new topic ids to `__jobs`.
#[derive(Debug)]
struct PositionImport;

impl StateImport for PositionImport {
    fn appended_records<'a>(
        &'a self,
        restore: Restore<'a>,
        topic: &'a PlannedTopic,
    ) -> BackupTask<'a, AppendedRecords> {
        Box::pin(async move {
            if topic.name != JOBS_TOPIC {
                return Ok(AppendedRecords::new());
            }
            let topics = DelayTopics::find(restore.controllers, restore.manifest).await?;
            let reads = stream::iter(&topic.partitions).map(async |partition| {
                let records = topics.position_records(restore.storage, partition).await?;
                Ok::<_, BackupError>(records.map(|records| (partition.partition, records)))
            });
            let found: Vec<_> = reads.buffer_unordered(CONCURRENT_READS).try_collect().await?;
            Ok(found.into_iter().flatten().collect())
        })
    }
}

/// Maps the topic ids in the backup to those in this cluster, for all topics that can be delay
/// topics.
#[derive(Debug)]
struct DelayTopics(BTreeMap<Uuid, Uuid>);

impl DelayTopics {
    /// Looks up the new topic ids. Call this after all other topics have been restored.
    ///
    /// A topic that a client has created under an old name gets no position, because its queue
    /// would skip its first records.
    async fn find(controllers: &Controllers, manifest: &Manifest) -> Result<Self, BackupError> {
        let owners = TopicOwners::read(controllers).await?;
        let existing = controllers.metadata.call(&api::latest_topics()).await?;
        let existing: BTreeMap<_, _> =
            existing.iter().map(|topic| (topic.topic_name.as_str(), topic)).collect();
        let mut ids = BTreeMap::new();
        for topic in &manifest.topics {
            if let Some(found) = existing.get(&*topic.name)
                && owners.has_records_of(found, topic.id)
            {
                ids.insert(topic.id, found.topic_id.0);
            }
        }
        Ok(Self(ids))
    }

    /// Whether a queue in the backup reads a compacted topic of the plan.
    async fn any_compacted(
        storage: &ObjectStorage,
        manifest: &Manifest,
        plan: &RestorePlan,
    ) -> Result<bool, BackupError> {
        let compacted = plan.topics.iter().filter(|topic| {
            let mut configs = manifest.retention_defaults.clone();
            configs.extend(topic.configs.clone());
            topic.name != JOBS_TOPIC && TopicConfig::new(&configs).cleanup_policy.compact
        });
        let ids = compacted.filter_map(|topic| Some(manifest.topic(&topic.original_name)?.id));
        Self::any_read(storage, manifest, ids.map(|id| (id, id)).collect()).await
    }

    /// Returns a conflict for each existing delay topic that has copies of the backup's records,
    /// but not necessarily up to the same offsets. Its queue could skip records or deliver them
    /// again.
    async fn conflicts(
        storage: &ObjectStorage,
        manifest: &Manifest,
        existing: &[TopicInfo],
        owners: &TopicOwners,
    ) -> Result<Vec<String>, BackupError> {
        let mut conflicts = Vec::new();
        let is_resumed = |found| owners.restoration(found).is_some() && is_read_only(&found.configs);
        for found in existing.iter().filter(|found| !is_resumed(found)) {
            let name = found.topic_name.as_str();
            let Some(topic) = manifest.topic(name).filter(|topic| topic.id != found.topic_id.0) else {
                continue;
            };
            let reason = match owners.origins.get(&found.topic_id.0) {
                Some(origin) if origin.backup == manifest.id || origin.original_id != topic.id => continue,
                Some(origin) => format!("was restored from backup {}", origin.backup),
                None if owners.restoration(found).is_some() => "was not completely restored".to_owned(),
                None if owners.promoted.contains(name) || owners.mirrored.contains(name) => {
                    "was copied by a mirror".to_owned()
                }
                None => continue,
            };
            if Self::any_read(storage, manifest, [(topic.id, topic.id)].into()).await? {
                conflicts.push(format!(
                    "delay topic `{name}` {reason}, so the position of its queue is unknown; delete the \
                     topic to restore it from this backup, or restore the other topics with --topic"
                ));
            }
        }
        Ok(conflicts)
    }

    /// Whether a queue in the backup has a position in one of these topics.
    async fn any_read(
        storage: &ObjectStorage,
        manifest: &Manifest,
        ids: BTreeMap<Uuid, Uuid>,
    ) -> Result<bool, BackupError> {
        let topics = Self(ids);
        let Some(jobs) = manifest.topic(JOBS_TOPIC).filter(|_| !topics.0.is_empty()) else {
            return Ok(false);
        };
        for partition in &jobs.partitions {
            if topics.position_records(storage, partition).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the records to append to a partition of `__jobs`, if it needs any.
    async fn position_records(
        &self,
        storage: &ObjectStorage,
        partition: &PartitionBackup,
    ) -> Result<Option<ImportBatches>, BackupError> {
        let mut positions = self.positions();
        let name = format!("partition {JOBS_TOPIC}-{}", partition.partition);
        let invalid = |reason| BackupError::Request(format!("cannot restore {name}: {reason}"));
        let mut reader = BatchReader::new(storage, &partition.objects, Offset(0));
        while let Some(batches) = reader.next().await? {
            positions.replay(&batches.records).map_err(invalid)?;
        }
        positions.into_batch(partition.end).map_err(invalid)
    }

    /// Begins to collect the positions in a partition of `__jobs`.
    fn positions(&self) -> DelayPositions<'_> {
        DelayPositions { topics: self, values: BTreeMap::new(), last_batch: (LeaderEpoch(0), 0) }
    }

    /// If `key` is a position key, returns it with the new topic id.
    fn new_key(&self, key: &[u8]) -> Option<Vec<u8>> {
        let Ok(JobRecord::Position(queue, mut source, _)) = codec::decode(key, None, &mut None) else {
            return None;
        };
        source.topic_id.0 = *self.0.get(&source.topic_id.0)?;
        let (key, _) = codec::encode(JobRecord::Position(queue, source, None));
        Some(key)
    }
}

/// The latest positions in a partition of `__jobs`.
#[derive(Debug)]
struct DelayPositions<'a> {
    topics: &'a DelayTopics,
    /// The values, indexed by their new keys.
    values: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The last batch's leader epoch and timestamp in milliseconds.
    last_batch: (LeaderEpoch, i64),
}

impl DelayPositions<'_> {
    /// Reads the next batches of the partition.
    fn replay(&mut self, batches: &[u8]) -> Result<(), String> {
        for batch in Batch::all(batches).flatten() {
            self.last_batch = (batch.header().leader_epoch, batch.header().max_timestamp_ms);
            if batch.header().attributes.is_control() {
                continue;
            }
            let mut records = batch.stream(RECORD_BYTES_MAX).map_err(|error| error.to_string())?;
            while let Some(record) = records.next() {
                let record = record.map_err(|error| error.to_string())?;
                let Some(key) = record.key.and_then(|key| self.topics.new_key(key)) else { continue };
                match record.value {
                    Some(value) => self.values.insert(key, value.to_vec()),
                    None => self.values.remove(&key),
                };
            }
        }
        Ok(())
    }

    /// Returns a batch at `offset` with the positions for the new topic ids, if there are any.
    fn into_batch(self, offset: Offset) -> Result<Option<ImportBatches>, String> {
        if self.values.is_empty() {
            return Ok(None);
        }
        let (epoch, time_ms) = self.last_batch;
        let mut builder = BatchBuilder::default().leader_epoch(epoch);
        for (key, value) in &self.values {
            builder.record(time_ms, Some(key), Some(value));
        }
        let batch = builder
            .build(offset)
            .map_err(|error| format!("cannot encode the positions in delay topics: {error}"))?;
        Ok(ImportBatches::divide(&batch.into()).pop())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_position_keys_get_the_new_topic_id() {
        let key = |kind: char, id| format!("\0{kind}later/{}/3", Uuid::from_u128(id)).into_bytes();
        let topics = DelayTopics([(Uuid::from_u128(1), Uuid::from_u128(2))].into());
        assert_eq!(topics.new_key(&key('\x04', 1)), Some(key('\x04', 2)));
        assert_eq!(topics.new_key(&key('\x04', 7)), None);
        assert_eq!(topics.new_key(&key('\x01', 1)), None);
    }

    #[test]
    fn positions_continue_in_the_epoch_of_an_earlier_restore() {
        let topics = DelayTopics(BTreeMap::new());
        let mut positions = topics.positions();
        positions
            .replay(&BatchBuilder::end_import(7).leader_epoch(LeaderEpoch(3)).build(Offset(0)).unwrap())
            .unwrap();
        assert_eq!(positions.last_batch, (LeaderEpoch(3), 7));
    }
}
