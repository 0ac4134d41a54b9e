//! Share groups and their dead letters. Backups have the state of each record. Mirrors copy only
//! the first unfinished offsets, and check that these are enough.

mod dead_letters;
mod export;
mod group_type;
mod lines;
mod offsets;
mod progress;
mod promotion;
mod restore;
mod restore_checks;
mod switch_back;

use std::collections::{BTreeMap, BTreeSet};

use backup::{
    BackupTask,
    feature::{ExportSource, FeatureState, StateExport},
    group_offsets::MissingGroups,
    manifest::Manifest,
    restore::{Restore, StateImport, plan::RestorePlan},
};
use futures_util::future::LocalBoxFuture;
use http_api::TopicInfo;
use kafka_client::cluster::Metadata;
use mirror::{
    Mirror,
    check::{Check, or_failure},
    feature::{GroupType, MirrorTask, MirroredState},
    offsets::LogEnds,
    selection::{CurrentTopics, ReturnedTopics, Selection},
};
use object_storage::ObjectStorage;

use self::{group_type::ShareGroupType, lines::GroupLine, restore::ShareImport};

/// The state of share groups.
#[derive(Debug)]
pub struct Shares {
    /// Restore dead letters even if other topics have the names of their topics.
    pub accepts_dead_letters: bool,
}

impl FeatureState for Shares {
    fn export<'a>(
        &'a self,
        source: ExportSource<'a>,
        missing: &'a mut MissingGroups,
    ) -> BackupTask<'a, Option<Box<dyn StateExport>>> {
        Box::pin(export::read(source, missing))
    }

    fn verify<'a>(&'a self, storage: &'a ObjectStorage, manifest: &'a Manifest) -> BackupTask<'a, ()> {
        Box::pin(async move { manifest.groups.read::<GroupLine>(storage, None).await.map(drop) })
    }

    fn plan_import<'a>(
        &'a self,
        restore: Restore<'a>,
        existing: &'a [TopicInfo],
        plan: &'a mut RestorePlan,
    ) -> BackupTask<'a, Option<Box<dyn StateImport>>> {
        Box::pin(async move {
            restore_checks::check_overrides(restore, plan);
            if !self.accepts_dead_letters {
                restore_checks::check_redrives(restore, existing, plan).await?;
            }
            Ok(Some(Box::new(ShareImport) as Box<dyn StateImport>))
        })
    }
}

impl MirroredState for Shares {
    fn group_type(&self) -> Option<&dyn GroupType> {
        Some(&ShareGroupType)
    }

    fn check_promotion<'a>(
        &'a self,
        selection: &'a Selection<'a>,
        current: &'a CurrentTopics,
    ) -> LocalBoxFuture<'a, Vec<Check>> {
        Box::pin(async move {
            or_failure("dead-letters", promotion::check_former_groups(selection, current).await)
        })
    }

    fn promote<'a>(
        &'a self,
        mirror: &'a Mirror,
        names: &'a BTreeMap<String, String>,
        ends: &'a LogEnds,
    ) -> MirrorTask<'a, ()> {
        Box::pin(dead_letters::copy_progress(mirror, names, ends))
    }

    fn check_switch_back<'a>(
        &'a self,
        topics: &'a ReturnedTopics<'a>,
        known: &'a Metadata,
        _excluded: &'a BTreeSet<String>,
    ) -> MirrorTask<'a, Vec<Check>> {
        Box::pin(switch_back::check(topics, known))
    }
}
