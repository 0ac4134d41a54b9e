//! Servers and clients start blocking work and read clocks through `runtime` or tokio, so that
//! tests can run them in simulated time.

use super::{
    Finding,
    banned_paths::{self, BannedPath},
};
use crate::workspace::SourceFile;

/// The crates that run outside of servers: they start real processes and measure real time.
const TOOLS: &[&str] = &[
    "bench",
    "certificates",
    "cli",
    "drill",
    "fuzz",
    "lab",
    "lab-bench",
    "launcher",
    "local-cluster",
    "operations",
    "sim",
    "testkit",
    "xtask",
];

/// The only files that may access the operating system directly; all other code goes through them.
const ALLOWED: &[&str] = &[
    "crates/platform/transport/src/connector.rs",
    "crates/platform/runtime/src/blocking.rs",
    "crates/platform/runtime/src/clock.rs",
    "crates/platform/runtime/src/parent.rs",
];

const BANNED: &[BannedPath] = &[
    (&["task", "spawn_blocking"], "use `runtime::blocking::run`"),
    (&["task", "block_in_place"], "use `runtime::blocking::run`"),
    (&["thread", "spawn"], "use `runtime::blocking::run` or `runtime::Tasks`"),
    (&["thread", "Builder"], "use `runtime::blocking::run` or `runtime::Tasks`"),
    (&["thread", "sleep"], "use `tokio::time::sleep`"),
    (&["std", "time", "Instant"], "use `tokio::time::Instant`, which follows simulated time"),
    (&["std", "time", "SystemTime"], "use `runtime::clock`"),
];

pub(super) fn check(crate_name: &str, file: &SourceFile) -> Vec<Finding> {
    if TOOLS.contains(&crate_name) || ALLOWED.iter().any(|allowed| file.path.ends_with(allowed)) {
        return Vec::new();
    }
    banned_paths::find(file, BANNED, "a server or client")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(crate_name: &str, path: &str, text: &str) -> usize {
        check(crate_name, &SourceFile { path: path.into(), text: text.to_owned() }).len()
    }

    #[test]
    fn direct_access_is_found_in_servers() {
        for text in [
            "fn f() { tokio::task::spawn_blocking(|| ()); }",
            "use std::time::{Duration, Instant};",
            "use std::{sync::Arc, time::{Duration, SystemTime}};",
            "fn f() { std::thread::sleep(PAUSE); }",
        ] {
            assert_eq!(findings("broker", "crates/broker/src/x.rs", text), 1, "{text}");
            assert_eq!(findings("drill", "crates/tools/drill/src/x.rs", text), 0, "{text}");
            assert_eq!(findings("runtime", "crates/platform/runtime/src/clock.rs", text), 0, "{text}");
            let test = format!("#[cfg(test)] mod tests {{ {text} }}");
            assert_eq!(findings("broker", "crates/broker/src/x.rs", &test), 0, "{text}");
        }
    }

    #[test]
    fn tokio_time_and_tracked_threads_pass() {
        let text =
            "use tokio::time::Instant; fn f(tasks: &Tasks) { tasks.spawn_blocking(KIND, NAME, work); }";
        assert_eq!(findings("broker", "crates/broker/src/x.rs", text), 0);
    }
}
