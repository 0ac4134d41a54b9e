//! A directory of `crates/` is a layer. A crate depends only on crates in its own layer and in
//! lower ones. A pure crate has no dependency that does I/O.

use std::path::Path;

use super::{Finding, purity::is_pure};
use crate::workspace::Workspace;

/// The directories from bottom to top.
const LAYERS: &[&[&str]] = &[
    &["common"],
    &["protocol"],
    &["core"],
    &["api"],
    &["platform"],
    &["clients"],
    &["storage"],
    &["data-plane"],
    &["broker", "metadata-node"],
    &["tools"],
    &["cli"],
    &["dev"],
];

/// The front ends and the servers. No other crate of their layer depends on them.
const TOPS_OF_LAYERS: &[&str] = &["kafka-server", "rest-gateway", "broker", "metadata-node"];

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
        let Some(own) = layer(&info.dir) else {
            find(format!(
                "crate `{name}` has no layer; move it to one of the directories {:?}",
                LAYERS.concat()
            ));
            continue;
        };
        for dependency in &info.workspace_dependencies {
            let other = workspace.crates.get(dependency).and_then(|it| layer(&it.dir));
            if other > Some(own) || (other == Some(own) && TOPS_OF_LAYERS.contains(&dependency.as_str())) {
                find(format!("crate `{name}` depends on `{dependency}`, which is not below it"));
            }
        }
        for library in OTHER_TLS_LIBRARIES.iter().filter(|library| info.all_dependencies.contains(**library))
        {
            find(format!("crate `{name}` depends on `{library}`; use rustls with aws-lc-rs"));
        }
        if is_pure(&info.dir) {
            for impure in IMPURE.iter().filter(|impure| info.all_dependencies.contains(**impure)) {
                find(format!("the pure crate `{name}` depends on `{impure}`"));
            }
        }
    }
    findings
}

fn layer(directory: &Path) -> Option<usize> {
    let directory = directory.strip_prefix("crates").ok()?;
    LAYERS.iter().position(|layer| layer.iter().any(|name| directory.starts_with(name)))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::workspace::CrateInfo;

    /// `dir` and `own` are directories in `crates/`.
    fn workspace(dir: &str, own: &[&str], all: &[&str]) -> Workspace {
        let name = |dir: &&str| dir.rsplit('/').next().unwrap().to_owned();
        let entry = |dir: &str, own: &[&str], all: &[&str]| {
            let info = CrateInfo {
                dir: Path::new("crates").join(dir),
                all_dependencies: all.iter().map(name).collect(),
                workspace_dependencies: own.iter().map(name).collect(),
                files: Vec::new(),
            };
            (name(&dir), info)
        };
        let crates = own.iter().map(|dir| entry(dir, &[], &[])).chain([entry(dir, own, all)]);
        Workspace { root: PathBuf::new(), crates: crates.collect() }
    }

    #[test]
    fn downward_dependencies_pass() {
        assert_eq!(check(&workspace("broker", &["clients/metadata-client", "common"], &["tokio"])), []);
    }

    #[test]
    fn upward_and_sideways_dependencies_are_found() {
        assert_eq!(check(&workspace("clients/metadata-client", &["broker"], &[])).len(), 1);
        assert_eq!(check(&workspace("broker", &["metadata-node"], &[])).len(), 1);
        assert_eq!(check(&workspace("data-plane/rest-gateway", &["data-plane/kafka-server"], &[])).len(), 1);
        assert_eq!(check(&workspace("cli", &["dev/testkit"], &[])).len(), 1);
    }

    #[test]
    fn a_pure_crate_that_reaches_tokio_is_found() {
        assert_eq!(check(&workspace("core/metadata-core", &["common"], &["serde", "tokio"])).len(), 1);
    }

    #[test]
    fn a_second_tls_library_is_found() {
        assert_eq!(check(&workspace("platform/transport", &["common"], &["rustls", "aws-lc-rs"])), []);
        assert_eq!(check(&workspace("platform/transport", &["common"], &["rustls", "ring"])).len(), 1);
    }

    #[test]
    fn an_unknown_crate_is_found() {
        assert_eq!(check(&workspace("misc", &[], &[])).len(), 1);
    }
}
