//! Finds the parts of a backup that the cluster has had before.
//!
//! If such a cluster lacks a key, a permission or a setting, it was probably deleted on purpose.

use std::{collections::BTreeSet, str::FromStr};

use http_api::TopicInfo;
use metadata_client::api;
use metadata_core::Record;
use object_storage::ObjectStorage;

use super::{RestoreOptions, marks};
use crate::{BackupError, cut::Controllers, manifest::Manifest};

/// A part of a backup that a cluster receives only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackupPart {
    /// The key-value store.
    Keys,
    /// Users, roles and ACLs.
    Permissions,
    /// Quotas, and the settings of brokers and groups.
    Settings,
}

impl BackupPart {
    const ALL: [Self; 3] = [Self::Keys, Self::Permissions, Self::Settings];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Keys => "keys",
            Self::Permissions => "permissions",
            Self::Settings => "settings",
        }
    }
}

impl FromStr for BackupPart {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|part| part.name() == text).ok_or("expected keys, permissions or settings")
    }
}

/// The parts that a restore skips.
#[derive(Debug, Default)]
pub(crate) struct RestoreHistory {
    /// The quorum id of the backup's cluster, or else the id of the backup.
    origin: String,
    skipped: BTreeSet<BackupPart>,
}

impl RestoreHistory {
    pub(super) async fn read(
        controllers: &Controllers,
        storage: &ObjectStorage,
        manifest: &Manifest,
        options: &RestoreOptions,
        existing: &[TopicInfo],
    ) -> Result<Self, BackupError> {
        let quorum_of = |record| match record {
            Record::Quorum { quorum_id } => Some(quorum_id),
            _ => None,
        };
        let quorum = manifest.metadata(storage, options.key.as_ref()).await?.into_iter().find_map(quorum_of);
        let snapshot = controllers.metadata.call(&api::snapshot()).await?;
        let own = snapshot.iter().find_map(|it| quorum_of(Record::from_json(it.get().as_bytes()).ok()?));
        let ids: BTreeSet<_> = existing.iter().map(|topic| topic.topic_id.0).collect();
        let is_same_cluster =
            (own.is_some() && own == quorum) || manifest.topics.iter().any(|topic| ids.contains(&topic.id));
        let origin = quorum.map_or_else(|| manifest.id.clone(), |id| id.to_string());
        let mut skipped = BTreeSet::new();
        for part in BackupPart::ALL.into_iter().filter(|part| !options.revive.contains(part)) {
            if is_same_cluster
                || marks::has_part(controllers, &origin, part).await?
                || marks::has_part(controllers, &manifest.id, part).await?
            {
                skipped.insert(part);
            }
        }
        Ok(Self { origin, skipped })
    }

    pub(crate) fn skips(&self, part: BackupPart) -> bool {
        self.skipped.contains(&part)
    }

    pub(super) fn warning(&self) -> Option<String> {
        let names: Vec<_> = self.skipped.iter().map(|part| part.name()).collect();
        let example = names.first()?;
        Some(format!(
            "skipping {}: this cluster has had them, and may have deleted some on purpose; to restore the \
             missing ones, name each part, as in `--revive {example}`",
            names.join(", ")
        ))
    }

    /// Records that a part is completely restored.
    pub(crate) async fn add(&self, controllers: &Controllers, part: BackupPart) -> Result<(), BackupError> {
        marks::write_part(controllers, &self.origin, part).await
    }
}
