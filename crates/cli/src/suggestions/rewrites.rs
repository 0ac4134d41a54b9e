//! Rewrites a command word by word until `dmq` accepts it. All other arguments are kept, so the
//! suggestion also works for JSON bodies and for commands after `--`.

use std::iter;

use clap::{
    CommandFactory as _, Parser as _,
    error::{ContextKind, ContextValue},
};
use explain::text::shell_word;
use itertools::Itertools as _;

use super::{
    options::{replace_argument, replace_values},
    words::is_name,
};
use crate::{args::CommandLine, commands::produce::separator_in_format};

/// The first words of a guess, and their replacement. `|` separates alternatives.
const STARTS: &[(&str, &str)] = &[
    ("acl|acls|user allow|grant", "allow"),
    ("acl|acls|user deny", "deny"),
    ("grant", "allow"),
    ("flock|mutex", "kv lock"),
    ("incr|increment|counter", "kv add"),
    ("kv|counter incr|inc|increment|add", "kv add"),
    ("set", "kv put"),
    ("kv set|write", "kv put"),
    ("kv create|setnx", "kv put --if-revision 0"),
    ("kv exists|has|read", "kv get"),
    ("kv keys|scan|locks|dump|export", "kv list"),
    ("kv get --prefix", "kv list"),
    ("enqueue", "job add"),
    ("job|jobs|queue add|enqueue|push|put|submit|send", "job add"),
    ("queue|queues create|new", "job queue --create"),
    ("job create-queue", "job queue --create"),
    ("job|queue pause", "job queue --paused true"),
    ("job|queue resume", "job queue --paused false"),
    ("job|queue status|stats|info|count|size|depth|length", "job queue"),
    ("queue describe|show", "job queue"),
    ("queue delete|rm", "job delete-queue"),
    ("job|jobs|queue dead|failed|dlq", "job list --state dead"),
    ("worker", "job work"),
    ("job|jobs|queue worker|run|consume|process", "job work"),
    ("queue|queues|jobs", "job"),
    ("dlq|dead|dead-letters list|ls", "group dead list"),
    ("dlq|dead|dead-letters show|get", "group dead show"),
    ("dlq|dead|dead-letters redrive|replay|retry|requeue", "group dead redrive"),
    ("group dead|dlq redrive|replay|retry|requeue", "group dead redrive"),
    ("job|jobs|queue requeue|replay", "job redrive"),
    ("dlq|dead-letters", "group dead list"),
    ("group dlq|dead-letters|dead", "group dead list"),
    ("peek|head", "consume -n 10"),
    ("topic peek|head", "consume -n 10"),
    ("replay|peek|head", "consume"),
    ("group replay", "group reset"),
    ("count|offsets|partitions|watermarks", "topic describe"),
    ("topic exists|partitions|watermarks|end-offsets|count", "topic describe"),
    ("topic count", "consume --count-only"),
    ("count", "consume --count-only"),
    ("topic update|edit|modify|resize", "topic alter"),
    ("topic alter-config|set-config|configs|settings|get-config", "topic config"),
    ("topic consume|read|cat|messages|records", "consume"),
    ("topic produce|write", "produce"),
    ("topic keys", "consume --format %k\\n"),
    ("topic lag", "group list --topic"),
    ("lag", "group describe"),
    ("group status|topics|export|assignments", "group describe"),
    ("topic size|sizes|du", "topic list --size --prefix"),
    ("topic size|sizes|du", "topic list --size"),
    ("topic replay", "topic copy"),
    ("topic last|latest", "consume --tail 1"),
    ("can-i|can", "acl why"),
    ("auth|acl can-i|check|test", "acl why"),
    ("job logs|log|error|inspect|status", "job describe"),
    ("lag", "group list"),
    ("user describe|show|permissions|acls", "acl list --for"),
    ("broker|cluster logs|log", "logs"),
    ("broker|node|cluster|metadata-node log-level|loglevel|set-log-level", "broker log-level"),
    (
        "cluster|raft|controller|metadata|node transfer|transfer-leadership|transfer-leader|move-leader|\
         move-controller|transfer-controller|step-down",
        "raft members transfer",
    ),
    ("controller|raft move|elect|failover", "raft members transfer"),
    ("move-leader|move-controller|transfer-leadership", "raft members transfer"),
    ("cluster down|stop|shutdown", "down"),
    ("stop|shutdown|kafka-server-stop|kafka-server-stop.sh", "down"),
    ("redpanda|container stop", "down"),
    ("ui|web|dashboard|open", "console"),
];

/// Commands whose last argument is a program.
const RUNNERS: [&str; 3] = ["kv lock", "kv elect", "job work"];

/// Commands that take one name, while those of other tools take several.
const REPEATABLE: [&str; 4] =
    ["topic create|delete|rm|describe", "group delete|rm|describe|wait", "kv get|delete|rm", "consume"];

/// The maximum number of replaced options in one command.
const CHANGES_MAX: usize = 8;

/// Returns the command with the words and options of `dmq`, if one is valid.
pub(super) fn rewrite(words: &[&str]) -> Option<String> {
    // In `rpk`, `-f` is the format of the input. `dmq produce` would accept it as a file.
    if words.contains(&"produce") && words.iter().any(|word| separator_in_format(word).is_some()) {
        return None;
    }
    if let Some(command) = rewrite_tail(words) {
        return Some(command);
    }
    let replaced = STARTS.iter().filter_map(|(pattern, start)| {
        let mut rest = words.iter().copied();
        let mut matches = |word: &str| rest.next().is_some_and(|it| word.split('|').contains(&it));
        pattern.split(' ').all(&mut matches).then(|| start.split(' ').chain(rest).collect())
    });
    replaced.chain([words.to_vec()]).find_map(|words: Vec<&str>| correct_options(&words))
}

/// Returns `dmq consume orders --tail 3` for `tail orders -n 3`. In `dmq consume`, `-n` counts from
/// the start.
fn rewrite_tail(words: &[&str]) -> Option<String> {
    let ["tail" | "last", args @ ..] = words.strip_prefix(&["topic"]).unwrap_or(words) else { return None };
    let at =
        args.iter().position(|arg| matches!(*arg, "-n" | "--lines" | "--count" | "--num" | "--limit"))?;
    correct_options(&[&["consume"], args.get(..at)?, &["--tail"], args.get(at + 1..)?].concat())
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
        nouns.iter().filter_map(|noun| correct_options(&[&[*noun], words].concat())).collect();
    if commands.is_empty() {
        return nouns.iter().map(|noun| format!("dmq {noun} {verb} --help")).collect();
    }
    commands
}

/// Returns `dmq topic delete a && dmq topic delete b` for `topic delete a b`.
pub(super) fn repeat_for_names(words: &[&str]) -> Option<String> {
    let (start, args) = REPEATABLE.iter().find_map(|pattern| {
        let (start, args) = words.split_at_checked(pattern.split(' ').count())?;
        pattern.split(' ').zip(start).all(|(word, it)| word.split('|').contains(it)).then_some((start, args))
    })?;
    let (names, options) = args.split_at(args.iter().take_while(|arg| !arg.starts_with('-')).count());
    // In `topic create orders 3`, the number is not a name.
    let are_names = names.iter().all(|name| is_name(name) && name.starts_with(char::is_alphabetic));
    if names.len() < 2 || !are_names {
        return None;
    }
    if start == ["consume"] {
        return correct_options(&[start, &[&names.join(",")], options].concat());
    }
    let commands = names.iter().map(|name| correct_options(&[start, &[name], options].concat()));
    let commands: Vec<String> = commands.collect::<Option<_>>()?;
    Some(commands.join(" && "))
}

/// Returns the words with `--option value` for each `--option=value` before a `--`.
pub(super) fn split_assignments(words: &[&str]) -> Vec<String> {
    let (own, program) = words.split_at(words.iter().take_while(|word| **word != "--").count());
    let split = own.iter().flat_map(|word| match word.split_once('=') {
        Some((option, value)) if option.starts_with("--") && !value.starts_with('-') => vec![option, value],
        _ => vec![*word],
    });
    split.chain(program.iter().copied()).map(str::to_owned).collect()
}

/// Replaces each argument that the parser refuses, and inserts a missing `--`.
pub(super) fn correct_options(words: &[&str]) -> Option<String> {
    let parse = |words: &[String]| {
        CommandLine::try_parse_from(iter::once("dmq").chain(words.iter().map(String::as_str)))
    };
    let mut corrected: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
    let runs_program = RUNNERS.iter().any(|runner| words.join(" ").starts_with(runner));
    if !runs_program && !words.contains(&"--") && parse(&corrected).is_err() {
        corrected = replace_values(&split_assignments(words));
    }
    for _ in 0..=CHANGES_MAX {
        let Err(error) = parse(&corrected) else {
            return Some(format!("dmq {}", corrected.iter().map(|word| shell_word(word)).join(" ")));
        };
        let Some(ContextValue::String(refused)) = error.get(ContextKind::InvalidArg) else { return None };
        let at = corrected.iter().position(|word| word == refused)?;
        if runs_program && !refused.starts_with('-') {
            corrected.insert(at, "--".to_owned());
        } else {
            corrected = replace_argument(&corrected, at)?;
        }
    }
    None
}
