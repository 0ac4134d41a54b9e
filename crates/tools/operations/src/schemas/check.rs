//! Checks schema files against their subjects, and registers them.

use cli_support::exit::Failure;
use common::{SchemaId, schemas::CompatibilityReport};
use explain::text::shell_word;
use http_api::schemas::RegistryQuery;
use registry::{RegistryCode, SchemaRequest, Scope, Subject, VersionSelector};
use schema_formats::{EarlierVersion, Steps, check_compatibility};
use serde::Serialize;

use super::{
    files::{References, SchemaFile},
    registry::{Registry, unless_missing},
};
use crate::Notify;

/// The number of versions that a local check compares if the level is not transitive.
const COMPARED_VERSIONS_MAX: usize = 20;

/// The result of the check of one file.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Verdict {
    pub subject: Subject,
    pub is_compatible: bool,
    /// The version that already has this schema. A subject always accepts such a schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report: Option<CompatibilityReport>,
}

impl Verdict {
    fn from_report(subject: &Subject, report: Option<CompatibilityReport>) -> Self {
        let is_compatible = report.as_ref().is_none_or(CompatibilityReport::is_compatible);
        Self { subject: subject.clone(), is_compatible, version: None, report }
    }
}

/// Asks the registry whether a subject has or would accept a schema.
async fn judge(registry: &Registry, subject: &Subject, request: &SchemaRequest) -> Result<Verdict, Failure> {
    if registry.numbers(subject, false).await?.is_empty() {
        return Ok(Verdict::from_report(subject, None));
    }
    let query = RegistryQuery::default();
    if let Some(found) = unless_missing(registry.client.look_up(subject, request, &query).await)? {
        return Ok(Verdict { version: Some(found.version), ..Verdict::from_report(subject, None) });
    }
    let result = registry.client.check_compatibility(subject, None, request).await?;
    let report = result.report.unwrap_or_default();
    // The registry can also refuse a schema without comparing it.
    if !result.is_compatible && report.is_compatible() {
        return Err(Failure::failed(format!(
            "`{subject}` refuses the schema: {}",
            result.messages.join("; ")
        )));
    }
    Ok(Verdict::from_report(subject, Some(report)))
}

/// Compares a file in this process, because the registry does not have its imports yet.
async fn judge_locally(registry: &Registry, file: &SchemaFile) -> Result<Verdict, Failure> {
    let numbers = registry.numbers(&file.subject, false).await?;
    if numbers.is_empty() {
        return Ok(Verdict::from_report(&file.subject, None));
    }
    let config = registry.client.config(&Scope::Subject(file.subject.clone()), true).await?;
    let level = config.compatibility_level.unwrap_or_default();
    let policy = config.compatibility_policy.unwrap_or_default();
    let compared = if level.is_transitive() { usize::MAX } else { COMPARED_VERSIONS_MAX };
    let mut schemas = Vec::new();
    for number in numbers.into_iter().rev().take(compared) {
        let version = registry.version(&file.subject, VersionSelector::Number(number)).await?;
        schemas.push((number, registry.parse(&version).await?));
    }
    let earlier: Vec<_> =
        schemas.iter().map(|(version, schema)| EarlierVersion { version: *version, schema }).collect();
    let report = check_compatibility(&file.schema, &earlier, level, policy, &mut Steps::for_comparisons());
    Ok(Verdict::from_report(&file.subject, Some(report)))
}

/// Checks whether the subject has or would accept a file. Check its imports first.
pub async fn check_file(
    registry: &Registry,
    file: &SchemaFile,
    references: &mut References,
) -> Result<Verdict, Failure> {
    let verdict = match references.request(file) {
        Some(request) => judge(registry, &file.subject, &request).await?,
        None => judge_locally(registry, file).await?,
    };
    match verdict.version {
        Some(version) => references.add_file(file, version),
        None => {
            let invalid =
                |error| Failure::failed(format!("the schema for `{}` is not valid: {error}", file.subject));
            file.schema.check_new().map_err(invalid)?;
        }
    }
    Ok(verdict)
}

/// The version that has the schema of a file.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AddedVersion {
    pub subject: Subject,
    pub version: i32,
    pub id: SchemaId,
    pub is_new: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<CompatibilityReport>,
}

/// Registers a file. Register its imports first.
pub async fn add_file(
    registry: &Registry,
    file: &SchemaFile,
    references: &mut References,
    notify: Notify,
) -> Result<AddedVersion, Failure> {
    let subject = &file.subject;
    let request = references.request(file).ok_or_else(|| Failure::failed("an import is not registered"))?;
    // Only the registration decides. This check returns the warnings, which that omits.
    let verdict = judge(registry, subject, &request).await.ok();
    let added = registry.client.register(subject, &request).await.map_err(|error| {
        let is_incompatible = error.code() == Some(RegistryCode::INCOMPATIBLE);
        let mut failure = Failure::from(error);
        if is_incompatible {
            let subject = shell_word(&subject.to_string());
            failure.message += &format!(
                "\n     `dmq schema check {subject} FILE --records 10000` shows whether stored records are \
                 affected, and `dmq schema config {subject}` the level"
            );
        }
        failure
    })?;
    references.add_file(file, added.version);
    let is_new = verdict.as_ref().is_none_or(|verdict| verdict.version.is_none());
    let warnings = verdict.and_then(|verdict| verdict.report).filter(|report| !report.versions.is_empty());
    if let Some(warnings) = &warnings {
        notify(&format!("`{subject}`: {warnings}"));
    }
    Ok(AddedVersion { subject: added.subject, version: added.version, id: added.id, is_new, warnings })
}
