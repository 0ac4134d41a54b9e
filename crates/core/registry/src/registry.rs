//! [`Registry`]: the state, its indexes and its size.

use std::{collections::BTreeMap, sync::Arc};

use common::{Mutant, SchemaGuid, SchemaId, schemas::RegistryMode};

use crate::{
    Attachment, ConfigUpdate, ContextId, ContextName, Record, RegistryError, Scope, StoredSchema, Subject,
    SubjectVersion, Version, index::Index,
};

/// The fraction (1/n) that new settings and contexts cannot use. They count for no user.
const RESERVED_FRACTION: usize = 8;

/// A user can hold this many times as much as remains free, as in the other memory pools.
const SHARE_FACTOR: usize = 3;

/// The memory of an entry of a map, with its entries in indexes, apart from the names.
const ENTRY_BYTES: usize = 1024;

/// The memory of a property in `metadata`, apart from its text.
const PROPERTY_BYTES: usize = 96;

/// The result of a change, and the records that make it.
pub type Decided<T> = Result<(T, Vec<Record>), RegistryError>;

/// The size of the registry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RegistryUsage {
    /// Includes soft-deleted ones, as `versions` does.
    pub subjects: usize,
    pub versions: usize,
    pub schemas: usize,
    /// The scopes whose own settings have `normalize`.
    pub normalizing_scopes: usize,
    /// The estimated memory.
    pub bytes: usize,
}

/// All subjects, schemas and settings. The state depends only on the last record of each key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Registry {
    pub(crate) next_ids: BTreeMap<ContextName, u32>,
    pub(crate) schemas: BTreeMap<ContextId, Arc<StoredSchema>>,
    /// The hashes of permanently deleted schemas. They have a limit of their own.
    pub(crate) retired_guids: BTreeMap<SchemaGuid, SchemaGuid>,
    /// Each subject has at least one version.
    pub(crate) subjects: BTreeMap<Subject, BTreeMap<i32, Version>>,
    pub(crate) configs: BTreeMap<Scope, ConfigUpdate>,
    pub(crate) modes: BTreeMap<Scope, RegistryMode>,
    pub(crate) mirror: Option<String>,
    /// The versions that have a schema.
    pub(crate) uses: Index<ContextId, SubjectVersion>,
    /// The schemas that reference a version directly.
    pub(crate) referrers: Index<SubjectVersion, ContextId>,
    pub(crate) by_guid: Index<SchemaGuid, ContextId>,
    versions: usize,
    normalizing_scopes: usize,
    pub(crate) bytes: usize,
    /// The size up to which changes are accepted. A copy that is only read has none.
    pub(crate) bytes_max: Option<usize>,
    /// The size of the versions that each user has added. Each version counts with its schema.
    bytes_by_user: BTreeMap<Arc<str>, usize>,
}

impl Registry {
    /// Creates a registry that refuses to grow beyond `bytes_max`. Stored records always apply.
    pub fn within(bytes_max: usize) -> Self {
        Self { bytes_max: Some(bytes_max), ..Self::default() }
    }

    /// Applies a record. It checks nothing, because compaction may have removed earlier records.
    pub fn apply(&mut self, record: Record) {
        let affected: Vec<SubjectVersion> = match &record {
            Record::Schema(key, schema) if self.schemas.get(key) != schema.as_ref() => {
                self.uses.get(key).cloned().collect()
            }
            Record::Version(key, _) => vec![key.clone()],
            _ => Vec::new(),
        };
        self.count_for_users(&affected, false);
        self.bytes += size_of(&record);
        let replaced = match record {
            Record::NextId(context, id) => {
                self.next_ids.insert(context.clone(), id).map(|id| Record::NextId(context, id))
            }
            Record::Schema(key, schema) => {
                let old = self.set_schema(&key, schema);
                Some(Record::Schema(key, old))
            }
            Record::RetiredGuid(guid, hash) => {
                self.retired_guids.insert(guid, hash).map(|hash| Record::RetiredGuid(guid, hash))
            }
            Record::Version(key, version) => {
                let old = self.set_version(&key, version);
                Some(Record::Version(key, old))
            }
            Record::Config(scope, config) => {
                let count =
                    |it: &Option<ConfigUpdate>| it.iter().filter(|it| it.normalize == Some(true)).count();
                self.normalizing_scopes += count(&config);
                let old = replace(&mut self.configs, &scope, config);
                self.normalizing_scopes -= count(&old);
                Some(Record::Config(scope, old))
            }
            Record::Mode(scope, mode) => {
                let old = replace(&mut self.modes, &scope, mode);
                Some(Record::Mode(scope, old))
            }
            Record::Mirror(name) => Some(Record::Mirror(std::mem::replace(&mut self.mirror, name))),
        };
        self.bytes -= replaced.as_ref().map_or(0, size_of);
        self.count_for_users(&affected, true);
    }

    /// Adds the size of these versions to that of their users, or subtracts it.
    fn count_for_users(&mut self, keys: &[SubjectVersion], is_added: bool) {
        for key in keys {
            let Some(version) = self.state_of(key).cloned() else { continue };
            let Some(user) = version.user.clone() else { continue };
            let id = id_in(&key.subject, version.id);
            let schema = self.schemas.get(&id).cloned();
            let bytes =
                size_of(&Record::Schema(id, schema)) + size_of(&Record::Version(key.clone(), Some(version)));
            let held = self.bytes_by_user.get(&user).copied().unwrap_or(0);
            let held = if is_added { held + bytes } else { held.saturating_sub(bytes) };
            replace(&mut self.bytes_by_user, &user, Some(held).filter(|held| *held > 0));
        }
    }

    /// Ends a replay. Returns the tombstones for schemas without a version, which remain if only a
    /// part of a registration or a deletion was committed.
    pub fn activate(&mut self) -> Vec<Record> {
        if Mutant::ForgetNextSchemaId.is_active() {
            self.next_ids.clear();
        }
        let unused = self.schemas.keys().filter(|key| self.uses.get(key).next().is_none());
        unused.map(|key| Record::Schema(key.clone(), None)).collect()
    }

    /// Returns the size.
    pub fn usage(&self) -> RegistryUsage {
        let Self { versions, normalizing_scopes, bytes, .. } = *self;
        let (subjects, schemas) = (self.subjects.len(), self.schemas.len());
        RegistryUsage { subjects, versions, schemas, normalizing_scopes, bytes }
    }

    /// Returns the lowest id that the context has never used.
    pub(crate) fn next_id(&self, context: &ContextName) -> u32 {
        let key = |id| ContextId { context: context.clone(), id: SchemaId(id) };
        let highest = self.schemas.range(key(1)..=key(i32::MAX)).next_back();
        let highest = highest.map_or(0, |(key, _)| key.id.0.unsigned_abs());
        self.next_ids.get(context).copied().unwrap_or(0).max(highest + 1)
    }

    /// Checks that the registry can grow by these records.
    pub(crate) fn check_room(&self, records: &[Record]) -> Result<(), RegistryError> {
        let Some(bytes_max) = self.bytes_max else { return Ok(()) };
        let bytes = self.bytes + records.iter().map(size_of).sum::<usize>();
        if bytes <= bytes_max {
            return Ok(());
        }
        Err(RegistryError::too_large(format!(
            "The registry would have {bytes} bytes; the maximum is {bytes_max}. Delete unused \
             subjects permanently."
        )))
    }

    /// Checks that `user` may add these records, so that one user cannot fill the registry.
    pub(crate) fn check_share(&self, user: &str, records: &[Record]) -> Result<(), RegistryError> {
        let Some(bytes_max) = self.bytes_max else { return Ok(()) };
        let added: usize = records.iter().map(size_of).sum();
        let held = self.bytes_by_user.get(user).copied().unwrap_or(0) + added;
        let share = SHARE_FACTOR * bytes_max.saturating_sub(self.bytes + added);
        if held <= share {
            return Ok(());
        }
        Err(RegistryError::too_large(format!(
            "The versions of {user} would have {held} bytes; the user's share of the registry is {share}. \
             Delete unused subjects permanently."
        )))
    }

    /// Checks that there is room for a setting or a context.
    pub(crate) fn check_reserve(&self) -> Result<(), RegistryError> {
        let Some(bytes_max) = self.bytes_max else { return Ok(()) };
        let bytes = self.bytes;
        let bytes_max = bytes_max - bytes_max / RESERVED_FRACTION;
        if bytes <= bytes_max {
            return Ok(());
        }
        Err(RegistryError::too_large(format!(
            "The registry has {bytes} bytes; the maximum for new settings and contexts is {bytes_max}. Delete \
             unused subjects permanently."
        )))
    }

    fn set_schema(&mut self, key: &ContextId, new: Option<Arc<StoredSchema>>) -> Option<Arc<StoredSchema>> {
        let old = replace(&mut self.schemas, key, new.clone());
        for (schema, is_present) in [(&old, false), (&new, true)] {
            let Some(schema) = schema else { continue };
            self.by_guid.set(schema.guid, key.clone(), is_present);
            for referenced in schema.referenced_versions(&key.context) {
                self.referrers.set(referenced, key.clone(), is_present);
            }
        }
        old
    }

    fn set_version(&mut self, key: &SubjectVersion, new: Option<Version>) -> Option<Version> {
        let new_id = new.as_ref().map(|version| version.id);
        let versions = self.subjects.entry(key.subject.clone()).or_default();
        let old = replace(versions, &key.version, new);
        if versions.is_empty() {
            self.subjects.remove(&key.subject);
        }
        self.versions = self.versions + usize::from(new_id.is_some()) - usize::from(old.is_some());
        for (id, is_present) in [(old.as_ref().map(|version| version.id), false), (new_id, true)] {
            if let Some(id) = id {
                self.uses.set(id_in(&key.subject, id), key.clone(), is_present);
            }
        }
        old
    }
}

/// Returns an id in the context of a subject.
pub(crate) fn id_in(subject: &Subject, id: SchemaId) -> ContextId {
    ContextId { context: subject.context().clone(), id }
}

fn replace<K: Ord + Clone, V>(map: &mut BTreeMap<K, V>, key: &K, value: Option<V>) -> Option<V> {
    match value {
        Some(value) => map.insert(key.clone(), value),
        None => map.remove(key),
    }
}

/// Estimates the memory that the value of a record takes in the state.
fn size_of(record: &Record) -> usize {
    let of_scope = |scope: &Scope| ENTRY_BYTES / 4 + scope.to_string().len();
    let of_attachment = |it: &Attachment| {
        2 * it.json.len()
            + it.unnumbered.as_ref().map_or(0, String::len)
            + PROPERTY_BYTES * it.properties.len()
    };
    match record {
        Record::NextId(context, _) => ENTRY_BYTES / 4 + context.to_string().len(),
        Record::Schema(key, Some(schema)) => {
            let context = key.context.to_string().len();
            let references = schema.references.iter();
            let references =
                references.map(|it| ENTRY_BYTES / 2 + it.name.len() + 2 * (it.subject.len() + context));
            ENTRY_BYTES
                + 3 * context
                + schema.text.json.len()
                + references.sum::<usize>()
                + of_attachment(&schema.attachments.metadata)
                + of_attachment(&schema.attachments.rule_set)
        }
        Record::Version(key, Some(version)) => {
            ENTRY_BYTES + 2 * key.subject.to_string().len() + version.user.as_ref().map_or(0, |it| it.len())
        }
        Record::Config(scope, Some(config)) => {
            of_scope(scope) + config.compatibility_group.as_ref().map_or(0, String::len)
        }
        Record::Mode(scope, Some(_)) => of_scope(scope),
        Record::Schema(_, None)
        | Record::Version(_, None)
        | Record::Config(_, None)
        | Record::Mode(_, None)
        | Record::RetiredGuid(..)
        | Record::Mirror(_) => 0,
    }
}
