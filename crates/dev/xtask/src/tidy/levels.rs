//! A crate at `opt-level = "s"` depends on no crate at level 0. It would call the unoptimized
//! generics of that crate, such as `Vec<u8>::push`, instead of compiling its own (Cargo book,
//! "Overrides and generics").

use std::{collections::BTreeSet, fs, path::Path};

use super::Finding;
use crate::suite::process;

const TREE: &str = "tree --locked --color never --prefix depth --workspace --edges normal,no-proc-macro";

pub(super) fn check(root: &Path) -> Vec<Finding> {
    let manifest = fs::read_to_string(root.join("Cargo.toml"));
    let messages = match (manifest, process::output(&mut process::cargo(TREE))) {
        (Ok(manifest), Ok(tree)) => violations(&manifest, &String::from_utf8_lossy(&tree)),
        (Err(error), _) => vec![format!("cannot be read: {error}")],
        (_, Err(failure)) => vec![failure],
    };
    messages.into_iter().map(|message| Finding { path: "Cargo.toml".into(), line: 0, message }).collect()
}

fn violations(manifest: &str, tree: &str) -> Vec<String> {
    let crates_at = |level: &str| -> BTreeSet<&str> {
        let overrides = manifest.lines().filter_map(|line| line.split_once(".opt-level = "));
        overrides.filter(|(_, value)| value.starts_with(level)).map(|(name, _)| name).collect()
    };
    let warm = crates_at("\"s\"");
    let edges = edges(tree);
    let mut messages = Vec::new();
    if warm.is_empty() {
        messages.push("no level was found; write each as `NAME.opt-level = LEVEL`".to_owned());
    }
    for cold in crates_at("0") {
        let mut dependents = BTreeSet::new();
        let mut remaining = vec![cold];
        while let Some(name) = remaining.pop() {
            let direct = edges.iter().filter(|(_, to)| *to == name).map(|(from, _)| *from);
            remaining.extend(direct.filter(|from| dependents.insert(*from)));
        }
        if let Some(name) = dependents.intersection(&warm).next() {
            messages.push(format!("`{name}` has level \"s\", so its dependency `{cold}` must be optimized"));
        }
    }
    messages
}

/// Returns the pairs of a crate and a direct dependency, from lines such as `2tokio v1.0.0`.
fn edges(tree: &str) -> BTreeSet<(&str, &str)> {
    let mut edges = BTreeSet::new();
    let mut path = Vec::new();
    for word in tree.lines().filter_map(|line| line.split_whitespace().next()) {
        let name = word.trim_start_matches(|it: char| it.is_ascii_digit());
        path.truncate(word.trim_end_matches(name).parse().unwrap_or(0));
        edges.extend(path.last().map(|parent| (*parent, name)));
        path.push(name);
    }
    edges
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cold_crate_is_found_below_a_warm_one_but_not_next_to_it() {
        let tree = "0cli v1\n1client v1\n2h2 v1\n1node v1\n2client v1 (*)\n1yaml v1\n";
        let with_cold = |name: &str| {
            violations(&format!("node.opt-level = \"s\"\ncli.opt-level = 0\n{name}.opt-level = 0"), tree)
        };
        assert_eq!(with_cold("yaml"), [""; 0]);
        assert_eq!(with_cold("h2"), ["`node` has level \"s\", so its dependency `h2` must be optimized"]);
    }
}
