//! The tests and drills that the page of guarantees names exist.
//!
//! Names are compared with the source text, so the rule needs no build. The name of a test consists
//! of the modules in the path of its file, and of its function. Inline modules are left out.

use std::{collections::BTreeMap, fs, path::Path};

use super::Finding;
use crate::workspace::Workspace;

const PAGE: &str = "docs/reference/guarantees.md";

/// The files that define the drills of `dmq` and of the lab.
const CATALOGUE: &str = "crates/tools/drill/src/catalogue.rs";
const LAB_CATALOGUE: &str = "crates/dev/lab/src/catalogue.rs";

pub(super) fn check(workspace: &Workspace) -> Vec<Finding> {
    let page = match fs::read_to_string(workspace.root.join(PAGE)) {
        Ok(page) => page,
        Err(error) => return vec![Finding { path: PAGE.into(), line: 0, message: error.to_string() }],
    };
    let mut evidence = Evidence::default();
    for (crate_name, file) in workspace.files() {
        evidence.add_tests(crate_name, &file.path, &file.text);
        if file.path == Path::new(CATALOGUE) {
            evidence.drills = drill_names(&file.text);
        } else if file.path == Path::new(LAB_CATALOGUE) {
            evidence.lab_drills = drill_names(&file.text);
        }
    }
    evidence.check(&page)
}

#[derive(Default)]
struct Evidence {
    /// The names of the tests of each crate.
    tests: BTreeMap<String, Vec<String>>,
    drills: Vec<String>,
    lab_drills: Vec<String>,
}

impl Evidence {
    fn add_tests(&mut self, crate_name: &str, path: &Path, text: &str) {
        let modules = modules(path);
        let tests = self.tests.entry(crate_name.to_owned()).or_default();
        let mut is_test = false;
        for line in text.lines().map(str::trim_start) {
            is_test |=
                ["#[test]", "#[tokio::test", "on_both_databases!"].iter().any(|it| line.starts_with(it));
            if is_test && let Some(rest) = line.trim_start_matches("async ").strip_prefix("fn ") {
                tests.push(format!("{modules}{}", rest.split('(').next().unwrap_or_default()));
                is_test = false;
            }
        }
    }

    fn check(&self, page: &str) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (index, line) in page.lines().enumerate() {
            let problems = line.split('`').skip(1).step_by(2).filter_map(|span| self.problem(span));
            findings.extend(problems.map(|message| Finding { path: PAGE.into(), line: index + 1, message }));
        }
        findings
    }

    /// Returns why a command demonstrates nothing. Other code has no problem.
    fn problem(&self, code: &str) -> Option<String> {
        match code.split_whitespace().collect::<Vec<_>>().as_slice() {
            ["cargo", "xtask", "test", "-p", package, words @ ..] => self.missing_test(Some(package), words),
            ["cargo", "xtask", "test", words @ ..] => self.missing_test(None, words),
            ["cargo", "test", ..] => Some(format!("`{code}` passes without tests; use `cargo xtask test`")),
            ["dmq", "drill", "run", name, ..] => drill_problem(code, name, self.drills.iter()),
            ["cargo", "xtask", "lab", "drill", "run", name, ..] => {
                drill_problem(code, name, self.drills.iter().chain(&self.lab_drills))
            }
            _ => None,
        }
    }

    fn missing_test(&self, package: Option<&str>, words: &[&str]) -> Option<String> {
        let crates = self.tests.iter().filter(|(name, _)| package.is_none_or(|it| it == name.as_str()));
        let tests: Vec<&String> = crates.flat_map(|(_, tests)| tests).collect();
        let package = package.unwrap_or("the workspace");
        if tests.is_empty() {
            return Some(format!("{package} has no tests"));
        }
        let missing = words.iter().find(|word| !tests.iter().any(|test| test.contains(**word)))?;
        Some(format!("{package} has no test with `{missing}` in its name"))
    }
}

fn drill_names(catalogue: &str) -> Vec<String> {
    catalogue
        .split("Drill::new(")
        .skip(1)
        .filter_map(|row| row.split('"').nth(1))
        .map(str::to_owned)
        .collect()
}

fn drill_problem<'a>(code: &str, name: &str, mut known: impl Iterator<Item = &'a String>) -> Option<String> {
    if !known.any(|known| known == name) {
        return Some(format!("the drill `{name}` does not exist"));
    }
    (!code.contains(" --ephemeral")).then(|| format!("`{code}` needs a running cluster; add `--ephemeral`"))
}

/// The modules of a file, each followed by `::`. The name of a test program is not a module.
fn modules(path: &Path) -> String {
    let path = path.with_extension("");
    let mut parts = path.iter().filter_map(|part| part.to_str());
    if parts.find(|part| ["src", "tests"].contains(part)) == Some("tests") {
        parts.next();
    }
    parts.filter(|part| !["lib", "main", "mod"].contains(part)).flat_map(|part| [part, "::"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(page: &str) -> Vec<String> {
        let mut evidence = Evidence::default();
        let source = "#[test]\nfn a_lock_expires() {}\nfn helper() {}\n";
        evidence.add_tests("sim", Path::new("crates/sim/tests/scenarios/locks/mod.rs"), source);
        evidence.drills = drill_names(r#"Drill::new("kill-broker", "other", steps)"#);
        evidence.lab_drills = vec!["soak".to_owned()];
        evidence.check(page).into_iter().map(|finding| finding.message).collect()
    }

    #[test]
    fn each_word_must_select_a_test() {
        assert_eq!(findings("`cargo xtask test -p sim locks::a_lock expires`, `acks=all`"), [""; 0]);
        assert_eq!(
            findings("`cargo xtask test locks helper`"),
            ["the workspace has no test with `helper` in its name"]
        );
        assert_eq!(
            findings("`cargo xtask test -p sim scenarios`"),
            ["sim has no test with `scenarios` in its name"]
        );
        assert_eq!(findings("`cargo xtask test -p broker`"), ["broker has no tests"]);
        assert_eq!(
            findings("`cargo test x`"),
            ["`cargo test x` passes without tests; use `cargo xtask test`"]
        );
    }

    #[test]
    fn drills_exist_and_start_their_own_cluster() {
        assert_eq!(findings("`cargo xtask lab drill run soak --ephemeral`"), [""; 0]);
        assert_eq!(findings("`dmq drill run soak --ephemeral`"), ["the drill `soak` does not exist"]);
        assert_eq!(findings("`dmq drill run kill-broker --ephemeral`"), [""; 0]);
        assert_eq!(findings("`dmq drill run other --ephemeral`"), ["the drill `other` does not exist"]);
        assert_eq!(
            findings("`dmq drill run kill-broker`"),
            ["`dmq drill run kill-broker` needs a running cluster; add `--ephemeral`"]
        );
    }
}
