//! [`SchemaResolver`]: finds the schemas that records name.
//!
//! Binary data can look like a schema id by chance, as most 64-bit integers do. After a few unknown
//! ids, the resolver therefore requests the list of all ids, and no longer asks for each one.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, IsTerminal as _},
    sync::Arc,
    time::Duration,
};

use common::schemas::SchemaKey;
use http_api::schemas::{ContextName, RegistryCode, RegistryQuery, Scope, Subject, VersionOfSchema};
use kafka_client::{Cluster, ConsumeError, FetchedRecords, Record};
use schema_formats::{Framed, KEY_SCHEMA_HEADER, Schema, VALUE_SCHEMA_HEADER};
use serde::Serialize;
use tokio::time::Instant;

use super::registry::{Registry, parse_details};
use crate::{connection::ConnectionArgs, exit::Failure, output::say};

/// The number of unusable ids in the keys or values of a topic after which all ids are listed.
const MISSES_MAX: usize = 8;

/// Unusable ids are tried again after this multiple of the time that the requests for them took.
const RETRY_FACTOR: u32 = 20;
const RETRY_DELAY_MIN: Duration = Duration::from_secs(5);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);

/// The memory of the parsed schemas above which all are dropped.
const SCHEMAS_BYTES_MAX: usize = 256 << 20;

/// The key or the value of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RecordPart {
    Key,
    Value,
}

impl RecordPart {
    pub(crate) const BOTH: [Self; 2] = [Self::Key, Self::Value];

    pub(crate) fn name(self) -> &'static str {
        if self == Self::Key { "key" } else { "value" }
    }

    /// The header that can name the schema.
    pub(crate) fn header(self) -> &'static str {
        if self == Self::Key { KEY_SCHEMA_HEADER } else { VALUE_SCHEMA_HEADER }
    }

    pub(crate) fn of<'a>(self, record: &Record<'a>) -> Option<&'a [u8]> {
        if self == Self::Key { record.key } else { record.value }
    }

    /// Returns the subject that serializers use by default.
    pub(super) fn subject(self, topic: &str) -> Option<Subject> {
        Subject::new(ContextName::DEFAULT, &format!("{topic}-{}", self.name())).ok()
    }

    /// Returns the topic and the part for a subject such as `orders-value`.
    pub(super) fn of_subject(subject: &Subject) -> Option<(&str, Self)> {
        let (topic, suffix) = subject.name().rsplit_once('-')?;
        Self::BOTH.into_iter().find(|part| part.name() == suffix).map(|part| (topic, part))
    }

    /// Returns the framing, and whether it is in a header. Ids start at 1.
    pub(super) fn framing<'a>(self, record: &Record<'a>) -> Option<(Framed<'a>, bool)> {
        let header = record.headers.iter().filter(|it| it.key == self.header().as_bytes()).last();
        let header = header.and_then(|header| header.value);
        let framed = Framed::of(header, self.of(record)?).ok()?;
        (!matches!(framed.schema, SchemaKey::Id(id) if id.0 < 1)).then_some((framed, header.is_some()))
    }
}

/// A schema of the registry.
#[derive(Debug)]
pub(super) struct KnownSchema {
    /// The version that describes the records best, preferably a live one of the topic's subject.
    pub(super) version: VersionOfSchema,
    /// The schema, or the reason why it cannot be parsed.
    pub(super) parsed: Result<Schema, String>,
}

/// The schema of a key or value.
pub(super) enum Resolved<'a> {
    /// The data is null, has no framing, or probably has it only by chance.
    Plain,
    Known(&'a KnownSchema, Framed<'a>),
    /// The data names a schema that is not available, for this reason.
    Unusable(SchemaKey, String),
}

#[derive(Debug)]
enum Lookup {
    Found(KnownSchema),
    Unknown,
    Denied(String),
}

/// The lookups for the keys or the values of one topic.
#[derive(Debug, Default)]
struct PartLookups {
    lookups: BTreeMap<SchemaKey, Lookup>,
    misses: usize,
    /// Whether the topic's subject exists. It is requested at the first unknown id.
    has_subject: Option<bool>,
}

#[derive(Debug)]
enum RegistryState {
    NotConnected,
    Connected(Box<Registry>),
    /// Records are not decoded.
    Disabled,
}

/// Finds and caches the schemas of records. It connects at the first record that names one.
#[derive(Debug)]
pub(crate) struct SchemaResolver {
    connection: ConnectionArgs,
    /// The brokers, if they may not be those of the metadata nodes.
    unverified: Option<Cluster>,
    registry: RegistryState,
    /// Replaces the subjects of the topic.
    subject: Option<Subject>,
    /// Whether to continue while the registry is not available.
    tolerates_outages: bool,
    outage: Option<String>,
    parts: BTreeMap<(Arc<str>, RecordPart), PartLookups>,
    /// All ids and GUIDs that the user may read, once they have been listed.
    all_keys: Option<BTreeSet<SchemaKey>>,
    /// When to forget `outage`, `all_keys` and the misses.
    retry_at: Option<Instant>,
    schemas_bytes: usize,
}

impl SchemaResolver {
    /// Creates a resolver. `unverified` is from [`crate::kafka::BootstrapArgs::unverified`].
    pub(crate) fn new(connection: &ConnectionArgs, unverified: Option<Cluster>) -> Self {
        Self {
            connection: connection.clone(),
            unverified,
            registry: RegistryState::NotConnected,
            subject: None,
            tolerates_outages: false,
            outage: None,
            parts: BTreeMap::new(),
            all_keys: None,
            retry_at: None,
            schemas_bytes: 0,
        }
    }

    /// Unless `is_enabled` is set, all records count as plain.
    pub(crate) fn enabled(self, is_enabled: bool) -> Self {
        if is_enabled { self } else { Self { registry: RegistryState::Disabled, ..self } }
    }

    /// Reports an outage of the registry with each record, instead of failing.
    pub(crate) fn tolerating_outages(self) -> Self {
        Self { tolerates_outages: true, ..self }
    }

    /// Prefers this subject and its context to those of the topic.
    pub(super) fn preferring(self, subject: Subject) -> Self {
        Self { subject: Some(subject), ..self }
    }

    /// Loads the schemas of each record and then calls `visit`, until that returns `false`. This
    /// can advance `fetched.from` past visited records. Cancel safe.
    pub(crate) async fn for_each_record(
        &mut self,
        fetched: &mut FetchedRecords,
        mut visit: impl FnMut(&Self, Record<'_>) -> bool,
    ) -> Result<(), Failure> {
        // Nothing is forgotten within the loop, so each round makes progress.
        self.forget_old();
        let topic = Arc::clone(&fetched.topic);
        loop {
            let mut missing = None;
            let read = fetched.for_each_record(|record| {
                missing = self.find_missing(&topic, &record).map(|missing| (record.offset, missing));
                missing.is_none() && visit(self, record)
            });
            read.map_err(|source| {
                let (topic, partition, offset) = (Arc::clone(&topic), fetched.partition, fetched.from);
                ConsumeError::InvalidBatch { topic, partition, offset, source }
            })?;
            let Some((offset, (part, key))) = missing else { return Ok(()) };
            fetched.from = offset;
            let begun = Instant::now();
            match Box::pin(self.load(&topic, part, key)).await {
                Err(failure) if self.tolerates_outages => {
                    let reason = failure.message.lines().next().unwrap_or_default();
                    self.outage = Some(format!("the registry is not available: {reason}"));
                }
                loaded => loaded?,
            }
            let delay = (begun.elapsed() * RETRY_FACTOR).clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
            self.retry_at = self.retry_at.max(Some(Instant::now() + delay));
        }
    }

    /// Returns the schema of a record that [`for_each_record`](Self::for_each_record) visits.
    pub(super) fn resolve<'a>(
        &'a self,
        topic: &Arc<str>,
        part: RecordPart,
        record: &Record<'a>,
    ) -> Resolved<'a> {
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
        if matches!(self.registry, RegistryState::Disabled) { None } else { part.framing(record) }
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

    fn forget_old(&mut self) {
        if self.schemas_bytes > SCHEMAS_BYTES_MAX {
            self.parts.clear();
            self.schemas_bytes = 0;
        }
        if self.retry_at.take_if(|at| *at <= Instant::now()).is_none() {
            return;
        }
        if self.outage.take().is_some() {
            // The cluster may have other brokers by now.
            self.registry = RegistryState::NotConnected;
        }
        self.all_keys = None;
        for known in self.parts.values_mut() {
            known.lookups.retain(|_, lookup| matches!(lookup, Lookup::Found(_)));
            (known.misses, known.has_subject) = (0, None);
        }
    }

    async fn load(&mut self, topic: &Arc<str>, part: RecordPart, key: SchemaKey) -> Result<(), Failure> {
        let Some(registry) = self.connect().await? else { return Ok(()) };
        let subject = self.subject.clone().or_else(|| part.subject(topic));
        let lookup = look_up(&registry, key, subject.as_ref()).await?;
        let known = self.parts.entry((Arc::clone(topic), part)).or_default();
        if let Lookup::Found(schema) = &lookup {
            self.schemas_bytes += schema.parsed.as_ref().map_or(0, Schema::memory_bytes);
        } else {
            known.misses += 1;
            if let (None, Some(subject)) = (known.has_subject, &subject) {
                known.has_subject =
                    Some(registry.numbers(subject, true).await.is_ok_and(|it| !it.is_empty()));
            }
            if known.misses >= MISSES_MAX && self.all_keys.is_none() {
                self.all_keys = Some(list_keys(&registry).await?);
            }
        }
        known.lookups.insert(key, lookup);
        Ok(())
    }

    async fn connect(&mut self) -> Result<Option<Registry>, Failure> {
        if let RegistryState::Connected(registry) = &self.registry {
            return Ok(Some(Registry::clone(registry)));
        }
        let registry = Registry::find(&self.connection, self.unverified.as_ref()).await?;
        if registry.is_none() && io::stderr().is_terminal() {
            say!(
                "if these records have a schema, add `--metadata HOST:9091` of their cluster to decode them"
            );
        }
        self.registry =
            registry.clone().map(Box::new).map_or(RegistryState::Disabled, RegistryState::Connected);
        Ok(registry)
    }
}

async fn look_up(registry: &Registry, key: SchemaKey, subject: Option<&Subject>) -> Result<Lookup, Failure> {
    let hint = subject.cloned().map_or(Scope::Context(ContextName::DEFAULT), Scope::Subject);
    let details = match registry.details(key, &hint).await {
        Ok(details) => details,
        Err(error) if error.is_not_found() => return Ok(Lookup::Unknown),
        Err(error) if error.code() == Some(RegistryCode::DENIED) => {
            return Ok(Lookup::Denied(error.to_string()));
        }
        Err(error) => return Err(error.into()),
    };
    let rank = |it: &&VersionOfSchema| {
        let has_name = subject.is_some_and(|subject| subject.name() == it.subject.name());
        (Some(&it.subject) == subject, has_name, !it.deleted, it.version)
    };
    let Some(version) = details.versions.iter().max_by_key(rank).cloned() else { return Ok(Lookup::Unknown) };
    let parsed = parse_details(&details).map_err(|error| format!("schema {key} cannot be parsed: {error}"));
    Ok(Lookup::Found(KnownSchema { version, parsed }))
}

async fn list_keys(registry: &Registry) -> Result<BTreeSet<SchemaKey>, Failure> {
    let query =
        RegistryQuery { deleted: true, subject_prefix: Some(":*:".to_owned()), ..RegistryQuery::default() };
    let mut keys = BTreeSet::new();
    let listed = registry.for_each_version(query, |version| {
        keys.insert(SchemaKey::Id(version.id));
        keys.extend(version.schema.guid.map(SchemaKey::Guid));
    });
    listed.await?;
    Ok(keys)
}
