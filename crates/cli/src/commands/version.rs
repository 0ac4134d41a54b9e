//! `dmq version`: the version of this program.

use std::{
    io::{self, Write},
    sync::LazyLock,
};

use serde::Serialize;

use crate::{connection::ConnectionArgs, exit::Failure, output::Render};

/// The commit, if the build set `DMQ_COMMIT`. Only this crate is recompiled when it changes.
const COMMIT: Option<&str> = option_env!("DMQ_COMMIT");

/// Returns the version and the commit, for `--version`.
pub(crate) fn version_text() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| Version::current().to_text());
    &TEXT
}

pub(crate) fn run(connection: &ConnectionArgs) -> Result<(), Failure> {
    connection.output.emit(&Version::current())
}

#[derive(Serialize)]
struct Version {
    version: &'static str,
    commit: Option<&'static str>,
}

impl Version {
    fn current() -> Self {
        Self { version: env!("CARGO_PKG_VERSION"), commit: COMMIT.filter(|commit| !commit.is_empty()) }
    }

    fn to_text(&self) -> String {
        let commit = self.commit.map(|commit| format!(" (commit {commit})"));
        format!("{}{}", self.version, commit.unwrap_or_default())
    }
}

impl Render for Version {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "dmq {}", self.to_text())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commit_is_shown_if_it_is_known() {
        assert_eq!(Version { version: "1.2.3", commit: Some("abc") }.to_text(), "1.2.3 (commit abc)");
        assert_eq!(Version { version: "1.2.3", commit: None }.to_text(), "1.2.3");
    }
}
