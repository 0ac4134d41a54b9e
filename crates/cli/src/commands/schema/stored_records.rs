//! `dmq schema check --records`: reads stored records with a new schema.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use common::{Offset, PartitionId};
use http_api::schemas::Subject;
use record_io::schemas::{RecordPart, Resolved, SchemaCache};
use schema_formats::Steps;
use serde::Serialize;

use super::{
    files::SchemaFile,
    resolver::SchemaResolver,
    scan::{self, Scan},
};
use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, count},
};

/// The result for a sample of a topic's records.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RecordsReport {
    topic: String,
    /// Whether the topic can have further records.
    is_sample: bool,
    /// The records that have a schema.
    checked: u64,
    pub(super) failed: u64,
    /// The records that are null, have no schema, or are of another type.
    skipped: u64,
    /// The highest version comes first.
    versions: Vec<VersionResult>,
}

/// The result for the records that were written with one version.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct VersionResult {
    /// `None` for records whose schema is not available.
    subject: Option<Subject>,
    version: Option<i32>,
    checked: u64,
    failed: u64,
    first_failure: Option<RecordFailure>,
}

#[derive(Debug, Serialize)]
struct RecordFailure {
    partition: PartitionId,
    offset: Offset,
    reason: String,
}

/// Checks that a consumer with the schema of `file` can read about `records` stored records.
pub(super) async fn check_records(
    connection: &ConnectionArgs,
    file: &SchemaFile,
    topic: Option<&str>,
    records: u64,
) -> Result<RecordsReport, Failure> {
    let subject = &file.subject;
    let named = RecordPart::of_subject(subject);
    let topic = topic.or_else(|| named.map(|(topic, _)| topic)).ok_or_else(|| {
        Failure::usage(format!("`{subject}` does not end with -value or -key; name its topic with --topic"))
    })?;
    let part = named.map_or(RecordPart::Value, |(_, part)| part);
    let cluster = scan::connect(connection).await?;
    let scan = Scan::plan(&cluster, topic, Some(records)).await?;
    let mut report =
        RecordsReport { topic: topic.to_owned(), is_sample: scan.is_sample, ..RecordsReport::default() };
    let mut versions: BTreeMap<Option<(Subject, i32)>, VersionResult> = BTreeMap::new();
    let mut resolver = SchemaResolver::new(connection, None).preferring(subject.clone());
    let mut visit = |schemas: &SchemaCache, partition, record: &kafka_client::Record<'_>| {
        let (version, result) = match schemas.resolve(&scan.topic, part, record) {
            // With subjects that are named after types, a topic has records of several subjects.
            Resolved::Known(known, framed) if named.is_some() || known.version.subject == *subject => {
                let mut steps = Steps::for_payloads(part.of(record).unwrap_or_default().len());
                let result = known.parsed.as_ref().map_err(Clone::clone).and_then(|writer| {
                    file.schema.check_reads(writer, &framed, &mut steps).map_err(|error| error.to_string())
                });
                (Some((known.version.subject.clone(), known.version.version)), result)
            }
            Resolved::Unusable(_, reason) => (None, Err(reason)),
            Resolved::Known(..) | Resolved::Plain => {
                report.skipped += 1;
                return true;
            }
        };
        versions.entry(version).or_default().add(partition, record.offset, result);
        true
    };
    scan.run(&mut resolver, &mut visit).await?;
    for (name, result) in versions.into_iter().rev() {
        let (subject, version) = name.unzip();
        report.checked += result.checked;
        report.failed += result.failed;
        report.versions.push(VersionResult { subject, version, ..result });
    }
    Ok(report)
}

impl VersionResult {
    fn add(&mut self, partition: PartitionId, offset: Offset, result: Result<(), String>) {
        self.checked += 1;
        let Err(reason) = result else { return };
        self.failed += 1;
        // Partitions arrive in any order, and the result must not depend on it.
        if self
            .first_failure
            .as_ref()
            .is_none_or(|first| (partition, offset) < (first.partition, first.offset))
        {
            self.first_failure = Some(RecordFailure { partition, offset, reason });
        }
    }
}

impl Render for RecordsReport {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let fail = |failed: u64| match failed {
            0 => "none fail".to_owned(),
            1 => "1 fails".to_owned(),
            _ => format!("{failed} fail"),
        };
        writeln!(out, "{} of {}: {}", count(self.checked, "record"), self.topic, fail(self.failed))?;
        for result in &self.versions {
            let name = match result.subject.as_ref().zip(result.version) {
                Some((subject, version)) => super::name_version(subject, version),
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
