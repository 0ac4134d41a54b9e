//! Writes versions and settings to the registry of this cluster.

use std::collections::BTreeSet;

use backup::{BackupError, BackupTask};
use http::Method;
use http_api::routes;
use registry::{ContextName, IMPORT_SCHEMAS_BYTES_MAX, ImportReport, ImportRequest, SchemaVersion};

use super::{RegistryContent, RegistryFailure, SchemaRegistry, content::key};

/// The most versions or settings in one request. Other writes wait while the owner processes it.
const REQUEST_ENTRIES: usize = 1_000;

/// The size at which a request ends. The rest of the limit is room for its last version.
const REQUEST_BYTES: usize = IMPORT_SCHEMAS_BYTES_MAX / 4;

/// Moves the content of `source` to a context of `target`. Read-only subjects keep their mode, and
/// the other subjects of `target` keep their settings.
pub fn prepare_import<'a>(
    source: &'a SchemaRegistry,
    target: &'a SchemaRegistry,
    mut content: RegistryContent,
    context: &'a ContextName,
) -> BackupTask<'a, RegistryContent> {
    Box::pin(async move {
        // Modes are read with the names at the source, so this precedes the move.
        source.add_read_only_subjects(&mut content).await?;
        let mut moved =
            content.into_context(context).map_err(|error| BackupError::Request(error.to_string()))?;
        moved.spare_settings_of(&(&target.subjects().await? - &moved.subjects()));
        Ok(moved)
    })
}

/// Imports `content`, unless it has conflicts. Repeating an interrupted import completes it.
///
/// All versions are checked before the first write. Only a client that registers a schema in the
/// meantime can cause a conflict after that, and the report then has the versions that were added.
///
/// # Errors
/// Returns an error if the registry does not respond or refuses. Conflicts are part of the report.
pub fn import<'a>(
    target: &'a SchemaRegistry,
    content: &'a RegistryContent,
    dry_run: bool,
) -> BackupTask<'a, ImportReport> {
    Box::pin(async move {
        let batches = divide(content.in_order());
        let mut checked = ImportReport::default();
        for batch in &batches {
            send_versions(target, batch, true, &mut checked).await?;
        }
        let reported: BTreeSet<_> =
            checked.conflicts.iter().map(|it| (it.subject.clone(), it.version)).collect();
        let ambiguous = content.ambiguous_ids().into_iter();
        checked
            .conflicts
            .extend(ambiguous.filter(|it| !reported.contains(&(it.subject.clone(), it.version))));
        if dry_run || !checked.conflicts.is_empty() {
            // A dry run cannot resolve references to the versions in earlier requests.
            let later = batches.iter().skip(1).flatten().filter(|it| !it.schema.references.is_empty());
            let undecided: BTreeSet<_> = later.map(|version| key(version)).collect();
            checked.unparsable.retain(|it| !undecided.contains(&(it.subject.clone(), it.version)));
            if !checked.conflicts.is_empty() {
                (checked.added, checked.unchanged) = (0, 0);
            }
            return Ok(checked);
        }
        // The ids come first, so that no client takes one of them during the import.
        let next_ids = content.next_ids_after(0);
        if !next_ids.is_empty() {
            let retired_guids = content.retired_guids.clone();
            send(target, &ImportRequest { next_ids, retired_guids, ..ImportRequest::default() }).await?;
        }
        for settings in content.settings.chunks(REQUEST_ENTRIES) {
            send(target, &ImportRequest { settings: settings.to_vec(), ..ImportRequest::default() }).await?;
        }
        let mut report = ImportReport::default();
        for batch in &batches {
            if report.conflicts.is_empty() {
                send_versions(target, batch, false, &mut report).await?;
            }
        }
        Ok(report)
    })
}

async fn send(target: &SchemaRegistry, request: &ImportRequest) -> Result<ImportReport, RegistryFailure> {
    target.send(Method::POST, routes::registry::IMPORT.path, request).await
}

async fn send_versions(
    target: &SchemaRegistry,
    versions: &[&SchemaVersion],
    dry_run: bool,
    total: &mut ImportReport,
) -> Result<(), RegistryFailure> {
    let versions = versions.iter().copied().cloned().collect();
    let report = send(target, &ImportRequest { versions, dry_run, ..ImportRequest::default() }).await?;
    if report.conflicts.is_empty() {
        total.added += report.added;
        total.unchanged += report.unchanged;
    }
    total.conflicts.extend(report.conflicts);
    total.unparsable.extend(report.unparsable);
    Ok(())
}

/// Splits versions into requests.
fn divide(versions: Vec<&SchemaVersion>) -> Vec<Vec<&SchemaVersion>> {
    let mut batches = Vec::<Vec<_>>::new();
    let mut bytes = 0;
    for version in versions {
        match batches.last_mut() {
            Some(last) if last.len() < REQUEST_ENTRIES && bytes < REQUEST_BYTES => last.push(version),
            _ => {
                batches.push(vec![version]);
                bytes = 0;
            }
        }
        bytes += serde_json::to_vec(version).map_or(0, |json| json.len());
    }
    batches
}
