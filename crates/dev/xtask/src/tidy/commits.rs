//! Commit subjects have the form `area: summary` and at most 72 characters. A change that affects
//! several areas lists them: `backup, mirror: summary`.

use std::{path::Path, process::Command};

use super::Finding;

/// The rule applies to commits after this one.
const BEFORE: &str = "01ad9c9";

const SUBJECT_CHARACTERS_MAX: usize = 72;

/// Checks new commits. A tree without history, such as an unpacked archive, passes.
pub(super) fn check(root: &Path) -> Vec<Finding> {
    let range = format!("{BEFORE}..HEAD");
    let log = Command::new("git").args(["log", "--format=%h %s", &range]).current_dir(root).output();
    let Some(output) = log.ok().filter(|output| output.status.success()) else { return Vec::new() };
    String::from_utf8_lossy(&output.stdout).lines().filter_map(check_line).collect()
}

fn check_line(line: &str) -> Option<Finding> {
    let (commit, subject) = line.split_once(' ')?;
    let problem = problem(subject)?;
    Some(Finding { path: commit.into(), line: 0, message: format!("commit subject `{subject}` {problem}") })
}

fn problem(subject: &str) -> Option<String> {
    let is_area = |area: &str| {
        !area.is_empty()
            && area.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_/".contains(c))
    };
    let length = subject.chars().count();
    if length > SUBJECT_CHARACTERS_MAX {
        return Some(format!("has {length} characters; the maximum is {SUBJECT_CHARACTERS_MAX}"));
    }
    let has_area = subject
        .split_once(": ")
        .is_some_and(|(areas, summary)| areas.split(", ").all(is_area) && !summary.is_empty());
    (!has_area && !subject.starts_with("Merge ") && !subject.starts_with("Revert "))
        .then(|| "does not start with `area: `".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_have_an_area_and_a_length() {
        assert_eq!(problem("rest-groups: release leases when the client disconnects"), None);
        assert_eq!(problem("backup, mirror: compile long operations once"), None);
        assert_eq!(problem("Merge branch 'x'"), None);
        assert!(problem("backup, : compile long operations once").is_some());
        assert!(problem("release leases").is_some());
        assert!(problem("REST groups: release leases").is_some());
        assert!(problem(&format!("log: {}", "x".repeat(68))).is_some());
    }
}
