//! Installs programs that tests and builds need.

use std::{env, ffi::OsStr};

use crate::{
    faketime, minio,
    postgres::{self, run_steps},
};

/// The programs used by the commands in the README and the tour. Each has a Debian package of the
/// same name.
const TYPED: &[&str] = &["curl", "kcat", "sqlite3"];

/// Installs the programs that the tests of the workspace need.
pub fn install_all() -> Result<(), String> {
    postgres::ensure_installed()?;
    ensure_typed_installed()?;
    minio::install();
    faketime::ensure_installed()
}

/// Installs the programs that the README and the tour use.
fn ensure_typed_installed() -> Result<(), String> {
    TYPED.iter().try_for_each(|program| ensure_installed(program, program))
}

/// Installs a Debian package with `apt-get` if `program` is missing. Needs root.
pub fn ensure_installed(program: &str, package: &str) -> Result<(), String> {
    if is_installed(program, env::var_os("PATH").as_deref()) {
        return Ok(());
    }
    eprintln!("xtask: installing {package}");
    let install =
        format!("DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends {package}");
    run_steps(&["apt-get update", &install], &format!("install the package {package} as root"))
}

pub(crate) fn is_installed(program: &str, path: Option<&OsStr>) -> bool {
    path.is_some_and(|path| env::split_paths(path).any(|directory| directory.join(program).is_file()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_found_in_the_directories_of_path() {
        let manifest = OsStr::new(env!("CARGO_MANIFEST_DIR"));
        assert!(is_installed("Cargo.toml", Some(manifest)));
        assert!(!is_installed("no-such-program", Some(manifest)));
        assert!(!is_installed("Cargo.toml", None));
    }
}
