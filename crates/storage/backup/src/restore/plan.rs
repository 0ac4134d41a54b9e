//! The restore plan: the topics to restore, and any conflicts.

use std::collections::BTreeSet;

use access::AclBinding;
use settings::{Configs, TopicConfig};

use super::{history::RestoreHistory, planned_topic::PlannedTopic, state_import::StateImport};
use crate::{
    defaults::of_protected_topic,
    is_internal_topic,
    manifest::{Manifest, TopicBackup},
};

/// A preview of what a restore will do.
#[derive(Debug, Default)]
pub struct RestorePlan {
    pub topics: Vec<PlannedTopic>,
    /// The new topics that must exist before any records are imported.
    pub early_topics: BTreeSet<String>,
    /// The DENY ACLs to add, if the topics are restored without the other ACLs.
    pub denials: Vec<AclBinding>,
    /// Conflicts that prevent the restore.
    pub conflicts: Vec<String>,
    /// Ways in which the result will differ from the backup.
    pub warnings: Vec<String>,
    pub(crate) history: RestoreHistory,
    pub(crate) imports: Vec<Box<dyn StateImport>>,
}

/// Refuses overrides that would remove records which a topic must keep. `kind` gets the settings
/// before and after the overrides, and returns an adjective for such a topic.
pub fn override_conflict(
    manifest: &Manifest,
    topic: &TopicBackup,
    overrides: &Configs,
    kind: fn(&TopicConfig, &TopicConfig) -> Option<&'static str>,
) -> Option<String> {
    let inherited = of_protected_topic(&manifest.retention_defaults, &manifest.broker_defaults);
    let before: Configs = inherited.into_iter().chain(topic.configs.clone()).collect();
    let after = TopicConfig::new(&before.clone().into_iter().chain(overrides.clone()).collect());
    let before = TopicConfig::new(&before);
    let setting = before.stricter_setting_in(&after).filter(|_| !is_internal_topic(&topic.name))?;
    let kind = kind(&before, &after)?;
    Some(format!(
        "`--config {setting}` would remove records of the {kind} topic `{}`; omit it, and change the topics \
         after the restore",
        topic.name
    ))
}
