//! Builds the packages of `dmq`, and tests each way to install it.

use crate::{postgres::run_steps, programs, suite};

/// The directory into which `cargo install` installs the binary.
const INSTALLED: &str = "target/install";

/// Installs `dmq` with cargo, builds all packages, and starts servers from the Debian package.
pub fn build_and_test() -> Result<(), String> {
    programs::ensure_installed("musl-gcc", "musl-tools")?;
    suite::cargo(&["install", "--locked", "--path", "crates/cli", "--root", INSTALLED])?;
    let version = format!("{INSTALLED}/bin/dmq --version");
    let steps = [
        version.as_str(),
        "rm -rf target/package",
        "scripts/package.sh",
        "scripts/package/test.sh target/package/*.deb",
    ];
    run_steps(&steps, "its output contains the reason")
}
