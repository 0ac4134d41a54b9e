//! [`SchemaService`]: the operations of the registry's owner.

use std::{collections::BTreeMap, sync::Arc};

use common::{PartitionId, schemas::RegistryMode};
use coordinator_runtime::CoordinatorTopic;
use registry::{ConfigChange, RegistryConfig, RegistryError, RegistryUsage, Scope, Subject, VersionSelector};
use runtime::{
    blocking,
    budget::{KeyedSemaphore, Turns},
    connections::current_client,
};

use crate::{SchemaStore, work_memory::draft_bytes_max};

/// The most threads that parse and compare schemas. Each user has one at a time.
const THREADS_MAX: usize = 2;

/// The memory that lets one more request hold a large parsed schema, in bytes.
const DRAFT_BYTES: usize = 64 << 20;
const DRAFTS_PER_USER_MAX: usize = 4;

/// The schema registry on one broker.
///
/// An operation on the state fails with the code `UNAVAILABLE` unless this broker is the owner, and
/// the caller retries it there. Permissions are the caller's task.
#[derive(Debug)]
pub struct SchemaService {
    pub(super) store: SchemaStore,
    threads: Turns,
    pub(super) drafts: Turns,
    /// Held while a draft is parsed, and afterwards if it is large.
    pub(super) large_drafts: Turns,
    /// Held while a new version of a subject is checked and written.
    pub(super) writers: KeyedSemaphore<Subject>,
}

impl SchemaService {
    /// Creates the service. It has no tasks of its own.
    pub fn start(store: SchemaStore) -> Arc<Self> {
        let large_drafts = (draft_bytes_max() / DRAFT_BYTES).max(1);
        let drafts_per_user = large_drafts.min(DRAFTS_PER_USER_MAX);
        Arc::new(Self {
            store,
            threads: Turns::new(THREADS_MAX, 1),
            drafts: Turns::new(4 * drafts_per_user, drafts_per_user),
            large_drafts: Turns::new(large_drafts, drafts_per_user),
            writers: KeyedSemaphore::new(1),
        })
    }

    /// Returns the topic whose leader is the owner.
    pub fn topic(&self) -> &CoordinatorTopic {
        self.store.topic()
    }

    /// Returns 1 if this broker is the owner, and 0 otherwise.
    pub fn coordinated(&self) -> usize {
        self.store.coordinated()
    }

    /// Returns the partition with its error if it cannot be loaded.
    pub fn load_errors(&self) -> BTreeMap<PartitionId, String> {
        self.store.load_errors()
    }

    /// Returns the size of the registry, or zeros if this broker does not serve it.
    pub fn usage(&self) -> RegistryUsage {
        self.store.usage()
    }

    /// Runs work on a blocking thread when the current client has its turn. Any broker can call it.
    pub async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let turn = self.threads.take(&current_client().0).await;
        blocking::run(move || {
            // The work continues if the client disconnects, so it holds the turn.
            let _turn = turn;
            work()
        })
        .await
    }

    /// Deletes all versions of a subject, and returns their numbers.
    pub async fn delete_subject(
        &self,
        subject: &Subject,
        permanent: bool,
    ) -> Result<Vec<i32>, RegistryError> {
        let subject = subject.clone();
        self.store.write(move |registry, _| registry.delete_subject(&subject, permanent)).await
    }

    /// Deletes a version, and returns its number.
    pub async fn delete_version(
        &self,
        subject: &Subject,
        version: VersionSelector,
        permanent: bool,
    ) -> Result<i32, RegistryError> {
        let subject = subject.clone();
        self.store.write(move |registry, _| registry.delete_version(&subject, version, permanent)).await
    }

    /// Returns the settings of a scope, or with `inherits` those that are in effect.
    pub async fn config(&self, scope: &Scope, inherits: bool) -> Result<RegistryConfig, RegistryError> {
        let scope = scope.clone();
        self.store.read(move |registry| registry.config(&scope, inherits)).await.map(RegistryConfig::from)
    }

    /// Changes the settings that `change` names.
    pub async fn set_config(&self, scope: &Scope, change: ConfigChange) -> Result<(), RegistryError> {
        let scope = scope.clone();
        self.store.write(move |registry, _| registry.set_config(&scope, change)).await
    }

    /// Removes the settings of a scope, and returns them.
    pub async fn delete_config(&self, scope: &Scope) -> Result<RegistryConfig, RegistryError> {
        let scope = scope.clone();
        self.store.write(move |registry, _| registry.delete_config(&scope)).await.map(RegistryConfig::from)
    }

    /// Returns the mode of a scope, or with `inherits` the one that is in effect.
    pub async fn mode(&self, scope: &Scope, inherits: bool) -> Result<RegistryMode, RegistryError> {
        let scope = scope.clone();
        self.store.read(move |registry| registry.mode(&scope, inherits)).await
    }

    /// Sets the mode of a scope. IMPORT needs `force` if the scope has live versions.
    pub async fn set_mode(
        &self,
        scope: &Scope,
        mode: RegistryMode,
        force: bool,
    ) -> Result<(), RegistryError> {
        let scope = scope.clone();
        self.store.write(move |registry, _| registry.set_mode(&scope, mode, force)).await
    }

    /// Removes the mode of a scope, and returns it. `recursive` includes the subjects of a context.
    pub async fn delete_mode(&self, scope: &Scope, recursive: bool) -> Result<RegistryMode, RegistryError> {
        let scope = scope.clone();
        self.store.write(move |registry, _| registry.delete_mode(&scope, recursive)).await
    }
}
