//! Inspects the words of a command line.

use clap::Parser as _;

use crate::args::CommandLine;

pub(super) fn is_name(arg: &str) -> bool {
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || matches!(char, '.' | '_' | '-');
    !arg.is_empty() && !arg.starts_with('-') && arg.chars().all(is_allowed)
}

/// Whether `dmq` accepts the command, and it contains no shell metacharacters.
pub(super) fn is_valid(command: &str) -> bool {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || " ._-:,=+/".contains(char);
    command.chars().all(is_plain) && CommandLine::try_parse_from(command.split(' ')).is_ok()
}

/// Returns `--to` for `--to=5m`.
pub(super) fn option_name(word: &str) -> &str {
    word.split_once('=').map_or(word, |(name, _)| name)
}

/// Returns the value in `--option value` or `--option=value`.
pub(super) fn option_value<'a>(words: &[&'a str], option: &str) -> Option<&'a str> {
    let assigned = words.iter().find_map(|word| word.strip_prefix(option)?.strip_prefix('='));
    assigned.or_else(|| words.iter().skip_while(|word| **word != option).nth(1).copied())
}

/// Returns `topics` for `kafka-topics.sh`.
pub(super) fn script_name(arg: &str) -> &str {
    let name = arg.strip_prefix("kafka-").unwrap_or(arg);
    name.strip_suffix(".sh").unwrap_or(name)
}
