//! Copies the schema registry of the source, and promotes it.
//!
//! The registry of this cluster stores the name of the mirror, and refuses new versions until the
//! promotion. Soft deletions are copied. Permanent ones are not, because copied records can still
//! use their ids, and a source that hides a subject looks the same.

use std::{collections::BTreeSet, time::Duration};

use common::text::count;
use mirror::{
    Controllers, Mirror, MirrorError, check::Check, definition::MirrorDefinition, status::MirrorStatus,
    store::MirrorStore,
};
use registry::{ContextName, ImportReport, Scope};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{
    client::SchemaRegistry,
    content::{ID_MARGIN, KnownVersions, RegistryContent},
    import::import,
};

/// The name of this feature in the stored definition, the stored progress and the status.
const FEATURE: &str = "schemas";

/// The pause between two searches for new versions.
const COPY_INTERVAL: Duration = Duration::from_secs(10);

/// The pause between two complete reads, which also find deletions and changed settings.
const FULL_COPY_INTERVAL: Duration = Duration::from_secs(300);

/// The most problems that a message or the state lists.
const PROBLEMS_MAX: usize = 10;

/// Returns the URLs of the source's registry, if the mirror copies it.
pub fn source_urls(definition: &MirrorDefinition) -> Option<&str> {
    definition.features.get(FEATURE)?.as_str()
}

/// Makes a mirror copy the registry at these URLs.
pub fn set_source_urls(definition: &mut MirrorDefinition, urls: String) {
    definition.features.insert(FEATURE.to_owned(), urls.into());
}

/// Whether a mirror needs a [`release`] before it is deleted.
pub async fn fills_registry(
    store: &MirrorStore,
    name: &str,
    definition: &MirrorDefinition,
) -> Result<bool, MirrorError> {
    Ok(source_urls(definition).is_some()
        && !store.progress::<SchemaCopy>(FEATURE, name).await?.is_some_and(|it| it.promoted))
}

/// The progress of a mirror's schemas.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SchemaCopy {
    pub promoted: bool,
    /// The number of versions that were copied and that the source still has.
    pub versions: usize,
    /// The first versions that are served, but cannot be used to decode or validate records.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unparsable: BTreeSet<String>,
    /// The reason why the last copy failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl SchemaCopy {
    /// Returns `None` if the mirror copies no registry.
    pub fn of(status: &MirrorStatus) -> Option<Self> {
        Some(Self::deserialize(status.features.get(FEATURE)?).unwrap_or_else(|error| Self {
            error: Some(format!("this version cannot read their progress: {error}")),
            ..Self::default()
        }))
    }

    fn record(&mut self, versions: usize, report: &ImportReport) {
        self.versions = versions;
        self.error = None;
        let room = PROBLEMS_MAX.saturating_sub(self.unparsable.len());
        let names = report.unparsable.iter().map(|it| format!("`{}` version {}", it.subject, it.version));
        self.unparsable.extend(names.take(room));
    }
}

/// The registries of both clusters.
#[derive(Debug)]
pub struct SchemaMirror<'a> {
    mirror: &'a Mirror,
    urls: &'a str,
    target: SchemaRegistry,
}

impl<'a> SchemaMirror<'a> {
    /// Returns `None` if the mirror copies no registry.
    ///
    /// # Errors
    /// Returns an error if no metadata node responds.
    pub async fn open(mirror: &'a Mirror) -> Result<Option<Self>, MirrorError> {
        let Some(urls) = source_urls(&mirror.definition) else { return Ok(None) };
        Ok(Some(Self { mirror, urls, target: SchemaRegistry::own(&mirror.controllers).await? }))
    }

    /// Reads the file with the login again, so that secrets can be rotated.
    async fn source(&self) -> Result<SchemaRegistry, MirrorError> {
        Ok(SchemaRegistry::foreign(self.urls, self.mirror.source_config.as_deref()).await?)
    }

    async fn read_all(&self) -> Result<RegistryContent, MirrorError> {
        let mut content = self.source().await?.read_all().await?;
        content.spare_settings_of(&(&self.target.subjects().await? - &content.subjects()));
        Ok(content)
    }

    async fn is_mirrored(&self) -> Result<bool, MirrorError> {
        Ok(self.target.mirror().await?.as_ref() == Some(&self.mirror.name))
    }

    /// Reads the source without changing anything. Returns its content, and all conflicts.
    ///
    /// # Errors
    /// Returns an error if one of the registries does not respond or refuses.
    pub async fn plan(&self) -> Result<(RegistryContent, Vec<String>), MirrorError> {
        let mut content = self.read_all().await?;
        if !self.mirror.definition.prefix.is_empty() {
            content
                .warnings
                .push("--prefix does not rename subjects; producers look for `TOPIC-value`".to_owned());
        }
        let report = import(&self.target, &content, true).await?;
        let mut conflicts: Vec<_> = report.conflicts.iter().map(|it| format!("subject {it}")).collect();
        let other = self.target.mirror().await?.filter(|other| *other != self.mirror.name);
        conflicts.extend(other.map(|other| {
            format!("mirror `{other}` fills the registry; promote its schemas, or run `dmq mirror stop {other} --delete`")
        }));
        Ok((content, conflicts))
    }

    /// Makes the registry refuse new versions, and copies the content that [`plan`](Self::plan) has
    /// returned. After an error, [`release`] reverses this.
    ///
    /// # Errors
    /// Returns an error if this cluster does not respond or refuses, or if there is a new conflict.
    pub async fn start(&self, content: &RegistryContent) -> Result<SchemaCopy, MirrorError> {
        self.target.set_mirror(Some(&self.mirror.name)).await?;
        let mut state = SchemaCopy::default();
        state.record(content.versions.len(), &self.copy(content).await?);
        self.mirror.store.put_progress(FEATURE, &self.mirror.name, &state).await?;
        Ok(state)
    }

    async fn copy(&self, content: &RegistryContent) -> Result<ImportReport, MirrorError> {
        let report = import(&self.target, content, false).await?;
        check_conflicts(&report)?;
        Ok(report)
    }

    /// Checks the conditions for a promotion of the registry. Also returns the final state of the
    /// source, if it responds.
    ///
    /// # Errors
    /// Returns an error if this cluster does not respond, or if the registry is not mirrored.
    pub async fn check(&self) -> Result<(Vec<Check>, Option<RegistryContent>), MirrorError> {
        if !self.is_mirrored().await? {
            let name = &self.mirror.name;
            return Err(MirrorError::Request(format!(
                "mirror `{name}` has already stopped copying the schemas"
            )));
        }
        let read = async {
            // The modes come first. After that, the source cannot change during the read.
            let source = self.source().await?;
            let mode = check_modes(source.read_modes(&source.subjects().await?).await?.into_iter().collect());
            Ok::<_, MirrorError>((mode, self.read_all().await?))
        };
        let (mode, content) = match read.await {
            Ok(read) => read,
            Err(error) => {
                return Ok((
                    vec![Check::failure("source", format!("{error}; if it is lost, add --force"))],
                    None,
                ));
            }
        };
        let source = match check_conflicts(&import(&self.target, &content, true).await?) {
            Ok(()) => Check::new(
                "source",
                true,
                format!("{}, no conflicts", count(content.versions.len(), "version")),
            ),
            Err(error) => Check::failure("source", error.to_string()),
        };
        let warnings = content.warnings.iter().map(|warning| Check::warning("settings", warning));
        Ok(([mode, source].into_iter().chain(warnings).collect(), Some(content)))
    }

    /// Copies `content` for the last time, compares, raises the next ids, and lets the registry
    /// accept new versions. Returns the number of versions that exist only in this cluster.
    ///
    /// # Errors
    /// Returns an error if this cluster does not respond, or if versions are missing without
    /// `force`. The registry is then still mirrored.
    pub async fn promote(&self, content: Option<RegistryContent>, force: bool) -> Result<usize, MirrorError> {
        let source = content.unwrap_or_default();
        import(&self.target, &source, false).await?;
        let copy = self.target.read_versions().await?;
        let ids = copy.ids();
        if let Some((_, it)) = source.versions.iter().find(|(key, it)| !force && ids.get(key) != Some(&it.id))
        {
            let reason = format!("`{}` version {} differs from the source", it.subject, it.version);
            return Err(MirrorError::Request(format!("{reason}; run the command again")));
        }
        let own = if source.versions.is_empty() {
            0
        } else {
            ids.keys().filter(|key| !source.versions.contains_key(key)).count()
        };
        raise_ids(&self.target, &source).await?;
        raise_ids(&self.target, &copy).await?;
        let promote = |state: &mut SchemaCopy| {
            state.promoted = true;
            state.error = None;
            state.versions = ids.len() - own;
        };
        self.mirror.store.update_progress(FEATURE, &self.mirror.name, promote).await?;
        self.target.set_mirror(None).await?;
        Ok(own)
    }
}

/// Copies the schemas of the records that are about to be promoted.
pub(super) async fn catch_up(mirror: &Mirror, dry_run: bool) -> Option<Check> {
    let copied = async {
        let Some(registries) = SchemaMirror::open(mirror).await? else { return Ok(None) };
        if !registries.is_mirrored().await? {
            return Ok::<_, MirrorError>(None);
        }
        let content = registries.source().await?.read_versions().await?;
        check_conflicts(&import(&registries.target, &content, dry_run).await?)?;
        let detail = format!(
            "the registry refuses new versions until `dmq mirror promote {} --schemas`; register them at the source",
            mirror.name
        );
        Ok(Some(Check::warning("schemas", detail)))
    };
    copied.await.unwrap_or_else(|error| Some(Check::failure("schemas", error.to_string())))
}

async fn raise_ids(target: &SchemaRegistry, above: &RegistryContent) -> Result<(), MirrorError> {
    let next_ids = above.next_ids_after(ID_MARGIN);
    import(target, &RegistryContent { next_ids, ..RegistryContent::default() }, false).await?;
    Ok(())
}

/// The result of a [`release`].
#[derive(Debug)]
pub enum RegistryRelease {
    /// The mirror did not fill the registry.
    NotMirrored,
    /// The registry accepts new versions again.
    Released,
    /// The same, and nothing else remained of the mirror, as after an interrupted start or a
    /// recovery of the metadata.
    ReleasedOrphan,
    /// The mirror does not exist, and the registry did not respond or refused.
    Unknown(MirrorError),
}

/// Lets the registry accept new versions without a promotion, before the mirror `name` is deleted.
/// The mirror need not exist any more.
///
/// # Errors
/// Returns an error if this cluster does not respond or refuses.
pub async fn release(name: &str, controllers: &Controllers) -> Result<RegistryRelease, MirrorError> {
    let store = MirrorStore::new(controllers.metadata.clone());
    let found = store.find(name).await?;
    let lacks_urls = found.as_ref().is_some_and(|found| source_urls(&found.value).is_none());
    if lacks_urls && store.progress::<SchemaCopy>(FEATURE, name).await?.is_none() {
        return Ok(RegistryRelease::NotMirrored);
    }
    let release = match (accept_versions(name, controllers).await, found) {
        (Ok(false), _) => RegistryRelease::NotMirrored,
        (Ok(true), Some(_)) => RegistryRelease::Released,
        (Ok(true), None) => RegistryRelease::ReleasedOrphan,
        (Err(error), Some(_)) => return Err(error),
        (Err(error), None) => RegistryRelease::Unknown(error),
    };
    // The deletion of a mirror finds only the progress of the features in its definition.
    if lacks_urls || matches!(release, RegistryRelease::ReleasedOrphan) {
        store.delete_progress(FEATURE, name).await?;
    }
    Ok(release)
}

/// Returns whether the mirror `name` has filled the registry until now.
async fn accept_versions(name: &str, controllers: &Controllers) -> Result<bool, MirrorError> {
    let target = SchemaRegistry::own(controllers).await?;
    if target.mirror().await?.as_deref() != Some(name) {
        return Ok(false);
    }
    raise_ids(&target, &target.read_versions().await?).await?;
    target.set_mirror(None).await?;
    Ok(true)
}

fn check_conflicts(report: &ImportReport) -> Result<(), MirrorError> {
    if report.conflicts.is_empty() {
        return Ok(());
    }
    let listed: Vec<_> = report.conflicts.iter().take(PROBLEMS_MAX).map(ToString::to_string).collect();
    Err(MirrorError::Request(format!(
        "no schemas are copied because of {}: {}; delete the subjects that have these ids or versions here, with \
         `dmq schema delete --permanent`",
        count(report.conflicts.len(), "conflict"),
        listed.join("; ")
    )))
}

/// `modes` has the effective mode of each context, and the own modes of subjects.
fn check_modes(modes: Vec<(Scope, String)>) -> Check {
    let of_context = |context: &ContextName| {
        let found = modes.iter().find(|(scope, _)| matches!(scope, Scope::Context(it) if it == context));
        found.map(|(_, mode)| mode.as_str())
    };
    if of_context(&ContextName::DEFAULT).is_none() {
        let advice = "stop all clients from registering schemas there, and add `--accept mode`";
        return Check::failure("mode", format!("the source's registry has no modes; {advice}"));
    }
    let writable = modes.iter().find(|(scope, mode)| {
        let is_overridden =
            matches!(scope, Scope::Subject(it) if of_context(it.context()) == Some("READONLY_OVERRIDE"));
        !["READONLY", "READONLY_OVERRIDE"].contains(&mode.as_str()) && !is_overridden
    });
    match writable {
        Some((scope, _)) => {
            let path = http_api::schemas::paths::mode(scope).replace("%3A", ":");
            Check::failure(
                "mode",
                format!(r#"the source accepts new schemas; send it PUT {path} with {{"mode":"READONLY"}}"#),
            )
        }
        None => Check::new("mode", true, "the source's registry is READONLY".to_owned()),
    }
}

/// Copies new versions until the promotion.
pub(super) async fn follow(mirror: &Mirror) {
    if source_urls(&mirror.definition).is_none() {
        return;
    }
    let mut follower = SchemaFollower { mirror, known: KnownVersions::new(), next_full_copy: Instant::now() };
    loop {
        let started = Instant::now();
        if let Err(error) = Box::pin(follower.copy()).await {
            let name = &mirror.name;
            let reason = error.to_string();
            mirror.warn_not_followed(&error);
            let fail = |state: &mut SchemaCopy| state.error = (!state.promoted).then(|| reason.clone());
            // If the controllers do not respond, the next round stores the error.
            mirror.store.update_progress(FEATURE, name, fail).await.ok();
        }
        // A large registry must not be busy with the mirror for most of the time.
        sleep(COPY_INTERVAL.max(started.elapsed() * 2)).await;
    }
}

struct SchemaFollower<'a> {
    mirror: &'a Mirror,
    /// The copied versions.
    known: KnownVersions,
    next_full_copy: Instant,
}

impl SchemaFollower<'_> {
    async fn copy(&mut self) -> Result<(), MirrorError> {
        let Mirror { name, store, .. } = self.mirror;
        if store.progress::<SchemaCopy>(FEATURE, name).await?.is_none_or(|state| state.promoted) {
            self.known.clear();
            self.next_full_copy = Instant::now();
            return Ok(());
        }
        let Some(registries) = SchemaMirror::open(self.mirror).await? else { return Ok(()) };
        let is_full = Instant::now() >= self.next_full_copy;
        let content = if is_full {
            registries.read_all().await?
        } else {
            registries.source().await?.read_new_versions(&self.known).await?
        };
        // This comes after the slow read, so that old settings do not follow a promotion.
        if !registries.is_mirrored().await? {
            let advice = format!("to continue, run `dmq mirror start {name} --schemas {}`", registries.urls);
            return Err(MirrorError::Request(format!(
                "the registry of this cluster is not mirrored; {advice}"
            )));
        }
        // To resolve a conflict, the operator deletes versions that must then be copied again.
        let report = registries.copy(&content).await.inspect_err(|_| self.next_full_copy = Instant::now())?;
        if is_full {
            self.known.clear();
            self.next_full_copy = Instant::now() + FULL_COPY_INTERVAL;
        }
        self.known.extend(content.ids());
        store
            .update_progress(FEATURE, name, |state: &mut SchemaCopy| state.record(self.known.len(), &report))
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definitions_keep_their_stored_format() {
        let stored = concat!(
            r#"{"source":["a:1"],"schemas":"http://a","topics":["*"],"#,
            r#""withoutAcls":false,"external":false,"stopped":false}"#
        );
        let mut definition: MirrorDefinition = serde_json::from_str(stored).unwrap();
        assert_eq!(source_urls(&definition), Some("http://a"));
        set_source_urls(&mut definition, "http://b".to_owned());
        assert_eq!(serde_json::to_string(&definition).unwrap(), stored.replace("//a", "//b"));
    }

    #[test]
    fn a_promotion_needs_a_source_in_which_no_scope_is_writable() {
        let is_met = |modes: &[(&str, &str)]| {
            check_modes(
                modes.iter().map(|(scope, mode)| (scope.parse().unwrap(), (*mode).to_owned())).collect(),
            )
            .is_met
        };
        assert!(is_met(&[(":.:", "READONLY"), ("a", "READONLY")]));
        assert!(is_met(&[(":.:", "READONLY_OVERRIDE"), ("a", "READWRITE")]));
        assert!(!is_met(&[]));
        assert!(!is_met(&[(":.:", "READWRITE")]));
        assert!(!is_met(&[(":.:", "FORWARD")]));
        assert!(!is_met(&[(":.:", "READONLY"), ("a", "READWRITE")]));
        assert!(!is_met(&[(":.:", "READONLY"), (":.eu:", "IMPORT")]));
    }
}
