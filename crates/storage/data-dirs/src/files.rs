//! Reads and writes the small files of a data directory. Each one has a checksum.

use std::{io, path::Path};

use runtime::atomic_file::{self, ReadError, WriteError};

use crate::DataDirError;

pub(crate) const IDENTITY: &str = "meta.properties";
pub(crate) const STAMPS: &str = "directory-stamps";
pub(crate) const PAIRS: &str = "paired-stamps";
pub(crate) const KNOWN: &str = "data-directories";
pub(crate) const QUORUM: &str = "quorum-id";
pub(crate) const REFUSAL: &str = "metadata-refused";

/// The file in a replica's directory that contains the ids of its topic and its log.
pub const PARTITION_METADATA: &str = "partition.metadata";

const FORMAT_VERSION: u32 = 1;

/// The content of a file.
#[derive(Debug)]
pub(crate) enum Stored<T> {
    Missing,
    /// The file is damaged or has an unknown format. The text names the file and the problem.
    Invalid(String),
    Intact(T),
}

impl<T> Stored<T> {
    pub(crate) fn intact(&self) -> Option<&T> {
        if let Self::Intact(content) = self { Some(content) } else { None }
    }
}

pub(crate) fn read<T>(
    dir: &Path,
    name: &str,
    parse: fn(&str) -> Option<T>,
) -> Result<Stored<T>, DataDirError> {
    let file = dir.join(name);
    match atomic_file::read(&file, FORMAT_VERSION) {
        Ok(None) => Ok(Stored::Missing),
        Ok(Some(text)) => Ok(parse(&String::from_utf8_lossy(&text))
            .map_or_else(|| Stored::Invalid(format!("{} is damaged", file.display())), Stored::Intact)),
        Err(ReadError::Io { path, source }) => Err(DataDirError::Io { path, action: "read", source }),
        Err(error) => Ok(Stored::Invalid(error.to_string())),
    }
}

/// Replaces a file atomically and durably.
pub(crate) fn write(dir: &Path, name: &str, text: &str) -> Result<(), DataDirError> {
    atomic_file::write(&dir.join(name), FORMAT_VERSION, text.as_bytes()).map_err(|error| match error {
        WriteError::Io { path, action, source } => DataDirError::Io { path, action, source },
        WriteError::TooLarge { .. } => DataDirError::io(dir, "write")(io::Error::other(error)),
    })
}

/// Returns whether a write has succeeded. For files that must not stop a broker with a full disk.
pub(crate) fn is_written(result: Result<(), DataDirError>) -> bool {
    result.inspect_err(|error| tracing::warn!(event = "data_dir.not_written", "{error}")).is_ok()
}
