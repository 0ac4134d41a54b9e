//! `dmq schema check` and `dmq schema add`.

use std::{
    io::{self, Write},
    path::PathBuf,
};

use clap::Args;
use operations::schemas::{
    check::{AddedVersion, Verdict, add_file, check_file},
    files::SchemaFiles,
    registry::{Registry, name_version},
    stored_records::{RecordFailure, RecordsReport, check_records},
};
use record_io::schemas::RecordPart;
use registry::Subject;
use serde::Serialize;

use super::file_args::FileArgs;
use crate::{
    Dmq,
    commands::shared::similar_names::{NameKind, list_names, warn_if_similar},
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, count, notify, say, show_status},
};

/// A file for a subject.
#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Subject, such as orders-value for the values of the topic orders
    subject: Subject,
    /// File with the schema; `-` is standard input
    file: PathBuf,
    #[command(flatten)]
    options: FileArgs,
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
    /// Accept a subject that has no versions yet
    #[arg(long)]
    allow_new: bool,
}

impl Render<Dmq> for Verdict {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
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
        self.verdict.render(out)?;
        for import in &self.imports {
            write!(out, "import `{}`: ", import.subject)?;
            import.render(out)?;
        }
        self.records.as_ref().map_or(Ok(()), |records| records.render(out))
    }
}

impl Render<Dmq> for RecordsReport {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let fail = |failed: u64| match failed {
            0 => "none fail".to_owned(),
            1 => "1 fails".to_owned(),
            _ => format!("{failed} fail"),
        };
        writeln!(out, "{} of {}: {}", count(self.checked, "record"), self.topic, fail(self.failed))?;
        for result in &self.versions {
            let name = match result.subject.as_ref().zip(result.version) {
                Some((subject, version)) => name_version(subject, version),
                None => "unknown schemas".to_owned(),
            };
            write!(out, "  {name}: {}, {}", count(result.checked, "record"), fail(result.failed))?;
            match &result.first_failure {
                Some(RecordFailure { partition, offset, reason }) => {
                    writeln!(out, ", first at {partition}:{offset}\n      {reason}")?;
                }
                None => writeln!(out)?,
            }
        }
        if self.skipped > 0 {
            writeln!(
                out,
                "  not checked: {} without a schema, or of another type",
                count(self.skipped, "record")
            )?;
        }
        if self.is_sample {
            writeln!(out, "  this is a sample; raise --records to check all records")?;
        }
        Ok(())
    }
}

impl CheckArgs {
    pub(super) async fn run(self, registry: &Registry, connection: &ConnectionArgs) -> Result<(), Failure> {
        let AddArgs { subject, file, options } = &self.schema;
        let SchemaFiles { imported, main, mut references } =
            options.to_options().load(registry, subject, file).await?;
        let mut imports = Vec::new();
        for file in &imported {
            imports.push(check_file(registry, file, &mut references).await?);
        }
        imports.retain(|import| import.version.is_none());
        let verdict = check_file(registry, &main, &mut references).await?;
        // A subject without versions accepts each schema, so a wrong name would pass unnoticed.
        if verdict.version.is_none() && verdict.report.is_none() {
            if !warn_if_topic(subject, connection).await {
                warn_if_similar(&subject.to_string(), &registry.subject_names().await);
            }
            if !self.allow_new {
                return Err(Failure::usage(format!(
                    "subject `{subject}` has no versions to compare with; add --allow-new if it is new"
                )));
            }
        }
        let records = match self.records {
            Some(records) => {
                Some(check_records(connection, &main, self.topic.as_deref(), records, show_status).await?)
            }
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
            self.options.to_options().load(registry, &self.subject, &self.file).await?;
        let mut imports: Vec<AddedVersion> = Vec::new();
        let added = async {
            for file in &imported {
                imports.push(add_file(registry, file, &mut references, notify).await?);
            }
            add_file(registry, &main, &mut references, notify).await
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
