//! Finds the parts of a backup that the cluster has had before.
//!
//! If such a cluster lacks a key, a permission or a setting, it was probably deleted on purpose.

use std::collections::BTreeSet;

use http_api::TopicInfo;
use metadata_client::api;
use metadata_core::Record;
use object_storage::ObjectStorage;

use super::{RestoreOptions, marks, options::BackupPart, planned_topic::PlannedTopic};
use crate::{BackupError, controllers::Controllers, is_internal_topic, manifest::Manifest};

/// The parts that a restore skips.
#[derive(Debug, Default)]
pub(crate) struct RestoreHistory {
    /// The quorum id of the backup's cluster, or else the id of the backup.
    origin: String,
    skipped: BTreeSet<BackupPart>,
    /// The backup's cluster-wide broker settings, as `name=value`.
    broker_settings: Vec<String>,
    /// A topic of this cluster that is not from the backup, unless the settings are revived.
    foreign_topic: Option<String>,
}

impl RestoreHistory {
    pub(super) async fn read(
        controllers: &Controllers,
        storage: &ObjectStorage,
        manifest: &Manifest,
        options: &RestoreOptions,
        existing: &[TopicInfo],
        planned: &[PlannedTopic],
    ) -> Result<Self, BackupError> {
        let quorum_of = |record| match record {
            Record::Quorum { quorum_id } => Some(quorum_id),
            _ => None,
        };
        let records = manifest.metadata(storage, options.key.as_ref()).await?;
        let broker_settings = records.iter().filter_map(|record| match record {
            Record::BrokerConfigs { broker_id: None, configs } => Some(configs),
            _ => None,
        });
        let broker_settings =
            broker_settings.flatten().map(|(name, value)| format!("{name}={value}")).collect();
        let quorum = records.into_iter().find_map(quorum_of);
        let snapshot = controllers.metadata.call(&api::snapshot()).await?;
        let own = snapshot.iter().find_map(|it| quorum_of(Record::from_json(it.get().as_bytes()).ok()?));
        let ids: BTreeSet<_> = existing.iter().map(|topic| topic.topic_id.0).collect();
        let is_same_cluster =
            (own.is_some() && own == quorum) || manifest.topics.iter().any(|topic| ids.contains(&topic.id));
        let origin = quorum.map_or_else(|| manifest.id.clone(), |id| id.to_string());
        let mut skipped = BTreeSet::new();
        for part in BackupPart::ALL.into_iter().filter(|part| !options.revive.contains(part)) {
            if is_same_cluster
                || marks::has_part(controllers, &origin, part.name()).await?
                || marks::has_part(controllers, &manifest.id, part.name()).await?
            {
                skipped.insert(part);
            }
        }
        let foreign_topic = find_foreign_topic(controllers, manifest, existing, planned).await?;
        let foreign_topic = foreign_topic.filter(|_| !options.revive.contains(&BackupPart::Settings));
        Ok(Self { origin, skipped, broker_settings, foreign_topic })
    }

    /// Whether the cluster-wide broker settings stay unchanged. In a cluster with other topics, the
    /// retention of the backup's cluster could delete their records.
    pub(crate) fn skips_broker_settings(&self) -> bool {
        self.skips(BackupPart::Settings) || self.foreign_topic.is_some()
    }

    /// Names the cluster-wide broker settings that are skipped because of other topics.
    pub(super) fn broker_settings_warning(&self) -> Option<String> {
        let topic = self.foreign_topic.as_ref().filter(|_| !self.skips(BackupPart::Settings))?;
        let settings = self.broker_settings.join(", ");
        (!settings.is_empty()).then(|| {
            format!(
                "skipping the cluster-wide settings {settings}: they would also apply to existing topics \
                 such as `{topic}`; to restore them anyway, add `--revive settings`"
            )
        })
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
        marks::write_part(controllers, &self.origin, part.name()).await
    }
}

/// Returns the name of a topic that no restore of this backup's topics has created.
async fn find_foreign_topic(
    controllers: &Controllers,
    manifest: &Manifest,
    existing: &[TopicInfo],
    planned: &[PlannedTopic],
) -> Result<Option<String>, BackupError> {
    let planned: BTreeSet<&str> = planned.iter().map(|topic| topic.name.as_str()).collect();
    let is_unplanned = |name: &str| !is_internal_topic(name) && !planned.contains(name);
    let others: Vec<_> = existing.iter().filter(|topic| is_unplanned(topic.topic_name.as_str())).collect();
    if others.is_empty() {
        return Ok(None);
    }
    let origins = marks::read_origins(controllers).await?;
    let ids: BTreeSet<_> = manifest.topics.iter().map(|topic| topic.id).collect();
    let is_restored = |topic: &TopicInfo| {
        origins.get(&topic.topic_id.0).is_some_and(|origin| ids.contains(&origin.original_id))
    };
    Ok(others.into_iter().find(|topic| !is_restored(topic)).map(|topic| topic.topic_name.to_string()))
}
