//! The entries of the cache: which schema answers a request, and which one is evicted.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use common::{pool::Charge, schemas::SchemaKey};
use http_api::schemas::TextForm;
use registry::{ContextName, JsonText, SchemaDetails, Scope, Subject, VersionOfSchema};
use schema_formats::Schema;
use tokio::time::Instant;

use crate::parse_details;

/// An older entry was not in use. It is served only if the owner does not respond.
pub(super) const EXPIRY_AGE: Duration = Duration::from_secs(60);

/// The memory of an entry without its texts and names, in bytes.
const ENTRY_BYTES: usize = 1024;

/// The memory of a name without its text, in bytes.
const NAME_BYTES: usize = 128;

/// The most hints that one entry remembers.
const HINTS_MAX: usize = 256;

/// A schema as the owner has returned it, and what has been computed from it. Clones are cheap.
#[derive(Debug, Clone)]
pub struct CachedSchema {
    /// The subjects in it can be a minute old, or older while the owner is unavailable.
    pub details: Arc<SchemaDetails>,
    key: SchemaKey,
    details_bytes: usize,
    /// The indexes of the versions, sorted by the name of their subject. Thousands of subjects can
    /// share a schema.
    by_name: Arc<[usize]>,
    /// A refresh keeps it.
    derived: Arc<DerivedForms>,
}

#[derive(Debug, Default)]
struct DerivedForms {
    /// With its memory in bytes.
    parsed: OnceLock<(Result<Schema, String>, usize)>,
    /// Counts `parsed` for as long as it exists, also after an eviction.
    charge: OnceLock<Charge>,
    resolved: OnceLock<Arc<str>>,
    serialized: OnceLock<Arc<str>>,
}

impl CachedSchema {
    fn new(key: SchemaKey, details: SchemaDetails, derived: Arc<DerivedForms>) -> Self {
        let mut by_name: Vec<usize> = (0..details.versions.len()).collect();
        by_name.sort_by_key(|index| name_at(&details, *index));
        let details_bytes = details_bytes(&details);
        Self { details: Arc::new(details), key, details_bytes, by_name: by_name.into(), derived }
    }

    /// Returns the versions whose subject has this name in any context, each with its index.
    pub fn versions_named(&self, name: &str) -> impl Iterator<Item = (usize, &VersionOfSchema)> {
        let first = self.by_name.partition_point(|index| name_at(&self.details, *index) < Some(name));
        let indexes = self.by_name.iter().skip(first);
        let versions = indexes.filter_map(|index| Some((*index, self.details.versions.get(*index)?)));
        versions.take_while(move |(_, version)| version.subject.name() == name)
    }

    /// Returns the parsed schema.
    ///
    /// # Errors
    /// An import also stores schemas that cannot be parsed.
    pub fn parsed(&self) -> Result<&Schema, String> {
        let reason = match self.derived.parsed.get() {
            Some((Ok(schema), _)) => return Ok(schema),
            Some((Err(reason), _)) => reason,
            None => "it has not been loaded",
        };
        Err(format!("schema {} cannot be parsed: {reason}", self.details.id))
    }

    pub(crate) fn is_parsed(&self) -> bool {
        self.derived.parsed.get().is_some()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let DerivedForms { parsed, resolved, serialized, .. } = &*self.derived;
        let texts = [resolved, serialized].into_iter().filter_map(OnceLock::get).map(|text| text.len());
        self.details_bytes + parsed.get().map_or(0, |(_, bytes)| *bytes) + texts.sum::<usize>()
    }

    /// Blocks for up to a second.
    pub(super) fn parse(&self) -> Result<&Schema, &String> {
        let (parsed, _) = self.derived.parsed.get_or_init(|| {
            let parsed = parse_details(&self.details).map_err(|error| error.to_string());
            let bytes = parsed.as_ref().map_or_else(String::len, Schema::memory_bytes);
            (parsed, bytes)
        });
        parsed.as_ref()
    }

    /// Keeps a charge for the parsed schema, unless it already has one.
    pub(super) fn charge(&self, charge: impl FnOnce(usize) -> Charge) {
        if let Some((_, bytes)) = self.derived.parsed.get() {
            self.derived.charge.get_or_init(|| charge(*bytes));
        }
    }

    pub(super) fn printed(&self, form: TextForm) -> Option<Arc<str>> {
        match form {
            TextForm::Stored => Some(self.details.schema.schema.as_str().into()),
            TextForm::Resolved => self.derived.resolved.get().cloned(),
            TextForm::Serialized => self.derived.serialized.get().cloned(),
        }
    }

    /// Blocks like [`parse`](Self::parse).
    pub(super) fn print(&self, form: TextForm) -> Result<Arc<str>, String> {
        let (text, form) = match form {
            TextForm::Stored => return Ok(self.details.schema.schema.as_str().into()),
            TextForm::Resolved => (&self.derived.resolved, schema_formats::TextForm::Resolved),
            TextForm::Serialized => (&self.derived.serialized, schema_formats::TextForm::Serialized),
        };
        let schema = self.parse()?;
        Ok(Arc::clone(text.get_or_init(|| schema.text(form).into())))
    }

    fn has_subject(&self, subject: &Subject) -> bool {
        self.versions_named(subject.name()).any(|(_, version)| version.subject == *subject)
    }
}

fn name_at(details: &SchemaDetails, index: usize) -> Option<&str> {
    details.versions.get(index).map(|version| version.subject.name())
}

fn name_bytes(subject: &Subject) -> usize {
    NAME_BYTES + subject.name().len()
}

fn details_bytes(details: &SchemaDetails) -> usize {
    let SchemaDetails { schema, versions, referenced, referenced_by, .. } = details;
    let subjects = versions.iter().map(|version| &version.subject).chain(referenced_by).map(name_bytes);
    let references = schema.references.iter().map(|it| NAME_BYTES + it.name.len() + it.subject.len());
    let texts = referenced.iter().map(|it| NAME_BYTES + it.name.len() + it.schema.len());
    let attachments = schema.metadata.iter().chain(&schema.rule_set).map(JsonText::bytes);
    ENTRY_BYTES
        + schema.schema.len()
        + subjects.chain(references).chain(texts).chain(attachments).sum::<usize>()
}

/// A schema that probably answers a request.
pub(super) struct FoundEntry {
    pub(super) schema: Arc<CachedSchema>,
    /// The time since the owner confirmed this answer. `None` if it never has: another context may
    /// have the id in the subject of the hint.
    pub(super) age: Option<Duration>,
}

#[derive(Debug)]
struct Entry {
    schema: Arc<CachedSchema>,
    confirmed_at: Instant,
    /// Subjects that do not have the schema, but for which the owner has returned it.
    hints: BTreeMap<Subject, Instant>,
    /// The value of [`Entries::uses`] at the latest use.
    last_use: u64,
    bytes: usize,
}

impl Entry {
    /// Returns when the owner has confirmed that this entry is the answer for `hint`.
    fn confirmed_for(&self, hint: &Scope) -> Option<Instant> {
        match hint {
            _ if matches!(self.schema.key, SchemaKey::Guid(_)) => Some(self.confirmed_at),
            Scope::Subject(subject) if self.schema.has_subject(subject) => Some(self.confirmed_at),
            Scope::Subject(subject) => self.hints.get(subject).copied(),
            Scope::Context(_) | Scope::Global => self.is_in_context_of(hint).then_some(self.confirmed_at),
        }
    }

    fn is_in_context_of(&self, hint: &Scope) -> bool {
        let own = &self.schema.details.context;
        match hint {
            Scope::Global => own.is_default(),
            Scope::Context(context) => own == context,
            Scope::Subject(subject) => own == subject.context(),
        }
    }

    /// Orders the entries of an id as the owner does. `None` if this one cannot be the answer.
    fn rank(&self, hint: &Scope) -> Option<u8> {
        match hint {
            _ if self.confirmed_for(hint).is_some() => Some(0),
            Scope::Subject(subject) if self.schema.versions_named(subject.name()).next().is_some() => Some(1),
            _ => self.is_in_context_of(hint).then_some(2),
        }
    }

    fn measure(&self) -> usize {
        self.schema.memory_bytes() + self.hints.keys().map(name_bytes).sum::<usize>()
    }
}

/// The cached schemas. An id has one entry for each context in which it was used.
#[derive(Debug)]
pub(super) struct Entries {
    by_key: BTreeMap<SchemaKey, BTreeMap<ContextName, Entry>>,
    bytes: usize,
    bytes_max: usize,
    uses: u64,
    deletions: u64,
}

impl Entries {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { by_key: BTreeMap::new(), bytes: 0, bytes_max, uses: 0, deletions: 0 }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the number of calls of [`forget`](Self::forget).
    pub(super) fn deletions(&self) -> u64 {
        self.deletions
    }

    pub(super) fn find(&mut self, key: SchemaKey, hint: &Scope) -> Option<FoundEntry> {
        let ranked = self.by_key.get_mut(&key)?.values_mut().filter_map(|it| Some((it.rank(hint)?, it)));
        let (_, entry) = ranked.min_by_key(|(rank, _)| *rank)?;
        self.uses += 1;
        entry.last_use = self.uses;
        let age = entry.confirmed_for(hint).map(|confirmed_at| confirmed_at.elapsed());
        Some(FoundEntry { schema: Arc::clone(&entry.schema), age })
    }

    /// Stores the owner's answer for `hint`, unless it may be older than a deletion. `deletions` is
    /// their number at the start of the request.
    pub(super) fn insert(
        &mut self,
        key: SchemaKey,
        hint: &Scope,
        details: SchemaDetails,
        deletions: u64,
    ) -> Arc<CachedSchema> {
        let context = details.context.clone();
        let now = Instant::now();
        let previous = self.by_key.get_mut(&key).and_then(|entries| entries.remove(&context));
        self.bytes -= previous.as_ref().map_or(0, |entry| entry.bytes);
        self.remove_where(key, |entry| entry.confirmed_for(hint).is_some());
        let previous = previous.filter(|Entry { schema, .. }| {
            schema.details.schema == details.schema && schema.details.referenced == details.referenced
        });
        let (derived, hints) =
            previous.map(|it| (Arc::clone(&it.schema.derived), it.hints)).unwrap_or_default();
        let schema = Arc::new(CachedSchema::new(key, details, derived));
        if deletions != self.deletions {
            return schema;
        }
        let mut entry =
            Entry { schema: Arc::clone(&schema), confirmed_at: now, hints, last_use: 0, bytes: 0 };
        entry.hints.retain(|_, confirmed_at| confirmed_at.elapsed() < EXPIRY_AGE);
        if let Scope::Subject(subject) = hint
            && entry.confirmed_for(hint) != Some(now)
        {
            if entry.hints.len() >= HINTS_MAX {
                entry.hints.pop_last();
            }
            entry.hints.insert(subject.clone(), now);
        }
        self.by_key.entry(key).or_default().insert(context, entry);
        self.resize(&schema);
        schema
    }

    /// Removes the entries that the owner would have returned for `hint`.
    pub(super) fn remove(&mut self, key: SchemaKey, hint: &Scope) {
        self.remove_where(key, |entry| entry.rank(hint).is_some());
    }

    pub(super) fn forget(&mut self, subject: &Subject) {
        self.deletions += 1;
        self.remove_all_where(|Entry { schema, .. }| {
            schema.has_subject(subject) || schema.details.referenced_by.contains(subject)
        });
    }

    /// Counts the memory of a schema again, and evicts the least recently used others if necessary.
    /// One schema with more than half of the maximum does not count. Otherwise, it and the others
    /// would evict each other, and each batch would parse it again.
    pub(super) fn resize(&mut self, schema: &CachedSchema) {
        let entry = self.by_key.get_mut(&schema.key).and_then(|it| it.get_mut(&schema.details.context));
        let Some(entry) = entry else { return };
        self.uses += 1;
        entry.last_use = self.uses;
        self.bytes -= entry.bytes;
        entry.bytes = entry.measure();
        self.bytes += entry.bytes;
        if self.bytes <= self.bytes_max {
            return;
        }
        let entries = self.by_key.values().flat_map(BTreeMap::values).map(|it| (it.last_use, it.bytes));
        let small_max = self.bytes_max / 2;
        let large = entries.clone().filter(|(_, bytes)| *bytes > small_max);
        let (large_use, large_bytes) = large.max().unwrap_or_default();
        if self.bytes - large_bytes <= self.bytes_max {
            return;
        }
        let mut newest_first: Vec<_> = entries.filter(|(_, bytes)| *bytes <= small_max).collect();
        newest_first.sort_unstable_by(|a, b| b.cmp(a));
        // The spare room lets many insertions share the cost of one sort.
        let room = self.bytes_max - self.bytes_max / 8;
        let mut total = 0;
        let kept = newest_first.into_iter().take_while(|(_, bytes)| {
            total += bytes;
            total <= room
        });
        let oldest_kept = kept.last().map_or(self.uses, |(last_use, _)| last_use);
        self.remove_all_where(|it| it.last_use < if it.bytes > small_max { large_use } else { oldest_kept });
    }

    fn remove_all_where(&mut self, is_removed: impl Fn(&Entry) -> bool) {
        self.by_key.retain(|_, entries| {
            self.bytes -= remove_from(entries, &is_removed);
            !entries.is_empty()
        });
    }

    fn remove_where(&mut self, key: SchemaKey, is_removed: impl Fn(&Entry) -> bool) {
        let Some(entries) = self.by_key.get_mut(&key) else { return };
        self.bytes -= remove_from(entries, is_removed);
        if entries.is_empty() {
            self.by_key.remove(&key);
        }
    }
}

/// Returns the memory of the removed entries.
fn remove_from(entries: &mut BTreeMap<ContextName, Entry>, is_removed: impl Fn(&Entry) -> bool) -> usize {
    entries.extract_if(.., |_, entry| is_removed(entry)).map(|(_, entry)| entry.bytes).sum()
}
