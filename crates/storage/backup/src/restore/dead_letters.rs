//! Finds dead letters that a redrive would write to an unrelated topic. A redrive uses the name of
//! the topic if this cluster does not know its id.

use std::collections::{BTreeMap, BTreeSet};

use http_api::TopicInfo;
use metadata_core::Record;
use object_storage::ObjectStorage;
use settings::TopicConfig;

use super::{RestoreOptions, marks, plan::RestorePlan};
use crate::{BackupError, controllers::Controllers, cut::GroupOffset, manifest::Manifest};

/// Adds a conflict if the plan has dead letters, and this cluster has another topic with the name
/// of one that a share group of the backup reads.
pub(super) async fn plan(
    controllers: &Controllers,
    storage: &ObjectStorage,
    manifest: &Manifest,
    options: &RestoreOptions,
    existing: &[TopicInfo],
    plan: &mut RestorePlan,
) -> Result<(), BackupError> {
    let mut created = plan.topics.iter().filter(|topic| !topic.exists && topic.bytes > 0);
    let Some(letters) = created.find(|topic| TopicConfig::new(&topic.configs).accepts_dead_letters) else {
        return Ok(());
    };
    let offsets = manifest.groups.read::<GroupOffset>(storage, None).await?;
    let offsets = offsets.iter().filter(|line| line.share && line.sets_offset());
    let consumed: BTreeSet<&str> = offsets.map(|line| line.topic.as_str()).collect();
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
    if !others.is_empty() && !options.accepts_dead_letters {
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
