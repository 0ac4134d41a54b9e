//! `dmq schema list`, `dmq schema get` and `dmq schema diff`.

use std::{
    io::{self, Write},
    path::Path,
    time::Duration,
};

use clap::Args;
use common::{
    SchemaId,
    schemas::{CompatibilityLevel, CompatibilityReport, SchemaFormat, SchemaKey},
};
use http_api::schemas::RegistryQuery;
use operations::schemas::registry::{Registry, VersionArg, name_version, parse_details};
use registry::{ContextName, SchemaVersion, Scope, Subject, VersionSelector};
use schema_formats::{EarlierVersion, Schema, Steps, TextForm, check_compatibility};
use serde::Serialize;
use similar::TextDiff;

use super::file_args::FileArgs;
use crate::{
    commands::utc,
    exit::Failure,
    output::{Format, Render, Table, or_dash, say},
};

/// After this time, a difference is completed with more changed lines than necessary.
const DIFF_TIMEOUT: Duration = Duration::from_secs(2);

/// The arguments of `dmq schema list`.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// List only subjects that start with this text; `:.NAME:` selects a context
    prefix: Option<String>,
    /// List all versions, including soft-deleted ones
    #[arg(long, short, aliases = ["deleted", "versions"])]
    all: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ListedVersion {
    subject: Subject,
    version: i32,
    id: SchemaId,
    schema_type: SchemaFormat,
    deleted: bool,
    ts: Option<u64>,
    user: Option<String>,
}

#[derive(Debug, Serialize)]
struct VersionList(Vec<ListedVersion>);

impl Render for VersionList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["SUBJECT", "VERSION", "ID", "FORMAT", "ADDED", "BY"]);
        for listed in &self.0 {
            table.row([
                listed.subject.to_string(),
                format!("{}{}", listed.version, if listed.deleted { " (deleted)" } else { "" }),
                listed.id.to_string(),
                listed.schema_type.to_string(),
                or_dash(listed.ts.map(utc)),
                or_dash(listed.user.as_ref()),
            ]);
        }
        table.write(out)
    }
}

impl ListArgs {
    pub(super) async fn run(self, registry: &Registry, output: Format) -> Result<(), Failure> {
        let prefix = self.prefix.as_deref().unwrap_or_default();
        let subject_prefix =
            Some(if prefix.starts_with(':') { prefix.to_owned() } else { format!(":*:{prefix}") });
        let query =
            RegistryQuery { subject_prefix, deleted: self.all, latest_only: !self.all, ..Default::default() };
        let mut versions = Vec::new();
        let listed = registry.for_each_version(query, |listed| {
            let SchemaVersion { subject, version, id, schema, deleted, ts, user } = listed;
            versions.push(ListedVersion {
                subject,
                version,
                id,
                schema_type: schema.schema_type,
                deleted,
                ts,
                user,
            });
        });
        listed.await?;
        if versions.is_empty() && self.prefix.is_none() {
            say!("no subjects; `dmq schema add orders-value order.avsc` registers a schema");
        }
        output.emit(&VersionList(versions))
    }
}

/// The arguments of `dmq schema get`.
#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// Subject, with a version unless it is the latest one: orders-value:3
    #[arg(value_name = "SUBJECT[:N]", required_unless_present = "id")]
    subject: Option<VersionArg>,
    /// Show the schema with this id or GUID
    #[arg(long, value_parser = parse_key, conflicts_with = "subject")]
    id: Option<SchemaKey>,
}

fn parse_key(text: &str) -> Result<SchemaKey, &'static str> {
    let id = text.parse().map(|id| SchemaKey::Id(SchemaId(id)));
    id.or_else(|_| text.parse().map(SchemaKey::Guid)).map_err(|_| "expected a number or a GUID")
}

#[derive(Debug, Serialize)]
struct ShownVersion {
    #[serde(flatten)]
    version: SchemaVersion,
    #[serde(skip)]
    indented: String,
}

impl Render for ShownVersion {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{}", self.indented.trim_end())
    }
}

impl GetArgs {
    pub(super) async fn run(self, registry: &Registry, output: Format) -> Result<(), Failure> {
        let (subject, selector) = match (self.subject, self.id) {
            (Some(named), _) => (named.subject.clone(), named.selector()),
            (None, key) => {
                let key = key.ok_or_else(|| Failure::usage("name a subject, or add --id"))?;
                let details = registry.details(key, &Scope::Context(ContextName::DEFAULT)).await?;
                let first = details.versions.into_iter().min_by_key(|version| version.deleted);
                let first = first.ok_or_else(|| Failure::failed(format!("no subject has schema {key}")))?;
                (first.subject, VersionSelector::Number(first.version))
            }
        };
        let version = registry.version(&subject, selector).await?;
        // An imported schema is served even if it cannot be parsed.
        let parsed = parse_details(&registry.details_of(&version).await?);
        let indented = parsed.map_or_else(|_| version.schema.schema.clone(), |it| indented(&it));
        if !output.is_structured() {
            let name = name_version(&subject, version.version);
            let deleted = version.deleted;
            let state = if deleted { ", soft-deleted" } else { "" };
            say!("{name} (id {}, {}{state})", version.id, version.schema.schema_type);
            for reference in &version.schema.references {
                say!(
                    "imports `{}` from {}",
                    reference.name,
                    name_version(&reference.subject, reference.version)
                );
            }
        }
        output.emit(&ShownVersion { version, indented })
    }
}

fn indented(schema: &Schema) -> String {
    format!("{}\n", schema.text(TextForm::Indented).trim_end())
}

/// The arguments of `dmq schema diff`.
#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// Subject, such as orders-value
    subject: Subject,
    /// Two versions, or a version and a file. One version or file is compared with the latest
    /// version [default: the last two versions]
    #[arg(value_name = "VERSION|FILE", num_args = 0..=2)]
    sides: Vec<String>,
    #[command(flatten)]
    options: FileArgs,
}

#[derive(Debug, Serialize)]
struct Difference {
    /// The changed lines in the unified format. Empty if the texts are equal.
    diff: String,
    report: CompatibilityReport,
}

impl Render for Difference {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let diff = if self.diff.is_empty() { "the texts are equal\n" } else { &self.diff };
        writeln!(out, "{diff}\n{}", self.report)
    }
}

impl DiffArgs {
    pub(super) async fn run(self, registry: &Registry, output: Format) -> Result<(), Failure> {
        let subject = &self.subject;
        let (old, new) = self.choose_sides(registry).await?;
        let old = registry.version(subject, old).await?;
        let old_schema = registry.parse(&old).await?;
        let (new_name, new_schema) = match new.parse() {
            Ok(selector) => {
                let new = registry.version(subject, selector).await?;
                (format!("{subject}:{}", new.version), registry.parse(&new).await?)
            }
            Err(_) => (
                new.to_owned(),
                self.options.to_options().load(registry, subject, Path::new(new)).await?.main.schema,
            ),
        };
        // Users who may read a subject cannot always read its settings.
        let config = registry.client.config(&Scope::Subject(subject.clone()), true).await.unwrap_or_default();
        let level = match config.compatibility_level.unwrap_or_default() {
            CompatibilityLevel::None => CompatibilityLevel::Full,
            level => level,
        };
        let earlier = [EarlierVersion { version: old.version, schema: &old_schema }];
        let policy = config.compatibility_policy.unwrap_or_default();
        let report = check_compatibility(&new_schema, &earlier, level, policy, &mut Steps::for_comparisons());
        let old_text = indented(&old_schema);
        let new_text = indented(&new_schema);
        let lines = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(&old_text, &new_text);
        let diff = lines.unified_diff().header(&format!("{subject}:{}", old.version), &new_name).to_string();
        output.emit(&Difference { diff, report })
    }

    /// Returns the old version, and the new version or file.
    async fn choose_sides(&self, registry: &Registry) -> Result<(VersionSelector, &str), Failure> {
        match self.sides.as_slice() {
            [] => {
                let latest = registry.version(&self.subject, VersionSelector::Latest).await?.version;
                let numbers = registry.numbers(&self.subject, false).await?;
                let previous = numbers.into_iter().rfind(|number| *number < latest).ok_or_else(|| {
                    Failure::failed(format!(
                        "`{}` has only one version; name a file to compare it with",
                        self.subject
                    ))
                })?;
                Ok((VersionSelector::Number(previous), "latest"))
            }
            [one] => Ok(one.parse().map_or((VersionSelector::Latest, one), |old| (old, "latest"))),
            [old, new, ..] => {
                let invalid = |_| Failure::usage(format!("`{old}` is not a version; a file must come last"));
                Ok((old.parse().map_err(invalid)?, new))
            }
        }
    }
}
