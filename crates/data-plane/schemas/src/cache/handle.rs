//! [`SchemaCache`]: decides when a read needs the owner, and parses schemas on first use.

use std::{
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use common::{
    SchemaId,
    pool::{Owner, Pool},
    schemas::SchemaKey,
};
use futures_util::FutureExt as _;
use http_api::schemas::TextForm;
use registry::{RegistryCode, RegistryError, Scope, Subject, VersionSelector};
use runtime::{
    Tasks, blocking, budget::Turns, connections::current_client, lock::abort_if_poisoned, memory::MemoryShare,
};
use tokio::time::Instant;

use super::{
    CachedSchema, SchemaSource,
    entries::{EXPIRY_AGE, Entries, FoundEntry},
    requests::{PendingReply, RequestLimits, SharedRequests, is_unavailable, retry_until},
};
use crate::work_memory::held_bytes_max;

/// A read of an older entry starts a refresh, but does not wait for it.
pub(super) const REFRESH_AGE: Duration = Duration::from_secs(30);

/// How long a miss waits for the owner.
const OWNER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a caller waits for the owner if the cache has a probable answer.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);

/// The schemas that this broker has recently used.
#[derive(Debug)]
pub struct SchemaCache {
    source: Arc<dyn SchemaSource>,
    entries: Arc<Mutex<Entries>>,
    limits: Arc<RequestLimits>,
    schemas: SharedRequests<(SchemaKey, Scope), Arc<CachedSchema>>,
    versions: SharedRequests<(Subject, Option<i32>), SchemaId>,
    mirror: SharedRequests<(), bool>,
    /// Whether the registry was mirrored at the last response of the owner.
    was_mirrored: AtomicBool,
    parsers: Turns,
    /// All parsed schemas, by the user who needed them first. Requests can hold evicted ones.
    pub(super) parsed: Pool,
}

impl SchemaCache {
    /// Creates an empty cache, and fits the validations of this process to its memory limit. It
    /// starts tasks only for requests to `source`.
    pub fn new(source: Arc<dyn SchemaSource>, tasks: &Tasks) -> Arc<Self> {
        schema_formats::limit_json_trees(MemoryShare::LargeRecord.bytes());
        schema_formats::limit_pattern_caches(MemoryShare::PatternCaches.bytes());
        let limits = Arc::new(RequestLimits::new(tasks));
        Arc::new(Self {
            source,
            entries: Arc::new(Mutex::new(Entries::new(MemoryShare::SchemaCache.bytes()))),
            schemas: SharedRequests::new(&limits),
            versions: SharedRequests::new(&limits),
            mirror: SharedRequests::new(&limits),
            limits,
            was_mirrored: AtomicBool::new(false),
            parsers: Turns::new(2, 1),
            parsed: Pool::default(),
        })
    }

    /// Returns a schema, if possible without a request. `hint` selects the context of an id.
    ///
    /// # Errors
    /// Returns 40403 if the owner does not have the schema, and 50003 if it does not respond.
    pub async fn get(
        self: &Arc<Self>,
        key: SchemaKey,
        hint: &Scope,
    ) -> Result<Arc<CachedSchema>, RegistryError> {
        self.resolve(key, hint, Instant::now() + OWNER_TIMEOUT, &|_| true).await
    }

    /// Returns a schema with its current subjects, from the owner.
    ///
    /// # Errors
    /// Returns the same errors as [`get`](Self::get).
    pub async fn fetch(
        self: &Arc<Self>,
        key: SchemaKey,
        hint: &Scope,
    ) -> Result<Arc<CachedSchema>, RegistryError> {
        retry_until(Instant::now() + OWNER_TIMEOUT, || self.request(key, hint)).await
    }

    /// Returns the parsed schema of a version, or of the latest one. Only the owner knows its id.
    ///
    /// # Errors
    /// Returns the error of the owner, or 50003 if it does not respond.
    pub async fn version(
        self: &Arc<Self>,
        subject: &Subject,
        version: Option<i32>,
    ) -> Result<Arc<CachedSchema>, RegistryError> {
        let request = || {
            let source = Arc::clone(&self.source);
            let name = subject.clone();
            let selector = version.map_or(VersionSelector::Latest, VersionSelector::Number);
            self.versions.start((subject.clone(), version), move || {
                let source = Arc::clone(&source);
                let name = name.clone();
                async move { source.id_of(&name, selector).await }.boxed()
            })
        };
        let id = retry_until(Instant::now() + OWNER_TIMEOUT, request).await?;
        let schema = self.get(SchemaKey::Id(id), &Scope::Context(subject.context().clone())).await?;
        self.parse(&schema).await?;
        Ok(schema)
    }

    /// Returns the text of a schema in another form. It is printed only once.
    ///
    /// # Errors
    /// Returns 42201 for an imported schema that cannot be parsed.
    pub async fn text(&self, schema: &CachedSchema, form: TextForm) -> Result<Arc<str>, RegistryError> {
        if let Some(text) = schema.printed(form) {
            return Ok(text);
        }
        let text = self.derive(schema, move |schema| schema.print(form)).await?;
        text.map_err(RegistryError::invalid_schema)
    }

    /// Removes the schemas of a subject if its permanent deletion may have taken effect.
    ///
    /// Each broker that handles the request calls it with the HTTP `status` of the response. Other
    /// outcomes must not clear the cache, which validation needs while the owner changes.
    pub fn observe_deletion(&self, subject: &Subject, status: u16, may_delete: bool) {
        if status == 200 || (status == RegistryCode::OUTCOME_UNKNOWN.status() && may_delete) {
            self.lock().forget(subject);
        }
    }

    /// Returns the memory of all entries, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.lock().bytes()
    }

    /// Returns a schema if that needs no wait.
    pub(crate) fn cached(self: &Arc<Self>, key: SchemaKey, hint: &Scope) -> Option<Arc<CachedSchema>> {
        let found = self.lock().find(key, hint)?;
        self.is_usable(&found, key, hint).then_some(found.schema)
    }

    /// Like [`get`](Self::get). A cached schema that `accepts` refuses counts as a miss, but the
    /// response of the owner is returned in any case.
    pub(crate) async fn resolve(
        self: &Arc<Self>,
        key: SchemaKey,
        hint: &Scope,
        deadline: Instant,
        accepts: &(dyn Fn(&CachedSchema) -> bool + Sync),
    ) -> Result<Arc<CachedSchema>, RegistryError> {
        let found = self.lock().find(key, hint);
        let Some(found) = found.filter(|found| accepts(&found.schema)) else {
            return retry_until(deadline, || self.request(key, hint)).await;
        };
        if self.is_usable(&found, key, hint) {
            return Ok(found.schema);
        }
        let deadline = deadline.min(self.optional_deadline(CONFIRMATION_TIMEOUT));
        match self.request(key, hint).wait(deadline).await {
            Err(error) if is_unavailable(&error) => Ok(found.schema),
            confirmed => confirmed,
        }
    }

    /// Returns the deadline for a caller that can continue without the owner. It does not wait if
    /// the latest request has failed.
    pub(crate) fn optional_deadline(&self, timeout: Duration) -> Instant {
        Instant::now() + if self.limits.is_owner_failing() { Duration::ZERO } else { timeout }
    }

    /// Whether a mirror fills the registry. Without an owner, this is its last response.
    pub(crate) async fn is_mirrored(&self) -> bool {
        let source = Arc::clone(&self.source);
        let reply = self.mirror.start((), move || {
            let source = Arc::clone(&source);
            async move { source.is_mirrored().await }.boxed()
        });
        if let Ok(is_mirrored) = reply.wait(self.optional_deadline(OWNER_TIMEOUT)).await {
            self.was_mirrored.store(is_mirrored, Ordering::Relaxed);
        }
        self.was_mirrored.load(Ordering::Relaxed)
    }

    /// Parses a schema, so that [`CachedSchema::parsed`] returns it.
    pub(crate) async fn parse(&self, schema: &CachedSchema) -> Result<(), RegistryError> {
        if !schema.is_parsed() {
            self.derive(schema, |schema| schema.parse().is_ok()).await?;
        }
        Ok(())
    }

    /// Runs work that parses a schema on a blocking thread, and counts the memory of its result.
    async fn derive<T: Send + 'static>(
        &self,
        schema: &CachedSchema,
        work: impl FnOnce(&CachedSchema) -> T + Send + 'static,
    ) -> Result<T, RegistryError> {
        let (user, _) = current_client();
        let turn = self.parsers.take(&user).await;
        if !self.has_room_to_parse(&user) {
            return Err(RegistryError::unavailable("Your other requests hold too many schemas. Try again."));
        }
        let parsed = self.parsed.clone();
        let schema = schema.clone();
        let entries = Arc::clone(&self.entries);
        // The thread does all of it, because the caller can be cancelled.
        let derived = blocking::run(move || {
            let derived = work(&schema);
            schema.charge(|bytes| parsed.charge(&user, bytes));
            abort_if_poisoned(entries.lock()).resize(&schema);
            drop(turn);
            derived
        });
        Ok(derived.await)
    }

    /// If evicted schemas fill their share, only users who hold little of it can parse more.
    fn has_room_to_parse(&self, user: &Owner) -> bool {
        let bytes_max = held_bytes_max();
        let evicted_bytes = self.parsed.used().saturating_sub(self.memory_bytes());
        evicted_bytes <= bytes_max || self.parsed.read(|shares| shares.held(user)) < bytes_max / 4
    }

    /// Whether an entry is served without a wait. Starts its refresh if that is due.
    fn is_usable(self: &Arc<Self>, found: &FoundEntry, key: SchemaKey, hint: &Scope) -> bool {
        let Some(age) = found.age.filter(|age| *age < EXPIRY_AGE) else { return false };
        if age >= REFRESH_AGE {
            self.request(key, hint);
        }
        true
    }

    /// Starts a request, or joins one that has not been sent yet. Its response updates the entries.
    fn request(self: &Arc<Self>, key: SchemaKey, hint: &Scope) -> PendingReply<Arc<CachedSchema>> {
        let cache = Arc::clone(self);
        let hint = hint.clone();
        self.schemas.start((key, hint.clone()), move || Arc::clone(&cache).load(key, hint.clone()).boxed())
    }

    async fn load(self: Arc<Self>, key: SchemaKey, hint: Scope) -> Result<Arc<CachedSchema>, RegistryError> {
        let deletions = self.lock().deletions();
        match self.source.schema(key, &hint).await {
            Ok(details) => {
                self.was_mirrored.store(details.is_mirrored, Ordering::Relaxed);
                Ok(self.lock().insert(key, &hint, details, deletions))
            }
            Err(error) => {
                if !is_unavailable(&error) {
                    self.lock().remove(key, &hint);
                }
                Err(error)
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        abort_if_poisoned(self.entries.lock())
    }
}
