//! Finds the programs that the tests start.

use std::{
    env,
    path::{self, Path, PathBuf},
    sync::LazyLock,
};

/// Returns the absolute path of the binary under test: `$DMQ`, or else the one in the target
/// directory of this test. `cargo xtask test` builds the latter, but `cargo test` does not.
///
/// # Panics
/// If the binary does not exist.
pub fn dmq() -> &'static Path {
    static BINARY: LazyLock<PathBuf> = LazyLock::new(|| {
        let binary = match env::var_os("DMQ") {
            Some(binary) => path::absolute(binary).expect("DMQ is a valid path"),
            None => built_program("dmq"),
        };
        assert!(
            binary.is_file(),
            "{} does not exist; run the tests with `cargo xtask test`, or set DMQ",
            binary.display()
        );
        binary
    });
    &BINARY
}

/// Returns the absolute path of `dmq-lab` in the target directory of this test.
pub fn dmq_lab() -> PathBuf {
    built_program("dmq-lab")
}

fn built_program(name: &str) -> PathBuf {
    // The depth of a test executable below `target/<profile>` depends on the version of cargo.
    let test = env::current_exe().expect("the path of the test executable is known");
    let profile = test.ancestors().find(|directory| directory.join(".cargo-lock").exists());
    profile.expect("the test is in a target directory").join(name)
}
