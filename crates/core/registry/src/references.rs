//! Follows references in both directions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{
    CollectTree, SchemaId,
    schemas::{REFERENCED_BYTES_MAX, REFERENCES_MAX, SchemaFormat, SchemaReference},
};

use crate::{
    ContextId, ContextName, Registry, RegistryError, SUBJECT_BYTES_MAX, StoredSchema, StoredVersion, Subject,
    SubjectVersion, VersionSelector, registry::id_in,
};

/// A schema that another one uses, under the name in its reference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Referenced {
    pub name: String,
    pub subject: Subject,
    pub schema: Arc<StoredSchema>,
}

/// The references of a schema.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct References {
    /// With a number in place of each -1.
    pub direct: Vec<SchemaReference>,
    /// The direct and indirect ones, each after those that it uses.
    pub all: Vec<Referenced>,
}

impl StoredSchema {
    /// Returns the direct references of this schema if it is in `context`.
    pub(crate) fn referenced_versions(&self, context: &ContextName) -> impl Iterator<Item = SubjectVersion> {
        self.references.iter().filter_map(|reference| version_of(reference, context))
    }
}

pub(crate) fn version_of(reference: &SchemaReference, context: &ContextName) -> Option<SubjectVersion> {
    let subject = Subject::parse_in(&reference.subject, context).ok()?;
    Some(SubjectVersion { subject, version: reference.version })
}

/// A depth-first search for the references of one schema.
struct Search<'a> {
    registry: &'a Registry,
    context: &'a ContextName,
    /// A name that the schema itself references has that meaning in all other schemas, too.
    direct: BTreeMap<&'a str, &'a SchemaReference>,
    names: BTreeSet<String>,
    /// The Avro schemas found. One that defines several types can have several names.
    avro: BTreeSet<ContextId>,
    bytes: usize,
    found: Vec<Referenced>,
}

impl Search<'_> {
    /// The limit of references also bounds the depth of the recursion.
    fn visit(&mut self, reference: &SchemaReference, context: &ContextName) -> Result<(), RegistryError> {
        if self.names.contains(&reference.name) {
            return Ok(());
        }
        self.names.insert(reference.name.clone());
        check_count(self.names.len())?;
        let (subject, version) = match self.direct.get(reference.name.as_str()) {
            Some(direct) => self.registry.referenced(direct, self.context)?,
            None => self.registry.referenced(reference, context)?,
        };
        let schema = version.schema;
        if schema.format == SchemaFormat::Avro && !self.avro.insert(id_in(&subject, version.state.id)) {
            return Ok(());
        }
        self.bytes += schema.text.bytes();
        if self.bytes > REFERENCED_BYTES_MAX {
            return Err(RegistryError::too_large(format!(
                "The referenced schemas have more than the maximum of {REFERENCED_BYTES_MAX} bytes"
            )));
        }
        for inner in &schema.references {
            self.visit(inner, subject.context())?;
        }
        self.found.push(Referenced { name: reference.name.clone(), subject, schema });
        Ok(())
    }
}

fn check_count(count: usize) -> Result<(), RegistryError> {
    if count <= REFERENCES_MAX {
        return Ok(());
    }
    Err(RegistryError::too_large(format!(
        "The schema has more than the maximum of {REFERENCES_MAX} direct and indirect references"
    )))
}

impl References {
    /// Checks the limits that do not depend on other schemas.
    ///
    /// # Errors
    /// Returns an error if there are too many references, or a name is too long.
    pub fn check_limits(references: &[SchemaReference]) -> Result<(), RegistryError> {
        check_count(references.len())?;
        match references.iter().map(|it| it.name.len()).find(|bytes| *bytes > SUBJECT_BYTES_MAX) {
            Some(bytes) => Err(RegistryError::too_large(format!(
                "The name of a reference has {bytes} bytes; the maximum is {SUBJECT_BYTES_MAX}"
            ))),
            None => Ok(()),
        }
    }
}

impl Registry {
    /// Returns all schemas that a schema in `context` uses, including soft-deleted ones.
    ///
    /// # Errors
    /// Returns an error if one is missing, or they exceed a limit.
    pub fn resolve(
        &self,
        context: &ContextName,
        references: &[SchemaReference],
    ) -> Result<References, RegistryError> {
        References::check_limits(references)?;
        let mut direct = references.to_vec();
        for reference in direct.iter_mut().filter(|reference| reference.version == -1) {
            reference.version = self.referenced(reference, context)?.1.number;
        }
        let mut search = Search {
            registry: self,
            context,
            direct: direct.iter().map(|it| (it.name.as_str(), it)).collect_tree(),
            names: BTreeSet::new(),
            avro: BTreeSet::new(),
            bytes: 0,
            found: Vec::new(),
        };
        for reference in &direct {
            if search.direct.get(reference.name.as_str()) != Some(&reference) {
                let name = &reference.name;
                return Err(RegistryError::invalid_schema(format_args!(
                    "two references have the name `{name}`"
                )));
            }
            search.visit(reference, context)?;
        }
        let all = search.found;
        Ok(References { direct, all })
    }

    pub(crate) fn referenced(
        &self,
        reference: &SchemaReference,
        context: &ContextName,
    ) -> Result<(Subject, StoredVersion), RegistryError> {
        let SchemaReference { name, subject, version } = reference;
        let subject = Subject::parse_in(subject, context)
            .map_err(|error| RegistryError::invalid_schema(format_args!("reference `{name}`: {error}")))?;
        let found = match *version {
            -1 => self.latest(&subject),
            number => self.get(&subject, number),
        };
        match found {
            Some(found) => Ok((subject, found)),
            None => Err(RegistryError::invalid_schema(format_args!(
                "reference `{name}` needs version {version} of subject '{subject}', which does not exist; \
                 register it first"
            ))),
        }
    }

    /// Returns the versions that reference one directly, with their ids.
    pub(crate) fn direct_referrers<'a>(
        &'a self,
        version: &SubjectVersion,
    ) -> impl Iterator<Item = (SchemaId, &'a SubjectVersion)> + use<'a> {
        self.referrers.get(version).flat_map(|key| self.uses.get(key).map(|used| (key.id, used)))
    }

    pub(crate) fn is_live(&self, key: &SubjectVersion) -> bool {
        self.state_of(key).is_some_and(|version| !version.deleted)
    }

    /// Returns the ids of the versions that reference a version directly. Soft-deleted ones need
    /// `deleted`.
    ///
    /// # Errors
    /// Returns an error if the version does not exist.
    pub fn referenced_by(
        &self,
        subject: &Subject,
        selector: VersionSelector,
        deleted: bool,
    ) -> Result<Vec<SchemaId>, RegistryError> {
        let version = self.version(subject, selector, true)?.number;
        let referrers = self.direct_referrers(&SubjectVersion { subject: subject.clone(), version });
        let ids: BTreeSet<_> =
            referrers.filter(|(_, it)| deleted || self.is_live(it)).map(|(id, _)| id).collect_tree();
        Ok(ids.into_iter().collect())
    }

    /// Returns the subjects that reference a version, or any version, directly or indirectly.
    pub fn referring_subjects(&self, subject: &Subject, selector: Option<VersionSelector>) -> Vec<Subject> {
        let numbers: Vec<i32> = match selector {
            Some(selector) => self.version(subject, selector, true).iter().map(|it| it.number).collect(),
            None => self.subjects.get(subject).into_iter().flat_map(BTreeMap::keys).copied().collect(),
        };
        let keys: Vec<_> =
            numbers.into_iter().map(|version| SubjectVersion { subject: subject.clone(), version }).collect();
        self.subjects_that_reference(keys.iter().collect())
    }

    /// Returns the subjects that these versions reference, directly or indirectly.
    pub fn referenced_subjects(&self, subject: &Subject, numbers: &[i32]) -> BTreeSet<Subject> {
        let key = |version: &i32| SubjectVersion { subject: subject.clone(), version: *version };
        let mut pending = numbers.iter().map(key).collect::<Vec<_>>();
        let mut found = BTreeSet::new();
        while let Some(SubjectVersion { subject, version }) = pending.pop() {
            let Some(StoredVersion { schema, .. }) = self.get(&subject, version) else { continue };
            let referenced = schema.referenced_versions(subject.context());
            pending.extend(referenced.filter(|it| found.insert(it.clone())));
        }
        found.into_iter().map(|it| it.subject).collect_tree()
    }

    pub(crate) fn subjects_that_reference<'a>(
        &'a self,
        mut pending: Vec<&'a SubjectVersion>,
    ) -> Vec<Subject> {
        let mut visited = BTreeSet::new();
        let mut subjects = BTreeSet::new();
        while let Some(version) = pending.pop() {
            for key in self.referrers.get(version).filter(|key| visited.insert(*key)) {
                for referrer in self.uses.get(key) {
                    subjects.insert(&referrer.subject);
                    pending.push(referrer);
                }
            }
        }
        subjects.into_iter().cloned().collect()
    }
}
