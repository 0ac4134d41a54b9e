//! The workflows for GitHub Actions.

use std::process::Command;

/// If `shellcheck` is installed, actionlint also checks the scripts in the workflows.
#[test]
fn the_workflows_are_valid_with_actionlint() {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
    let workflows = std::fs::read_dir(format!("{root}/.github/workflows")).unwrap();
    // Without arguments, actionlint works only in a Git repository.
    let files = workflows.map(|entry| entry.unwrap().path());
    let output = Command::new("actionlint").args(files).current_dir(root).output().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&printed));
}
