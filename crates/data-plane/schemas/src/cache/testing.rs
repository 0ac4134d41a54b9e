//! An owner in memory, for the tests of the cache and of its users.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use common::{
    SchemaGuid, SchemaId,
    schemas::{SchemaFormat, SchemaKey},
};
use futures_util::{FutureExt as _, future::BoxFuture};
use registry::{
    ContextName, RegisteredSchema, RegistryError, SchemaDetails, Scope, Subject, VersionOfSchema,
    VersionSelector,
};
use runtime::Tasks;

use super::{SchemaCache, SchemaSource};

/// The time of each request.
pub(crate) const ROUND_TRIP: Duration = Duration::from_millis(10);

#[derive(Debug, Default)]
pub(crate) struct FakeOwner(Mutex<OwnerState>);

#[derive(Debug, Default)]
pub(crate) struct OwnerState {
    pub(crate) versions: Vec<(VersionOfSchema, RegisteredSchema)>,
    pub(crate) is_down: bool,
    pub(crate) is_mirrored: bool,
    pub(crate) requests: usize,
}

pub(crate) fn guid_of(id: i32) -> SchemaGuid {
    format!("00000000-0000-0000-0000-{id:012}").parse().unwrap()
}

impl FakeOwner {
    pub(crate) fn with_cache() -> (Arc<Self>, Arc<SchemaCache>) {
        let owner = Arc::new(Self::default());
        (Arc::clone(&owner), SchemaCache::new(owner, &Tasks::new()))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, OwnerState> {
        self.0.lock().unwrap()
    }

    pub(crate) fn add(&self, subject: &str, id: i32, schema_type: SchemaFormat, text: &str) {
        let subject: Subject = subject.parse().unwrap();
        let mut state = self.state();
        let earlier = state.versions.iter().filter(|(it, _)| it.subject == subject).count();
        let version = i32::try_from(earlier).unwrap() + 1;
        let schema = serde_json::json!({"guid": guid_of(id), "schemaType": schema_type, "schema": text});
        let version = VersionOfSchema {
            subject,
            version,
            id: SchemaId(id),
            deleted: false,
            ts: None,
            is_shadowed: false,
        };
        state.versions.push((version, serde_json::from_value(schema).unwrap()));
    }

    /// Reads the state at once, and responds later.
    fn respond<T: Send + 'static>(
        &self,
        read: impl FnOnce(&OwnerState) -> Result<T, RegistryError>,
    ) -> BoxFuture<'static, Result<T, RegistryError>> {
        let mut state = self.state();
        state.requests += 1;
        let reply = if state.is_down { Err(RegistryError::unavailable("no owner")) } else { read(&state) };
        tokio::time::sleep(ROUND_TRIP).map(|()| reply).boxed()
    }
}

impl OwnerState {
    fn details(&self, key: SchemaKey, hint: &Scope) -> Option<SchemaDetails> {
        let (context, name) = match hint {
            Scope::Global => (&ContextName::DEFAULT, None),
            Scope::Context(context) => (context, None),
            Scope::Subject(subject) => (subject.context(), Some(subject.name())),
        };
        let with_key = self.versions.iter().filter(|(it, schema)| match key {
            SchemaKey::Id(id) => it.id == id,
            SchemaKey::Guid(guid) => schema.guid == Some(guid),
        });
        let rank = |it: &VersionOfSchema| (Some(it.subject.name()) == name, it.subject.context() == context);
        let (found, schema) = with_key.clone().max_by_key(|(it, _)| rank(it))?;
        let versions =
            with_key.map(|(it, _)| it).filter(|it| it.subject.context() == found.subject.context());
        (rank(found) != (false, false)).then(|| SchemaDetails {
            context: found.subject.context().clone(),
            id: found.id,
            schema: schema.clone(),
            max_id: found.id,
            versions: versions.cloned().collect(),
            referenced: Vec::new(),
            referenced_by: Vec::new(),
            is_mirrored: self.is_mirrored,
        })
    }
}

impl SchemaSource for FakeOwner {
    fn schema<'a>(
        &'a self,
        key: SchemaKey,
        hint: &'a Scope,
    ) -> BoxFuture<'a, Result<SchemaDetails, RegistryError>> {
        self.respond(|state| state.details(key, hint).ok_or_else(|| RegistryError::id_not_found(key)))
    }

    fn id_of<'a>(
        &'a self,
        subject: &'a Subject,
        _: VersionSelector,
    ) -> BoxFuture<'a, Result<SchemaId, RegistryError>> {
        self.respond(|state| {
            let latest = state.versions.iter().rfind(|(it, _)| it.subject == *subject);
            latest.map(|(it, _)| it.id).ok_or_else(|| RegistryError::subject_not_found(subject))
        })
    }

    fn is_mirrored(&self) -> BoxFuture<'_, Result<bool, RegistryError>> {
        self.respond(|state| Ok(state.is_mirrored))
    }
}
