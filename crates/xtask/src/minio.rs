//! Installs MinIO, the S3 server that tests start. Debian has no package for it, but conda-forge
//! does.

use std::{env, path::Path, process::Command};

use crate::programs::is_installed;

/// `testkit` looks for the server in this directory.
const DIRECTORY: &str = "target/minio";

const PACKAGE: &str = "minio-server=2025.01.20.14.49.07";

/// Programs that install packages from conda-forge. They all accept the same options.
const INSTALLERS: [&str; 3] = ["micromamba", "mamba", "conda"];

/// Whether tests can start the server.
pub fn is_available() -> bool {
    Path::new(DIRECTORY).join("bin/minio").is_file() || is_installed("minio", env::var_os("PATH").as_deref())
}

/// Installs the server in `target` if it is missing. If this is not possible, prints the reason:
/// the tests that need the server then count as skipped.
pub fn install() {
    if is_available() {
        return;
    }
    let path = env::var_os("PATH");
    let Some(installer) = INSTALLERS.into_iter().find(|program| is_installed(program, path.as_deref()))
    else {
        eprintln!(
            "xtask: tests with an S3 server are skipped; install micromamba, mamba or conda to run them"
        );
        return;
    };
    eprintln!("xtask: installing {PACKAGE}, whose S3 server the tests start");
    // Remove any files left by an interrupted installation.
    let _ = std::fs::remove_dir_all(DIRECTORY);
    let options =
        ["--yes", "--quiet", "--override-channels", "--channel", "conda-forge", "--prefix", DIRECTORY];
    match Command::new(installer).arg("create").args(options).arg(PACKAGE).status() {
        Ok(status) if status.success() => {}
        Ok(status) => {
            eprintln!("xtask: tests with an S3 server are skipped: `{installer}` exited with {status}")
        }
        Err(error) => {
            eprintln!("xtask: tests with an S3 server are skipped: cannot start `{installer}`: {error}")
        }
    }
}
