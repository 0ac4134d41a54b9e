//! Reads a registry through the requests that all implementations have.
//!
//! Only the lists of subjects and of their versions decide what exists. `GET /schemas` merely saves
//! requests: some registries lack it or omit deleted versions, and its pages shift during changes.

use std::collections::{BTreeMap, BTreeSet};

use backup::{BackupError, BackupTask};
use common::schemas::RegistryMode;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::{routes, schemas::paths};
use registry::{
    ContextName, ImportedSettings, RegistryConfig, SchemaVersion, Scope, Subject, VersionSelector,
};
use serde::{Deserialize, de::DeserializeOwned};

use super::{
    KnownVersions, RegistryContent, RegistryFailure, SchemaRegistry,
    content::{key, references},
};

/// Confluent's registry returns at most this many schemas at once.
const PAGE_ENTRIES: usize = 1_000;

/// The longest list. It ends the paging of a server that invents entries.
const ENTRIES_MAX: usize = 1_000_000;

/// The most text that is read. It is twice the capacity of a registry.
const TEXT_BYTES_MAX: usize = 512 << 20;

const CONCURRENT_REQUESTS: usize = 8;

type Versions = BTreeMap<(Subject, i32), SchemaVersion>;

/// An entry of a list with pages.
trait Listed: DeserializeOwned {
    /// Identifies the entry.
    fn key(&self) -> (Subject, i32);
    fn text_bytes(&self) -> usize;
}

impl Listed for Subject {
    fn key(&self) -> (Subject, i32) {
        (self.clone(), 0)
    }

    fn text_bytes(&self) -> usize {
        self.name().len()
    }
}

impl Listed for SchemaVersion {
    fn key(&self) -> (Subject, i32) {
        key(self)
    }

    fn text_bytes(&self) -> usize {
        self.schema.schema.len()
    }
}

/// Other registries have further modes.
#[derive(Deserialize)]
struct AnyMode {
    mode: String,
}

impl SchemaRegistry {
    /// Reads all versions, including soft-deleted ones.
    pub fn read_versions(&self) -> BackupTask<'_, RegistryContent> {
        Box::pin(async move {
            let contexts = self.contexts().await?;
            let subjects = self.list_subjects(&contexts, true).await?;
            if subjects.is_empty() {
                return Ok(RegistryContent::default());
            }
            let live = self.list_subjects(&contexts, false).await?;
            let listed = self
                .list(routes::registry::LIST_SCHEMAS.path, "deleted=true", &contexts)
                .await
                .unwrap_or_default();
            let content = self.walk(subjects.clone(), listed, &live, &KnownVersions::new()).await?;
            self.check_deleted(&contexts, &subjects - &content.subjects()).await?;
            Ok(content)
        })
    }

    /// Checks that subjects without versions have left the list. A proxy can also return 404.
    async fn check_deleted(
        &self,
        contexts: &[ContextName],
        subjects: BTreeSet<Subject>,
    ) -> Result<(), RegistryFailure> {
        if subjects.is_empty() {
            return Ok(());
        }
        match self.list_subjects(contexts, false).await?.intersection(&subjects).next() {
            Some(subject) => Err(self.failure(
                Some(404),
                &paths::versions(subject),
                "the subject is listed, but has no versions",
            )),
            None => Ok(()),
        }
    }

    /// Reads the versions that are not in `known`. This misses deletions, and can miss new
    /// versions that are already deleted.
    pub fn read_new_versions<'a>(&'a self, known: &'a KnownVersions) -> BackupTask<'a, RegistryContent> {
        Box::pin(async move {
            let contexts = self.contexts().await?;
            let latest = self
                .list::<SchemaVersion>(routes::registry::LIST_SCHEMAS.path, "latestOnly=true", &contexts)
                .await;
            let (subjects, changed) = match latest {
                Ok(mut latest) => {
                    latest.retain(|key, version| known.get(key) != Some(&version.id));
                    (latest.keys().map(|(subject, _)| subject.clone()).collect(), latest)
                }
                Err(_) => (self.list_subjects(&contexts, true).await?, Versions::new()),
            };
            Ok(self.walk(subjects, changed, &BTreeSet::new(), known).await?)
        })
    }

    /// Reads all versions and the compatibility settings.
    pub fn read_all(&self) -> BackupTask<'_, RegistryContent> {
        Box::pin(async move {
            let mut content = self.read_versions().await?;
            let configs = self.read_scopes::<RegistryConfig>(&content.subjects(), paths::config).await?;
            for (scope, config) in configs {
                let unsupported = config.iter().flat_map(RegistryConfig::unsupported);
                content
                    .warnings
                    .extend(unsupported.map(|name| format!("`{scope}`: setting `{name}` is not supported")));
                // An empty value removes the settings that the source no longer has.
                let config = Some(config.unwrap_or_default().into());
                content.settings.push(ImportedSettings { scope, config, mode: None });
            }
            Ok(content)
        })
    }

    /// Returns the effective mode of each context, and the own modes of these subjects.
    /// A context lacks one only if the registry has no modes.
    pub fn read_modes<'a>(
        &'a self,
        subjects: &'a BTreeSet<Subject>,
    ) -> BackupTask<'a, BTreeMap<Scope, String>> {
        Box::pin(async move {
            let modes = self.read_scopes::<AnyMode>(subjects, paths::mode).await?;
            Ok(modes.into_iter().filter_map(|(scope, found)| Some((scope, found?.mode))).collect())
        })
    }

    /// Adds the mode READONLY of subjects to the settings. Larger scopes keep their modes, because
    /// operators make a whole registry read-only in order to replace it.
    pub async fn add_read_only_subjects(&self, content: &mut RegistryContent) -> Result<(), BackupError> {
        let modes = self.read_modes(&content.subjects()).await?;
        for settings in content.settings.iter_mut().filter(|it| matches!(it.scope, Scope::Subject(_))) {
            let mode = modes.get(&settings.scope).and_then(|mode| mode.parse().ok());
            settings.mode = mode.filter(|mode| *mode == RegistryMode::ReadOnly);
        }
        Ok(())
    }

    /// Returns all subjects, including soft-deleted ones.
    pub fn subjects(&self) -> BackupTask<'_, BTreeSet<Subject>> {
        Box::pin(async move { Ok(self.list_subjects(&self.contexts().await?, true).await?) })
    }

    /// Returns the mode that a subject has itself.
    pub(super) async fn own_mode(&self, scope: &Scope) -> Result<Option<String>, RegistryFailure> {
        Ok(self.find::<AnyMode>(&paths::mode(scope)).await?.map(|found| found.mode))
    }

    /// Reads a setting of these subjects and of their contexts. Contexts get the effective value,
    /// because registries differ in the scope from which they inherit.
    async fn read_scopes<T: DeserializeOwned>(
        &self,
        subjects: &BTreeSet<Subject>,
        path: fn(&Scope) -> String,
    ) -> Result<Vec<(Scope, Option<T>)>, RegistryFailure> {
        let contexts = subjects.iter().map(|subject| subject.context().clone()).chain([ContextName::DEFAULT]);
        let scopes: BTreeSet<Scope> =
            contexts.map(Scope::Context).chain(subjects.iter().cloned().map(Scope::Subject)).collect();
        let reads = stream::iter(scopes).map(async |scope| {
            let inherits = matches!(scope, Scope::Context(_));
            // Without `details`, our registry adds an inherited level to the settings of a subject.
            let path = format!("{}?defaultToGlobal={inherits}&details=true", path(&scope));
            let found = self.find(&path).await?;
            Ok((scope, found))
        });
        reads.buffered(CONCURRENT_REQUESTS).try_collect().await
    }

    /// Returns the contexts other than the default one.
    async fn contexts(&self) -> Result<Vec<ContextName>, RegistryFailure> {
        let names = self.find::<Vec<String>>(routes::registry::LIST_CONTEXTS.path).await?.unwrap_or_default();
        let names = names.iter().filter(|name| !["", ".", ".__GLOBAL"].contains(&name.as_str()));
        let invalid = |name, error| {
            self.failure(Some(200), routes::registry::LIST_CONTEXTS.path, &format!("`{name}`: {error}"))
        };
        names.map(|name| name.parse().map_err(|error| invalid(name, error))).collect()
    }

    async fn list_subjects(
        &self,
        contexts: &[ContextName],
        deleted: bool,
    ) -> Result<BTreeSet<Subject>, RegistryFailure> {
        Ok(self
            .list(routes::registry::LIST_SUBJECTS.path, &format!("deleted={deleted}"), contexts)
            .await?
            .into_values()
            .collect())
    }

    /// Reads a list in all contexts. Without a prefix, some registries list only the default one.
    async fn list<T: Listed>(
        &self,
        path: &str,
        query: &str,
        contexts: &[ContextName],
    ) -> Result<BTreeMap<(Subject, i32), T>, RegistryFailure> {
        let mut entries = BTreeMap::new();
        self.add_pages(&format!("{path}?{query}"), &mut entries).await?;
        let included: BTreeSet<_> = entries.keys().map(|(subject, _)| subject.context().clone()).collect();
        for context in contexts.iter().filter(|context| !included.contains(context)) {
            self.add_pages(&format!("{path}?{query}&subjectPrefix=:{context}:"), &mut entries).await?;
        }
        Ok(entries)
    }

    /// Reads until a page has nothing new. A short page proves nothing, because servers have their
    /// own limits, and some ignore the offset.
    async fn add_pages<T: Listed>(
        &self,
        path: &str,
        entries: &mut BTreeMap<(Subject, i32), T>,
    ) -> Result<(), RegistryFailure> {
        let mut offset = 0;
        loop {
            let page: Vec<T> = self.get(&format!("{path}&offset={offset}&limit={PAGE_ENTRIES}")).await?;
            let before = entries.len();
            offset += page.len();
            entries.extend(page.into_iter().map(|entry| (entry.key(), entry)));
            if entries.len() == before {
                return Ok(());
            }
            self.check_size(entries.len(), entries.values().map(Listed::text_bytes).sum())?;
        }
    }

    fn check_size(&self, entries: usize, bytes: usize) -> Result<(), RegistryFailure> {
        if entries <= ENTRIES_MAX && bytes <= TEXT_BYTES_MAX {
            return Ok(());
        }
        let reason = format!("it has more than {ENTRIES_MAX} versions or {TEXT_BYTES_MAX} bytes of schemas");
        Err(self.failure(Some(200), routes::registry::LIST_SCHEMAS.path, &reason))
    }

    /// Reads the versions of subjects, apart from those in `known` that are not in `listed`.
    async fn walk(
        &self,
        mut subjects: BTreeSet<Subject>,
        mut listed: Versions,
        live: &BTreeSet<Subject>,
        known: &KnownVersions,
    ) -> Result<RegistryContent, RegistryFailure> {
        let mut content = RegistryContent::default();
        let mut requested = BTreeSet::new();
        let mut bytes = 0;
        while !subjects.is_empty() {
            let is_needed = |key: &(Subject, i32)| {
                !content.versions.contains_key(key) && (listed.contains_key(key) || !known.contains_key(key))
            };
            let lists =
                stream::iter(&subjects).map(|it| self.list_versions(it, live.contains(it), &is_needed));
            let mut lists = lists.buffer_unordered(CONCURRENT_REQUESTS);
            let mut needed = Vec::new();
            while let Some(found) = lists.try_next().await? {
                needed.extend(found);
                self.check_size(needed.len() + content.versions.len(), bytes)?;
            }
            drop(lists);
            let reads = stream::iter(needed)
                .map(|(key, deleted)| self.read_version(listed.remove(&key), key, deleted));
            let mut reads = reads.buffer_unordered(CONCURRENT_REQUESTS);
            while let Some(version) = reads.try_next().await? {
                bytes += version.as_ref().map_or(0, Listed::text_bytes);
                self.check_size(0, bytes)?;
                content.add(version);
            }
            // A referenced version can be newer than the list of its subject.
            let referenced = content.versions.values().flat_map(references);
            let missing =
                referenced.filter(|key| !content.versions.contains_key(key) && !known.contains_key(key));
            subjects =
                missing.filter(|key| requested.insert(key.clone())).map(|(subject, _)| subject).collect();
        }
        Ok(content)
    }

    /// Returns the needed versions of a subject, and whether each is soft-deleted.
    async fn list_versions(
        &self,
        subject: &Subject,
        is_live: bool,
        is_needed: &dyn Fn(&(Subject, i32)) -> bool,
    ) -> Result<Vec<((Subject, i32), bool)>, RegistryFailure> {
        let path = paths::versions(subject);
        let all: BTreeSet<i32> = self.find(&format!("{path}?deleted=true")).await?.unwrap_or_default();
        let needed: Vec<_> = all.iter().map(|number| (subject.clone(), *number)).filter(is_needed).collect();
        // This list is read second, so that a new version never counts as deleted.
        let live = if needed.is_empty() || (is_live && all.len() == 1) {
            all
        } else {
            self.find(&path).await?.unwrap_or_default()
        };
        Ok(needed.into_iter().map(|(subject, number)| ((subject, number), !live.contains(&number))).collect())
    }

    /// Returns `None` if the version has just been deleted permanently.
    async fn read_version(
        &self,
        listed: Option<SchemaVersion>,
        (subject, version): (Subject, i32),
        deleted: bool,
    ) -> Result<Option<SchemaVersion>, RegistryFailure> {
        let path = format!("{}?deleted=true", paths::version(&subject, VersionSelector::Number(version)));
        let found = match listed {
            Some(listed) => Some(listed),
            None => self.find::<SchemaVersion>(&path).await?,
        };
        if found.is_none() {
            let all: Option<Vec<i32>> =
                self.find(&format!("{}?deleted=true", paths::versions(&subject))).await?;
            if all.is_some_and(|all| all.contains(&version)) {
                return Err(self.failure(Some(404), &path, "the version is listed, but cannot be read"));
            }
        }
        Ok(found.map(|found| SchemaVersion { subject, version, deleted, ..found }))
    }
}
