//! [`FeatureState`]: how a feature adds its own state to a backup, checks it, and restores it.
//!
//! A backup stores such state in an internal topic, or in lines of the file with the group offsets.

use std::collections::BTreeMap;

use common::Offset;
use futures_util::future::LocalBoxFuture;
use http_api::TopicInfo;
use kafka_client::{Cluster, TopicPartition};
use object_storage::ObjectStorage;
use serde_json::value::RawValue;

use crate::{
    BackupTask,
    controllers::Controllers,
    group_offsets::{GroupOffset, MissingGroups},
    manifest::Manifest,
    restore::{
        plan::RestorePlan,
        state_import::{Restore, StateImport},
    },
    state_topics::StateTopic,
};

/// The features whose state a backup includes.
pub type Features<'a> = &'a [&'a dyn FeatureState];

/// The first offset and the end of each partition of a backup that has a leader.
pub type PartitionRanges = BTreeMap<TopicPartition, (Offset, Offset)>;

/// A feature that has state besides the records of topics and the offsets of consumer groups.
pub trait FeatureState: Sync {
    /// Returns the internal topic that backups copy for this feature.
    fn topic(&self) -> Option<StateTopic> {
        None
    }

    /// Reads the state that is not in that topic, before transaction markers are held back.
    fn export<'a>(
        &'a self,
        _source: ExportSource<'a>,
        _missing: &'a mut MissingGroups,
    ) -> BackupTask<'a, Option<Box<dyn StateExport>>> {
        Box::pin(async { Ok(None) })
    }

    /// Fails if the state cannot be read from a backup whose log objects are intact.
    fn verify<'a>(&'a self, _storage: &'a ObjectStorage, _manifest: &'a Manifest) -> BackupTask<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Adds conflicts and warnings to a plan whose topics are final, without changing the cluster.
    /// Returns the import, if there is state to restore. `existing` has the topics of the cluster.
    fn plan_import<'a>(
        &'a self,
        restore: Restore<'a>,
        existing: &'a [TopicInfo],
        plan: &'a mut RestorePlan,
    ) -> BackupTask<'a, Option<Box<dyn StateImport>>>;
}

/// The cluster that is backed up.
#[derive(Debug, Clone, Copy)]
pub struct ExportSource<'a> {
    pub cluster: &'a Cluster,
    /// `None` for other brokers than DistributedMQ.
    pub controllers: Option<&'a Controllers>,
    /// The records of a metadata snapshot, if there are controllers.
    pub metadata: Option<&'a [Box<RawValue>]>,
}

/// The state that a feature has read for one cut.
pub trait StateExport {
    /// Updates the state while transaction markers are held back, before the end offsets are read.
    /// It must end well within the hold. The last attempt of a cut omits it.
    fn refresh(&mut self) -> LocalBoxFuture<'_, ()>;

    /// Describes what a restore of these records would get wrong.
    fn warnings(&self, ranges: &PartitionRanges) -> Vec<String>;

    /// Returns the lines for the file with the group offsets.
    fn into_lines(self: Box<Self>) -> Vec<GroupOffset>;
}

pub(crate) fn state_topics(features: Features<'_>) -> Vec<StateTopic> {
    features.iter().filter_map(|feature| feature.topic()).collect()
}
