//! Markers of unfinished work, and ignored tests.

use super::Finding;
use crate::workspace::SourceFile;

/// The markers are split, so that this file does not contain them.
const LEFTOVERS: &[&str] =
    &[concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X:"), concat!("(to be wri", "tten)")];

const IGNORED_TEST: &str = concat!("#[ign", "ore");

pub(super) fn check(file: &SourceFile) -> Vec<Finding> {
    if !LEFTOVERS.iter().chain([&IGNORED_TEST]).any(|marker| file.text.contains(marker)) {
        return Vec::new();
    }
    let mut findings = Vec::new();
    for (index, line) in file.text.lines().enumerate() {
        let mut find =
            |message: String| findings.push(Finding { path: file.path.clone(), line: index + 1, message });
        for leftover in LEFTOVERS.iter().filter(|leftover| line.contains(**leftover)) {
            find(format!("`{leftover}`: finish it, or open an issue and leave it out of the code"));
        }
        if line.trim_start().starts_with(IGNORED_TEST) {
            find("an ignored test: make it a command of its own, with a short form in the suite".to_owned());
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leftovers_are_found() {
        let text = format!("// {}: later\nfn f() {{}}\n", concat!("TO", "DO"));
        assert_eq!(check(&SourceFile { path: "src/a.rs".into(), text }).len(), 1);
    }
}
