//! `dmq` and the tests enable the same features of each library. Otherwise `cargo xtask test` would
//! compile that library again, with all crates above it, and test another program than users run.

use std::collections::BTreeSet;

use super::Finding;
use crate::suite::process;

pub(super) fn check() -> Vec<Finding> {
    let messages = match (tree("--package cli --edges no-dev"), tree("--workspace")) {
        (Ok(product), Ok(tests)) => differences(&product, &tests),
        (Err(failure), _) | (_, Err(failure)) => vec![failure],
    };
    messages.into_iter().map(|message| Finding { path: "Cargo.toml".into(), line: 0, message }).collect()
}

/// Returns a line for each use of a package, with its features.
fn tree(selection: &str) -> Result<String, String> {
    let mut tree = process::cargo(&format!("tree --locked --color never --prefix none {selection}"));
    let output = process::output(tree.args(["--format", "{p} [{f}]"]))?;
    Ok(String::from_utf8_lossy(&output).replace(" (*)", ""))
}

fn differences(product: &str, tests: &str) -> Vec<String> {
    let of_tests: BTreeSet<&str> = tests.lines().collect();
    let of_product: BTreeSet<&str> = product.lines().collect();
    let describe = |package| {
        format!("`dmq` uses {package}, but the tests add features; enable them in `[workspace.dependencies]`")
    };
    of_product.difference(&of_tests).map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_may_add_libraries_but_no_features() {
        let product = "tokio v1 [rt]\nbytes v1 []\ntokio v1 [rt]";
        assert_eq!(differences(product, "bytes v1 []\ntokio v1 [rt]\nproptest v1 [std]"), [""; 0]);
        let found = differences(product, "bytes v1 []\ntokio v1 [rt,test-util]");
        assert!(matches!(&found[..], [only] if only.contains("tokio v1 [rt]")), "{found:?}");
    }
}
