//! Plain technical English in comments, messages and Markdown pages.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::{Finding, user_pages};
use crate::workspace::Workspace;

/// Maximum columns of a comment line.
const COMMENT_COLUMNS_MAX: usize = 100;

/// Phrases in lower case, each with a replacement.
const PHRASES: &[(&str, &str)] = &[
    ("whoever", "name the subject: the client, the caller"),
    ("whomever", "name the subject"),
    ("whichever", "each, any"),
    (" anew", "again"),
    (" beside ", "next to"),
    (" is no ", "is not a"),
    (" are no ", "are not"),
    ("for so long", "longer than"),
    (" is told", "receives, gets the response"),
    (" are told", "receive, get the response"),
    (" was told", "received"),
    ("nobody", "no client, no replica"),
    ("somebody", "another client, a member"),
];

/// First words of a sentence that hide its subject.
const OPENINGS: &[&str] = &["What ", "Who ", "Whom ", "Whose "];

pub(super) fn check(workspace: &Workspace) -> Vec<Finding> {
    let files = workspace.files().filter(|(_, file)| !is_generated(&file.path));
    let mut findings: Vec<Finding> =
        files.flat_map(|(_, file)| in_text(&file.path, &file.text, true)).collect();
    match pages(&workspace.root) {
        Ok(pages) => {
            for page in pages {
                let text = fs::read_to_string(workspace.root.join(&page)).unwrap_or_default();
                findings.extend(in_text(&page, &text, false));
                findings.extend(user_pages::check(&page, &text));
            }
        }
        Err(error) => findings.push(Finding { path: "docs".into(), line: 0, message: error.to_string() }),
    }
    findings
}

/// Generated messages of the Kafka protocol contain Kafka's own comments.
pub(super) fn is_generated(path: &Path) -> bool {
    path.starts_with("crates/protocol/kafka-wire/src/messages")
        || path.starts_with("crates/protocol/kafka-wire/src/group_records")
        || path.starts_with("crates/protocol/kafka-wire/src/share_state_records")
        || path.starts_with("crates/protocol/kafka-wire/src/transaction_records")
}

fn in_text(path: &Path, text: &str, is_code: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let mut find = |message: String| {
            findings.push(Finding { path: path.into(), line: index + 1, message });
        };
        let comment = if is_code { comment_of(line) } else { Some(line) };
        let Some(comment) = comment else {
            for (phrase, better) in PHRASES.iter().filter(|(phrase, _)| is_in_message(line, phrase)) {
                find(format!("`{}`: {better}", phrase.trim()));
            }
            continue;
        };
        if is_code && line.chars().count() > COMMENT_COLUMNS_MAX {
            find(format!("a comment has at most {COMMENT_COLUMNS_MAX} columns"));
        }
        let lower = format!(" {} ", comment.to_lowercase()).replace(" is no longer ", " ");
        for (phrase, better) in PHRASES.iter().filter(|(phrase, _)| lower.contains(phrase)) {
            find(format!("`{}`: {better}", phrase.trim()));
        }
        let opens = |opening: &&&str| comment.starts_with(**opening) && !comment.ends_with('?');
        if let Some(opening) = OPENINGS.iter().find(opens) {
            find(format!("a sentence that starts with `{}`: name the subject first", opening.trim()));
        }
    }
    findings
}

/// Whether a line of code has a phrase in a message. A string that contains only the phrase is a
/// name, such as that of a user.
fn is_in_message(line: &str, phrase: &str) -> bool {
    line.split_once(phrase).is_some_and(|(before, after)| {
        let is_name = before.ends_with('"') && after.starts_with('"');
        let is_idiom = before.ends_with("here") || after.starts_with("longer ");
        !is_name && !is_idiom
    })
}

/// The text of a line that is only a comment.
fn comment_of(line: &str) -> Option<&str> {
    let comment = line.trim_start().strip_prefix("//")?;
    Some(comment.trim_start_matches(['/', '!']).trim())
}

/// All Markdown pages, relative to the root.
fn pages(root: &Path) -> io::Result<Vec<PathBuf>> {
    let mut pages = ["CHANGELOG.md", "README.md", "SECURITY.md"].map(PathBuf::from).to_vec();
    let mut left = ["crates", "deploy", "docs", "scripts"].map(PathBuf::from).to_vec();
    while let Some(directory) = left.pop() {
        for entry in fs::read_dir(root.join(&directory))? {
            let entry = entry?;
            let path = directory.join(entry.file_name());
            if entry.file_type()?.is_dir() && entry.file_name() != "target" {
                left.push(path);
            } else if path.extension().is_some_and(|extension| extension == "md") {
                pages.push(path);
            }
        }
    }
    pages.sort();
    Ok(pages)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(text: &str) -> Vec<String> {
        in_text(Path::new("a.rs"), text, true).into_iter().map(|finding| finding.message).collect()
    }

    #[test]
    fn phrases_openings_and_long_lines_are_found() {
        assert_eq!(messages("/// The leader appends the batch.\nlet told = 1;\n"), [""; 0]);
        assert_eq!(messages(concat!("/// `x` is ", "no number")), ["`is no`: is not a"]);
        assert_eq!(messages("/// `x` is no longer used"), [""; 0]);
        assert_eq!(
            messages("    // What is appended"),
            ["a sentence that starts with `What`: name the subject first"]
        );
        assert_eq!(messages("// What is appended?"), [""; 0]);
        assert_eq!(messages(&format!("// {}", "x".repeat(98))), ["a comment has at most 100 columns"]);
    }

    #[test]
    fn phrases_in_messages_are_found() {
        assert_eq!(messages(concat!(r#"#[error("`{0}` is "#, r#"no number")]"#)), ["`is no`: is not a"]);
        assert_eq!(messages(r#"say!("there is no controller")"#), [""; 0]);
        assert_eq!(messages(r#"say!("`x` is no longer used")"#), [""; 0]);
        assert_eq!(messages(r#"["postgres", "nobody"]"#), [""; 0]);
    }
}
