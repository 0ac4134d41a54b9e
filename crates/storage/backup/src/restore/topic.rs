//! Restores a topic: creates it read-only, imports its records, and makes it writable at the end.

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use futures_util::{StreamExt as _, TryStreamExt as _, future::join, stream};
use http_api::{
    AlterTopicRequest, CreateTopicRequest,
    backups::{ImportQuery, ImportResponse},
    topics::RaiseLeaderEpochsRequest,
};
use kafka_client::{Cluster, TopicPartition};
use metadata_client::{CallError, api};
use object_storage::ObjectStorage;
use settings::{Configs, topic_config::READ_ONLY};

use super::{
    marks,
    planned_topic::PlannedTopic,
    reader::BatchReader,
    state_import::{AppendedRecords, Restore, StateImport},
};
use crate::{
    BackupError,
    controllers::Controllers,
    copy::name_of,
    gaps::abort_transactions,
    import::{ImportBatches, ImportTarget},
    is_internal_topic,
    manifest::{ObjectRef, PartitionBackup},
};

/// The number of partitions that are restored concurrently. Each needs about 8 MiB. Followers fetch
/// all of them together, so higher concurrency means fewer round trips.
const CONCURRENT_IMPORTS: usize = 16;

/// Set only after the import. The first object of a partition can begin with records that were
/// deleted before the backup, and a protected topic would keep them.
const PROTECTION: &str = "deletion.protection";

/// Imports all records, or resumes an interrupted import.
pub(super) async fn import(
    restore: Restore<'_>,
    features: &[Box<dyn StateImport>],
    topic: &PlannedTopic,
) -> Result<(), BackupError> {
    let Restore { cluster, controllers, storage, .. } = restore;
    // Clients ignore a leader whose epoch is lower than one they have already seen.
    let epochs = topic.partitions.iter().flat_map(|partition| &partition.objects);
    let leader_epoch =
        epochs.map(|object| object.leader_epoch).max().map_or(LeaderEpoch(0), LeaderEpoch::next);
    let request = RaiseLeaderEpochsRequest { topic_name: topic.name.clone(), leader_epoch };
    controllers.metadata.call(&api::raise_leader_epochs(&request)).await?;
    let mut appended = AppendedRecords::new();
    for feature in features.iter().filter(|_| !topic.is_complete) {
        appended.extend(feature.appended_records(restore, topic).await?);
    }
    let imports =
        stream::iter(topic.partitions.iter().filter(|_| !topic.is_complete)).map(async |partition| {
            let target = ImportTarget::new(controllers, &topic.name, partition.partition);
            let appended = appended.get(&partition.partition);
            PartitionImport { cluster, storage, topic: &topic.name, partition, target, appended }.run().await
        });
    imports.buffer_unordered(CONCURRENT_IMPORTS).try_collect::<Vec<()>>().await?;
    if let Some(value) = topic.configs.get(PROTECTION) {
        let configs = [(PROTECTION.to_owned(), Some(value.clone()))].into();
        let request = AlterTopicRequest { configs, ..AlterTopicRequest::default() };
        controllers.metadata.call(&api::alter_topic(&topic.name, &request)).await?;
    }
    Ok(())
}

/// Applies settings that may be new in a resumed restore, such as a longer retention.
pub(super) async fn override_configs(
    controllers: &Controllers,
    topic: &PlannedTopic,
    overrides: &Configs,
) -> Result<(), BackupError> {
    let is_overridden =
        |name: &String| overrides.contains_key(name) && name != PROTECTION && name != READ_ONLY;
    let configs =
        topic.configs.iter().filter(|(name, _)| is_overridden(name) && !is_internal_topic(&topic.name));
    let configs = configs.map(|(name, value)| (name.clone(), Some(value.clone()))).collect();
    let request = AlterTopicRequest { configs, ..AlterTopicRequest::default() };
    if !request.configs.is_empty() {
        controllers.metadata.call(&api::alter_topic(&topic.name, &request)).await?;
    }
    Ok(())
}

/// Resets `read.only` to the value that the topic had in the backup.
pub(super) async fn make_writable(
    controllers: &Controllers,
    topic: &PlannedTopic,
) -> Result<(), BackupError> {
    let value = topic.configs.get(READ_ONLY).cloned();
    let configs = [(READ_ONLY.to_owned(), value)].into();
    let request = AlterTopicRequest { configs, ..AlterTopicRequest::default() };
    controllers.metadata.call(&api::alter_topic(&topic.name, &request)).await?;
    marks::remove(controllers, topic).await
}

/// Creates the topic read-only.
pub(super) async fn create(
    controllers: &Controllers,
    backup: &str,
    topic: &PlannedTopic,
) -> Result<(), BackupError> {
    let mut configs = topic.configs.clone();
    configs.remove(PROTECTION);
    configs.insert(READ_ONLY.to_owned(), "true".to_owned());
    let request = CreateTopicRequest {
        topic_name: topic.name.clone(),
        num_partitions: i64::try_from(topic.partitions.len()).ok(),
        replication_factor: i64::try_from(topic.replication_factor).ok(),
        configs,
        ..CreateTopicRequest::default()
    };
    // Write the mark first, so that an interruption cannot leave the topic unmarked.
    marks::write(controllers, backup, topic, None).await?;
    match controllers.metadata.call(&api::create_topic(&request)).await {
        Ok(created) => marks::write(controllers, backup, topic, Some(created.topic_id)).await,
        Err(error) => {
            if matches!(&error, CallError::Problem(problem) if problem.status < 500) {
                marks::remove(controllers, topic).await?;
            }
            Err(error.into())
        }
    }
}

/// The import of one partition during a restore.
struct PartitionImport<'a> {
    cluster: &'a Cluster,
    storage: &'a ObjectStorage,
    /// The new name of the topic.
    topic: &'a str,
    partition: &'a PartitionBackup,
    target: ImportTarget,
    /// The records that a feature adds to those of the backup.
    appended: Option<&'a ImportBatches>,
}

/// Whether a partially restored log can be continued from `objects`. The batch that ends
/// an import has a higher leader epoch than all imported records, so this also detects a finished
/// import of another backup.
fn can_continue(log: &ImportResponse, objects: &[ObjectRef]) -> bool {
    let epoch = objects.iter().map(|object| object.leader_epoch).max();
    objects.last().is_none_or(|last| log.log_end >= last.end_offset || log.leader_epoch <= epoch)
}

impl PartitionImport<'_> {
    async fn run(mut self) -> Result<(), BackupError> {
        let log = self.target.log_end().await?;
        if !can_continue(&log, &self.partition.objects) {
            let partition = name_of(self.topic, self.partition.partition);
            let advice = "delete the topic and restore it again";
            return Err(BackupError::Request(format!(
                "{partition} has records that differ from the backup; {advice}"
            )));
        }
        let mut end = log.log_end;
        loop {
            let mut expected = self.import_objects(end).await?;
            if let Some(appended) = self.appended.filter(|appended| appended.end > expected) {
                let query = ImportQuery { end: expected, ..ImportQuery::default() };
                self.target.send(&query, &appended.records).await?;
                expected = appended.end;
            }
            let finish = ImportQuery {
                topic_id: None,
                end: expected,
                finish_at: Some(self.partition.end),
                start: Some(self.partition.start),
            };
            end = self.target.send(&finish, &Bytes::new()).await?.log_end;
            if end >= expected {
                return Ok(());
            }
            // A new leader is missing some of the imported records.
        }
    }

    /// Imports all records from `end` on. Returns the new end of the log.
    async fn import_objects(&mut self, mut end: Offset) -> Result<Offset, BackupError> {
        let storage = self.storage;
        let partition = self.partition;
        let mut reader = BatchReader::new(storage, &partition.objects, end);
        let mut next = reader.next().await?;
        while let Some(mut request) = next {
            if request.end <= end {
                next = reader.next().await?;
                continue;
            }
            if partition.missing.iter().any(|gap| (end..request.end).contains(&gap.start)) {
                let here = TopicPartition::new(self.topic, partition.partition);
                let open = self.cluster.open_transactions([here]).await?;
                request.records = abort_transactions(open, end, &request.records).map_err(|reason| {
                    let name = name_of(self.topic, partition.partition);
                    BackupError::Request(format!("{name}: {reason}; restore a complete backup"))
                })?;
            }
            let query = ImportQuery { end, ..ImportQuery::default() };
            let (sent, read) = join(self.target.send(&query, &request.records), reader.next()).await;
            (end, next) = (sent?.log_end, read?);
            if end < request.end {
                // A new leader is missing some of the imported records.
                reader = BatchReader::new(storage, &partition.objects, end);
                next = reader.next().await?;
            }
        }
        Ok(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_another_restoration_is_not_continued() {
        let object = |first, end, epoch| ObjectRef {
            name: String::new(),
            bytes: 1,
            first_offset: Offset(first),
            end_offset: Offset(end),
            leader_epoch: LeaderEpoch(epoch),
            footer_crc32c: None,
        };
        let objects = [object(0, 10, 2), object(10, 20, 3)];
        for (log_end, epoch, expected) in [
            (0, None, true),
            (10, Some(2), true),
            (15, Some(3), true),
            // An older backup ended at offset 14, and the import at 15.
            (15, Some(4), false),
            (21, Some(4), true),
        ] {
            let log = ImportResponse {
                topic_id: common::TopicId(uuid::Uuid::nil()),
                log_end: Offset(log_end),
                leader_epoch: epoch.map(LeaderEpoch),
            };
            assert_eq!(can_continue(&log, &objects), expected, "{log:?}");
        }
        assert!(can_continue(
            &ImportResponse {
                topic_id: common::TopicId(uuid::Uuid::nil()),
                log_end: Offset(1),
                leader_epoch: None
            },
            &[]
        ));
    }
}
