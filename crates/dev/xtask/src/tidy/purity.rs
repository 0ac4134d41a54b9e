//! A pure crate must not read the clock, random numbers, files or the environment. It receives such
//! inputs as arguments.

use std::path::Path;

use super::{
    Finding,
    banned_paths::{self, BannedPath},
};
use crate::workspace::SourceFile;

/// Paths that access the outside world, each with an alternative.
const BANNED: &[BannedPath] = &[
    (&["Instant", "now"], "take the time as an argument"),
    (&["SystemTime", "now"], "take the time as an argument"),
    (&["Timestamp", "now"], "take the time as an argument"),
    (&["ZonedDateTime", "now"], "take the time as an argument"),
    (&["Uuid", "new_v4"], "take the id as an argument"),
    (&["Uuid", "now_v7"], "take the id as an argument"),
    (&["std", "fs"], "read files in an impure crate"),
    (&["net", "TcpListener"], "open sockets in an impure crate"),
    (&["net", "TcpStream"], "open sockets in an impure crate"),
    (&["net", "UdpSocket"], "open sockets in an impure crate"),
    (&["net", "ToSocketAddrs"], "resolve names in an impure crate"),
    (&["std", "env"], "read the environment in an impure crate"),
    (&["std", "process"], "start processes in an impure crate"),
    (&["thread", "spawn"], "start threads in an impure crate"),
    (&["thread", "sleep"], "wait in an impure crate"),
    (&["collections", "HashMap"], "its order is random: use a BTreeMap"),
    (&["collections", "HashSet"], "its order is random: use a BTreeSet"),
];

pub(super) fn is_pure(path: &Path) -> bool {
    ["crates/common", "crates/core", "crates/api/explain"].iter().any(|it| path.starts_with(it))
}

pub(super) fn check(file: &SourceFile) -> Vec<Finding> {
    banned_paths::find(file, BANNED, "a pure crate")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(text: &str) -> usize {
        check(&SourceFile { path: "crates/common/src/x.rs".into(), text: text.to_owned() }).len()
    }

    #[test]
    fn clocks_and_randomness_are_found() {
        assert_eq!(findings("fn f() { let _ = std::time::Instant::now(); }"), 1);
        assert_eq!(findings("fn f() { let _ = Uuid::new_v4(); }"), 1);
        assert_eq!(findings("use std::{fs, fmt};"), 1);
        assert_eq!(findings("use std::collections::{BTreeMap, HashMap};"), 1);
    }

    #[test]
    fn tests_are_exempt() {
        assert_eq!(findings("#[cfg(test)] mod tests { fn f() { std::fs::read(\"x\"); } }"), 0);
    }
}
