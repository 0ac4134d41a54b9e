//! Installs Debian packages with `apt-get`, as root or with `sudo`.

use std::process::Command;

use super::process;

/// Without this setting, the package `postgresql` would create and start a server of its own.
const NO_POSTGRES_SERVER: &str = "mkdir -p /etc/postgresql-common && \
     { grep -qs '^create_main_cluster' /etc/postgresql-common/createcluster.conf || \
       echo 'create_main_cluster = false' >>/etc/postgresql-common/createcluster.conf; }";

/// Whether this process may do everything that root may do.
pub(super) fn is_root() -> bool {
    process::run_quietly(process::command("id").arg("-u")).is_ok_and(|id| id == "0")
}

/// Whether a package is installed. This is false on other distributions.
pub(super) fn has_package(package: &str) -> bool {
    let mut query = process::command("dpkg-query");
    query.args(["--show", "--showformat=${db:Status-Status}", package]);
    process::run_quietly(&mut query).is_ok_and(|status| status == "installed")
}

/// Installs packages. The error says how a user can install them.
pub(super) fn install(packages: &[&str]) -> Result<(), String> {
    let names = packages.join(" ");
    if process::find("apt-get").is_none() {
        return Err("only Debian packages are installed automatically".to_owned());
    }
    // A prompt for the password would be lost in the output of the build.
    if !is_root() && process::run_quietly(&mut as_root("true")).is_err() {
        return Err(format!("run `sudo apt-get install {names}`"));
    }
    eprintln!("xtask: installing the Debian packages {names}");
    if packages.contains(&"postgresql") {
        process::run_quietly(&mut as_root(NO_POSTGRES_SERVER))?;
    }
    let apt = "DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=300";
    let script = format!("{apt} update; {apt} install --yes --no-install-recommends {names}");
    process::run_quietly(&mut as_root(&script)).map(drop)
}

fn as_root(script: &str) -> Command {
    let mut shell = process::command("sh");
    if !is_root() {
        shell = process::command("sudo");
        shell.args(["--non-interactive", "sh"]);
    }
    shell.args(["-c", script]);
    shell
}
