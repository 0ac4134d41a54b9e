//! [`SchemaSet`]: the schemas of one batch or page.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::schemas::{SchemaFormat, SchemaKey};
use registry::{RegistryCode, Scope, Subject};
use tokio::time::Instant;

use crate::{CachedSchema, SchemaCache, work_memory::held_bytes_max};

/// The most schemas that one pass collects.
const MISSING_MAX: usize = 100;

/// After this many ids that the owner has refused, no further ones are requested. Otherwise, one
/// batch could cause thousands of requests.
pub(super) const REFUSED_MAX: usize = 8;

/// A set accepts no further schemas once they have this size, in bytes.
const BYTES_MAX: usize = 32 << 20;

/// The size of a schema that the set already has for another subject, in bytes.
const REPEATED_BYTES: usize = 1 << 10;

/// Returns the index of the version through which a record of `subject` may use a schema.
pub(super) type SelectVersion = Box<dyn Fn(&CachedSchema, &Subject) -> Option<usize> + Send + Sync>;

/// The reason why a set does not return a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NoSchema {
    /// The owner does not have it.
    Unknown,
    /// The owner has it, but without a version that may be used.
    NoVersion,
    /// The set is full.
    TooMany,
    /// The owner has not been asked. It will not be if it has refused too many other ids.
    NotLoaded,
}

/// The schemas that records have named. It keeps them, so that a record needs no lock and an
/// eviction cannot undo a load.
pub(super) struct SchemaSet {
    cache: Arc<SchemaCache>,
    select: SelectVersion,
    /// Whether all schemas must be parsed. Protobuf always is, because of its message indexes.
    parses_all: bool,
    /// Indexes into `schemas`.
    known: BTreeMap<Subject, BTreeMap<SchemaKey, Result<usize, NoSchema>>>,
    /// Each with the index of its selected version.
    schemas: Vec<(Arc<CachedSchema>, usize)>,
    /// The addresses of `schemas`, so that each counts with its size only once.
    counted: BTreeSet<usize>,
    missing: Vec<(SchemaKey, Subject)>,
    refused: usize,
    bytes: usize,
}

impl SchemaSet {
    pub(super) fn new(cache: &Arc<SchemaCache>, parses_all: bool, select: SelectVersion) -> Self {
        let (known, schemas, counted, missing) = Default::default();
        Self {
            cache: Arc::clone(cache),
            select,
            parses_all,
            known,
            schemas,
            counted,
            missing,
            refused: 0,
            bytes: 0,
        }
    }

    /// Returns the schema that `key` names in a record of `subject`, and the index of its version.
    #[inline]
    pub(super) fn get(
        &mut self,
        key: SchemaKey,
        subject: &Subject,
    ) -> Result<(&CachedSchema, usize), NoSchema> {
        let known = self.known.get(subject).and_then(|keys| keys.get(&key)).copied();
        let index = known.unwrap_or_else(|| self.add_cached(key, subject))?;
        self.schemas.get(index).map(|(schema, version)| (&**schema, *version)).ok_or(NoSchema::NotLoaded)
    }

    /// Whether [`load`](Self::load) has work.
    pub(super) fn has_missing(&self) -> bool {
        !self.missing.is_empty()
    }

    /// Loads the schemas that [`get`](Self::get) has missed.
    ///
    /// # Errors
    /// The owner has not answered before the deadline, or the user holds too many schemas.
    pub(super) async fn load(&mut self, deadline: Instant) -> Result<(), String> {
        let missing = std::mem::take(&mut self.missing);
        for (key, subject) in &missing {
            self.known.get_mut(subject).and_then(|keys| keys.remove(key));
        }
        for (index, (key, subject)) in missing.into_iter().enumerate() {
            if self.refused >= REFUSED_MAX || self.is_full() {
                break;
            }
            if index > 0 && Instant::now() >= deadline {
                return Err(format!("schema {key} could not be loaded in time"));
            }
            let select = &self.select;
            let hint = Scope::Subject(subject.clone());
            let accepts = |schema: &CachedSchema| select(schema, &subject).is_some();
            let found = match self.cache.resolve(key, &hint, deadline, &accepts).await {
                Ok(schema) => select(&schema, &subject).map(|it| (schema, it)).ok_or(NoSchema::NoVersion),
                Err(error) if error.code == RegistryCode::SCHEMA_NOT_FOUND => Err(NoSchema::Unknown),
                Err(error) => return Err(format!("schema {key} cannot be loaded: {}", error.message)),
            };
            match &found {
                Ok((schema, _)) if self.must_parse(schema) => {
                    self.cache.parse(schema).await.map_err(|error| error.message)?
                }
                Ok(_) => {}
                Err(_) => self.refused += 1,
            }
            let _ = self.add(key, subject, found);
        }
        Ok(())
    }

    #[cold]
    fn add_cached(&mut self, key: SchemaKey, subject: &Subject) -> Result<usize, NoSchema> {
        if self.is_full() {
            return Err(NoSchema::TooMany);
        }
        if self.missing.len() >= MISSING_MAX {
            return Err(NoSchema::NotLoaded);
        }
        let cached = self.cache.cached(key, &Scope::Subject(subject.clone()));
        let cached = cached.filter(|schema| !self.must_parse(schema));
        let found = cached.and_then(|schema| (self.select)(&schema, subject).map(|it| (schema, it)));
        if found.is_none() {
            if self.refused >= REFUSED_MAX {
                return Err(NoSchema::NotLoaded);
            }
            self.missing.push((key, subject.clone()));
        }
        self.add(key, subject.clone(), found.ok_or(NoSchema::NotLoaded))
    }

    fn add(
        &mut self,
        key: SchemaKey,
        subject: Subject,
        found: Result<(Arc<CachedSchema>, usize), NoSchema>,
    ) -> Result<usize, NoSchema> {
        let index = found.map(|found| {
            let is_new = self.counted.insert(Arc::as_ptr(&found.0).addr());
            self.bytes += if is_new { found.0.memory_bytes() } else { REPEATED_BYTES };
            self.schemas.push(found);
            self.schemas.len() - 1
        });
        self.known.entry(subject).or_default().insert(key, index);
        index
    }

    fn is_full(&self) -> bool {
        self.bytes > BYTES_MAX.min(held_bytes_max())
    }

    fn must_parse(&self, schema: &CachedSchema) -> bool {
        (self.parses_all || schema.details.schema.schema_type == SchemaFormat::Protobuf)
            && !schema.is_parsed()
    }
}
