//! Finds subjects, versions and schemas. The results share the texts with the state.

use std::{collections::BTreeSet, sync::Arc};

use common::{CollectTree, SchemaId, schemas::SchemaKey};

use crate::{
    Attachments, ContextId, ContextName, Referenced, ReferencedText, Registry, RegistryError, SchemaDetails,
    SchemaDraft, Scope, StoredSchema, StoredVersion, Subject, SubjectPrefix, SubjectVersion, Version,
    VersionOfSchema, VersionSelector, registry::id_in,
};

/// Whether a list has soft-deleted entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deleted {
    Excluded,
    Included,
    Only,
}

impl Deleted {
    fn included_if(is_included: bool) -> Self {
        if is_included { Self::Included } else { Self::Excluded }
    }

    fn selects(self, is_deleted: bool) -> bool {
        self == Self::Included || is_deleted == (self == Self::Only)
    }
}

/// The result of a read by id or GUID, before its texts are copied.
#[derive(Debug, Clone)]
pub struct FoundSchema {
    key: ContextId,
    schema: Arc<StoredSchema>,
    max_id: SchemaId,
    versions: Vec<VersionOfSchema>,
    referenced: Vec<Referenced>,
    referenced_by: Vec<Subject>,
    is_mirrored: bool,
}

impl FoundSchema {
    /// Returns the total length of the texts.
    pub fn text_bytes(&self) -> usize {
        self.schema.text.bytes() + self.referenced.iter().map(|it| it.schema.text.bytes()).sum::<usize>()
    }

    /// Copies the texts.
    pub fn into_details(self) -> SchemaDetails {
        let text = |Referenced { name, subject, schema }| ReferencedText {
            name,
            subject,
            schema: schema.text.unescape(),
        };
        SchemaDetails {
            context: self.key.context,
            id: self.key.id,
            schema: self.schema.to_registered(),
            max_id: self.max_id,
            versions: self.versions,
            referenced: self.referenced.into_iter().map(text).collect(),
            referenced_by: self.referenced_by,
            is_mirrored: self.is_mirrored,
        }
    }
}

impl Registry {
    pub(crate) fn state_of(&self, key: &SubjectVersion) -> Option<&Version> {
        self.subjects.get(&key.subject)?.get(&key.version)
    }

    pub(crate) fn get(&self, subject: &Subject, number: i32) -> Option<StoredVersion> {
        self.with_schema(subject, number, self.subjects.get(subject)?.get(&number)?)
    }

    fn with_schema(&self, subject: &Subject, number: i32, state: &Version) -> Option<StoredVersion> {
        let schema = Arc::clone(self.schemas.get(&id_in(subject, state.id))?);
        Some(StoredVersion { number, state: state.clone(), schema })
    }

    /// Returns the versions of a subject, the newest first.
    pub(crate) fn newest_first(
        &self,
        subject: &Subject,
        deleted: Deleted,
    ) -> impl Iterator<Item = StoredVersion> {
        let all = self.subjects.get(subject).into_iter().flatten().rev();
        let selected = all.filter(move |(_, state)| deleted.selects(state.deleted));
        selected.filter_map(|(number, state)| self.with_schema(subject, *number, state))
    }

    /// Returns the highest live version.
    pub(crate) fn latest(&self, subject: &Subject) -> Option<StoredVersion> {
        self.newest_first(subject, Deleted::Excluded).next()
    }

    /// Returns `missing`, unless the subject itself is missing.
    fn not_found(&self, subject: &Subject, deleted: bool, missing: RegistryError) -> RegistryError {
        let exists = self.newest_first(subject, Deleted::included_if(deleted)).next().is_some();
        if exists { missing } else { RegistryError::subject_not_found(subject) }
    }

    /// Returns a version. A soft-deleted one needs `deleted`, and is the latest only if none is
    /// live.
    ///
    /// # Errors
    /// Returns an error if the subject or the version does not exist.
    pub fn version(
        &self,
        subject: &Subject,
        selector: VersionSelector,
        deleted: bool,
    ) -> Result<StoredVersion, RegistryError> {
        let found = match selector {
            VersionSelector::Number(number) => self.get(subject, number),
            VersionSelector::Latest => {
                self.latest(subject).or_else(|| self.newest_first(subject, Deleted::Only).next())
            }
        };
        let found = found.filter(|version| deleted || !version.state.deleted);
        found.ok_or_else(|| self.not_found(subject, deleted, RegistryError::version_not_found(selector)))
    }

    /// Returns the newest version whose metadata has all these properties.
    ///
    /// # Errors
    /// Returns an error if there is none.
    pub fn version_with_metadata(
        &self,
        subject: &Subject,
        properties: &BTreeSet<(String, String)>,
        deleted: bool,
    ) -> Result<StoredVersion, RegistryError> {
        let found = self.newest_first(subject, Deleted::included_if(deleted)).find(|version| {
            let metadata = &version.schema.attachments.metadata;
            properties.iter().all(|(name, value)| metadata.property(name) == Some(value))
        });
        found.ok_or_else(|| self.not_found(subject, deleted, RegistryError::schema_not_found()))
    }

    /// Returns the version that has a schema: by its text, its normal form, or a looser form.
    ///
    /// # Errors
    /// Returns an error if there is none.
    pub fn look_up(
        &self,
        subject: &Subject,
        draft: &SchemaDraft,
        deleted: bool,
    ) -> Result<StoredVersion, RegistryError> {
        let versions = self.newest_first(subject, Deleted::included_if(deleted));
        let found = self.best_match(subject, draft, versions, usize::MAX);
        found.ok_or_else(|| self.not_found(subject, deleted, RegistryError::schema_not_found()))
    }

    /// Returns the first of the `versions` that are closest to the draft. Only the first `forms` of
    /// its fingerprints count.
    pub(crate) fn best_match(
        &self,
        subject: &Subject,
        draft: &SchemaDraft,
        versions: impl Iterator<Item = StoredVersion>,
        forms: usize,
    ) -> Option<StoredVersion> {
        let attachments = [draft.own_attachments(), self.attachments_for(subject, draft)];
        let number = draft.metadata.as_ref().and_then(|metadata| metadata.number());
        let distance = |schema: &StoredSchema| {
            let mut pairs = schema.fingerprints.iter().zip(&draft.fingerprints).take(forms);
            let has_text = |text| schema.has_text(text, &draft.references.direct);
            let form = pairs.position(|(stored, new)| stored == new);
            // An imported text may have no fingerprints, and those of others depend on details that
            // their printed text omits.
            let is_equal = has_text(&draft.received) || has_text(&draft.text);
            let distance = if is_equal { 0 } else { form? + 1 };
            let Attachments { metadata, rule_set } = &schema.attachments;
            let is_like = |it: &Attachments| it.metadata.is_like(metadata) && it.rule_set == *rule_set;
            (schema.format == draft.format && attachments.iter().any(is_like))
                .then_some((distance, metadata.number() != number))
        };
        let has_number =
            |version: &StoredVersion| match (number, version.schema.attachments.metadata.number()) {
                (None, _) => true,
                (Some(number), Some(stored)) => number == stored,
                (Some(number), None) => number.parse() == Ok(version.number),
            };
        let matches =
            versions.filter(has_number).filter_map(|version| Some((distance(&version.schema)?, version)));
        matches.min_by_key(|(distance, _)| *distance).map(|(_, version)| version)
    }

    /// Returns the numbers of the versions of a subject, in ascending order.
    ///
    /// # Errors
    /// Returns an error if the subject does not exist.
    pub fn versions(&self, subject: &Subject, deleted: Deleted) -> Result<Vec<i32>, RegistryError> {
        let all = self.subjects.get(subject).ok_or_else(|| RegistryError::subject_not_found(subject))?;
        let selected = all.iter().filter(|(_, state)| deleted.selects(state.deleted));
        let numbers: Vec<i32> = selected.map(|(number, _)| *number).collect();
        if numbers.is_empty() && deleted == Deleted::Excluded {
            return Err(RegistryError::subject_not_found(subject));
        }
        Ok(numbers)
    }

    /// Returns the sorted subjects. A subject is soft-deleted if all its versions are.
    pub fn subjects(&self, prefix: &SubjectPrefix, deleted: Deleted) -> Vec<Subject> {
        let selected = self.subjects.iter().filter(|(subject, versions)| {
            prefix.matches(subject) && deleted.selects(versions.values().rev().all(|it| it.deleted))
        });
        selected.map(|(subject, _)| subject.clone()).collect()
    }

    /// Returns the versions of several subjects, in ascending order.
    pub fn list(
        &self,
        prefix: &SubjectPrefix,
        deleted: Deleted,
        latest_only: bool,
    ) -> Vec<(Subject, Vec<StoredVersion>)> {
        let count = if latest_only { 1 } else { usize::MAX };
        let versions = |subject: &Subject| {
            let mut versions: Vec<_> = self.newest_first(subject, deleted).take(count).collect();
            versions.reverse();
            (subject.clone(), versions)
        };
        self.subjects.keys().filter(|subject| prefix.matches(subject)).map(versions).collect()
    }

    /// Returns the default context, and those that have versions or settings.
    pub fn contexts(&self) -> Vec<ContextName> {
        let of_settings = self.configs.keys().chain(self.modes.keys()).filter_map(context_of);
        let default = ContextName::DEFAULT;
        let all = self.subjects.keys().map(Subject::context).chain(of_settings).chain([&default]);
        all.collect_tree::<BTreeSet<_>>().into_iter().cloned().collect()
    }

    /// Returns a schema with its versions and references. `hint` selects the context.
    ///
    /// # Errors
    /// Returns an error if the schema does not exist.
    pub fn schema(&self, key: SchemaKey, hint: &Scope) -> Result<FoundSchema, RegistryError> {
        let context = context_of(hint).cloned().unwrap_or_default();
        let mut ids: Vec<ContextId> = match key {
            SchemaKey::Id(id) => {
                vec![self.id_near(id, hint).unwrap_or_else(|| ContextId { context: context.clone(), id })]
            }
            SchemaKey::Guid(guid) => self.by_guid.get(&guid).cloned().collect(),
        };
        ids.sort_by_key(|it| it.context != context);
        let found = ids.first().and_then(|first| self.schemas.get_key_value(first));
        let (first, schema) = found.ok_or_else(|| RegistryError::id_not_found(key))?;
        let uses = || ids.iter().flat_map(|id| self.uses.get(id));
        let version = |used: &SubjectVersion| {
            let Version { id, deleted, time, .. } = *self.state_of(used)?;
            let subject = used.subject.clone();
            let version = used.version;
            let is_shadowed = !subject.context().is_default()
                && self.latest(&subject.in_context(ContextName::DEFAULT)).is_some();
            Some(VersionOfSchema { subject, version, id, deleted, ts: Some(time), is_shadowed })
        };
        Ok(FoundSchema {
            key: first.clone(),
            schema: Arc::clone(schema),
            max_id: SchemaId(i32::try_from(self.next_id(&first.context) - 1).unwrap_or(i32::MAX)),
            versions: uses().filter_map(version).collect(),
            referenced: self.resolve(&first.context, &schema.references).unwrap_or_default().all,
            referenced_by: self.subjects_that_reference(uses().collect()),
            is_mirrored: self.mirror.is_some(),
        })
    }

    /// Finds an id in the subject of the hint, or in a subject with its name in another context.
    fn id_near(&self, id: SchemaId, hint: &Scope) -> Option<ContextId> {
        let Scope::Subject(subject) = hint else { return None };
        let contexts = std::iter::once(subject.context()).chain(self.next_ids.keys());
        let mut keys = contexts.map(|context| ContextId { context: context.clone(), id });
        keys.find(|key| self.uses.get(key).any(|used| used.subject.name() == subject.name()))
    }
}

fn context_of(scope: &Scope) -> Option<&ContextName> {
    match scope {
        Scope::Global => None,
        Scope::Context(context) => Some(context),
        Scope::Subject(subject) => Some(subject.context()),
    }
}
