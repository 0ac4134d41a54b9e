//! Rules for the source tree that the compiler does not check, one file per rule.

mod allow_lists;
mod banned_paths;
mod budgets;
mod comments;
mod commits;
mod durations;
mod environment;
mod evidence;
mod features;
mod language;
mod layers;
mod levels;
pub(crate) mod links;
mod operations;
mod principals;
mod purity;
mod tasks;
mod user_pages;
mod wording;

use std::{fmt, path::PathBuf};

use crate::workspace::{SourceFile, Workspace};

/// A violation of a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The file, or the directory of a crate.
    pub path: PathBuf,
    /// Line number, starting at 1; 0 for the whole file.
    pub line: usize,
    /// The problem and how to fix it.
    pub message: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.path.display(), self.line, self.message)
    }
}

/// Applies a rule to the syntax tree of a file.
fn in_syntax(file: &SourceFile, check: impl FnOnce(&syn::File) -> Vec<Finding>) -> Vec<Finding> {
    match file.syntax() {
        Ok(syntax) => check(&syntax),
        Err(message) => vec![Finding { path: file.path.clone(), line: 0, message }],
    }
}

/// Applies all rules.
pub fn check(workspace: &Workspace) -> Vec<Finding> {
    let mut findings = layers::check(workspace);
    findings.extend(features::check());
    findings.extend(levels::check(&workspace.root));
    findings.extend(allow_lists::check(&workspace.root));
    findings.extend(links::check(&workspace.root));
    findings.extend(commits::check(&workspace.root));
    findings.extend(language::check(workspace));
    findings.extend(evidence::check(workspace));
    for (crate_name, file) in workspace.files() {
        if purity::is_pure(&file.path) {
            findings.extend(purity::check(file));
        }
        findings.extend(environment::check(crate_name, file));
        findings.extend(operations::check(crate_name, file));
        findings.extend(comments::check(crate_name, file));
        findings.extend(budgets::check(file));
        findings.extend(durations::check(file));
        findings.extend(tasks::check(crate_name, file));
        findings.extend(principals::check(file));
        findings.extend(wording::check(file));
    }
    findings
}
