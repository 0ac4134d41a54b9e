//! [`RegistryContent`]: the versions and settings to copy. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use common::{SchemaGuid, SchemaId};
use registry::{
    ContextName, ImportProblem, ImportRequest, ImportedSettings, RegistryError, SchemaVersion, Scope, Subject,
};

/// The ids that a registry skips when it replaces another one. Clients can still use ids that the
/// other registry has assigned after the copy.
pub const ID_MARGIN: i32 = 100_000;

/// The ids of versions, by subject and number.
pub type KnownVersions = BTreeMap<(Subject, i32), SchemaId>;

/// The state of a registry, or a part of it.
#[derive(Debug, Clone, Default)]
pub struct RegistryContent {
    /// The versions by subject and number, including soft-deleted ones.
    pub versions: BTreeMap<(Subject, i32), SchemaVersion>,
    pub settings: Vec<ImportedSettings>,
    /// The next id of each context, if it is known to be above the ids of `versions`.
    pub next_ids: BTreeMap<ContextName, SchemaId>,
    /// See [`ImportRequest::retired_guids`]. Only a backup has them.
    pub retired_guids: BTreeMap<SchemaGuid, SchemaGuid>,
    /// The parts that are not copied.
    pub warnings: Vec<String>,
}

impl From<ImportRequest> for RegistryContent {
    fn from(request: ImportRequest) -> Self {
        let ImportRequest { versions, settings, next_ids, retired_guids, .. } = request;
        let mut content = Self { settings, next_ids, retired_guids, ..Self::default() };
        content.add(versions);
        content
    }
}

/// Returns the versions that `version` references.
pub(super) fn references(version: &SchemaVersion) -> impl Iterator<Item = (Subject, i32)> {
    version.schema.references.iter().filter_map(|reference| {
        Some((Subject::parse_in(&reference.subject, version.subject.context()).ok()?, reference.version))
    })
}

pub(super) fn key(version: &SchemaVersion) -> (Subject, i32) {
    (version.subject.clone(), version.version)
}

pub(super) fn has_same_text(one: &SchemaVersion, other: &SchemaVersion) -> bool {
    (one.schema.schema_type, &one.schema.schema) == (other.schema.schema_type, &other.schema.schema)
        && references(one).eq(references(other))
}

impl RegistryContent {
    pub(super) fn add(&mut self, versions: impl IntoIterator<Item = SchemaVersion>) {
        self.versions.extend(versions.into_iter().map(|version| (key(&version), version)));
    }

    pub fn subjects(&self) -> BTreeSet<Subject> {
        self.versions.keys().map(|(subject, _)| subject.clone()).collect()
    }

    pub fn ids(&self) -> KnownVersions {
        self.versions.iter().map(|(key, version)| (key.clone(), version.id)).collect()
    }

    /// Returns for each context the id that is `margin` above its next one.
    pub fn next_ids_after(&self, margin: i32) -> BTreeMap<ContextName, SchemaId> {
        let mut next_ids = self.next_ids.clone();
        // The first schema can be registered after the copy.
        if margin > 0 {
            next_ids.entry(ContextName::DEFAULT).or_insert(SchemaId(1));
        }
        for version in self.versions.values() {
            let next = next_ids.entry(version.subject.context().clone()).or_insert(SchemaId(1));
            next.0 = next.0.max(version.id.0.saturating_add(1));
        }
        next_ids
            .into_iter()
            .map(|(context, next)| (context, SchemaId(next.0.saturating_add(margin))))
            .collect()
    }

    /// Returns the versions so that each follows its references and its subject's earlier versions.
    pub(crate) fn in_order(&self) -> Vec<&SchemaVersion> {
        let mut ordered = Vec::new();
        let mut visited = BTreeSet::new();
        // A chain of references can be too long for recursion. The flag marks finished entries.
        let mut stack: Vec<_> = self.versions.iter().rev().map(|entry| (entry, false)).collect();
        while let Some((entry @ (key, version), is_finished)) = stack.pop() {
            if is_finished {
                ordered.push(version);
            } else if visited.insert(key) {
                stack.push((entry, true));
                let earlier =
                    self.versions.range(..key).next_back().filter(|((subject, _), _)| *subject == key.0);
                let referenced = references(version).filter_map(|key| self.versions.get_key_value(&key));
                stack.extend(referenced.chain(earlier).map(|entry| (entry, false)));
            }
        }
        ordered
    }

    /// Removes these versions, and all that reference them. Returns the number of removed versions.
    pub(crate) fn remove_with_referrers(&mut self, mut removed: BTreeSet<(Subject, i32)>) -> usize {
        for version in self.in_order() {
            if references(version).any(|key| removed.contains(&key)) {
                removed.insert(key(version));
            }
        }
        self.versions.retain(|key, _| !removed.contains(key));
        removed.len()
    }

    /// Returns the versions whose id has another schema in this content. Registries with two
    /// leaders have assigned such ids.
    pub(super) fn ambiguous_ids(&self) -> Vec<ImportProblem> {
        let mut firsts = BTreeMap::new();
        let ambiguous = self.versions.values().filter_map(|version| {
            let first = *firsts.entry((version.subject.context(), version.id)).or_insert(version);
            (!has_same_text(first, version)).then(|| {
                let subject = &first.subject;
                let number = first.version;
                ImportProblem::new(
                    version,
                    format!("the source has another schema with this id in `{subject}` version {number}"),
                )
            })
        });
        ambiguous.collect()
    }

    /// Removes the settings that would apply to one of these subjects of the target.
    pub fn spare_settings_of(&mut self, subjects: &BTreeSet<Subject>) {
        self.settings.retain(|settings| {
            let affected = match &settings.scope {
                Scope::Subject(subject) => return !subjects.contains(subject),
                Scope::Context(context) => subjects.iter().find(|subject| subject.context() == context),
                Scope::Global => subjects.first(),
            };
            if let Some(subject) = affected {
                self.warnings.push(format!(
                    "the default settings of `{}` are not copied, because they would also apply to the existing \
                     subject `{subject}`; compare them with `dmq schema config`",
                    settings.scope
                ));
            }
            affected.is_none()
        });
    }

    /// Moves the default context to `target`, and each context `.name` to `TARGET.name`.
    ///
    /// # Errors
    /// Returns an error if the name of a context becomes too long.
    pub fn into_context(self, target: &ContextName) -> Result<Self, RegistryError> {
        if target.is_default() {
            return Ok(self);
        }
        let context = |old: &ContextName| {
            if old.is_default() { Ok(target.clone()) } else { format!("{target}{old}").parse() }
        };
        let subject = |old: &Subject| context(old.context()).map(|new| old.in_context(new));
        let mut moved = Self { warnings: self.warnings, ..Self::default() };
        for mut version in self.versions.into_values() {
            // Other references are relative to the context of their schema.
            for reference in version.schema.references.iter_mut().filter(|it| it.subject.starts_with(":.")) {
                reference.subject = subject(&reference.subject.parse()?)?.to_string();
            }
            version.subject = subject(&version.subject)?;
            moved.add([version]);
        }
        for settings in self.settings {
            let scope = match &settings.scope {
                Scope::Global => continue,
                Scope::Context(old) => Scope::Context(context(old)?),
                Scope::Subject(old) => Scope::Subject(subject(old)?),
            };
            moved.settings.push(ImportedSettings { scope, ..settings });
        }
        for (old, next) in self.next_ids {
            moved.next_ids.insert(context(&old)?, next);
        }
        Ok(moved)
    }
}
