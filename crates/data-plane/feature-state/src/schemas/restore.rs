//! Restores the schemas, before the records that use them.
//!
//! The topic of the registry is never restored as a topic. Its state is imported, so that the
//! cluster can already have schemas.

use std::collections::BTreeSet;

use backup::{
    BackupError, BackupTask,
    restore::{Restore, RestoredBackup, StateImport, marks, plan::RestorePlan},
};
use common::{text::count, topic_name::SCHEMA_REGISTRY_TOPIC};
use http_api::TopicInfo;
use registry::ImportProblem;

use super::{
    client::SchemaRegistry,
    content::{ID_MARGIN, RegistryContent},
    import::import,
    stored::read_backup,
};

/// The name of the mark which shows that the schemas of a backup are restored.
const PART: &str = "schemas";

/// Adds the conflicts of the schemas to the plan. Returns `None` if the backup has no registry.
pub(super) async fn plan(
    restore: Restore<'_>,
    existing: &[TopicInfo],
    plan: &mut RestorePlan,
) -> Result<Option<Box<dyn StateImport>>, BackupError> {
    let Restore { controllers, storage, manifest, options, .. } = restore;
    let Some(topic) = manifest.topic(SCHEMA_REGISTRY_TOPIC) else { return Ok(None) };
    if topic.partitions.iter().any(|partition| !partition.missing.is_empty()) {
        plan.warnings.push("the backup is missing schemas, so some records may not be decodable".to_owned());
    }
    let mut content = read_backup(storage, topic).await?;
    let registry = SchemaRegistry::own(controllers).await?;
    let current = registry.read_versions().await?;
    let is_original = existing.iter().any(|found| found.topic_id.0 == topic.id);
    let has_had_them = is_original || marks::has_part(controllers, &manifest.id, PART).await?;
    // The original registry knows its own next ids. Tests of backups would exhaust them.
    if !is_original || options.topics.is_empty() {
        content.next_ids = content.next_ids_after(ID_MARGIN);
    }
    adapt(&mut content, &current, has_had_them);
    plan.warnings.append(&mut content.warnings);
    plan.conflicts.extend(describe(&import(&registry, &content, true).await?.conflicts));
    Ok(Some(Box::new(content)))
}

/// Keeps the restore from changing the subjects that this cluster has, or has deleted on purpose.
fn adapt(content: &mut RegistryContent, current: &RegistryContent, has_had_them: bool) {
    for (key, version) in &mut content.versions {
        // Records need only the id, which a soft-deleted version also has.
        version.deleted = !current.versions.contains_key(key) && (version.deleted || has_had_them);
    }
    if !has_had_them {
        content.spare_settings_of(&current.subjects());
        return;
    }
    content.settings.clear();
    let reused = content
        .versions
        .iter()
        .filter(|(key, old)| current.versions.get(key).is_some_and(|new| new.id != old.id));
    let reused: BTreeSet<_> = reused.map(|(key, _)| key.clone()).collect();
    if let Some((subject, _)) = reused.first().cloned() {
        let skipped = content.remove_with_referrers(reused);
        content.warnings.push(format!(
            "subjects such as `{subject}` were deleted permanently and registered again, so {skipped} of the \
             backup's versions cannot be restored; records that use them may not be decodable"
        ));
    }
}

impl StateImport for RegistryContent {
    fn before_topics<'a>(
        &'a self,
        restore: Restore<'a>,
        restored: &'a mut RestoredBackup,
    ) -> BackupTask<'a, ()> {
        Box::pin(async move {
            let report = import(&SchemaRegistry::own(restore.controllers).await?, self, false).await?;
            if !report.conflicts.is_empty() {
                return Err(BackupError::Request(describe(&report.conflicts).join("; ")));
            }
            // Otherwise, each test of a backup would leave a key in the original cluster.
            if report.added > 0 {
                marks::write_part(restore.controllers, &restore.manifest.id, PART).await?;
                restored.features.push(format!("{} of schemas", count(report.added, "version")));
            }
            Ok(())
        })
    }
}

fn describe(conflicts: &[ImportProblem]) -> Vec<String> {
    let advice = "restore to a cluster without schemas, or add --no-schemas, after which consumers can \
                  decode the records with wrong schemas";
    let lines = conflicts.iter().map(|conflict| format!("subject {conflict}"));
    lines.chain(conflicts.first().map(|_| advice.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use registry::ImportRequest;
    use serde_json::{Value, from_value, json};

    use super::*;

    fn version(subject: &str, id: i32, deleted: bool) -> Value {
        json!({"subject": subject, "version": 1, "id": id, "schema": "", "deleted": deleted})
    }

    /// Returns the subjects with their deletion marks, and the scopes with settings.
    fn adapted(has_had_them: bool) -> Value {
        let mut user = version("user", 5, false);
        user["references"] = json!([{"name": "r", "subject": "reused", "version": 1}]);
        let versions =
            [version("kept", 1, true), version("missing", 2, false), version("reused", 3, false), user];
        let settings = [":.:", "kept", "missing"].map(|scope| json!({"scope": scope, "config": {}}));
        let read = |request| RegistryContent::from(from_value::<ImportRequest>(request).unwrap());
        let mut content = read(json!({"versions": versions, "settings": settings}));
        let current = read(json!({"versions": [version("kept", 1, false), version("reused", 9, false)]}));
        adapt(&mut content, &current, has_had_them);
        assert_eq!(content.warnings.len(), 1);
        let versions: Vec<_> = content.versions.values().map(|it| json!([it.subject, it.deleted])).collect();
        json!([versions, content.settings.iter().map(|it| &it.scope).collect::<Vec<_>>()])
    }

    #[test]
    fn existing_subjects_keep_their_versions_and_settings() {
        let versions = json!([["kept", false], ["missing", false], ["reused", false], ["user", false]]);
        assert_eq!(adapted(false), json!([versions, ["missing"]]));
    }

    #[test]
    fn versions_that_the_cluster_has_deleted_return_only_as_soft_deleted_ones() {
        assert_eq!(adapted(true), json!([[["kept", false], ["missing", true]], []]));
    }
}
