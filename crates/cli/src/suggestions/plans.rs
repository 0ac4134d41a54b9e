//! Suggestions for `dmq topic trim` and `dmq group reset`, which only show a plan without
//! `--execute`. A suggestion must not affect more records than the command that the user typed.

use super::{
    cluster_options::is_cluster_option,
    words::{is_name, is_valid, option_name},
};

/// Options of other tools that answer a question.
const CONFIRMATIONS: [&str; 5] = ["-f", "--force", "-y", "--yes", "--no-confirm"];

/// Other options without a value.
const FLAGS: [&str; 6] =
    ["--execute", "--dry-run", "--reset-offsets", "--to-earliest", "--to-latest", "--all-topics"];

/// Options that other tools use to limit a reset to partitions.
pub(super) const PARTITION_OPTIONS: [&str; 3] = ["--partition", "--partitions", "-p"];

/// Options that other tools use for the first record that remains.
const TRIM_POSITIONS: [&str; 5] = ["--before", "--older-than", "--before-offset", "--offset", "-o"];

/// Separates names from options and their values. The value of a flag is empty.
fn split_options<'a>(args: &[&'a str]) -> (Vec<&'a str>, Vec<(&'a str, &'a str)>) {
    let mut names = Vec::new();
    let mut options = Vec::new();
    let mut args = args.iter().copied();
    while let Some(arg) = args.next() {
        if !arg.starts_with('-') {
            names.push(arg);
        } else if let Some(option) = arg.split_once('=') {
            options.push(option);
        } else if FLAGS.contains(&arg) || CONFIRMATIONS.contains(&arg) {
            options.push((arg, ""));
        } else {
            options.push((arg, args.next().unwrap_or_default()));
        }
    }
    (names, options)
}

/// Adds the user's arguments to a suggested `dmq topic trim`. If one of them is unknown, it may
/// limit the deletion, so the position is a placeholder.
pub(super) fn complete_trim(command: &str, args: &[&str]) -> Option<String> {
    let (trim, example) = command.strip_prefix("dmq topic trim ")?.split_once(' ')?;
    let (names, options) = split_options(args);
    let values = |wanted: &[&str]| -> Vec<&str> {
        options.iter().filter(|(option, _)| wanted.contains(option)).map(|(_, value)| *value).collect()
    };
    let is_known = |option: &str| {
        [&TRIM_POSITIONS[..], &PARTITION_OPTIONS, &CONFIRMATIONS].concat().contains(&option)
            || matches!(option, "--execute" | "--dry-run" | "--topic" | "--all")
            || is_cluster_option(option)
    };
    let is_exact =
        names.len() + values(&["--topic"]).len() == 1 && options.iter().all(|(option, _)| is_known(option));
    let offset = values(&["--before-offset", "--offset", "-o"]);
    let position = match values(&TRIM_POSITIONS).as_slice() {
        _ if !is_exact => None,
        [] => (example == "--before now").then(|| example.to_owned()),
        // After other options, larger numbers are timestamps.
        [number] if number.parse::<u64>().is_ok_and(|it| it < 1_000_000_000 || !offset.is_empty()) => {
            values(&["--older-than"]).is_empty().then(|| format!("--before-offset {number}"))
        }
        [time] => Some(format!("--before {time}")),
        _ => None,
    };
    let partitions = values(&PARTITION_OPTIONS).join(",");
    let scope = if partitions.is_empty() { partitions } else { format!(" --partition {partitions}") };
    let execute = if args.contains(&"--execute") && !args.contains(&"--dry-run") { " --execute" } else { "" };
    let exact = position.map(|position| format!("dmq topic trim {trim} {position}{scope}{execute}"));
    let placeholder = if example == "--before now" { "--before TIME" } else { "--before-offset OFFSET" };
    Some(exact.filter(|it| is_valid(it)).unwrap_or_else(|| format!("dmq topic trim {trim} {placeholder}")))
}

/// Returns the arguments of a reset that follow the group and belong to no option, such as `orders`
/// in `group seek shop orders --to start`.
pub(super) fn find_extra_names<'a>(words: &[&'a str]) -> Vec<&'a str> {
    let has_verb = words.get(1).is_some_and(|word| !word.starts_with('-'));
    let has_group = words.iter().all(|word| !matches!(option_name(word), "--group" | "--name"));
    let (names, _) = split_options(words);
    names.into_iter().skip(1 + usize::from(has_verb) + usize::from(has_group)).collect()
}

/// Whether the argument can be a topic with optional partitions. A number is more likely an offset.
pub(super) fn is_topic(arg: &str) -> bool {
    let name = arg.split_once(':').map_or(arg, |(name, _)| name);
    is_name(name) && !name.starts_with(|char: char| char.is_ascii_digit())
}
