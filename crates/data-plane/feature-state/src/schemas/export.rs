//! Writes versions and settings to any registry, through its IMPORT mode.
//!
//! One subject at a time is in this mode, so that the clients of the others are not affected.

use std::collections::{BTreeMap, BTreeSet};

use backup::{BackupError, BackupTask};
use common::schemas::SchemaFormat;
use http::Method;
use http_api::schemas::paths;
use registry::{
    ConfigUpdate, ImportProblem, ImportReport, RegisteredSchema, SchemaRequest, SchemaVersion, Scope,
    Subject, VersionSelector,
};
use schema_formats::with_map_entries;
use serde::de::IgnoredAny;
use serde_json::json;

use super::{
    RegistryContent, RegistryFailure, SchemaRegistry,
    content::{has_same_text, key, references},
};

/// A change of one version at the target.
#[derive(Debug, Clone, Copy)]
enum Change<'a> {
    Add(&'a SchemaVersion),
    SoftDelete(&'a SchemaVersion),
}

impl<'a> Change<'a> {
    fn subject(self) -> &'a Subject {
        let (Self::Add(version) | Self::SoftDelete(version)) = self;
        &version.subject
    }
}

/// Exports `content`, unless it has conflicts. Settings that are not copied are added to its
/// warnings. Repeating an interrupted export completes it.
///
/// # Errors
/// Returns an error if the target does not respond, refuses a version, or gives it another id.
pub fn export<'a>(
    target: &'a SchemaRegistry,
    content: &'a mut RegistryContent,
    dry_run: bool,
) -> BackupTask<'a, ImportReport> {
    Box::pin(async move {
        content.versions.values_mut().for_each(|version| restore_hashed_text(&mut version.schema));
        let existing = target.read_all().await?;
        content.spare_settings_of(&(&existing.subjects() - &content.subjects()));
        let added = content.versions.keys().filter(|key| !existing.versions.contains_key(key)).count();
        let conflicts = find_conflicts(target, content, &existing).await?;
        if !conflicts.is_empty() {
            return Ok(ImportReport { conflicts, ..ImportReport::default() });
        }
        let mut report =
            ImportReport { added, unchanged: content.versions.len() - added, ..ImportReport::default() };
        if dry_run {
            return Ok(report);
        }
        for changes in plan(content, &existing).chunk_by(|one, other| one.subject() == other.subject()) {
            change_subject(target, changes).await?;
        }
        let configs: BTreeMap<_, _> = existing.settings.iter().map(|it| (&it.scope, &it.config)).collect();
        for settings in content.settings.iter().filter(|it| configs.get(&it.scope) != Some(&&it.config)) {
            let Some(config) = settings.config.as_ref().filter(|it| **it != ConfigUpdate::default()) else {
                continue;
            };
            if let Err(failure) =
                target.send::<IgnoredAny>(Method::PUT, &paths::config(&settings.scope), config).await
            {
                content
                    .warnings
                    .push(format!("the settings of `{}` are not copied: {failure}", settings.scope));
            }
        }
        let copied = if added > 0 { target.read_versions().await? } else { existing };
        report.changed_guids = verify(content, &copied)?;
        Ok(report)
    })
}

/// The target derives the GUID from the text, so it needs the text that this GUID came from.
fn restore_hashed_text(schema: &mut RegisteredSchema) {
    if schema.schema_type == SchemaFormat::Protobuf
        && let Some(text) = with_map_entries(&schema.schema).filter(|text| schema.has_guid_of(text))
    {
        schema.schema = text;
    }
}

/// Fails if the target lacks a version or its id. Returns the versions whose GUID it lacks.
fn verify(content: &RegistryContent, copied: &RegistryContent) -> Result<Vec<ImportProblem>, BackupError> {
    let mut changed = Vec::new();
    for (key, version) in &content.versions {
        let Some(copy) = copied.versions.get(key).filter(|copy| copy.id == version.id) else {
            let reason =
                "the target has accepted this version, but has not stored it with this number and id";
            return Err(BackupError::Request(ImportProblem::new(version, reason).to_string()));
        };
        if let Some(guid) = version.schema.guid.filter(|guid| Some(*guid) != copy.schema.guid) {
            let other = copy.schema.guid.map_or_else(|| "no GUID".to_owned(), |it| format!("the GUID {it}"));
            changed.push(ImportProblem::new(version, format!("the target has {other} in place of {guid}")));
        }
    }
    Ok(changed)
}

async fn find_conflicts(
    target: &SchemaRegistry,
    content: &RegistryContent,
    existing: &RegistryContent,
) -> Result<Vec<ImportProblem>, RegistryFailure> {
    let by_id: BTreeMap<_, _> =
        existing.versions.values().map(|it| ((it.subject.context(), it.id), it)).collect();
    let settings: BTreeMap<_, _> =
        existing.settings.iter().filter_map(|it| Some((&it.scope, it.config.as_ref()?.normalize?))).collect();
    let normalizes = |subject: &Subject| {
        let mut scopes = std::iter::successors(Some(Scope::Subject(subject.clone())), Scope::parent);
        scopes.find_map(|scope| settings.get(&scope).copied()) == Some(true)
    };
    let mut conflicts = Vec::new();
    for (key, version) in &content.versions {
        if let Some(other) = existing.versions.get(key).filter(|other| other.id != version.id) {
            conflicts
                .push(ImportProblem::new(version, format!("this version has id {} at the target", other.id)));
        } else if let Some(other) = by_id.get(&(version.subject.context(), version.id))
            && !is_same_schema(target, version, other).await?
        {
            let reason = format!("the target has another schema with this id in `{}`", other.subject);
            conflicts.push(ImportProblem::new(version, reason));
        } else if !existing.versions.contains_key(key)
            && declares_map_entry(version)
            && normalizes(&version.subject)
        {
            let reason = "with its setting `normalize`, the target would read the records as other messages; \
                          turn it off during the export";
            conflicts.push(ImportProblem::new(version, reason));
        }
    }
    Ok(conflicts)
}

/// Confluent's registry also normalizes in IMPORT mode, which changes the indexes behind an entry.
fn declares_map_entry(version: &SchemaVersion) -> bool {
    version.schema.schema_type == SchemaFormat::Protobuf && version.schema.schema.contains("map_entry")
}

/// Registries print one schema in different ways, so the target decides if the texts differ.
async fn is_same_schema(
    target: &SchemaRegistry,
    version: &SchemaVersion,
    existing: &SchemaVersion,
) -> Result<bool, RegistryFailure> {
    if has_same_text(version, existing) {
        return Ok(true);
    }
    let path = format!("{}?deleted=true", paths::subject(&existing.subject));
    match target
        .send::<SchemaVersion>(Method::POST, &path, &SchemaRequest::from(version.schema.clone()))
        .await
    {
        Ok(found) => Ok(found.id == version.id),
        Err(failure) if matches!(failure.status, Some(404 | 422)) => Ok(false),
        Err(failure) => Err(failure),
    }
}

/// Returns the changes in their order.
fn plan<'a>(content: &'a RegistryContent, existing: &RegistryContent) -> Vec<Change<'a>> {
    let referenced: BTreeSet<_> = content.versions.values().flat_map(references).collect();
    let mut changes = Vec::new();
    let mut last = Vec::new();
    for version in content.in_order() {
        let found = existing.versions.get(&key(version));
        changes.extend(found.is_none().then_some(Change::Add(version)));
        if version.deleted && found.is_none_or(|found| !found.deleted) {
            // A later version can have the same schema, and registries refuse two live ones. But a
            // referenced version can be deleted only after those that reference it.
            let list = if referenced.contains(&key(version)) { &mut last } else { &mut changes };
            list.push(Change::SoftDelete(version));
        }
    }
    changes.extend(last.into_iter().rev());
    changes
}

/// Applies changes of one subject in IMPORT mode, and restores its mode even if one fails.
async fn change_subject(target: &SchemaRegistry, changes: &[Change<'_>]) -> Result<(), BackupError> {
    let Some(subject) = changes.first().map(|change| change.subject()) else { return Ok(()) };
    let scope = Scope::Subject(subject.clone());
    let path = paths::mode(&scope);
    let before = target.own_mode(&scope).await?;
    let set_mode = async |mode: &str| {
        target
            .send::<IgnoredAny>(Method::PUT, &format!("{path}?force=true"), &json!({"mode": mode}))
            .await
            .map(drop)
    };
    let applied = match set_mode("IMPORT").await {
        Ok(()) => apply(target, changes).await,
        // The mode is unchanged after a refusal, but not necessarily after a lost response.
        Err(failure) if matches!(failure.status, Some(404 | 405)) => {
            let reason = format!("the target has no IMPORT mode, so it cannot keep the ids: {failure}");
            return Err(BackupError::Request(reason));
        }
        Err(failure) if failure.status.is_some_and(|status| status < 500) => return Err(failure.into()),
        Err(failure) => Err(failure),
    };
    let restored = match &before {
        Some(mode) => set_mode(mode).await,
        None => target.delete(&path).await,
    };
    restored.map_err(|failure| {
        let advice =
            before.map_or_else(|| "delete its mode".to_owned(), |mode| format!("set its mode to {mode}"));
        BackupError::Request(format!(
            "subject `{subject}` may still be in IMPORT mode; {advice} at {failure}"
        ))
    })?;
    Ok(applied?)
}

async fn apply(target: &SchemaRegistry, changes: &[Change<'_>]) -> Result<(), RegistryFailure> {
    for change in changes {
        match *change {
            Change::Add(SchemaVersion { subject, version, id, schema, .. }) => {
                let request = SchemaRequest {
                    id: Some(*id),
                    version: Some(*version),
                    guid: schema.guid,
                    ..schema.clone().into()
                };
                target.send::<IgnoredAny>(Method::POST, &paths::versions(subject), &request).await?;
            }
            Change::SoftDelete(SchemaVersion { subject, version, .. }) => {
                target.delete(&paths::version(subject, VersionSelector::Number(*version))).await?;
            }
        }
    }
    Ok(())
}
