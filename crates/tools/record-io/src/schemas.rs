//! [`SchemaCache`]: visits fetched records together with the schemas that they name.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::schemas::SchemaKey;
use kafka_client::{ConsumeError, FetchedRecords, Record};
use registry::{ContextName, Subject, VersionOfSchema};
use schema_formats::{Framed, KEY_SCHEMA_HEADER, Schema, VALUE_SCHEMA_HEADER};
use serde::Serialize;

/// The number of unusable ids in the keys or values of a topic after which all ids are listed.
pub const MISSES_MAX: usize = 8;

/// The key or the value of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RecordPart {
    Key,
    Value,
}

impl RecordPart {
    pub const BOTH: [Self; 2] = [Self::Key, Self::Value];

    pub fn name(self) -> &'static str {
        if self == Self::Key { "key" } else { "value" }
    }

    /// The header that can name the schema.
    pub fn header(self) -> &'static str {
        if self == Self::Key { KEY_SCHEMA_HEADER } else { VALUE_SCHEMA_HEADER }
    }

    pub fn of<'a>(self, record: &Record<'a>) -> Option<&'a [u8]> {
        if self == Self::Key { record.key } else { record.value }
    }

    /// Returns the subject that serializers use by default.
    pub fn subject(self, topic: &str) -> Option<Subject> {
        Subject::new(ContextName::DEFAULT, &format!("{topic}-{}", self.name())).ok()
    }

    /// Returns the topic and the part for a subject such as `orders-value`.
    pub fn of_subject(subject: &Subject) -> Option<(&str, Self)> {
        let (topic, suffix) = subject.name().rsplit_once('-')?;
        Self::BOTH.into_iter().find(|part| part.name() == suffix).map(|part| (topic, part))
    }

    /// Returns the framing, and whether it is in a header. Ids start at 1.
    pub fn framing<'a>(self, record: &Record<'a>) -> Option<(Framed<'a>, bool)> {
        let header = record.headers.iter().filter(|it| it.key == self.header().as_bytes()).last();
        let header = header.and_then(|header| header.value);
        let framed = Framed::of(header, self.of(record)?).ok()?;
        (!matches!(framed.schema, SchemaKey::Id(id) if id.0 < 1)).then_some((framed, header.is_some()))
    }
}

/// A version of a subject, as an option or a line names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct VersionName {
    pub subject: Subject,
    /// `None` for the latest version, which is requested only once.
    pub number: Option<i32>,
}

/// A schema of the registry.
#[derive(Debug)]
pub struct KnownSchema {
    /// The version that describes the records best, preferably a live one of the topic's subject.
    pub version: VersionOfSchema,
    /// The schema, or the reason why it cannot be parsed.
    pub parsed: Result<Schema, String>,
}

/// The schema of a key or value.
pub enum Resolved<'a> {
    /// The data is null, has no framing, or probably has it only by chance.
    Plain,
    Known(&'a KnownSchema, Framed<'a>),
    /// The data names a schema that is not available, for this reason.
    Unusable(SchemaKey, String),
}

/// The response of the registry for one id.
#[derive(Debug)]
pub enum Lookup {
    Found(KnownSchema),
    Unknown,
    Denied(String),
}

/// The lookups for the keys or the values of one topic.
#[derive(Debug, Default)]
pub struct PartLookups {
    pub lookups: BTreeMap<SchemaKey, Lookup>,
    pub misses: usize,
    /// Whether the topic's subject exists. It is requested at the first unknown id.
    pub has_subject: Option<bool>,
}

/// Receives records whose schemas have been looked up.
pub trait RecordVisitor {
    /// Returns whether to continue with the next record.
    fn visit(&mut self, schemas: &SchemaCache, record: Record<'_>) -> bool;
}

impl<F: FnMut(&SchemaCache, Record<'_>) -> bool> RecordVisitor for F {
    fn visit(&mut self, schemas: &SchemaCache, record: Record<'_>) -> bool {
        self(schemas, record)
    }
}

/// The responses of the registry so far. The caller sends the requests and fills the cache.
#[derive(Debug, Default)]
pub struct SchemaCache {
    /// Whether all records count as plain.
    pub is_disabled: bool,
    /// Why the registry is not available. No schema counts as missing while this is set.
    pub outage: Option<String>,
    pub parts: BTreeMap<(Arc<str>, RecordPart), PartLookups>,
    /// All ids and GUIDs that the user may read, once they have been listed.
    pub all_keys: Option<BTreeSet<SchemaKey>>,
}

impl SchemaCache {
    /// Visits records until `visitor` returns `false`, or until a record names a missing schema.
    /// In that case, returns the schema and advances `fetched.from` to the record.
    pub fn visit(
        &self,
        fetched: &mut FetchedRecords,
        visitor: &mut dyn RecordVisitor,
    ) -> Result<Option<(RecordPart, SchemaKey)>, ConsumeError> {
        let mut missing = None;
        let read = fetched.for_each_record(|record| {
            missing = self.find_missing(&fetched.topic, &record).map(|missing| (record.offset, missing));
            missing.is_none() && visitor.visit(self, record)
        });
        read.map_err(|source| ConsumeError::InvalidBatch {
            topic: Arc::clone(&fetched.topic),
            partition: fetched.partition,
            offset: fetched.from,
            source,
        })?;
        let Some((offset, schema)) = missing else { return Ok(None) };
        fetched.from = offset;
        Ok(Some(schema))
    }

    /// Returns the schema of a visited record.
    pub fn resolve<'a>(&'a self, topic: &Arc<str>, part: RecordPart, record: &Record<'a>) -> Resolved<'a> {
        let Some((framed, is_in_header)) = self.framing(part, record) else { return Resolved::Plain };
        let key = framed.schema;
        let known = self.parts.get(&(Arc::clone(topic), part));
        let reason = match (known.and_then(|known| known.lookups.get(&key)), &self.outage) {
            (Some(Lookup::Found(schema)), _) => return Resolved::Known(schema, framed),
            (Some(Lookup::Denied(reason)), _) | (None, Some(reason)) => reason.clone(),
            _ if is_in_header || known.is_some_and(|known| known.has_subject == Some(true)) => {
                format!("the registry has no schema {key}")
            }
            _ => return Resolved::Plain,
        };
        Resolved::Unusable(key, reason)
    }

    fn framing<'a>(&self, part: RecordPart, record: &Record<'a>) -> Option<(Framed<'a>, bool)> {
        if self.is_disabled { None } else { part.framing(record) }
    }

    /// Returns a schema of the record that needs a request.
    fn find_missing(&self, topic: &Arc<str>, record: &Record<'_>) -> Option<(RecordPart, SchemaKey)> {
        RecordPart::BOTH.into_iter().find_map(|part| {
            let key = self.framing(part, record)?.0.schema;
            let is_unlisted = self.all_keys.as_ref().is_some_and(|all| !all.contains(&key));
            let is_settled = self.parts.get(&(Arc::clone(topic), part)).is_some_and(|known| {
                known.lookups.contains_key(&key) || (known.misses >= MISSES_MAX && is_unlisted)
            });
            (!is_settled && self.outage.is_none()).then_some((part, key))
        })
    }
}
