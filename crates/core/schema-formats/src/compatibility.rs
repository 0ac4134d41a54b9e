//! Checks a new schema against the versions of its subject.

use std::borrow::Borrow;

use common::schemas::{
    CompatibilityLevel, CompatibilityPolicy, CompatibilityReport, FindingSeverity, SchemaFinding,
    VersionFindings,
};

use crate::{Schema, Steps, arguments::Comparison, steps::OutOfSteps};

/// The most findings of one comparison. More would not help a reader.
const FINDINGS_MAX: usize = 50;

/// The most versions with findings in one report.
const VERSIONS_MAX: usize = 10;

/// The most estimated time for parsing the schemas of one check, in microseconds. The new schema
/// and the latest version are always compared. The size of a text does not bound this time: the
/// patterns in 100 bytes of JSON Schema can take 0.1 s.
const PARSING_MICROS_MAX: usize = 600_000;

/// A live version of a subject.
#[derive(Debug, Clone, Copy)]
pub struct EarlierVersion<'a> {
    pub version: i32,
    pub schema: &'a Schema,
}

/// Compares `new` with `earlier`, which begins with the latest version.
///
/// If `level` is not transitive, only the first version can refuse the change. Other errors
/// become warnings, because their records may still be stored. A comparison that exceeds `steps`
/// counts as an error.
pub fn check_compatibility(
    new: &Schema,
    earlier: &[EarlierVersion<'_>],
    level: CompatibilityLevel,
    policy: CompatibilityPolicy,
    steps: &mut Steps,
) -> CompatibilityReport {
    check_each_version(new, earlier.iter().map(|it| (it.version, it.schema)), level, policy, steps)
}

/// Works like [`check_compatibility`], for an iterator that parses each version when it is needed.
/// Only one of them is in memory at a time, and the check ends if they take too long to parse.
pub fn check_each_version(
    new: &Schema,
    earlier: impl Iterator<Item = (i32, impl Borrow<Schema>)>,
    level: CompatibilityLevel,
    policy: CompatibilityPolicy,
    steps: &mut Steps,
) -> CompatibilityReport {
    let mut report = CompatibilityReport { level, versions: Vec::new() };
    let mut parsing_micros = new.parsing_micros();
    for (index, (version, old)) in earlier.enumerate() {
        let old: &Schema = old.borrow();
        let is_binding = index == 0 || level.is_transitive();
        if !report.is_compatible() && (steps.is_exhausted() || report.versions.len() >= VERSIONS_MAX) {
            break;
        }
        parsing_micros += old.parsing_micros();
        if index > 0 && parsing_micros > PARSING_MICROS_MAX {
            if is_binding && let Some(&direction) = level.directions().first() {
                let findings = vec![too_complex()];
                add_new_findings(&mut report, VersionFindings { version, direction, findings });
            }
            break;
        }
        for &direction in level.directions() {
            let mut findings = match old.compare(new, Comparison { direction, policy }, steps) {
                Ok(findings) => findings,
                Err(OutOfSteps) if is_binding => vec![too_complex()],
                Err(OutOfSteps) => return report,
            };
            findings.sort_by_key(|finding| finding.severity);
            findings.truncate(FINDINGS_MAX);
            if !is_binding {
                findings.iter_mut().for_each(|finding| finding.severity = FindingSeverity::Warning);
            }
            add_new_findings(&mut report, VersionFindings { version, direction, findings });
        }
    }
    report
}

/// Omits findings that the report already has. An error is kept even in a full report.
fn add_new_findings(report: &mut CompatibilityReport, mut compared: VersionFindings) {
    let direction = compared.direction;
    compared.findings.retain(|finding| {
        !report.versions.iter().any(|known| {
            known.findings.iter().any(|it| {
                // A fix for one direction is not enough if the other direction needs another one.
                (known.direction == direction || it.fix == finding.fix)
                    && (&it.code, &it.path) == (&finding.code, &finding.path)
                    && it.severity <= finding.severity
            })
        })
    });
    let has_room = report.versions.len() < VERSIONS_MAX || !compared.is_compatible();
    if has_room && !compared.findings.is_empty() {
        report.versions.push(compared);
    }
}

fn too_complex() -> SchemaFinding {
    SchemaFinding {
        severity: FindingSeverity::Error,
        code: "COMPARISON_TOO_COMPLEX".to_owned(),
        path: "schema".to_owned(),
        old: None,
        new: None,
        reason: "the comparison needs more work than one request may do".to_owned(),
        fix: "simplify the schema, delete old versions, or use a level that is not transitive".to_owned(),
    }
}
