//! [`SchemaResolver`]: finds the schemas that records name.
//!
//! Binary data can look like a schema id by chance, as most 64-bit integers do. After a few unknown
//! ids, the resolver therefore requests the list of all ids, and no longer asks for each one.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cli_support::{connector::Connector, exit::Failure};
use common::schemas::SchemaKey;
use http_api::schemas::RegistryQuery;
use kafka_client::{Cluster, FetchedRecords};
use record_io::schemas::{KnownSchema, Lookup, MISSES_MAX, RecordPart, RecordVisitor, SchemaCache};
use registry::{ContextName, RegistryCode, Scope, Subject, VersionOfSchema};
use schema_formats::Schema;
use tokio::time::Instant;

use super::registry::{Registry, parse_details};

/// Unusable ids are tried again after this multiple of the time that the requests for them took.
const RETRY_FACTOR: u32 = 20;
const RETRY_DELAY_MIN: Duration = Duration::from_secs(5);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);

/// The memory of the parsed schemas above which all are dropped.
const SCHEMAS_BYTES_MAX: usize = 256 << 20;

/// Finds and caches the schemas of records. It connects at the first record that names one.
#[derive(Debug)]
pub struct SchemaResolver<'a> {
    connection: &'a dyn Connector,
    /// The brokers, if they may not be those of the metadata nodes.
    unverified: Option<Cluster>,
    on_other_cluster: fn(),
    registry: Option<Box<Registry>>,
    /// Replaces the subjects of the topic.
    subject: Option<Subject>,
    /// Whether to continue while the registry is not available.
    tolerates_outages: bool,
    cache: SchemaCache,
    /// When to forget the outage, the list of all ids and the misses.
    retry_at: Option<Instant>,
    schemas_bytes: usize,
}

impl<'a> SchemaResolver<'a> {
    pub fn new(connection: &'a dyn Connector) -> Self {
        Self {
            connection,
            unverified: None,
            on_other_cluster: || (),
            registry: None,
            subject: None,
            tolerates_outages: false,
            cache: SchemaCache::default(),
            retry_at: None,
            schemas_bytes: 0,
        }
    }

    /// Checks that the `unverified` brokers belong to the metadata nodes. If they do not, all
    /// records count as plain, and `on_other_cluster` is called.
    pub fn verifying(self, unverified: Option<Cluster>, on_other_cluster: fn()) -> Self {
        Self { unverified, on_other_cluster, ..self }
    }

    /// Unless `is_enabled` is set, all records count as plain.
    pub fn enabled(mut self, is_enabled: bool) -> Self {
        self.cache.is_disabled = !is_enabled;
        self
    }

    /// Reports an outage of the registry with each record, instead of failing.
    pub fn tolerating_outages(self) -> Self {
        Self { tolerates_outages: true, ..self }
    }

    /// Prefers this subject and its context to those of the topic.
    pub fn preferring(self, subject: Subject) -> Self {
        Self { subject: Some(subject), ..self }
    }

    /// Loads the schemas of each record and then calls `visitor`, until that returns `false`. This
    /// can advance `fetched.from` past visited records. Cancel safe.
    pub async fn for_each_record(
        &mut self,
        fetched: &mut FetchedRecords,
        visitor: &mut dyn RecordVisitor,
    ) -> Result<(), Failure> {
        // Nothing is forgotten within the loop, so each round makes progress.
        self.forget_old();
        let topic = Arc::clone(&fetched.topic);
        loop {
            let Some((part, key)) = self.cache.visit(fetched, visitor)? else { return Ok(()) };
            let begun = Instant::now();
            match Box::pin(self.load(&topic, part, key)).await {
                Err(failure) if self.tolerates_outages => {
                    let reason = failure.message.lines().next().unwrap_or_default();
                    self.cache.outage = Some(format!("the registry is not available: {reason}"));
                }
                loaded => loaded?,
            }
            let delay = (begun.elapsed() * RETRY_FACTOR).clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
            self.retry_at = self.retry_at.max(Some(Instant::now() + delay));
        }
    }

    fn forget_old(&mut self) {
        if self.schemas_bytes > SCHEMAS_BYTES_MAX {
            self.cache.parts.clear();
            self.schemas_bytes = 0;
        }
        if self.retry_at.take_if(|at| *at <= Instant::now()).is_none() {
            return;
        }
        if self.cache.outage.take().is_some() {
            // The cluster may have other brokers by now.
            self.registry = None;
        }
        self.cache.all_keys = None;
        for known in self.cache.parts.values_mut() {
            known.lookups.retain(|_, lookup| matches!(lookup, Lookup::Found(_)));
            (known.misses, known.has_subject) = (0, None);
        }
    }

    async fn load(&mut self, topic: &Arc<str>, part: RecordPart, key: SchemaKey) -> Result<(), Failure> {
        let Some(registry) = self.connect().await? else { return Ok(()) };
        let subject = self.subject.clone().or_else(|| part.subject(topic));
        let lookup = look_up(&registry, key, subject.as_ref()).await?;
        let known = self.cache.parts.entry((Arc::clone(topic), part)).or_default();
        if let Lookup::Found(schema) = &lookup {
            self.schemas_bytes += schema.parsed.as_ref().map_or(0, Schema::memory_bytes);
        } else {
            known.misses += 1;
            if let (None, Some(subject)) = (known.has_subject, &subject) {
                known.has_subject =
                    Some(registry.numbers(subject, true).await.is_ok_and(|it| !it.is_empty()));
            }
            if known.misses >= MISSES_MAX && self.cache.all_keys.is_none() {
                self.cache.all_keys = Some(list_keys(&registry).await?);
            }
        }
        known.lookups.insert(key, lookup);
        Ok(())
    }

    async fn connect(&mut self) -> Result<Option<Registry>, Failure> {
        if let Some(registry) = &self.registry {
            return Ok(Some(Registry::clone(registry)));
        }
        let registry = Registry::find(self.connection, self.unverified.as_ref()).await?;
        if registry.is_none() {
            (self.on_other_cluster)();
        }
        self.cache.is_disabled = registry.is_none();
        self.registry = registry.clone().map(Box::new);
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
