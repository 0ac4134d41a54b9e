//! Suggests the equivalent `dmq` command for commands of other tools: Kafka's scripts, `rpk`,
//! `kubectl`, `nats` or `etcdctl`.

mod advice;
mod cluster_options;
mod corrections;
mod equivalents;
mod options;
mod plans;
mod records;
mod rewrites;
mod schemas;
mod search;
mod similar;
mod words;

use std::iter;

use clap::{
    CommandFactory as _, Parser as _,
    error::{ContextKind, ContextValue, ErrorKind},
};
use settings::SettingFamily;

pub(crate) use self::cluster_options::keep_cluster;
use self::{
    advice::{advise_to_delete_many, find_advice},
    cluster_options::METADATA_PLACEHOLDER,
    corrections::{correct, correct_format, correct_hosts, correct_offset, correct_password, correct_search},
    equivalents::COMMANDS,
    plans::{PARTITION_OPTIONS, complete_trim, find_extra_names, is_topic},
    rewrites::{add_noun, repeat_for_names, rewrite},
    schemas::advise_on_schemas,
    search::add_search_results,
    similar::remove_dissimilar,
    words::{is_name, is_valid, option_name, option_value, script_name},
};
use crate::{args::CommandLine, commands::produce::separator_in_format};

/// The wildcard that matches any name in [`COMMANDS`].
const NAME: &str = "NAME";

/// Placeholders in the suggested commands, each with the options that other tools use to pass that
/// name.
const PLACEHOLDERS: [(&str, &[&str]); 9] = [
    ("TOPIC", &["--topic", "--entity-name", "--name"]),
    ("GROUP", &["--group", "--entity-name", "--name"]),
    ("BROKER", &["--entity-name", "--name", "--id"]),
    ("USER", &["--allow-principal", "--entity-name", "--name"]),
    ("CONTEXT", &["--name"]),
    ("NODE", &[]),
    ("FILE", &[]),
    ("KEY", &[]),
    ("TRANSACTIONAL-ID", &["--transactional-id"]),
];

/// Options of Kafka's scripts that have the same meaning in the suggested command.
const SAME_OPTIONS: [(&str, &[&str]); 2] = [
    ("dmq topic create ", &["--partitions", "--replication-factor", "--config"]),
    ("dmq consume ", &["--partition", "--offset", "--max-messages", "--group"]),
];

/// Options that other tools use for a group's new position, each with the equivalent prefix for
/// `dmq group reset --to`.
const RESET_POSITIONS: [(&str, &str); 5] = [
    ("--to", ""),
    ("--to-timestamp", "time="),
    ("--shift", "shift="),
    ("--to-offset", "offset="),
    ("--shift-by", "shift="),
];

/// Explains a suggestion that changes nothing yet.
const ADD_EXECUTE: &str = "it only shows its plan; add `--execute` to apply the plan at once";

/// Options that other tools use to limit a reset to topics.
const TOPIC_OPTIONS: [&str; 3] = ["--topic", "--topics", "-t"];

/// Options that a suggested command keeps if it accepts them.
const KEPT_OPTIONS: [&str; 5] = ["--since", "--limit", "--watch", "--follow", "--dry-run"];

/// Additional tips, each shown if the suggested command starts with the given prefix.
const MORE_TIPS: [(&str, &str); 4] = [
    ("dmq broker disks", "`dmq topic list --size` lists the topics by size"),
    ("dmq topic reassign ", "`dmq cluster rebalance` moves the replicas of all topics"),
    ("dmq produce ", "without --file, it reads standard input: `echo hello | dmq produce orders`"),
    ("dmq quota set ", "`dmq user add alice` creates a user with a password"),
];

/// Explains [`METADATA_PLACEHOLDER`].
const REPLACE_HOST: &str =
    "this command connects to a metadata node; replace HOST:9091 with the address of one";

/// The tip for `--bootstrap-server` in commands that use the controllers' REST API.
const METADATA: &str =
    "to connect to another cluster, add `--metadata HOST:9091`, the address of a metadata node";

/// Options that other tools put before the name, as in `tail -f orders` and `apply -f FILE`.
const OPTIONS_BEFORE_NAME: [&str; 2] = ["-f", "--follow"];

/// Adds the equivalent command to the error for an unknown command or option. `args` are the
/// arguments after `dmq`.
pub(crate) fn suggest_command(mut error: clap::Error, args: &[String]) -> clap::Error {
    let words = split_words(args).unwrap_or_default();
    let tips = match error.kind() {
        ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument => find_tips(&words),
        // Without an address, the user wants to know the health of the cluster.
        ErrorKind::MissingRequiredArgument if words.first() == Some(&"health") => find_tips(&words),
        // In other tools, `--message` is the value.
        ErrorKind::MissingRequiredArgument if words.contains(&"--message") => find_tips(&words),
        ErrorKind::ArgumentConflict if words.contains(&"--tombstone") => find_tips(&words),
        ErrorKind::InvalidValue | ErrorKind::ValueValidation => correct_value(&words).into_iter().collect(),
        _ => Vec::new(),
    };
    if tips.is_empty() {
        remove_dissimilar(&mut error);
        remove_value_tip(&mut error, &words);
        if matches!(error.kind(), ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument) {
            add_search_results(&mut error, &words, args);
        }
        return error;
    }
    // Drop the parser's suggestions, which only look similar: `log` for `lag`, or `--output` for
    // `--group`.
    error.remove(ContextKind::SuggestedSubcommand);
    if error.remove(ContextKind::SuggestedArg).is_some() {
        // The usage line also mentions the suggested option.
        error.remove(ContextKind::Usage);
    }
    let mut tips: Vec<String> = tips.iter().map(|tip| keep_cluster(tip, args)).collect();
    if tips.first().is_some_and(|tip| tip.contains(METADATA_PLACEHOLDER)) {
        tips.retain(|tip| tip != METADATA);
        tips.push(REPLACE_HOST.to_owned());
    }
    let tips = tips.into_iter().map(Into::into).collect();
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    error
}

/// Removes the tip to pass an unknown option as a value after `--`, unless `dmq` would accept it.
fn remove_value_tip(error: &mut clap::Error, words: &[&str]) {
    let Some(ContextValue::String(option)) = error.get(ContextKind::InvalidArg) else { return };
    let Some(at) = words.iter().position(|word| word.starts_with(option.as_str())) else { return };
    let (before, after) = words.split_at(at);
    let with_value = [&["dmq"][..], before, &["--"], after].concat();
    if CommandLine::try_parse_from(with_value).is_ok() {
        return;
    }
    let Some(ContextValue::StyledStrs(mut tips)) = error.remove(ContextKind::Suggested) else { return };
    tips.retain(|tip| !tip.to_string().starts_with("to pass "));
    if !tips.is_empty() {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    }
}

fn tip(command: String) -> String {
    format!("use `{command}`")
}

/// Returns the tip for a command whose options exist, but have a value that the parser refuses.
fn correct_value(words: &[&str]) -> Option<String> {
    match words {
        ["allow", ..] => find_advice(words),
        ["topic", "delete" | "rm", args @ ..] if args.iter().any(|arg| arg.contains('*')) => {
            advise_to_delete_many(args)
        }
        ["group", "reset", ..] if option_value(words, "--to").is_some_and(|to| to.parse::<u32>().is_ok()) => {
            find_command(words).filter(|command| command.contains("offset=")).map(tip)
        }
        _ => rewrite(words).or_else(|| correct_offset(words)).map(tip),
    }
}

fn find_tips(words: &[&str]) -> Vec<String> {
    if let Some(command) = correct_hosts(words).filter(|command| is_valid(command)) {
        return vec![tip(command)];
    }
    let advice = advise_on_schemas(words).or_else(|| find_advice(words));
    if let Some(advice) = advice.or_else(|| correct_password(words)) {
        return vec![advice];
    }
    if let Some(command) = correct_format(words).or_else(|| correct_search(words)) {
        return vec![tip(command)];
    }
    let Some(command) = rewrite(words).or_else(|| repeat_for_names(words)).or_else(|| find_command(words))
    else {
        return add_noun(words).into_iter().map(tip).collect();
    };
    let more = MORE_TIPS.iter().filter(|(start, _)| command.starts_with(start));
    let mut tips: Vec<String> = more.map(|(_, tip)| (*tip).to_owned()).collect();
    let uses_kafka = ["dmq produce ", "dmq consume ", "dmq transaction "];
    let uses_kafka = uses_kafka.iter().any(|start| command.starts_with(start));
    // `put` and `get` may also be `etcdctl` commands.
    let kv = format!("dmq kv {}", words.join(" "));
    if uses_kafka && is_valid(&kv) {
        tips.push(format!("`{kv}` uses the key-value store"));
    }
    if !uses_kafka && words.contains(&"--bootstrap-server") {
        tips.push(METADATA.to_owned());
    }
    tips.extend(explain_plan(&command, words));
    tips.insert(0, tip(command));
    tips
}

fn find_command(words: &[&str]) -> Option<String> {
    if let Some(command) = correct(words) {
        return Some(command);
    }
    let (command, rest) = COMMANDS.iter().find_map(|(pattern, command)| {
        let rest = remove_pattern(words, pattern)?;
        let needs_name = command.contains("TOPIC") || command.contains("GROUP");
        (!needs_name || !starts_with_verb(words, &rest)).then_some((*command, rest))
    })?;
    if let Some(completed) = append_args(command, &rest) {
        return Some(completed);
    }
    let fill = |word: &str| {
        let placeholder = PLACEHOLDERS.iter().find(|(placeholder, _)| word.contains(placeholder));
        let name = placeholder
            .and_then(|(placeholder, options)| Some((placeholder, find_name(words, &rest, options)?)));
        name.map_or_else(|| word.to_owned(), |(placeholder, name)| word.replace(placeholder, name))
    };
    let command = command.split(' ').map(fill).collect::<Vec<_>>().join(" ");
    if let Some(trim) = complete_trim(&command, &rest) {
        return Some(keep_options(trim, &rest));
    }
    let completed = complete(&command, words).filter(|completed| is_valid(completed));
    Some(keep_options(completed.unwrap_or(command), &rest))
}

/// Mentions `--execute`, if the suggested command needs it and accounts for all arguments.
fn explain_plan(command: &str, words: &[&str]) -> Option<String> {
    let has_plan = command.starts_with("dmq topic trim ") || command.starts_with("dmq group reset ");
    let executed = find_command(&[words, &["--execute"]].concat())?;
    (has_plan && executed == format!("{command} --execute")).then(|| ADD_EXECUTE.to_owned())
}

/// Whether `rest` starts with a verb of `dmq`, which is not a name: `topic config a --delete b`.
fn starts_with_verb(words: &[&str], rest: &[&str]) -> bool {
    let [noun, verb, ..] = words else { return false };
    rest.first() == Some(verb)
        && CommandLine::command().find_subcommand(noun).is_some_and(|it| it.find_subcommand(verb).is_some())
}

/// Appends the [`KEPT_OPTIONS`] that the user passed, if the command accepts them.
fn keep_options(mut command: String, args: &[&str]) -> String {
    for (index, option) in args.iter().enumerate() {
        let name = option.split_once('=').map_or(*option, |(name, _)| name);
        if !KEPT_OPTIONS.contains(&name) || command.contains(name) {
            continue;
        }
        let flag = format!("{command} {option}");
        let with_value = args.get(index + 1).map(|value| format!("{flag} {value}"));
        let mut extended = iter::once(flag).chain(with_value);
        if let Some(extended) = extended.find(|extended| is_valid(extended)) {
            command = extended;
        }
    }
    command
}

/// Returns `dmq consume orders -n 5` for `dmq consume TOPIC` and the arguments `orders -n 5`.
/// `None` if `dmq` does not accept them, or if the command contains other examples.
fn append_args(command: &str, args: &[&str]) -> Option<String> {
    let is_placeholder = |word: &str| word.chars().all(|char| char.is_ascii_uppercase() || char == '-');
    let start = match command.rsplit_once(' ') {
        Some((start, last)) if is_placeholder(last) => start,
        _ => command,
    };
    if start.contains(|char: char| char.is_ascii_uppercase() || char.is_ascii_digit()) {
        return None;
    }
    let words: Vec<&str> = start.split(' ').skip(1).chain(args.iter().copied()).collect();
    let completed = format!("dmq {}", words.join(" "));
    if is_valid(&completed) { Some(completed) } else { correct_offset(&words) }
}

/// Replaces the example values in a suggested command with the user's arguments.
fn complete(command: &str, words: &[&str]) -> Option<String> {
    let value = |option: &&str| option_value(words, option);
    if let Some((_, options)) = SAME_OPTIONS.iter().find(|(start, _)| command.starts_with(start)) {
        let is_same = |pair: &&[&str]| pair.first().is_some_and(|option| options.contains(option));
        let same = words.windows(2).filter(is_same).flatten().copied();
        // Kafka's properties `print.key=true` and `print.timestamp=true`.
        let prints_more = words.iter().any(|word| word.starts_with("print.") && word.ends_with("=true"));
        let json = prints_more.then_some("-o json");
        return Some(iter::once(command).chain(same).chain(json).collect::<Vec<_>>().join(" "));
    }
    if command.starts_with("dmq produce ") {
        let separator = |word: &&str| {
            let property = word.strip_prefix("key.separator=");
            property.or_else(|| separator_in_format(word)).map(str::to_owned)
        };
        let separator = words.iter().find_map(separator)?;
        return Some(format!("{command} --key-separator {separator}"));
    }
    if command.starts_with("dmq group reset ") {
        let (reset, example) = command.split_once(" --to ")?;
        let typed = find_relative_position(words).or_else(|| find_reset_position(words));
        let position = typed.as_deref().unwrap_or(example);
        let mut names = find_extra_names(words);
        // The name after the group can also be the position: `group reset shop yesterday`.
        names.retain(|name| *name != position);
        let has_position = typed.is_some() || words.get(1) == Some(&"skip");
        let (topics, unknown): (Vec<&str>, Vec<&str>) =
            names.into_iter().partition(|name| has_position && is_topic(name));
        let scope = find_reset_scope(words, topics);
        // A dropped option may have limited the reset, so the suggestion then only shows the plan.
        let is_exact =
            unknown.is_empty() && words.iter().all(|word| !word.starts_with('-') || is_reset_option(word));
        let execute =
            if is_exact && typed.is_some() && words.contains(&"--execute") { " --execute" } else { "" };
        return Some(format!("{reset} --to {position}{scope}{execute}"));
    }
    if command.starts_with("dmq topic reassign ") {
        let (partition, _) = command.split_once('=')?;
        let brokers = ["--brokers", "--replicas"].iter().find_map(value)?;
        return Some(format!("{partition}={brokers}"));
    }
    if let Some((alter, _)) = command.split_once(" --partitions ") {
        return Some(format!("{alter} --partitions {}", value(&"--partitions")?));
    }
    complete_settings(command, words)
}

/// Replaces the example of a setting with the settings that the user named.
fn complete_settings(command: &str, words: &[&str]) -> Option<String> {
    let value = |option: &&str| option_value(words, option);
    if let Some((config, _)) = command.split_once(" --reset ") {
        let names = ["--delete-config", "--delete"].iter().find_map(value)?;
        return Some(format!("{config} --reset {}", names.replace(',', " --reset ")));
    }
    let (config, _) = command.split_once(" --config ")?;
    let settings = match (["--add-config", "--set"].iter().find_map(value), words) {
        (Some(settings), _) => settings.to_owned(),
        (None, [.., setting]) if setting.contains('=') && !setting.starts_with('-') => (*setting).to_owned(),
        (None, [.., name, new]) if SettingFamily::Topic.setting(name).is_some() => format!("{name}={new}"),
        _ => return None,
    };
    Some(format!("{config} --config {}", settings.replace(',', " --config ")))
}

/// Returns the `--topic` options for `topics` and for the partitions that the user has selected.
fn find_reset_scope(words: &[&str], topics: Vec<&str>) -> String {
    let values = |options: &[&str]| -> Vec<&str> {
        let starts = (0..words.len()).filter_map(|at| words.get(at..));
        let starts =
            starts.filter(|rest| rest.first().is_some_and(|word| options.contains(&option_name(word))));
        starts.filter_map(|rest| option_value(rest, option_name(rest.first()?))).collect()
    };
    let partitions = values(&PARTITION_OPTIONS).join(",");
    let named = [topics, values(&TOPIC_OPTIONS)].concat();
    let mut topics: Vec<&str> = Vec::new();
    for value in named {
        // In `orders:0,2`, the commas separate partitions.
        topics.extend(value.split(|char| char == ',' && !value.contains(':')));
    }
    if topics.is_empty() && !partitions.is_empty() {
        topics.push("TOPIC");
    }
    let colon = if partitions.is_empty() { "" } else { ":" };
    topics.iter().fold(String::new(), |scope, topic| format!("{scope} --topic {topic}{colon}{partitions}"))
}

/// Whether the suggestion for a reset accounts for this option. `-5` and `-1d` are values.
fn is_reset_option(word: &str) -> bool {
    let name = option_name(word);
    let known = ["--execute", "--group", "--reset-offsets", "--bootstrap-server", "--by-duration"];
    [&known[..], &TOPIC_OPTIONS, &PARTITION_OPTIONS].concat().contains(&name)
        || matches!(name, "--to-datetime" | "--to-earliest" | "--to-latest" | "--all-topics")
        || RESET_POSITIONS.iter().any(|(option, _)| *option == name)
        || name.trim_start_matches('-').starts_with(|char: char| char.is_ascii_digit())
}

/// Returns the position for `group skip` and `group rewind`, which move in opposite directions.
fn find_relative_position(words: &[&str]) -> Option<String> {
    let verb = *words.get(1)?;
    if let ("skip", Some(skipped)) = (verb, option_value(words, "--offset")) {
        return Some(format!("offset={}", skipped.parse::<u64>().ok()?.saturating_add(1)));
    }
    let distance = ["--by", "--count", "-n", "--since"].iter().find_map(|it| option_value(words, it))?;
    match (verb, distance.parse::<u32>()) {
        ("skip", Ok(records)) => Some(format!("shift={records}")),
        ("rewind", Ok(records)) => Some(format!("shift=-{records}")),
        ("rewind" | "replay", Err(_)) => Some(distance.to_owned()),
        _ => None,
    }
}

fn find_reset_position(words: &[&str]) -> Option<String> {
    if let Some(time) = option_value(words, "--to-datetime") {
        // Kafka's script reads a time without a time zone as UTC.
        let has_zone = time.split_once('T').is_none_or(|(_, time)| time.contains(['Z', '+', '-']));
        return Some(if has_zone { time.to_owned() } else { format!("{time}Z") });
    }
    if let Some(duration) = option_value(words, "--by-duration") {
        // `PT15M` is an ISO 8601 duration.
        return Some(duration.trim_start_matches(['P', 'T']).to_ascii_lowercase());
    }
    // In `rpk`, larger numbers are timestamps.
    let is_offset = |value: &&str| value.parse::<u32>().is_ok_and(|number| number < 1_000_000_000);
    if let Some(offset) = ["--to", "--offset"].iter().find_map(|it| option_value(words, it).filter(is_offset))
    {
        return Some(format!("offset={offset}"));
    }
    let with_value = RESET_POSITIONS
        .iter()
        .find_map(|(option, prefix)| Some(format!("{prefix}{}", option_value(words, option)?)));
    let flag = || words.iter().find(|word| matches!(**word, "--to-earliest" | "--to-latest"));
    let position = with_value.or_else(|| Some(flag()?.trim_start_matches("--to-").to_owned()));
    position.or_else(|| match words {
        ["group", "reset", _, position, ..] if !position.starts_with('-') => Some((*position).to_owned()),
        _ => None,
    })
}

/// Returns the arguments without `dmq`'s global options. The value of `--entity-type` is placed
/// after the command, so that patterns can match it: `kafka-configs.sh brokers --alter`.
fn split_words(args: &[String]) -> Option<Vec<&str>> {
    let mut args = args;
    // Every global option takes a value.
    while let Some((option, rest)) = args.split_first().filter(|(option, _)| option.starts_with('-')) {
        args = if option.contains('=') { rest } else { rest.get(1..)? };
    }
    let mut words: Vec<&str> = args.iter().map(String::as_str).collect();
    let option = words.iter().position(|word| *word == "--entity-type");
    if let Some(option) = option.filter(|option| *option > 0 && *option + 1 < words.len()) {
        let entity_type = words.remove(option + 1);
        words.remove(option);
        words.insert(1, entity_type);
    }
    Some(words)
}

/// Removes the words that match the pattern and returns the rest, or `None` if the pattern does not
/// match.
fn remove_pattern<'a>(words: &[&'a str], pattern: &str) -> Option<Vec<&'a str>> {
    let mut rest = words.to_vec();
    for (index, word) in pattern.split(' ').enumerate() {
        if word == NAME {
            return rest.first().is_some_and(|arg| is_name(arg)).then_some(rest);
        }
        let matches = |arg: &&str| {
            let arg = arg.split_once('=').map_or(*arg, |(option, _)| option);
            let arg = if index == 0 { script_name(arg) } else { arg };
            word.split('|').any(|alternative| alternative == arg)
        };
        let is_option = word.starts_with("--");
        let at = rest.iter().position(matches).filter(|at| *at == 0 || is_option)?;
        rest.remove(at);
    }
    Some(rest)
}

/// Returns the value of one of `options`, or else the first word of `rest`.
fn find_name<'a>(words: &[&'a str], rest: &[&'a str], options: &[&str]) -> Option<&'a str> {
    let value = options.iter().find_map(|option| option_value(words, option));
    let first = rest.iter().find(|word| !OPTIONS_BEFORE_NAME.contains(word)).copied();
    value.or(first).map(|name| name.strip_prefix("User:").unwrap_or(name)).filter(|name| is_name(name))
}

#[cfg(test)]
mod tests;
