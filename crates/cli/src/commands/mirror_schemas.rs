//! The parts of `dmq mirror` that concern the schema registry.

use feature_state::schemas::{
    RegistryContent, SchemaRegistry,
    mirroring::{self, RegistryRelease, SchemaCopy, SchemaMirror, source_urls},
};
use mirror::{Controllers, Mirror, MirrorError};

use super::mirror_failure::failure;
use crate::{
    exit::Failure,
    output::{count, say},
};

/// The schemas that a mirror copies when it starts.
pub(super) struct SchemaPlan<'a> {
    mirror: &'a Mirror,
    /// `None` if the mirror copies no registry.
    copy: Option<(SchemaMirror<'a>, RegistryContent)>,
    pub(super) conflicts: Vec<String>,
}

impl<'a> SchemaPlan<'a> {
    /// Reads the source's registry, and prints the warnings.
    pub(super) async fn new(mirror: &'a Mirror) -> Result<Self, Failure> {
        if let Some(urls) = source_urls(&mirror.definition) {
            SchemaRegistry::foreign(urls, mirror.source_config.as_deref()).await.map_err(Failure::usage)?;
        }
        let Some(registries) = SchemaMirror::open(mirror).await.map_err(failure)? else {
            return Ok(Self { mirror, copy: None, conflicts: Vec::new() });
        };
        let (content, conflicts) = Box::pin(registries.plan()).await.map_err(failure)?;
        content.warnings.iter().for_each(|warning| say!("warning: {warning}"));
        say!("the source's registry has {}", count(content.versions.len(), "version"));
        Ok(Self { mirror, copy: Some((registries, content)), conflicts })
    }

    /// Copies the schemas, and then runs `store`, which writes the definition of the mirror.
    pub(super) async fn start(
        self,
        store: impl Future<Output = Result<(), MirrorError>>,
    ) -> Result<(), Failure> {
        let Some((registries, content)) = &self.copy else { return store.await.map_err(failure) };
        if !self.conflicts.is_empty() {
            self.conflicts.iter().for_each(|conflict| say!("conflict: {conflict}"));
            return Err(Failure::failed("the mirror was not changed"));
        }
        let name = &self.mirror.name;
        let started = async {
            print_problems(name, &Box::pin(registries.start(content)).await?);
            store.await
        };
        started.await.map_err(|error| {
            say!("the registry may refuse new versions; repeat the command, or run `dmq mirror stop {name} --delete`");
            failure(error)
        })?;
        say!("the registry refuses new versions until `dmq mirror promote {name} --schemas`");
        Ok(())
    }
}

/// Ends the mirroring of the registry before a mirror is deleted. Returns whether this is all that
/// remained of the mirror.
pub(super) async fn release(name: &str, controllers: &Controllers) -> Result<bool, Failure> {
    let release = mirroring::release(name, controllers).await.map_err(failure)?;
    match &release {
        RegistryRelease::NotMirrored => {}
        RegistryRelease::Released | RegistryRelease::ReleasedOrphan => {
            say!("the registry accepts new versions again, with ids far above those of the source");
        }
        // The name is probably mistyped, which the caller reports.
        RegistryRelease::Unknown(error) => say!("warning: {error}"),
    }
    Ok(matches!(release, RegistryRelease::ReleasedOrphan))
}

pub(super) fn print_problems(mirror: &str, schemas: &SchemaCopy) {
    if let Some(error) = &schemas.error {
        say!("mirror `{mirror}`: schemas: {error}");
    }
    for version in &schemas.unparsable {
        say!(
            "mirror `{mirror}`: {version} cannot be parsed; it is served, but cannot decode or validate records"
        );
    }
}

pub(super) fn phase(schemas: &SchemaCopy) -> &'static str {
    match schemas {
        SchemaCopy { promoted: true, .. } => "promoted",
        SchemaCopy { error: Some(_), .. } => "failed",
        SchemaCopy { .. } => "copying",
    }
}
