//! Copies versions into and out of the registry, with their ids.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{CollectTree, SchemaId};

use crate::{
    ContextId, ContextName, Decided, ImportProblem, ImportReport, ImportRequest, ImportedSettings, Record,
    References, Registry, SchemaDraft, SchemaRequest, SchemaVersion, Scope, StoredSchema, Subject,
    SubjectVersion, Version, guids::Guids, references::version_of, register::VERSIONS_MAX, registry::id_in,
};

/// The longest name of a user that an import keeps, in bytes.
const USER_BYTES_MAX: usize = 1024;

/// An import whose versions are parsed one after the other, outside of the state machine.
#[derive(Debug, Default)]
pub struct PreparedImport {
    /// The parts of the registry that the import uses, and the versions that were added so far.
    known: Registry,
    versions: Vec<(SubjectVersion, Version, Arc<StoredSchema>)>,
    /// The ids for which the other registry has no GUID.
    without_guid: BTreeSet<ContextId>,
    report: ImportReport,
}

impl PreparedImport {
    /// Adds a version. If its schema is new, `parse` completes the draft, or returns why it cannot.
    /// `time` applies if the version has none.
    pub fn add(
        &mut self,
        version: &SchemaVersion,
        time: u64,
        parse: impl FnOnce(&mut SchemaDraft) -> Result<(), String>,
    ) {
        let schema = match self.schema_of(version, parse) {
            Ok(schema) => schema,
            Err(reason) => return self.report.conflicts.push(ImportProblem::new(version, reason)),
        };
        let key = SubjectVersion { subject: version.subject.clone(), version: version.version };
        let user = version.user.as_deref().filter(|user| user.len() <= USER_BYTES_MAX).map(Arc::from);
        let state =
            Version { id: version.id, deleted: version.deleted, time: version.ts.unwrap_or(time), user };
        self.known.apply(Record::Schema(id_in(&key.subject, state.id), Some(Arc::clone(&schema))));
        self.known.apply(Record::Version(key.clone(), Some(state.clone())));
        self.without_guid.extend(version.schema.guid.is_none().then(|| id_in(&key.subject, state.id)));
        self.versions.push((key, state, schema));
    }

    fn schema_of(
        &mut self,
        version: &SchemaVersion,
        parse: impl FnOnce(&mut SchemaDraft) -> Result<(), String>,
    ) -> Result<Arc<StoredSchema>, String> {
        let referenced = version.schema.references.iter().map(|reference| reference.version);
        if referenced.chain([version.id.0, version.version]).any(|number| number < 1) {
            return Err(format!("ids and versions are from 1 to {}", i32::MAX));
        }
        let request = SchemaRequest { guid: version.schema.guid, ..version.schema.clone().into() };
        References::check_limits(&request.references).map_err(|error| error.message)?;
        let context = version.subject.context();
        let (references, missing) = match self.known.resolve(context, &request.references) {
            Ok(references) => (references, None),
            Err(error) => (References { direct: request.references.clone(), all: Vec::new() }, Some(error)),
        };
        let mut draft = SchemaDraft::new(context, &request, references).map_err(|error| error.message)?;
        let known = self.known.schemas.get(&id_in(&version.subject, version.id));
        if let Some(known) = known.filter(|known| known.is_same(&draft.to_imported())) {
            return Ok(Arc::clone(known));
        }
        if let Err(reason) = missing.map_or_else(|| parse(&mut draft), |error| Err(error.message)) {
            self.report.unparsable.push(ImportProblem::new(version, reason));
        }
        Ok(Arc::new(draft.to_imported()))
    }
}

impl Registry {
    /// Begins an import with the schemas that these versions reference or already have.
    pub fn prepare_import(&self, versions: &[SchemaVersion]) -> PreparedImport {
        let mut known = Self::default();
        let mut pending = Vec::new();
        for version in versions {
            let id = id_in(&version.subject, version.id);
            let context = version.subject.context();
            known.apply(Record::Schema(id.clone(), self.schemas.get(&id).cloned()));
            pending.extend(version.schema.references.iter().filter_map(|it| version_of(it, context)));
        }
        while let Some(key) = pending.pop() {
            if known.state_of(&key).is_none()
                && let Some(found) = self.get(&key.subject, key.version)
            {
                pending.extend(found.schema.referenced_versions(key.subject.context()));
                known.apply(Record::Schema(id_in(&key.subject, found.state.id), Some(found.schema)));
                known.apply(Record::Version(key, Some(found.state)));
            }
        }
        PreparedImport { known, ..PreparedImport::default() }
    }

    /// Adds the prepared versions, and the settings and next ids of `request`. Returns no records
    /// for a dry run, or if there is a conflict.
    ///
    /// # Errors
    /// Returns an error if the registry would be too large.
    pub fn import(&self, request: &ImportRequest, prepared: PreparedImport) -> Decided<ImportReport> {
        let PreparedImport { versions, without_guid, mut report, .. } = prepared;
        let mut next_ids: BTreeMap<ContextName, u32> = BTreeMap::new();
        let mut raise = |context: &ContextName, id: u32| {
            let next = next_ids.entry(context.clone()).or_default();
            *next = id.max(*next);
        };
        request.next_ids.iter().for_each(|(context, id)| raise(context, id.0.max(1).unsigned_abs()));
        let mut added = Self::default();
        let mut changes = Vec::new();
        for (key, state, mut schema) in versions {
            let id = state.id;
            let guids = Guids(&[self, &added]);
            let is_new = guids.0.iter().all(|it| !it.schemas.contains_key(&id_in(&key.subject, id)));
            if is_new && without_guid.contains(&id_in(&key.subject, id)) {
                schema = guids.settle(key.subject.context(), schema);
            }
            let of_guid = || guids.conflict(key.subject.context(), &schema).filter(|_| is_new);
            let conflict = guids.0.iter().find_map(|it| it.conflict(&key, id, &schema)).or_else(of_guid);
            let known = added.state_of(&key).or_else(|| self.state_of(&key)).cloned();
            let is_full =
                known.is_none() && self.count(&key.subject) + added.count(&key.subject) >= VERSIONS_MAX;
            let full = || is_full.then(|| format!("a subject has at most {VERSIONS_MAX} versions"));
            if let Some(reason) = conflict.or_else(full) {
                report.conflicts.push(ImportProblem {
                    subject: key.subject,
                    version: key.version,
                    id,
                    reason,
                });
            } else if let Some(known) = known {
                report.unchanged += 1;
                if state.deleted && !known.deleted {
                    changes.push(Record::Version(key, Some(Version { deleted: true, ..known })));
                }
            } else {
                report.added += 1;
                raise(key.subject.context(), id.0.unsigned_abs() + 1);
                let schema = is_new.then(|| Record::Schema(id_in(&key.subject, id), Some(schema)));
                for record in schema.into_iter().chain([Record::Version(key, Some(state))]) {
                    added.apply(record.clone());
                    changes.push(record);
                }
            }
        }
        let mut records: Vec<_> = next_ids.iter().flat_map(|(it, id)| self.raise_next_id(it, *id)).collect();
        records.extend(self.retire_guids(request.retired_guids.iter().map(|(guid, hash)| (*guid, *hash))));
        records.append(&mut changes);
        for ImportedSettings { scope, config, mode } in &request.settings {
            if let Some(config) = config {
                records.extend(self.replace_config(scope, config.clone())?);
            }
            records.extend(mode.iter().flat_map(|mode| self.replace_mode(scope, Some(*mode))));
        }
        if !records.is_empty() {
            self.check_room(&records)?;
        }
        if request.dry_run || !report.conflicts.is_empty() {
            records.clear();
        }
        Ok((report, records))
    }

    fn count(&self, subject: &Subject) -> usize {
        self.subjects.get(subject).map_or(0, BTreeMap::len)
    }

    /// Returns the import that recreates this registry. Each version follows its references.
    pub fn export(&self) -> ImportRequest {
        let all = self.subjects.iter().flat_map(|(subject, versions)| {
            versions.keys().map(|version| SubjectVersion { subject: subject.clone(), version: *version })
        });
        // A version is pushed again, with `true`, below the versions that it references.
        let mut pending: Vec<_> = all.rev().map(|key| (key, false)).collect();
        let mut visited = BTreeSet::new();
        let mut versions = Vec::new();
        while let Some((key, is_ready)) = pending.pop() {
            let Some(found) = self.get(&key.subject, key.version) else { continue };
            if is_ready {
                versions.push(found.to_response(&key.subject));
            } else if visited.insert(key.clone()) {
                pending.push((key.clone(), true));
                pending.extend(found.schema.referenced_versions(key.subject.context()).map(|it| (it, false)));
            }
        }
        let scopes: BTreeSet<&Scope> = self.configs.keys().chain(self.modes.keys()).collect_tree();
        let settings = scopes.into_iter().map(|scope| ImportedSettings {
            scope: scope.clone(),
            config: self.configs.get(scope).cloned(),
            mode: self.modes.get(scope).copied(),
        });
        let next_id = |context: &ContextName| {
            (context.clone(), SchemaId(i32::try_from(self.next_id(context)).unwrap_or(i32::MAX)))
        };
        let next_ids = self.next_ids.keys().map(next_id).collect_tree();
        let retired_guids = self.retired_guids.clone();
        ImportRequest { versions, settings: settings.collect(), next_ids, retired_guids, dry_run: false }
    }
}
