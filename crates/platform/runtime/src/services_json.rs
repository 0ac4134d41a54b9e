//! Reads `services.json` from disk.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use settings::services_json::{ClusterConfig, ConfigErrors};
use thiserror::Error;

/// The directory in which `dmq up` keeps the files of a cluster, relative to its base directory.
pub const UP_DIRECTORY: &str = "data";

/// The configuration of the cluster that `dmq up` runs, in [`UP_DIRECTORY`].
pub const UP_SERVICES_FILE: &str = "services.running.json";

/// The reason why a configuration cannot be loaded.
#[derive(Debug, Error)]
pub enum LoadError {
    #[error("cannot read {path}: {source}{advice}")]
    Io {
        path: PathBuf,
        source: io::Error,
        /// Where to find or how to create the file.
        advice: String,
    },
    #[error("{path} is invalid:\n{errors}")]
    Invalid {
        path: PathBuf,
        /// All errors in the file, one per line.
        errors: ConfigErrors,
    },
}

/// Reads and validates the file at `path`.
///
/// # Errors
/// Returns [`LoadError`]. The process should exit with code 2.
pub fn load(path: &Path) -> Result<ClusterConfig, LoadError> {
    let text = fs::read_to_string(path).map_err(|source| {
        let is_missing = source.kind() == io::ErrorKind::NotFound;
        let advice = if is_missing { name_other_file(Path::new(UP_DIRECTORY)) } else { String::new() };
        LoadError::Io { path: path.to_owned(), source, advice }
    })?;
    ClusterConfig::parse(&text).map_err(|errors| LoadError::Invalid { path: path.to_owned(), errors })
}

fn name_other_file(directory: &Path) -> String {
    let file = directory.join(UP_SERVICES_FILE);
    if file.exists() {
        format!("; for the cluster of `dmq up`, use --services {}", file.display())
    } else {
        "; `dmq cluster init HOST HOST HOST` writes one for several machines, and `dmq up` starts a cluster \
         on this machine without one"
            .to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_for_a_missing_file_names_the_file_of_up_or_the_command_that_creates_one() {
        let directory = tempfile::tempdir().unwrap();
        assert!(name_other_file(directory.path()).starts_with("; `dmq cluster init HOST HOST HOST` "));
        let error = load(&directory.path().join("services.json")).unwrap_err().to_string();
        assert!(error.contains("services.json: No such file"), "{error}");
        let file = directory.path().join(UP_SERVICES_FILE);
        fs::write(&file, "{}").unwrap();
        assert!(name_other_file(directory.path()).ends_with(&format!("--services {}", file.display())));
    }
}
