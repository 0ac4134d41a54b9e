//! Adds a version to a subject, and selects the versions to compare it with.

use std::sync::Arc;

use common::{
    SchemaId,
    schemas::{CompatibilityLevel, CompatibilityPolicy, REFERENCED_BYTES_MAX, RegistryMode},
};

use crate::{
    Attachments, ContextId, ContextName, Decided, Deleted, Record, References, Registry, RegistryError,
    SchemaDraft, Scope, StoredSchema, StoredVersion, Subject, SubjectVersion, Version, VersionSelector,
    guids::Guids, registry::id_in,
};

/// The most versions of a subject, including soft-deleted ones.
pub(crate) const VERSIONS_MAX: usize = 10_000;

/// The most text that a transitive check parses in addition to the latest version, in bytes.
const TRANSITIVE_BYTES_MAX: usize = REFERENCED_BYTES_MAX;

/// Parsing a schema costs at least as much as this many bytes of text.
const PARSE_BYTES_MIN: usize = 256;

/// The most versions, and the most bytes of them, that are compared only for warnings.
const ADVISORY_VERSIONS_MAX: usize = 20;
const ADVISORY_BYTES_MAX: usize = 1 << 20;

/// A version to compare a new schema with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlierSchema {
    pub version: i32,
    pub schema: Arc<StoredSchema>,
    /// An error if an import has left one of them missing.
    pub references: Result<References, RegistryError>,
}

impl EarlierSchema {
    fn parse_bytes(&self) -> usize {
        let referenced = self.references.iter().flat_map(|it| &it.all).map(|it| &it.schema);
        referenced.chain([&self.schema]).map(|it| it.text.bytes().max(PARSE_BYTES_MIN)).sum()
    }
}

/// The state on which the check of a new schema depends. If it has not changed, neither has the
/// result.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Basis {
    /// Whether the subject is in IMPORT mode, which has no checks.
    pub is_import: bool,
    /// Those of the new schema, after inheritance.
    pub attachments: Attachments,
    pub level: CompatibilityLevel,
    pub policy: CompatibilityPolicy,
    /// The newest first. Unless the level is transitive, the others are only for warnings.
    pub earlier: Vec<EarlierSchema>,
}

/// The result of the checks of a new schema.
#[derive(Debug, Clone)]
pub struct CheckedSchema {
    pub basis: Basis,
    /// The schema to store, or the reason for refusing it.
    pub schema: Result<Arc<StoredSchema>, RegistryError>,
}

/// The result of a registration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Registration {
    Existing(StoredVersion),
    Added(StoredVersion),
    /// The state has changed since the check, which must run again.
    Outdated,
}

impl Registry {
    /// Returns the attachments that a new version would have.
    pub(crate) fn attachments_for(&self, subject: &Subject, draft: &SchemaDraft) -> Attachments {
        match self.latest(subject) {
            Some(latest) => draft.attachments_or(&latest.schema.attachments),
            None => draft.own_attachments(),
        }
    }

    /// Returns the live version that makes a registration unnecessary. A request matches only its
    /// id and version, so that an import keeps duplicates and a rollback adds a version.
    pub fn existing(&self, subject: &Subject, draft: &SchemaDraft) -> Option<StoredVersion> {
        let number = match draft.version {
            Some(-1) => Some(self.latest(subject)?.number),
            other => other,
        };
        let is_requested = |version: &StoredVersion| {
            draft.id.is_none_or(|id| id == version.state.id) && number.is_none_or(|it| it == version.number)
        };
        self.best_match(subject, draft, self.newest_first(subject, Deleted::Excluded).filter(is_requested), 1)
    }

    /// Returns what the check of a new version needs.
    ///
    /// # Errors
    /// Returns an error if the subject accepts no such version, regardless of its text.
    pub fn basis(&self, subject: &Subject, draft: &SchemaDraft) -> Result<Basis, RegistryError> {
        let scope = Scope::Subject(subject.clone());
        if let Some(mirror) = &self.mirror {
            return Err(RegistryError::not_permitted(format!(
                "The registry is a copy that mirror `{mirror}` keeps up to date. Register the schema at the \
                 source, or promote the mirror."
            )));
        }
        self.check_writable(&scope)?;
        match (self.effective_mode(&scope) == RegistryMode::Import, draft.id) {
            (true, Some(_)) => return Ok(Basis { is_import: true, ..Basis::default() }),
            (false, None) => {}
            (true, None) => {
                let message = format!("Subject '{subject}' is in import mode, so the request needs an `id`");
                return Err(RegistryError::not_permitted(message));
            }
            (false, Some(_)) => {
                let message =
                    format!("Subject '{subject}' is not in import mode, so the request cannot have an `id`");
                return Err(RegistryError::not_permitted(message));
            }
        }
        for reference in &draft.references.direct {
            if self.referenced(reference, subject.context())?.1.state.deleted {
                let name = &reference.name;
                return Err(RegistryError::invalid_schema(format_args!(
                    "the version in reference `{name}` is soft-deleted; reference a live one"
                )));
            }
        }
        self.basis_of_test(subject, draft, None, false)
    }

    /// Returns what a compatibility test needs: one version, or those that the level requires. With
    /// `warns`, some versions before the latest follow, because their records may still be stored.
    ///
    /// # Errors
    /// Returns an error if the version is missing, or there is too much to parse.
    pub fn basis_of_test(
        &self,
        subject: &Subject,
        draft: &SchemaDraft,
        against: Option<VersionSelector>,
        warns: bool,
    ) -> Result<Basis, RegistryError> {
        let config = self.effective_config(&Scope::Subject(subject.clone()));
        let level = config.compatibility.unwrap_or_default();
        let policy = config.compatibility_policy;
        let mut attachments = self.attachments_for(subject, draft);
        if draft.version.is_some() || attachments.metadata.number().is_some() {
            attachments.metadata = attachments.metadata.numbered(self.highest(subject).saturating_add(1));
        }
        let only = match against {
            Some(VersionSelector::Number(number)) => {
                let found = self.get(subject, number).filter(|version| !version.state.deleted);
                Some(found.ok_or_else(|| RegistryError::version_not_found(number))?)
            }
            Some(VersionSelector::Latest) => self.latest(subject),
            None => None,
        };
        let is_in_group = |version: &StoredVersion| {
            let metadata = &version.schema.attachments.metadata;
            let group = config.compatibility_group.as_ref();
            group.is_none_or(|name| metadata.property(name) == attachments.metadata.property(name))
        };
        let count = match against {
            _ if level == CompatibilityLevel::None || only.as_ref().is_some_and(|it| !is_in_group(it)) => 0,
            None if level.is_transitive() => usize::MAX,
            None | Some(VersionSelector::Latest) if warns && !level.is_transitive() => {
                1 + ADVISORY_VERSIONS_MAX
            }
            _ => 1,
        };
        let highest = only.map_or(i32::MAX, |version| version.number);
        let versions = self.newest_first(subject, Deleted::Excluded).skip_while(|it| it.number > highest);
        let earlier = self.with_references(subject, versions.filter(is_in_group).take(count), level)?;
        Ok(Basis { is_import: false, attachments, level, policy: policy.unwrap_or_default(), earlier })
    }

    fn with_references(
        &self,
        subject: &Subject,
        versions: impl Iterator<Item = StoredVersion>,
        level: CompatibilityLevel,
    ) -> Result<Vec<EarlierSchema>, RegistryError> {
        let mut earlier = Vec::new();
        let mut bytes = 0;
        for StoredVersion { number, schema, .. } in versions {
            let references = self.resolve(subject.context(), &schema.references);
            let version = EarlierSchema { version: number, schema, references };
            bytes += if earlier.is_empty() { 0 } else { version.parse_bytes() };
            if !level.is_transitive() && bytes > ADVISORY_BYTES_MAX {
                break;
            }
            if bytes > TRANSITIVE_BYTES_MAX {
                return Err(RegistryError::too_large(format!(
                    "{level} compares all versions of subject '{subject}', and the older ones have more \
                     than the maximum of {TRANSITIVE_BYTES_MAX} bytes with their references. Delete version \
                     {number} and those before it, or use a level that is not transitive."
                )));
            }
            earlier.push(version);
        }
        Ok(earlier)
    }

    /// Adds a version if the state that `checked` depends on is still current.
    ///
    /// # Errors
    /// Returns the error of the check, or the reason why the version cannot be stored.
    pub fn register(
        &self,
        subject: &Subject,
        draft: &SchemaDraft,
        checked: Option<CheckedSchema>,
        time: u64,
        user: Option<Arc<str>>,
    ) -> Decided<Registration> {
        if self.resolve(subject.context(), &draft.references.direct)? != draft.references {
            return Ok((Registration::Outdated, Vec::new()));
        }
        if let Some(existing) = self.existing(subject, draft) {
            return Ok((Registration::Existing(existing), Vec::new()));
        }
        let basis = self.basis(subject, draft)?;
        let Some(checked) = checked.filter(|checked| checked.basis == basis) else {
            return Ok((Registration::Outdated, Vec::new()));
        };
        let guids = Guids(&[self]);
        let mut schema = checked.schema?;
        let has_guid = basis.is_import && draft.guid.is_some();
        if !has_guid && (basis.is_import || self.id_of(subject, &schema).is_none()) {
            schema = guids.settle(subject.context(), schema);
        }
        let key = SubjectVersion { subject: subject.clone(), version: self.number_for(subject, draft)? };
        let id = match draft.id.or_else(|| self.id_of(subject, &schema)) {
            Some(id) => id,
            None => self.new_id(subject.context())?,
        };
        let is_new = !self.schemas.contains_key(&id_in(subject, id));
        let of_guid = || guids.conflict(subject.context(), &schema).filter(|_| is_new);
        if let Some(reason) = self.conflict(&key, id, &schema).or_else(of_guid) {
            return Err(RegistryError::not_permitted(format!("Cannot add the schema: {reason}")));
        }
        let stored = Arc::clone(self.schemas.get(&id_in(subject, id)).unwrap_or(&schema));
        let state = Version { id, deleted: false, time, user };
        let added = StoredVersion { number: key.version, state: state.clone(), schema: stored };
        let mut records = self.add_schema(id_in(subject, id), schema);
        records.push(Record::Version(key, Some(state)));
        self.check_room(&records)?;
        if let Some(user) = &added.state.user {
            self.check_share(user, &records)?;
        }
        if !subject.context().is_default() && !self.next_ids.contains_key(subject.context()) {
            self.check_reserve()?;
        }
        Ok((Registration::Added(added), records))
    }

    /// Returns the highest number of a version, including soft-deleted ones, or 0.
    fn highest(&self, subject: &Subject) -> i32 {
        self.subjects.get(subject).and_then(|versions| versions.keys().next_back()).copied().unwrap_or(0)
    }

    fn number_for(&self, subject: &Subject, draft: &SchemaDraft) -> Result<i32, RegistryError> {
        if self.subjects.get(subject).is_some_and(|versions| versions.len() >= VERSIONS_MAX) {
            return Err(RegistryError::too_large(format!(
                "Subject '{subject}' has the maximum of {VERSIONS_MAX} versions. Delete old ones permanently."
            )));
        }
        let highest = self.highest(subject);
        match (draft.version.filter(|number| *number > 0), highest.checked_add(1)) {
            (Some(number), _) if draft.id.is_some() => Ok(number),
            (Some(number), Some(next)) if number != next => Err(RegistryError::invalid_schema(format_args!(
                "the request has version {number}, but the next version of subject '{subject}' is {next}"
            ))),
            (_, Some(next)) => Ok(next),
            (_, None) => Err(RegistryError::not_permitted(format!(
                "Subject '{subject}' has version {highest}, which is the maximum. Use another subject."
            ))),
        }
    }

    /// Returns the id of a soft-deleted version with this schema, or else the id that its GUID has
    /// in the context. Another spelling in another subject keeps its own text and GUID.
    fn id_of(&self, subject: &Subject, schema: &StoredSchema) -> Option<SchemaId> {
        let own = self.newest_first(subject, Deleted::Only).find(|it| it.schema.is_same(schema));
        let is_same = |key: &&ContextId| {
            key.context == *subject.context() && self.schemas.get(key).is_some_and(|it| it.is_same(schema))
        };
        own.map(|it| it.state.id).or_else(|| self.by_guid.get(&schema.guid).find(is_same).map(|key| key.id))
    }

    fn new_id(&self, context: &ContextName) -> Result<SchemaId, RegistryError> {
        i32::try_from(self.next_id(context)).map(SchemaId).map_err(|_| {
            let message =
                format!("Context '{context}' has used all ids up to {}. Use another context.", i32::MAX);
            RegistryError::not_permitted(message)
        })
    }

    /// Returns the reason why a version would change the meaning of its number or its id.
    pub(crate) fn conflict(
        &self,
        key: &SubjectVersion,
        id: SchemaId,
        schema: &StoredSchema,
    ) -> Option<String> {
        if let Some(other) = self.state_of(key).filter(|other| other.id != id) {
            return Some(format!("version {} already has id {}", key.version, other.id));
        }
        let known = self.schemas.get(&id_in(&key.subject, id))?;
        (!known.is_same(schema)).then(|| format!("id {id} already has another schema"))
    }

    /// Returns the records that make sure that an id exists, and is never assigned again.
    pub(crate) fn add_schema(&self, key: ContextId, schema: Arc<StoredSchema>) -> Vec<Record> {
        if self.schemas.contains_key(&key) {
            return Vec::new();
        }
        let mut records = self.raise_next_id(&key.context, key.id.0.unsigned_abs() + 1);
        records.push(Record::Schema(key, Some(schema)));
        records
    }

    pub(crate) fn raise_next_id(&self, context: &ContextName, id: u32) -> Vec<Record> {
        let is_higher = id > self.next_id(context);
        is_higher.then(|| Record::NextId(context.clone(), id)).into_iter().collect()
    }
}
