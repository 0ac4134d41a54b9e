//! Finds dead letters that a restore would lose, or that a redrive would write to the wrong topic.

use std::collections::{BTreeMap, BTreeSet};

use backup::{
    BackupError,
    restore::{
        Restore, marks,
        plan::{RestorePlan, override_conflict},
    },
};
use http_api::TopicInfo;
use metadata_core::Record;
use settings::TopicConfig;

use super::lines::{GroupLine, is_of_share_group};

/// Adds a conflict for each topic in which the operator's settings would remove dead letters.
pub(super) fn check_overrides(restore: Restore<'_>, plan: &mut RestorePlan) {
    let Restore { manifest, options, .. } = restore;
    for topic in plan.topics.iter().filter_map(|topic| manifest.topic(&topic.original_name)) {
        plan.conflicts.extend(override_conflict(manifest, topic, &options.configs, |before, after| {
            // A protected topic already has this conflict.
            let is_protected = before.deletion_protection && after.deletion_protection;
            (before.accepts_dead_letters && !is_protected).then_some("dead-letter")
        }));
    }
}

/// Adds a conflict if the plan has dead letters, and this cluster has another topic with the name
/// of one that a share group of the backup reads. A redrive uses the name if the id is unknown.
pub(super) async fn check_redrives(
    restore: Restore<'_>,
    existing: &[TopicInfo],
    plan: &mut RestorePlan,
) -> Result<(), BackupError> {
    let Restore { controllers, storage, manifest, options, .. } = restore;
    let mut created = plan.topics.iter().filter(|topic| !topic.exists && topic.bytes > 0);
    let Some(letters) = created.find(|topic| TopicConfig::new(&topic.configs).accepts_dead_letters) else {
        return Ok(());
    };
    let offsets = manifest.groups.read::<GroupLine>(storage, None).await?;
    let offsets = offsets.iter().filter(|line| is_of_share_group(&line.position) && line.sets_offset());
    let consumed: BTreeSet<&str> = offsets.map(|line| line.position.topic.as_str()).collect();
    // A backup of selected topics has the ids of the others in its metadata. If that cannot be
    // read, no topic counts as their original.
    let metadata = manifest.metadata(storage, options.key.as_ref()).await.unwrap_or_default();
    let originals = metadata.iter().filter_map(|record| match record {
        Record::Topic { topic } => Some((topic.topic_id.0, topic.topic_name.as_str())),
        _ => None,
    });
    let originals: BTreeMap<_, _> =
        originals.chain(manifest.topics.iter().map(|topic| (topic.id, topic.name.as_str()))).collect();
    let origins = marks::read_origins(controllers).await?;
    let others = existing.iter().filter(|topic| {
        let name = topic.topic_name.as_str();
        let restored_from =
            origins.get(&topic.topic_id.0).and_then(|origin| originals.get(&origin.original_id));
        consumed.contains(name)
            && restored_from.copied() != Some(name)
            && !originals.contains_key(&topic.topic_id.0)
            && !plan.topics.iter().any(|planned| planned.name == name)
    });
    let others: Vec<_> = others.map(|topic| format!("`{}`", topic.topic_name)).collect();
    if !others.is_empty() {
        plan.conflicts.push(format!(
            "a redrive of restored dead letters, such as those in `{}`, can write to topics that only \
             have the name of their original: {}; add --accept-dead-letters if these are restored copies, \
             or if you will not redrive",
            letters.name,
            others.join(", ")
        ));
    }
    Ok(())
}
