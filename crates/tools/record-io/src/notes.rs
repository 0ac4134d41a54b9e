//! Reports the schemas of records, and why a record is not decoded, on standard error.

use std::collections::BTreeSet;

use cli_support::say;
use kafka_client::TopicPartition;

use crate::{
    decoded::{DecodedRecord, describe_schema},
    schemas::RecordPart,
};

/// The number of keys and values whose failure is reported.
const FAILURES_MAX: usize = 10;

/// The reports so far.
#[derive(Debug, Default)]
pub(crate) struct SchemaNotes {
    schemas: BTreeSet<(RecordPart, String)>,
    failures: usize,
}

impl SchemaNotes {
    /// Names each schema at its first record.
    pub(crate) fn report_schemas(&mut self, record: &DecodedRecord<'_>) {
        for part in RecordPart::BOTH {
            let Some(decoded) = record.part(part).filter(|decoded| decoded.json.is_some()) else { continue };
            let note = (part, describe_schema(&decoded.schema));
            if !self.schemas.contains(&note) {
                say!("decoding {}s with {}", part.name(), note.1);
                self.schemas.insert(note);
            }
        }
    }

    pub(crate) fn report_failures(&mut self, source: &TopicPartition, record: &DecodedRecord<'_>) {
        for part in RecordPart::BOTH {
            let Some(error) = record.part(part).and_then(|decoded| decoded.schema.error.as_ref()) else {
                continue;
            };
            self.failures += 1;
            if self.failures <= FAILURES_MAX {
                let TopicPartition { topic, partition } = source;
                let offset = record.stored.offset;
                say!(
                    "the {} of record {partition}:{offset} in `{topic}` remains bytes: {error}",
                    part.name()
                );
            } else if self.failures == FAILURES_MAX + 1 {
                say!("more records cannot be decoded; --json shows the reason with each one");
            }
        }
    }
}
