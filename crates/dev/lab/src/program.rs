//! Finds the `dmq` program under test.

use std::{env, path::PathBuf};

use drill::DrillError;

/// Returns the absolute path of `$DMQ`, or else of the `dmq` next to this executable.
pub(crate) fn dmq() -> Result<PathBuf, DrillError> {
    let path = match env::var_os("DMQ") {
        Some(path) => PathBuf::from(path),
        None => env::current_exe()?.with_file_name("dmq"),
    };
    path.canonicalize().map_err(|error| {
        DrillError::usage(format!("cannot access {}: {error}; build it, or set DMQ", path.display()))
    })
}
