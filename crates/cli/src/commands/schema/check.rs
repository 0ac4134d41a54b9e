//! `dmq schema check` and `dmq schema add`.

use std::{
    io::{self, Write},
    path::PathBuf,
};

use clap::Args;
use common::{SchemaId, schemas::CompatibilityReport};
use explain::text::shell_word;
use http_api::schemas::{RegistryCode, RegistryQuery, SchemaRequest, Scope, Subject, VersionSelector};
use record_io::schemas::RecordPart;
use schema_formats::{EarlierVersion, Steps, check_compatibility};
use serde::Serialize;

use super::{
    files::{FileOptions, References, SchemaFile, SchemaFiles},
    registry::{Registry, name_version, unless_missing},
    stored_records::{RecordsReport, check_records},
};
use crate::{
    commands::shared::similar_names::{NameKind, list_names, warn_if_similar},
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, say},
};

/// The number of versions that a local check compares if the level is not transitive.
const COMPARED_VERSIONS_MAX: usize = 20;

/// A file for a subject.
#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Subject, such as orders-value for the values of the topic orders
    subject: Subject,
    /// File with the schema; `-` is standard input
    file: PathBuf,
    #[command(flatten)]
    options: FileOptions,
}

/// The arguments of `dmq schema check`.
#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    #[command(flatten)]
    schema: AddArgs,
    /// Also read up to N stored records with the schema: old and new ones from each partition
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    records: Option<u64>,
    /// Topic with the records [default: orders for the subject orders-value or orders-key]
    #[arg(long, requires = "records")]
    topic: Option<String>,
}

/// The result of the check of one file.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Verdict {
    subject: Subject,
    is_compatible: bool,
    /// The version that already has this schema. A subject always accepts such a schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    report: Option<CompatibilityReport>,
}

impl Verdict {
    fn from_report(subject: &Subject, report: Option<CompatibilityReport>) -> Self {
        let is_compatible = report.as_ref().is_none_or(CompatibilityReport::is_compatible);
        Self { subject: subject.clone(), is_compatible, version: None, report }
    }

    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        match (self.version, &self.report) {
            (Some(version), _) => {
                writeln!(out, "compatible: this is {}", name_version(&self.subject, version))
            }
            (None, None) => writeln!(out, "compatible: `{}` has no versions yet", self.subject),
            (None, Some(report)) if self.is_compatible && !report.versions.is_empty() => {
                writeln!(out, "compatible ({})\n{report}", report.level)
            }
            (None, Some(report)) => writeln!(out, "{report}"),
        }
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

async fn check_file(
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

#[derive(Debug, Serialize)]
struct CheckResult {
    #[serde(flatten)]
    verdict: Verdict,
    /// The imported files that are not registered yet.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    imports: Vec<Verdict>,
    #[serde(skip_serializing_if = "Option::is_none")]
    records: Option<RecordsReport>,
}

impl Render for CheckResult {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        self.verdict.write(out)?;
        for import in &self.imports {
            write!(out, "import `{}`: ", import.subject)?;
            import.write(out)?;
        }
        self.records.as_ref().map_or(Ok(()), |records| records.render(out))
    }
}

impl CheckArgs {
    pub(super) async fn run(self, registry: &Registry, connection: &ConnectionArgs) -> Result<(), Failure> {
        let AddArgs { subject, file, options } = &self.schema;
        let SchemaFiles { imported, main, mut references } = options.load(registry, subject, file).await?;
        let mut imports = Vec::new();
        for file in &imported {
            imports.push(check_file(registry, file, &mut references).await?);
        }
        imports.retain(|import| import.version.is_none());
        let verdict = check_file(registry, &main, &mut references).await?;
        // A subject without versions accepts each schema, so a wrong name would pass unnoticed.
        if verdict.version.is_none() && verdict.report.is_none() && !warn_if_topic(subject, connection).await
        {
            warn_if_similar(&subject.to_string(), &registry.subject_names().await);
        }
        let records = match self.records {
            Some(records) => Some(check_records(connection, &main, self.topic.as_deref(), records).await?),
            None => None,
        };
        let has_passed = imports.iter().chain([&verdict]).all(|verdict| verdict.is_compatible)
            && records.as_ref().is_none_or(|records| records.failed == 0);
        connection.output.emit(&CheckResult { verdict, imports, records })?;
        if has_passed { Ok(()) } else { Err(Failure::failed("")) }
    }
}

/// Warns and returns `true` if a subject has the name of a topic, which no serializer uses.
async fn warn_if_topic(subject: &Subject, connection: &ConnectionArgs) -> bool {
    let name = subject.name();
    let is_topic = RecordPart::of_subject(subject).is_none()
        && list_names(NameKind::Topic, connection).await.iter().any(|topic| topic == name);
    if is_topic {
        say!("warning: `{name}` is a topic; serializers use the subject `{subject}-value` for its values");
    }
    is_topic
}

/// The version that has the schema of a file.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct AddedVersion {
    subject: Subject,
    version: i32,
    id: SchemaId,
    is_new: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    warnings: Option<CompatibilityReport>,
}

#[derive(Debug, Serialize)]
struct AddResult {
    #[serde(flatten)]
    added: AddedVersion,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    imports: Vec<AddedVersion>,
}

impl Render for AddResult {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["SUBJECT", "VERSION", "ID", "RESULT"]);
        for AddedVersion { subject, version, id, is_new, .. } in self.imports.iter().chain([&self.added]) {
            let result = if *is_new { "added" } else { "unchanged" };
            table.row([subject.to_string(), version.to_string(), id.to_string(), result.to_owned()]);
        }
        table.write(out)
    }
}

impl AddArgs {
    pub(super) async fn run(self, registry: &Registry, connection: &ConnectionArgs) -> Result<(), Failure> {
        let SchemaFiles { imported, main, mut references } =
            self.options.load(registry, &self.subject, &self.file).await?;
        let mut imports: Vec<AddedVersion> = Vec::new();
        let added = async {
            for file in &imported {
                imports.push(add_file(registry, file, &mut references).await?);
            }
            add_file(registry, &main, &mut references).await
        };
        match added.await {
            Ok(added) => {
                if added.is_new && added.version == 1 {
                    warn_if_topic(&self.subject, connection).await;
                }
                connection.output.emit(&AddResult { added, imports })
            }
            Err(failure) => {
                for import in imports.iter().filter(|import| import.is_new) {
                    say!("added {}", name_version(&import.subject, import.version));
                }
                Err(failure)
            }
        }
    }
}

async fn add_file(
    registry: &Registry,
    file: &SchemaFile,
    references: &mut References,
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
        say!("`{subject}`: {warnings}");
    }
    Ok(AddedVersion { subject: added.subject, version: added.version, id: added.id, is_new, warnings })
}
