//! Installs `libfaketime`, which tests use to skew the clock.

use crate::postgres::run_steps;

/// Installs Debian's package with `apt-get` if the library is missing. Needs root.
pub fn ensure_installed() -> Result<(), String> {
    if is_installed() {
        return Ok(());
    }
    eprintln!("xtask: installing libfaketime, which gives tests a wrong clock");
    let install = "DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends libfaketime";
    run_steps(&["apt-get update", install], "install libfaketime manually")?;
    if is_installed() {
        Ok(())
    } else {
        Err("libfaketime is installed, but its library was not found".to_owned())
    }
}

fn is_installed() -> bool {
    let Ok(directories) = std::fs::read_dir("/usr/lib") else { return false };
    directories.flatten().any(|directory| directory.path().join("faketime/libfaketimeMT.so.1").exists())
}
