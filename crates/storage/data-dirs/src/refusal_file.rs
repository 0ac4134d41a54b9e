//! The evidence that a quorum has lost a change which this broker has applied.
//!
//! Such a quorum accepts new and long absent brokers, and reuses the lost versions. Without this
//! file, `dmq metadata recover` would take their copies of the metadata for the newest ones.
//! A broker with this file also joins only a quorum that proves that it has the change.

use std::path::{Path, PathBuf};

use common::MetadataVersion;

use crate::{
    DataDirError,
    files::{self, REFUSAL, Stored, is_written},
};

/// Whether the broker was refused with `version` or a later one. An unreadable file counts, too.
pub fn is_refused(data_dirs: &[PathBuf], version: MetadataVersion) -> bool {
    data_dirs.iter().any(|dir| match read(dir) {
        Ok(Stored::Intact(refused)) => refused >= version.0,
        Ok(Stored::Missing) => false,
        Ok(Stored::Invalid(_)) | Err(_) => true,
    })
}

/// Records a refusal, unless it is known.
pub fn store(data_dirs: &[PathBuf], version: MetadataVersion) {
    if !is_refused(data_dirs, version) {
        for dir in data_dirs {
            is_written(files::write(dir, REFUSAL, &version.to_string()));
        }
    }
}

pub(crate) fn read(data_dir: &Path) -> Result<Stored<u64>, DataDirError> {
    files::read(data_dir, REFUSAL, |text| text.parse().ok())
}
