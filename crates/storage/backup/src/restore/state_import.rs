//! [`StateImport`]: the steps of a restore at which a feature writes its state.

use std::{collections::BTreeMap, fmt::Debug};

use common::PartitionId;
use kafka_client::{Cluster, ClusterError};
use object_storage::ObjectStorage;

use super::{options::RestoreOptions, planned_topic::PlannedTopic};
use crate::{
    BackupError, BackupTask, controllers::Controllers, group_offsets::GroupOffset, import::ImportBatches,
    manifest::Manifest,
};

/// Batches that begin at the end of the backup in their partition.
pub type AppendedRecords = BTreeMap<PartitionId, ImportBatches>;

/// The planned import of a feature's state. A resumed restore repeats each step.
pub trait StateImport: Debug {
    /// Writes the state that records need. The metadata is restored, but no topic yet.
    fn before_topics<'a>(
        &'a self,
        _restore: Restore<'a>,
        _restored: &'a mut RestoredBackup,
    ) -> BackupTask<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Returns further records if `topic` is the feature's own. All earlier topics are restored.
    fn appended_records<'a>(
        &'a self,
        _restore: Restore<'a>,
        _topic: &'a PlannedTopic,
    ) -> BackupTask<'a, AppendedRecords> {
        Box::pin(async { Ok(AppendedRecords::new()) })
    }

    /// Whether the feature has exported this line, which is then not that of a consumer group.
    fn owns(&self, _line: &GroupOffset) -> bool {
        false
    }

    /// Writes the state that needs records. Consumer groups are restored, and the topics are still
    /// read-only.
    fn after_topics<'a>(
        &'a self,
        _restore: Restore<'a>,
        _topics: &'a [PlannedTopic],
        _restored: &'a mut RestoredBackup,
    ) -> BackupTask<'a, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// A backup, and the cluster that receives it.
#[derive(Debug, Clone, Copy)]
pub struct Restore<'a> {
    pub cluster: &'a Cluster,
    pub controllers: &'a Controllers,
    pub storage: &'a ObjectStorage,
    pub manifest: &'a Manifest,
    pub options: &'a RestoreOptions,
}

impl Restore<'_> {
    /// Whether groups get offsets in `topics`. A copy under a new name gets them only on request.
    pub fn sets_offsets(&self, topics: &[PlannedTopic]) -> bool {
        self.options.with_offsets || topics.iter().all(|topic| topic.name == topic.original_name)
    }
}

/// The result of a restore.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct RestoredBackup {
    /// The number of restored topics.
    pub topics: usize,
    /// The size of their records.
    pub bytes: u64,
    /// The number of keys restored to the key-value store.
    pub keys: usize,
    /// The amounts of state that features have added, as text.
    pub features: Vec<String>,
    /// The groups whose offsets were set.
    pub groups: Vec<String>,
    /// The groups that have members and therefore keep their offsets.
    pub skipped_groups: Vec<String>,
    /// Parts of the metadata that were not restored, with the reasons.
    pub skipped_metadata: Vec<String>,
    /// Parts that were refused or could not be decrypted. They make the restoration incomplete.
    pub failures: Vec<String>,
}

impl RestoredBackup {
    /// Adds the result of writing the offsets of a group.
    ///
    /// # Errors
    /// Returns the error of the write if a resumed restore can succeed.
    pub fn add_group(&mut self, group: String, written: Result<(), ClusterError>) -> Result<(), BackupError> {
        match written {
            Ok(()) => self.groups.push(group),
            Err(error) if error.is_group_in_use() => self.skipped_groups.push(group),
            // The topics are still read-only, so `resume` sets these offsets.
            Err(error) if error.is_retriable() || error.is_lack_of_memory() => return Err(error.into()),
            // Skip the group: a retry would be refused too, so failing would leave the topics
            // read-only.
            Err(error) => self.failures.push(format!("committed offsets of group `{group}`: {error}")),
        }
        Ok(())
    }
}
