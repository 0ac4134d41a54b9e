//! Installs the PostgreSQL server that tests start.

use std::{path::Path, process::Command};

/// Installs Debian's package with `apt-get` if the server is missing. Needs root.
pub fn ensure_installed() -> Result<(), String> {
    if is_installed() {
        return Ok(());
    }
    eprintln!("xtask: installing postgresql, whose server the tests start");
    // Without this setting, the package would create and start its own server.
    let quiet = "mkdir -p /etc/postgresql-common && \
                 grep -qs '^create_main_cluster' /etc/postgresql-common/createcluster.conf || \
                 echo 'create_main_cluster = false' >> /etc/postgresql-common/createcluster.conf";
    let install = "DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends postgresql";
    run_steps(&[quiet, "apt-get update", install], "install the PostgreSQL server manually")?;
    if is_installed() {
        Ok(())
    } else {
        Err("postgresql is installed, but its server binary was not found".to_owned())
    }
}

/// Runs shell commands in order. `advice` tells the user what to do if one fails.
pub(crate) fn run_steps(steps: &[&str], advice: &str) -> Result<(), String> {
    for step in steps {
        match Command::new("sh").args(["-c", step]).status() {
            Ok(status) if status.success() => {}
            Ok(status) => return Err(format!("`{step}` exited with {status}; {advice}")),
            Err(error) => return Err(format!("cannot start `{step}`: {error}")),
        }
    }
    Ok(())
}

fn is_installed() -> bool {
    let Ok(versions) = std::fs::read_dir("/usr/lib/postgresql") else { return false };
    versions.flatten().any(|version| Path::new(&version.path()).join("bin/postgres").exists())
}
