//! Advice for guesses that write or read records in a way that needs a pipe or another command.

use explain::text::shell_word;
use itertools::Itertools as _;

use super::{
    rewrites::{rewrite, split_assignments},
    words::{is_name, option_value},
};

const VALUE_OPTIONS: [&str; 6] = ["--value", "-v", "--message", "-m", "--data", "--payload"];
const TOMBSTONE_OPTIONS: [&str; 5] = ["--tombstone", "-Z", "--null", "--null-value", "--delete"];
const SEPARATOR_OPTIONS: [&str; 2] = ["-K", "--key-separator"];
const COUNT_OPTIONS: [&str; 7] =
    ["--count", "-n", "-c", "--num-records", "--records", "--messages", "--repeat"];
const SIZE_OPTIONS: [&str; 3] = ["--size", "--record-size", "--message-size"];
const CREATE_OPTIONS: [&str; 3] = ["--create", "--create-topic", "--allow-auto-topic-creation"];

const TRANSACTIONS: &str = "this command does not use transactions; any Kafka client with a \
                            `transactional.id` does, and `dmq transaction list` shows them";

/// Returns the advice for these arguments of `dmq`, if there is any.
pub(super) fn advise_on_records(words: &[&str]) -> Option<String> {
    let words = split_assignments(words);
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let has = |options: &[&str]| words.iter().any(|word| options.contains(word));
    match words.strip_prefix(&["topic"]).unwrap_or(&words) {
        ["produce", ..] if has(&["--transactional-id", "--transactional", "--transaction"]) => {
            Some(TRANSACTIONS.to_owned())
        }
        ["produce", topic, "--json", record] if is_name(topic) && record.starts_with('{') => Some(format!(
            "records come from standard input: `echo {} | dmq produce {topic} --json`",
            shell_word(record)
        )),
        ["consume", topic, args @ ..] if is_name(topic) && has(&["--no-commit", "--peek"]) => {
            let mut args = args.to_vec();
            take_flag(&mut args, &["--no-commit", "--peek"]);
            let Some(group) = take_value(&mut args, &["--group", "-g"]) else {
                return Some(format!("use `{}`", rewrite(&[&["consume", topic], &args[..]].concat())?));
            };
            Some(format!(
                "`dmq group describe {}` shows the offsets of the group; \
                 `dmq consume {topic} --partition ID --from OFFSET` reads without committing",
                shell_word(group)
            ))
        }
        ["produce" | "pub" | "publish" | "send", topic, args @ ..] if is_name(topic) => {
            advise_to_write(topic, args.to_vec(), None)
        }
        ["generate" | "gen" | "seed" | "fake" | "datagen", topic, args @ ..] if is_name(topic) => {
            advise_to_write(topic, args.to_vec(), Some("100"))
        }
        ["tombstone" | "delete-key", topic, "--key" | "-k", key, args @ ..]
        | ["tombstone" | "delete-key", topic, key, args @ ..]
            if is_name(topic) && !key.starts_with('-') =>
        {
            advise_to_write(topic, [&["--key", key, "--tombstone"], args].concat(), None)
        }
        ["export" | "dump" | "save", topic, args @ ..]
            if words.first() == Some(&"topic") && is_name(topic) =>
        {
            let mut args = args.to_vec();
            let file = take_value(&mut args, &["--output-file", "--file", "--out", "--output", "-o", "-f"]);
            let file = file.or_else(|| take_argument(&mut args)).filter(|file| *file != "json");
            let command = rewrite(&[&["consume", topic, "--json"], &args[..]].concat())?;
            let file = file.map_or_else(|| "a file".into(), |file| format!("`{file}`"));
            Some(format!("use `{command}`, and redirect its output to {file}"))
        }
        ["import" | "load", topic, args @ ..] if words.first() == Some(&"topic") && is_name(topic) => {
            let mut args = args.to_vec();
            let file = take_argument(&mut args).into_iter().flat_map(|file| ["--file", file]);
            let command: Vec<&str> =
                ["produce", topic, "--json"].into_iter().chain(file).chain(args).collect();
            Some(format!("use `{}`", rewrite(&command)?))
        }
        words => advise_on_positions(words),
    }
}

/// Returns advice for questions about the partition or the offset of a record.
fn advise_on_positions(words: &[&str]) -> Option<String> {
    match words {
        ["partition-for" | "partition-of" | "locate" | "which-partition" | "partition", topic, rest @ ..]
            if is_name(topic) =>
        {
            let key = option_value(rest, "--key").or_else(|| option_value(rest, "-k"));
            let key = shell_word(key.or_else(|| take_argument(&mut rest.to_vec()))?);
            Some(format!("`dmq consume {topic} --key {key} --json` shows the partition of a key"))
        }
        ["get" | "read" | "fetch" | "record", topic, partition, offset]
            if is_name(topic) && [partition, offset].iter().all(|it| it.parse::<u64>().is_ok()) =>
        {
            Some(format!("use `dmq consume {topic} --partition {partition} --from {offset} -n 1 --json`"))
        }
        ["offsets" | "offset", topic, "--time" | "--timestamp" | "--at", time] if is_name(topic) => {
            let time = shell_word(time);
            Some(format!(
                "`dmq consume {topic} --from time={time} -n 1 --json` shows the first offset; add --partition ID"
            ))
        }
        _ => None,
    }
}

/// Returns the pipe for records that `args` describe. It keeps all other options.
fn advise_to_write<'a>(topic: &'a str, mut args: Vec<&'a str>, count: Option<&'a str>) -> Option<String> {
    let produce = |options: &[&str], args: &[&str]| rewrite(&[&["produce", topic], options, args].concat());
    if take_flag(&mut args, &CREATE_OPTIONS) {
        return Some(format!("use `dmq topic create {topic} --if-not-exists && {}`", produce(&[], &args)?));
    }
    let is_tombstone = take_flag(&mut args, &TOMBSTONE_OPTIONS);
    let has_separator = args.iter().any(|arg| SEPARATOR_OPTIONS.iter().any(|option| arg.starts_with(option)));
    if is_tombstone && has_separator {
        return Some(format!("use `{}`", produce(&["--empty-as-null"], &args)?));
    }
    let count = take_value(&mut args, &COUNT_OPTIONS).or(count).filter(|count| count.parse::<u64>().is_ok());
    if let (Some(count), Some(size)) = (count, take_value(&mut args, &SIZE_OPTIONS)) {
        let rate = take_value(&mut args, &["--throughput", "--rate"]).filter(|rate| *rate != "-1");
        let start = ["bench", "produce", "--topic", topic, "--records", count, "--size", size];
        let rate = rate.into_iter().flat_map(|rate| ["--rate", rate]);
        return Some(format!("use `{}`", rewrite(&start.into_iter().chain(rate).chain(args).collect_vec())?));
    }
    let key = take_value(&mut args, &["--key", "-k"]);
    let value = take_value(&mut args, &VALUE_OPTIONS).or_else(|| key.and_then(|_| take_argument(&mut args)));
    if is_tombstone && value.is_none() {
        return Some(format!("use `{}`", produce(&["--key", key.unwrap_or("KEY"), "--tombstone"], &args)?));
    }
    if value.is_some_and(|value| std::path::Path::new(value).is_file()) {
        return None;
    }
    let (line, options): (_, &[&str]) = match (key, value) {
        (None, None) => {
            let command = produce(&[], &args)?;
            return Some(format!("records come from standard input: `seq {} | {command}`", count?));
        }
        (_, None) => return None,
        (None, Some(value)) => (value.to_owned(), &[]),
        (Some(key), Some(value)) => {
            (serde_json::json!({"key": key, "value": value}).to_string(), &["--json"])
        }
    };
    let line = shell_word(&line);
    let source =
        count.map_or_else(|| format!("echo {line}"), |count| format!("yes {line} | head -n {count}"));
    Some(format!("records come from standard input: `{source} | {}`", produce(options, &args)?))
}

/// Removes one of `options`, and returns whether there was one.
pub(super) fn take_flag(args: &mut Vec<&str>, options: &[&str]) -> bool {
    args.iter().position(|arg| options.contains(arg)).map(|at| args.remove(at)).is_some()
}

/// Removes one of `options` with its value, and returns the value.
pub(super) fn take_value<'a>(args: &mut Vec<&'a str>, options: &[&str]) -> Option<&'a str> {
    let at = args.iter().position(|arg| options.contains(arg)).filter(|at| at + 1 < args.len())?;
    args.remove(at);
    Some(args.remove(at))
}

/// Removes and returns the first argument, unless it is an option.
pub(super) fn take_argument<'a>(args: &mut Vec<&'a str>) -> Option<&'a str> {
    args.first().is_some_and(|arg| !arg.starts_with('-')).then(|| args.remove(0))
}
