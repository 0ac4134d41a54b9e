//! `dmq schema check --records`: reads stored records with a new schema.

use std::collections::BTreeMap;

use cli_support::{connector::Connector, exit::Failure};
use common::{Offset, PartitionId};
use record_io::schemas::{RecordPart, Resolved, SchemaCache};
use registry::Subject;
use schema_formats::Steps;
use serde::Serialize;

use super::{
    files::SchemaFile,
    resolver::SchemaResolver,
    scan::{self, Scan},
};
use crate::Notify;

/// The result for a sample of a topic's records.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RecordsReport {
    pub topic: String,
    /// Whether the topic can have further records.
    pub is_sample: bool,
    /// The records that have a schema.
    pub checked: u64,
    pub failed: u64,
    /// The records that are null, have no schema, or are of another type.
    pub skipped: u64,
    /// The highest version comes first.
    pub versions: Vec<VersionResult>,
}

/// The result for the records that were written with one version.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct VersionResult {
    /// `None` for records whose schema is not available.
    pub subject: Option<Subject>,
    pub version: Option<i32>,
    pub checked: u64,
    pub failed: u64,
    pub first_failure: Option<RecordFailure>,
}

/// A record that the new schema cannot read.
#[derive(Debug, Serialize)]
pub struct RecordFailure {
    pub partition: PartitionId,
    pub offset: Offset,
    pub reason: String,
}

/// Checks that a consumer with the schema of `file` can read about `records` stored records.
pub async fn check_records(
    connection: &dyn Connector,
    file: &SchemaFile,
    topic: Option<&str>,
    records: u64,
    status: Notify,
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
    let mut resolver = SchemaResolver::new(connection).preferring(subject.clone());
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
    scan.run(&mut resolver, status, &mut visit).await?;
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
