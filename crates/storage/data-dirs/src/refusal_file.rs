//! The evidence that a quorum has lost a change which this broker has applied.
//!
//! Such a quorum accepts new and long absent brokers, and reuses the lost versions. Without this
//! file, `dmq metadata recover` would take their copies of the metadata for the newest ones.
//! A broker with this file also joins only a quorum that proves that it has the change.

use std::path::PathBuf;

use common::MetadataVersion;
use runtime::atomic_file;

const FILE_NAME: &str = "metadata-refused";
const FORMAT_VERSION: u32 = 1;

/// Whether the broker was refused with `version` or a later one. A damaged file counts as a
/// refusal. Blocks.
pub fn is_refused(data_dirs: &[PathBuf], version: MetadataVersion) -> bool {
    data_dirs.iter().any(|dir| match atomic_file::read(&dir.join(FILE_NAME), FORMAT_VERSION) {
        Ok(Some(text)) => {
            String::from_utf8_lossy(&text).parse().ok().is_none_or(|refused: u64| refused >= version.0)
        }
        Ok(None) => false,
        Err(_) => true,
    })
}

/// Records a refusal, unless it is known. Blocks.
pub fn store(data_dirs: &[PathBuf], version: MetadataVersion) {
    if is_refused(data_dirs, version) {
        return;
    }
    for dir in data_dirs {
        if let Err(error) =
            atomic_file::write(&dir.join(FILE_NAME), FORMAT_VERSION, version.to_string().as_bytes())
        {
            tracing::warn!(
                event = "data_dir.no_metadata",
                "cannot record the refusal of the quorum: {error}"
            );
        }
    }
}
