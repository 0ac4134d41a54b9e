//! Compares a new schema with the versions of its subject.

use std::sync::Arc;

use common::schemas::{CompatibilityReport, Direction, FindingSeverity, SchemaFinding, VersionFindings};
use registry::{
    Basis, CompatibilityResult, EarlierSchema, RegistryCode, RegistryError, SchemaRequest, Subject,
    VersionSelector,
};
use schema_formats::{Schema, Steps, check_each_version};

use super::{SchemaService, parsing::parse};

impl SchemaService {
    /// Tests a schema against one version, or against those that a registration would.
    pub async fn check_compatibility(
        &self,
        subject: &Subject,
        against: Option<VersionSelector>,
        request: SchemaRequest,
        verbose: bool,
    ) -> Result<CompatibilityResult, RegistryError> {
        match self.test(subject, against, request, verbose).await {
            Ok(report) if verbose => Ok(CompatibilityResult {
                is_compatible: report.is_compatible(),
                messages: messages(&report),
                report: Some(report),
            }),
            Ok(report) => {
                Ok(CompatibilityResult { is_compatible: report.is_compatible(), ..Default::default() })
            }
            Err(error) if verbose && error.code == RegistryCode::INVALID_SCHEMA => {
                Ok(CompatibilityResult { is_compatible: false, messages: vec![error.message], report: None })
            }
            Err(error) => Err(error),
        }
    }

    async fn test(
        &self,
        subject: &Subject,
        against: Option<VersionSelector>,
        request: SchemaRequest,
        warns: bool,
    ) -> Result<CompatibilityReport, RegistryError> {
        let request = self.parse_request(subject, Arc::new(request), None).await?;
        let it = Arc::clone(&request);
        let (basis, is_new) = (self.store.read(move |registry| {
            let basis = registry.basis_of_test(&it.subject, &it.draft, against, warns)?;
            Ok((basis, registry.existing(&it.subject, &it.draft).is_none()))
        }))
        .await?;
        self.compute(move || {
            let schema = request.schema.as_ref().map_err(RegistryError::clone)?;
            if is_new {
                schema.check_new().map_err(RegistryError::invalid_schema)?;
            }
            Ok(compare(schema, &basis))
        })
        .await
    }
}

/// Parses the earlier versions, and compares them with `new`. It blocks.
pub(super) fn compare(new: &Schema, basis: &Basis) -> CompatibilityReport {
    let Basis { level, policy, .. } = *basis;
    let mut invalid = None;
    let parsed = basis.earlier.iter().enumerate().map_while(|(index, earlier)| {
        let EarlierSchema { version, schema, references } = earlier;
        let references = references.as_ref().map_err(ToString::to_string);
        match references.and_then(|it| parse(schema.format, &schema.text, it).map_err(|error| error.0)) {
            Ok(schema) => Some(Some((*version, schema))),
            Err(reason) if index == 0 || level.is_transitive() => {
                invalid = Some((*version, reason));
                None
            }
            Err(_) => Some(None),
        }
    });
    let report = check_each_version(new, parsed.flatten(), level, policy, &mut Steps::for_comparisons());
    let Some((version, reason)) = invalid else { return report };
    let direction = level.directions().first().copied().unwrap_or(Direction::Backward);
    let findings = vec![unparsable(version, &reason)];
    CompatibilityReport { level, versions: vec![VersionFindings { version, direction, findings }] }
}

fn unparsable(version: i32, reason: &str) -> SchemaFinding {
    SchemaFinding {
        severity: FindingSeverity::Error,
        code: "EARLIER_VERSION_INVALID".to_owned(),
        path: "schema".to_owned(),
        old: None,
        new: None,
        reason: format!("version {version} was imported, and cannot be compared: {reason}"),
        fix: format!("soft-delete version {version}, or set the compatibility to NONE for this change"),
    }
}

/// Returns a line for each finding that refuses the change.
fn messages(report: &CompatibilityReport) -> Vec<String> {
    let mut messages = Vec::new();
    for VersionFindings { version, findings, .. } in &report.versions {
        for SchemaFinding { code, path, reason, fix, .. } in
            findings.iter().filter(|finding| finding.severity == FindingSeverity::Error)
        {
            messages.push(format!("{code} at {path}, compared with version {version}: {reason}; fix: {fix}"));
        }
    }
    messages
}
