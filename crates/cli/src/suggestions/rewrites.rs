//! Rewrites a command word by word until `dmq` accepts it. All other arguments are kept, so the
//! suggestion also works for JSON bodies and for commands after `--`.

use clap::{
    CommandFactory as _, Parser as _,
    error::{ContextKind, ContextValue},
};
use explain::text::shell_word;
use itertools::Itertools as _;

use crate::args::CommandLine;

/// The first words of a guess, and their replacement. `|` separates alternatives.
const STARTS: &[(&str, &str)] = &[
    ("acl|acls|user allow|grant", "allow"),
    ("acl|acls|user deny", "deny"),
    ("grant", "allow"),
    ("flock|mutex", "kv lock"),
    ("incr|increment|counter", "kv add"),
    ("kv|counter incr|inc|increment|add", "kv add"),
    ("set", "kv put"),
    ("kv keys|scan", "kv list"),
    ("enqueue", "job add"),
    ("job|jobs|queue add|enqueue|push|put|submit|send", "job add"),
    ("queue|queues create|new", "job queue --create"),
    ("job create-queue", "job queue --create"),
    ("job|queue pause", "job queue --paused true"),
    ("job|queue resume", "job queue --paused false"),
    ("job|queue status|stats|info", "job queue"),
    ("queue describe|show", "job queue"),
    ("queue delete|rm", "job delete-queue"),
    ("job|jobs|queue dead|failed|dlq", "job jobs --state dead"),
    ("worker", "job work"),
    ("job|jobs|queue worker|run|consume|process", "job work"),
    ("queue|queues|jobs", "job"),
    ("dlq", "group dead list"),
    ("group dlq|dead-letters|dead", "group dead list"),
    ("peek|head", "consume -n 10"),
    ("topic peek|head", "consume -n 10"),
    ("replay|peek|head", "consume"),
    ("group replay", "group reset"),
    ("count|offsets|partitions", "topic describe"),
    ("topic exists|partitions", "topic describe"),
    ("broker|cluster logs|log", "logs"),
    ("cluster down|stop|shutdown", "down"),
    ("stop|shutdown|kafka-server-stop|kafka-server-stop.sh", "down"),
    ("redpanda|container stop", "down"),
    ("ui|web|dashboard|open", "console"),
];

/// The start of a command, options that it does not have, and their replacement.
const OPTIONS: &[(&str, &str, &str)] = &[
    ("", "--json", "-o json"),
    ("", "--yaml", "-o yaml"),
    // No command asks for confirmation.
    ("", "--yes|-y|--no-confirm", ""),
    ("topic delete", "--force|-f", ""),
    ("topic rm", "--force|-f", ""),
    ("topic create", "--compact|--compacted", "--config cleanup.policy=compact"),
    ("topic copy", "--create", ""),
    ("topic config", "--delete", "--reset"),
    ("consume", "--headers|--print-headers|--keys|--print-key|--print-keys|-J", "-o json"),
    ("consume", "--latest|--new", "--from latest --follow"),
    ("consume", "--exit|-e|--earliest", ""),
    ("job add", "--in|--after", "--delay"),
    ("job add", "--data|--body|--payload", ""),
    ("logs", "--errors", "--level error"),
    ("logs", "--timestamps|-t|--all", ""),
    ("up", "--wait", "--detach"),
];

/// Commands whose last argument is a program.
const RUNNERS: [&str; 3] = ["kv lock", "kv elect", "job work"];

/// The maximum number of replaced options in one command.
const CHANGES_MAX: usize = 4;

/// Returns the command with the words and options of `dmq`, if one is valid.
pub(super) fn rewrite(words: &[&str]) -> Option<String> {
    let replaced = STARTS.iter().filter_map(|(pattern, start)| {
        let mut rest = words.iter().copied();
        let mut matches = |word: &str| rest.next().is_some_and(|it| word.split('|').contains(&it));
        pattern.split(' ').all(&mut matches).then(|| start.split(' ').chain(rest).collect())
    });
    replaced.chain([words.to_vec()]).find_map(correct_options)
}

/// Returns `dmq kv lock a -- ls` for `lock a -- ls`, with one command for each noun that has the
/// verb. If no such command is valid, returns the commands that show their help.
pub(super) fn add_noun(words: &[&str]) -> Vec<String> {
    let dmq = CommandLine::command();
    let Some(verb) = words.first().filter(|verb| dmq.find_subcommand(verb).is_none()) else {
        return Vec::new();
    };
    let nouns = dmq.get_subcommands().filter(|noun| noun.find_subcommand(verb).is_some());
    let nouns: Vec<&str> = nouns.map(clap::Command::get_name).collect();
    let commands: Vec<String> =
        nouns.iter().filter_map(|noun| correct_options([&[*noun], words].concat())).collect();
    if commands.is_empty() {
        return nouns.iter().map(|noun| format!("dmq {noun} {verb} --help")).collect();
    }
    commands
}

/// Replaces each argument that the parser refuses, and inserts a missing `--`.
fn correct_options(mut words: Vec<&str>) -> Option<String> {
    for _ in 0..=CHANGES_MAX {
        let Err(error) = CommandLine::try_parse_from(["dmq"].iter().chain(&words)) else {
            return Some(format!("dmq {}", words.iter().map(|word| shell_word(word)).join(" ")));
        };
        let Some(ContextValue::String(refused)) = error.get(ContextKind::InvalidArg) else { return None };
        let at = words.iter().position(|word| word == refused)?;
        let command = words.join(" ");
        if !refused.starts_with('-') && RUNNERS.iter().any(|runner| command.starts_with(runner)) {
            words.insert(at, "--");
            continue;
        }
        let (_, _, replacement) = OPTIONS.iter().find(|(start, options, _)| {
            command.starts_with(start) && options.split('|').contains(&refused.as_str())
        })?;
        words.splice(at..=at, replacement.split_whitespace());
    }
    None
}
