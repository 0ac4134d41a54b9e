//! Imports versions with their ids, and marks the registry as mirrored.

use std::sync::Arc;

use registry::{ImportReport, ImportRequest, PreparedImport, RegistryError, SchemaVersion};
use runtime::clock::timestamp_ms;

use super::{SchemaService, parsing::parse_draft};

/// An import gives its thread to other requests after this many bytes of schemas.
const STEP_BYTES: usize = 256 << 10;

impl SchemaService {
    /// Adds versions regardless of modes and compatibility. With a conflict, it writes nothing.
    pub async fn import(&self, request: ImportRequest) -> Result<ImportReport, RegistryError> {
        let request = Arc::new(request);
        let it = Arc::clone(&request);
        let mut prepared = self.store.read(move |registry| Ok(registry.prepare_import(&it.versions))).await?;
        let mut done = 0;
        while done < request.versions.len() {
            let it = Arc::clone(&request);
            let step = move || {
                let count = add_some(&mut prepared, it.versions.get(done..).unwrap_or_default());
                (prepared, done + count)
            };
            (prepared, done) = self.compute(step).await;
        }
        self.store.write(move |registry, _| registry.import(&request, prepared)).await
    }

    /// Returns the name of the mirror that fills the registry.
    pub async fn mirror(&self) -> Result<Option<String>, RegistryError> {
        self.store.read(|registry| Ok(registry.mirror().map(str::to_owned))).await
    }

    /// Begins or ends the mirroring. A mirrored registry gets new versions only from imports.
    pub async fn set_mirror(&self, name: Option<String>) -> Result<(), RegistryError> {
        self.store.write(move |registry, _| registry.set_mirror(name)).await
    }
}

/// Parses the first of these versions, and returns their number. It blocks.
fn add_some(prepared: &mut PreparedImport, versions: &[SchemaVersion]) -> usize {
    let time = u64::try_from(timestamp_ms()).unwrap_or(0);
    let mut bytes = 0;
    for (index, version) in versions.iter().enumerate() {
        if bytes >= STEP_BYTES {
            return index;
        }
        bytes += version.schema.schema.len();
        prepared.add(version, time, |draft| {
            bytes += draft.references.all.iter().map(|it| it.schema.text.bytes()).sum::<usize>();
            // A backup must also be restorable under a lower memory limit.
            parse_draft(draft, false, usize::MAX).map(drop).map_err(|error| error.message)
        });
    }
    versions.len()
}
