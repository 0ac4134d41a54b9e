//! Filters the parser's suggestions of similar words.
//!
//! The parser also suggests words that only share some letters, such as `deny` for `deploy`. These
//! tips are removed unless the word is probably a typo.

use clap::error::{ContextKind, ContextValue};

/// Commands that delete or move data, or change permissions. They are suggested only for words with
/// a single typo.
const RISKY_COMMANDS: [&str; 24] = [
    "abort",
    "acl",
    "allow",
    "cancel",
    "cancel-reassign",
    "cordon",
    "delete",
    "delete-queue",
    "deny",
    "drain",
    "promote",
    "reassign",
    "recover",
    "redrive",
    "remove",
    "reset",
    "reset-term",
    "restore",
    "revoke",
    "rm",
    "role",
    "token",
    "trim",
    "user",
];

/// The maximum number of typos allowed in a long word.
const ERRORS_MAX: usize = 3;

/// Removes suggested commands and options that are not similar enough.
pub(super) fn remove_dissimilar(error: &mut clap::Error) {
    if let Some(typed) = text(error, ContextKind::InvalidSubcommand)
        && let Some(ContextValue::Strings(mut similar)) = error.remove(ContextKind::SuggestedSubcommand)
    {
        similar.retain(|command| is_typing_error(&typed, command));
        if !similar.is_empty() {
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(similar));
        }
    }
    if let Some(typed) = text(error, ContextKind::InvalidArg)
        && let Some(option) = text(error, ContextKind::SuggestedArg)
        && !is_typing_error(typed.trim_start_matches('-'), option.trim_start_matches('-'))
    {
        error.remove(ContextKind::SuggestedArg);
        // The usage line also mentions the suggested option.
        error.remove(ContextKind::Usage);
    }
}

fn text(error: &clap::Error, kind: ContextKind) -> Option<String> {
    match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.clone()),
        _ => None,
    }
}

/// Whether the user probably meant `known`: `typed` differs from it by only a few typos, or
/// abbreviates it.
fn is_typing_error(typed: &str, known: &str) -> bool {
    if RISKY_COMMANDS.contains(&known) {
        return strsim::osa_distance(typed, known) <= 1;
    }
    let errors = (known.len() / 4).clamp(1, ERRORS_MAX);
    let is_abbreviated = typed.len() >= 3 && known.starts_with(typed);
    is_abbreviated || strsim::osa_distance(typed, known) <= errors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_only_share_some_letters_are_not_typing_errors() {
        for (typed, known) in [
            ("deploy", "deny"),
            ("rolling-restart", "role"),
            ("import", "export"),
            ("create", "rebalance"),
            ("hosts", "postgres"),
            ("restart", "reset"),
            ("destroy", "restore"),
        ] {
            assert!(!is_typing_error(typed, known), "{typed} {known}");
        }
    }

    #[test]
    fn typing_errors_and_abbreviations_are_recognized() {
        for (typed, known) in [
            ("craete", "create"),
            ("partitons", "partitions"),
            ("replicaton-facter", "replication-factor"),
            ("delte", "delete"),
            ("desc", "describe"),
            ("consme", "consume"),
            ("topics", "topic"),
        ] {
            assert!(is_typing_error(typed, known), "{typed} {known}");
        }
    }
}
