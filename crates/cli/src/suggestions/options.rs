//! Replaces an argument that the parser refuses with the option of `dmq` that has the same meaning.
//!
//! An option is omitted only if `dmq` behaves that way by default, or if the command only reads.

use clap::CommandFactory as _;
use itertools::Itertools as _;
use settings::SettingFamily;

use super::words::is_name;
use crate::{args::CommandLine, commands::consume::parse_position};

/// Stands for the value of the refused option in [`OPTIONS`].
const VALUE: &str = "{}";

/// The replacement that omits an option together with its value.
const OMIT_WITH_VALUE: &str = "{omit}";

/// The start of a command, options that it does not have, and their replacement. `|` separates
/// alternatives.
const OPTIONS: &[(&str, &str, &str)] = &[
    ("", "--json", "-o json"),
    ("", "--yaml", "-o yaml"),
    // No command prompts. These never become `--execute`, so that the user sees the plan first.
    ("", "--yes|-y|--no-confirm", ""),
    ("topic delete|topic rm", "--force|-f", ""),
    ("topic create|topic alter", "--compact|--compacted", "--config cleanup.policy=compact"),
    ("topic create|topic alter", "--ttl", "--retention"),
    ("topic alter|topic config", "--add-config|--set-config", "--config"),
    ("topic alter", "--delete-config|--unset", "--reset"),
    ("topic create", "--wait", ""),
    ("topic copy", "--create", ""),
    ("topic config", "--delete|--delete-config|--unset", "--reset"),
    ("topic describe", "--offsets|--watermarks|--partitions|--count|--all|-a", ""),
    ("topic trim", "--older-than", "--before"),
    ("topic trim", "--all", "--before now"),
    ("consume", "--headers|--print-headers|--keys|--print-key|--print-keys|-J", "-o json"),
    (
        "consume",
        "--pretty|--verbose|-v|--metadata-only|--meta|--timestamps|--base64|--binary|--hex",
        "-o json",
    ),
    ("consume", "--keys-only|--key-only|--only-keys|--no-value|--no-values", "--format %k\\n"),
    ("consume", "--headers-only|--only-headers", "--format %h\\n"),
    ("consume", "--latest|--new|--from-latest|--from-end", "--from latest --follow"),
    ("consume", "--exit|-e|--earliest|--from-beginning|--beginning|-C|-q|-u|--all", ""),
    ("consume", "--read-uncommitted|--uncommitted|--values-only|--value-only|--no-follow", ""),
    ("consume", "--use-schema-registry|--decode", ""),
    ("consume", "--value-format|--key-format", OMIT_WITH_VALUE),
    ("consume", "--no-decode", "--raw"),
    ("consume", "--commit", ""),
    ("consume", "--unique-keys|--last-per-key|--dedup|--table|--snapshot", "--latest-per-key"),
    ("consume", "-K|--key-separator|--key-delimiter", "--format %k{}%s\\n"),
    ("consume", "-c|--head|--first|--max", "--count"),
    ("consume", "-G|--consumer-group", "--group"),
    ("consume", "--header|-H|--filter-header", "--where header.{}"),
    ("consume", "--filter-key", "--key"),
    ("consume", "--match|--filter-value", "--grep"),
    ("consume", "--template", "--format"),
    ("consume", "--timeout-ms", "--wait {}ms"),
    ("consume", "--max-wait|--idle-timeout|--duration|--for", "--wait"),
    ("consume|topic copy", "--start|--begin|--after|--from-offset|--start-offset", "--from"),
    ("consume|topic copy", "--end|--stop|--before|--to-offset|--end-offset|--stop-offset", "--to"),
    ("consume|topic copy", "--from-timestamp|--from-time|--start-time|--timestamp|--time", "--from time={}"),
    ("consume|topic copy", "--to-timestamp|--to-time|--end-time", "--to time={}"),
    ("produce|topic copy", "--throughput|--rps", "--rate"),
    ("produce", "--separator|--delimiter|--key-delimiter", "--key-separator"),
    ("produce", "--binary|--whole|--single|--single-message|--no-split|--multiline", "--whole-file"),
    ("produce", "--value-file|--payload-file", "--whole-file --file"),
    ("produce", "-l|--from-file", "--file"),
    ("produce", "--jsonl|--ndjson", "--json"),
    ("produce", "--required-acks|--request-required-acks", "--acks"),
    ("produce", "-P|--idempotent|--stdin", ""),
    ("produce", "--key-from|--key-path|--key-by", "--key-field"),
    ("group describe", "--members|--offsets|--lag|--state|--verbose|-v", ""),
    ("group describe", "--topic|-t", OMIT_WITH_VALUE),
    ("group list|group ls", "--lag|--all", ""),
    ("topic list|topic ls", "--quiet|-q|--names-only|--name-only|--short", "--names"),
    ("job add", "--data|--body|--payload", ""),
    ("job add", "--dedup-id|--idempotency-key|--unique-key", "--id"),
    ("job work", "--until-empty|--burst|--exit-when-empty", "--drain"),
    ("job redrive|job retry|group dead redrive", "--all", ""),
    ("kv add", "--by|--amount|--delta", ""),
    ("kv put", "--expire|--expires|--expires-in|--ex", "--ttl"),
    ("kv put", "--if-not-exists|--if-absent|--nx|--create", "--if-revision 0"),
    ("kv put|kv delete", "--revision|--rev|--cas", "--if-revision"),
    ("kv list|kv ls|kv watch", "--prefix", ""),
    ("acl list|acl ls", "--principal", "--for"),
    ("dev", "--partitions", "--set num.partitions={}"),
    ("logs", "--errors", "--level error"),
    ("logs", "--timestamps|-t|--all", ""),
    ("broker log-level", "--duration|--ttl|--expiry-seconds|-e", "--for"),
    ("broker log-level", "--level|-l", ""),
    ("up", "--wait", "--detach"),
];

/// The start of a command, the number of its words, and the options that other tools use for its
/// first argument.
const NAME_OPTIONS: [(&str, usize, &str); 7] = [
    ("consume|produce", 1, "--topic|-t"),
    ("topic", 2, "--topic|-t"),
    ("group dead", 3, "--group|-g"),
    ("group", 2, "--group|-g"),
    ("job", 2, "--queue|-q"),
    ("kv", 2, "--key"),
    ("raft members transfer", 3, "--to|--target|--node|--node-id|--id"),
];

/// Parts of the name of an option that do not change its meaning, as in `--num-partitions`.
const FILLERS: [&str; 8] = ["num", "number", "count", "max", "id", "name", "codec", "type"];

/// The first parts of options that add a field of the record to the output.
const PRINT_PREFIXES: [&str; 4] = ["--print-", "--show-", "--with-", "--include-"];

/// Options that other tools use to select names in a list.
const FILTER_OPTIONS: [&str; 6] = ["--filter", "--pattern", "--regex", "--match", "--grep", "--search"];

/// Returns the command that `words` start with, and its name, such as `dmq topic create`.
pub(super) fn find_subcommand(words: &[impl AsRef<str>]) -> (clap::Command, String) {
    let dmq = CommandLine::command();
    let mut command = &dmq;
    let mut name = "dmq".to_owned();
    for word in words {
        let Some(subcommand) = command.find_subcommand(word.as_ref()) else { break };
        command = subcommand;
        name = format!("{name} {}", command.get_name());
    }
    (command.clone(), name)
}

/// Returns the words with a replacement for the one at `at`, if there is one.
pub(super) fn replace_argument(words: &[String], at: usize) -> Option<Vec<String>> {
    let (before, [refused, after @ ..]) = words.split_at_checked(at)? else { return None };
    let command = before.join(" ");
    let applies = |starts: &str, options: &str| {
        starts.split('|').any(|start| command.starts_with(start))
            && options.split('|').contains(&refused.as_str())
    };
    if let Some((_, length, _)) = NAME_OPTIONS.iter().find(|(starts, _, options)| applies(starts, options)) {
        let (start, others) = before.split_at_checked(*length)?;
        let (name, after) = after.split_at_checked(1)?;
        return Some([start, name, others, after].concat());
    }
    let listed = OPTIONS.iter().find(|(starts, options, _)| applies(starts, options));
    let value = after.first().map(String::as_str);
    let replacement = listed.map(|(_, _, replacement)| (*replacement).to_owned());
    let replacement = replacement.or_else(|| derive_replacement(before, refused, value))?;
    let takes_value = replacement.contains(VALUE) || replacement == OMIT_WITH_VALUE;
    let (value, after) = if takes_value { (value?, after.get(1..)?) } else { ("", after) };
    let parts = replacement.split_whitespace().filter(|part| *part != OMIT_WITH_VALUE);
    let mut parts: Vec<String> = parts.map(|part| part.replace(VALUE, value)).collect();
    if FILTER_OPTIONS.contains(&refused.as_str()) {
        parts = parts.iter().map(|part| find_prefix(part).unwrap_or(part).to_owned()).collect();
    }
    // Several options can stand for `-o json`.
    if parts == ["-o", "json"] && words.windows(2).any(|pair| pair == parts) {
        parts.clear();
    }
    Some([before, &parts, after].concat())
}

/// Derives the replacement from the name of the option, for options that [`OPTIONS`] does not list.
fn derive_replacement(before: &[String], refused: &str, value: Option<&str>) -> Option<String> {
    let (command, name) = find_subcommand(before);
    if matches!(name.as_str(), "dmq topic list" | "dmq group list") {
        if let Some(prefix) = find_prefix(refused) {
            return Some(format!("--prefix {prefix}"));
        }
        if FILTER_OPTIONS.contains(&refused) {
            return value.and_then(find_prefix).map(|_| format!("--prefix {VALUE}"));
        }
    }
    let option = refused.strip_prefix("--")?;
    match (name.as_str(), option, value) {
        // The scope and the position of a reset have their own rules.
        ("dmq group reset", ..) => return None,
        ("dmq consume", "isolation-level" | "isolation", Some(level)) if level.contains("uncommitted") => {
            return Some(OMIT_WITH_VALUE.to_owned());
        }
        ("dmq consume", ..) if PRINT_PREFIXES.iter().any(|prefix| refused.starts_with(prefix)) => {
            return Some("-o json".to_owned());
        }
        ("dmq topic create" | "dmq topic alter" | "dmq topic config", ..) => {
            if let Some(setting) = find_setting(option) {
                return Some(format!("--config {setting}={VALUE}"));
            }
        }
        _ => {}
    }
    let meaning = essential_words(option);
    let mut known = command.get_arguments().filter_map(|arg| {
        let long = arg.get_long()?;
        let mut names = arg.get_all_aliases().into_iter().flatten().chain([long]);
        names.any(|name| essential_words(name) == meaning).then_some(long)
    });
    known.next().filter(|_| !meaning.is_empty()).map(|long| format!("--{long}"))
}

/// Returns the topic setting for an option such as `cleanup-policy`, `compression` or
/// `max-message-size`.
fn find_setting(option: &str) -> Option<&'static str> {
    let name = option.replace('-', ".").replace(".size", ".bytes");
    let names = [format!("{name}.type"), name];
    names.iter().find_map(|name| SettingFamily::Topic.setting(name)).map(|setting| setting.name)
}

/// Returns `partition` for `num-partitions` and for `partition-count`.
pub(super) fn essential_words(name: &str) -> Vec<&str> {
    let words = name.split(['-', '_']).filter(|word| !word.is_empty() && !FILLERS.contains(word));
    let singular = words.map(|word| word.strip_suffix('s').unwrap_or(word));
    singular.map(|word| if matches!(word, "message" | "msg") { "record" } else { word }).collect()
}

/// Returns `orders` for the patterns `orders*`, `^orders.*` and `orders`.
pub(super) fn find_prefix(pattern: &str) -> Option<&str> {
    let pattern = pattern.strip_prefix('^').unwrap_or(pattern);
    let prefix = pattern.strip_suffix(".*").or_else(|| pattern.strip_suffix('*')).unwrap_or(pattern);
    is_name(prefix).then_some(prefix)
}

/// Splits a range of offsets as in `rpk`, where `2:5` and `2-5` end before 5.
fn split_range(range: &str) -> Option<(&str, &str)> {
    range
        .split_once([':', '-'])
        .filter(|(start, end)| [start, end].iter().all(|it| it.parse::<u64>().is_ok()))
}

/// Rewrites options whose meaning depends on their value, and splits lists of headers.
pub(super) fn replace_values(words: &[String]) -> Vec<String> {
    let command = words.first().map(String::as_str).unwrap_or_default();
    let has_size = words.iter().any(|word| word == "--size");
    let mut replaced = Vec::new();
    let mut words = words.iter().map(String::as_str).peekable();
    while let Some(word) = words.next() {
        let pair: Vec<&str> = match (command, word, words.peek().copied()) {
            ("produce", "--headers", Some(list)) if !list.contains('{') => {
                list.split(',').flat_map(|header| ["--header", header]).collect()
            }
            (_, "-o" | "--output", Some("jsonl" | "ndjson" | "json-each-row")) => vec!["-o", "json"],
            ("consume", "-o" | "--output", Some("raw" | "text" | "plain" | "value")) => Vec::new(),
            ("consume", "-o", Some(offset)) if offset.parse::<i32>().is_ok_and(|number| number < 0) => {
                vec!["--tail", offset.trim_start_matches('-')]
            }
            ("consume", "-o" | "--offsets" | "--range", Some(range))
                if let Some((start, end)) = split_range(range) =>
            {
                vec!["--from", start, "--to", end]
            }
            ("topic", "--sort" | "--sort-by", Some("size")) if has_size => Vec::new(),
            ("topic", "--sort" | "--sort-by", Some("size")) => vec!["--size"],
            ("job", "--state", Some("failed")) => vec!["--state", "dead"],
            ("consume", "-o", Some(end)) if end.starts_with("e@") => vec!["--to", end],
            ("consume", "-o", Some(start)) if parse_position(start).is_ok() => vec!["--from", start],
            ("consume", "--format", Some("json" | "jsonl"))
            | ("consume", "--encoding" | "--value-encoding" | "--key-encoding", Some("hex" | "base64")) => {
                vec!["--json"]
            }
            ("consume", "--isolation-level" | "--isolation", Some("read_committed" | "read-committed")) => {
                vec!["--read-committed"]
            }
            ("consume", "--count", next) if next.is_none_or(|next| next.starts_with('-')) => {
                replaced.push("--count-only");
                continue;
            }
            _ => {
                replaced.push(word);
                continue;
            }
        };
        words.next();
        replaced.extend(pair);
    }
    replaced.into_iter().map(str::to_owned).collect()
}
