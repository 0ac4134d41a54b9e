//! A crate only depends on crates in lower layers. A pure crate has no dependency that does I/O.

use super::Finding;
use super::purity::is_pure;
use crate::workspace::Workspace;

/// The layers from top to bottom. Crates in the same layer do not depend on each other.
const LAYERS: &[&[&str]] = &[
    &["cli"],
    &["drill"],
    &["local-cluster"],
    &["broker", "metadata-node", "console"],
    &["rest-gateway"],
    &["kafka-server"],
    &["coordinator-runtime"],
    &["replica-manager", "mirror"],
    &["cluster-link", "backup", "tiered-storage"],
    &["metadata-client", "kafka-client"],
    &["runtime", "commit-log", "object-storage"],
    &["transport"],
    &["certificates", "oidc"],
    &["record-batch"],
    &["explain"],
    &["http-api"],
    &["replica"],
    &["coordinator", "share"],
    &["kafka-wire"],
    &["metadata-core"],
    &["settings", "access"],
    // base2histogram and chrono-tz (crates/openraft-*) are dependencies of openraft.
    &["common", "local-files", "base2histogram", "chrono-tz"],
];

/// Only tests may depend on these crates, which may depend on any crate.
const DEVELOPMENT_ONLY: &[&str] = &["testkit", "xtask", "fuzz", "sim", "system-tests"];

/// A pure crate must not depend on these crates, directly or indirectly: runtimes, sockets,
/// databases, randomness.
const IMPURE: &[&str] =
    &["tokio", "axum", "sqlx", "reqwest", "hyper", "mio", "rand", "chrono", "time", "openraft"];

/// TLS libraries other than rustls with aws-lc-rs. With two providers, rustls panics at the first
/// connection that does not select one explicitly.
const OTHER_TLS_LIBRARIES: &[&str] = &["ring", "openssl", "native-tls"];

pub(super) fn check(workspace: &Workspace) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, info) in &workspace.crates {
        let mut find =
            |message: String| findings.push(Finding { path: info.dir.join("Cargo.toml"), line: 0, message });
        if DEVELOPMENT_ONLY.contains(&name.as_str()) {
            continue;
        }
        let Some(own) = layer(name) else {
            find(format!("crate `{name}` has no layer; give it one in xtask/src/tidy/layers.rs"));
            continue;
        };
        for dependency in &info.workspace_dependencies {
            match layer(dependency) {
                Some(below) if below > own => {}
                Some(_) => {
                    find(format!("crate `{name}` depends on `{dependency}`, which is not in a lower layer"))
                }
                None => {
                    find(format!("crate `{name}` depends on `{dependency}`, which is only for development"))
                }
            }
        }
        for library in OTHER_TLS_LIBRARIES.iter().filter(|library| info.all_dependencies.contains(**library))
        {
            find(format!("crate `{name}` depends on `{library}`; use rustls with aws-lc-rs"));
        }
        if is_pure(name) {
            for impure in IMPURE.iter().filter(|impure| info.all_dependencies.contains(**impure)) {
                find(format!("the pure crate `{name}` depends on `{impure}`"));
            }
        }
    }
    findings
}

fn layer(name: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&name))
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, path::PathBuf};

    use super::*;
    use crate::workspace::CrateInfo;

    fn workspace(name: &str, own: &[&str], all: &[&str]) -> Workspace {
        let names = |list: &[&str]| list.iter().map(|name| (*name).to_owned()).collect();
        let info = CrateInfo {
            dir: PathBuf::from(name),
            all_dependencies: names(all),
            workspace_dependencies: names(own),
            files: Vec::new(),
        };
        Workspace { root: PathBuf::new(), crates: BTreeMap::from([(name.to_owned(), info)]) }
    }

    #[test]
    fn downward_dependencies_pass() {
        assert_eq!(check(&workspace("broker", &["metadata-client", "common"], &["tokio"])), []);
    }

    #[test]
    fn upward_and_sideways_dependencies_are_found() {
        assert_eq!(check(&workspace("metadata-client", &["broker"], &[])).len(), 1);
        assert_eq!(check(&workspace("broker", &["metadata-node"], &[])).len(), 1);
        assert_eq!(check(&workspace("cli", &["testkit"], &[])).len(), 1);
    }

    #[test]
    fn a_pure_crate_that_reaches_tokio_is_found() {
        assert_eq!(check(&workspace("metadata-core", &["common"], &["serde", "tokio"])).len(), 1);
    }

    #[test]
    fn a_second_tls_library_is_found() {
        assert_eq!(check(&workspace("transport", &["common"], &["rustls", "aws-lc-rs"])), []);
        assert_eq!(check(&workspace("transport", &["common"], &["rustls", "ring"])).len(), 1);
    }

    #[test]
    fn an_unknown_crate_is_found() {
        assert_eq!(check(&workspace("misc", &[], &[])).len(), 1);
    }
}
