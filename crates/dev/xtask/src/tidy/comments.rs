//! Public types and free functions have a doc comment. A field has one only if it adds something
//! to the name. The comments in `http-api` are the OpenAPI document, so they may repeat it.

use super::{Finding, language};
use crate::workspace::SourceFile;

const DOCUMENTED: &[&str] = &["pub struct ", "pub enum ", "pub trait ", "pub fn ", "pub async fn "];

/// With these derives, comments become help texts or descriptions of the API.
const PUBLISHING_DERIVES: &[&str] = &["Args", "IntoParams", "Parser", "Subcommand", "ToSchema"];

/// Relies on the formatting of `cargo fmt`: items start in the first column after an empty line.
pub(super) fn check(crate_name: &str, file: &SourceFile) -> Vec<Finding> {
    if crate_name == "http-api" || file.is_test_only() || language::is_generated(&file.path) {
        return Vec::new();
    }
    let mut findings = Vec::new();
    let mut comment = Vec::new();
    let mut is_published = false;
    for (line, text) in (1..).zip(file.text.lines()) {
        let mut find = |message: &str| {
            findings.push(Finding { path: file.path.clone(), line, message: message.to_owned() })
        };
        if let Some(sentence) = text.trim_start().strip_prefix("///") {
            comment.push(sentence);
        } else if text.starts_with("#[derive") {
            is_published = PUBLISHING_DERIVES.iter().any(|name| text.contains(name));
        } else if comment.is_empty() && DOCUMENTED.iter().any(|start| text.starts_with(start)) {
            find("a public type or function needs a doc comment");
        } else if text.is_empty() || (!text.contains('"') && (text.contains(": ") || text.ends_with('{'))) {
            if !is_published && matches!(comment[..], [sentence] if repeats_field(sentence, text)) {
                find("the comment only repeats the name of the field; delete it");
            }
            comment.clear();
        }
    }
    findings
}

fn repeats_field(sentence: &str, declaration: &str) -> bool {
    let name = declaration.split_once(": ").and_then(|(before, _)| before.rsplit(' ').next());
    name.is_some_and(|name| sentence.eq_ignore_ascii_case(&format!(" The {}.", name.replace('_', " "))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_and_empty_comments_are_found() {
        for (text, expected) in [
            ("pub struct Lease;", 1),
            ("/// Held by one reader.\n#[derive(Debug)]\npub struct Lease {\n    pub id: u8,\n}", 0),
            ("struct Lease {\n    /// The group id.\n    pub group_id: u8,\n}", 1),
            ("#[derive(Args)]\nstruct Flags {\n    /// The group id.\n    group_id: u8,\n}", 0),
        ] {
            let file = SourceFile { path: "crates/x/src/x.rs".into(), text: text.to_owned() };
            assert_eq!(check("x", &file).len(), expected, "{text}");
        }
    }
}
