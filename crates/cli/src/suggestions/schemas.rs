//! Suggestions for the commands of `rpk registry`, `confluent schema-registry` and Confluent's
//! console producers and consumers.

use explain::text::shell_word;

use super::{
    records::{take_argument, take_flag, take_value},
    rewrites::{correct_options, split_assignments},
    words::{is_name, option_value, script_name},
};

/// The words before the verb.
const NOUNS: [&str; 8] =
    ["registry", "schema-registry", "sr", "schema", "schemas", "subject", "subjects", "compatibility"];

/// Options of other tools that select the schema of a value, and of a key.
const VALUE_OPTIONS: [&str; 3] = ["--schema-id", "--value-format", "--value-schema-id"];
const KEY_OPTIONS: [&str; 3] = ["--schema-key-id", "--key-format", "--key-schema-id"];

/// Returns the advice for these arguments of `dmq`, if there is any.
pub(super) fn advise_on_schemas(words: &[&str]) -> Option<String> {
    let words = split_assignments(words);
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let (first, rest) = words.split_first()?;
    if let Some((format, role)) = script_name(first).split_once("-console-") {
        let topic = option_value(rest, "--topic").filter(|topic| is_name(topic)).unwrap_or("TOPIC");
        return match (format, role) {
            ("avro" | "protobuf" | "json-schema", "producer") => Some(advise_to_encode(topic, rest)),
            ("avro" | "protobuf" | "json-schema", "consumer") => {
                Some(format!("use `dmq consume {topic}`, which decodes records that have a schema"))
            }
            _ => None,
        };
    }
    let selects_schema =
        || words.iter().any(|word| VALUE_OPTIONS.contains(word) || KEY_OPTIONS.contains(word));
    match words.as_slice() {
        ["produce", topic, args @ ..] | ["topic", "produce", topic, args @ ..] if is_name(topic) => {
            selects_schema().then(|| advise_to_encode(topic, args))
        }
        _ if NOUNS.contains(first) => {
            let nouns = words.iter().take_while(|word| NOUNS.contains(word)).count();
            let command = translate(words.get(nouns..)?.to_vec())?;
            Some(format!(
                "use `{}`",
                correct_options(&command.iter().map(String::as_str).collect::<Vec<_>>())?
            ))
        }
        _ => None,
    }
}

fn advise_to_encode(topic: &str, args: &[&str]) -> String {
    let has_key = args.iter().any(|arg| KEY_OPTIONS.contains(arg) || arg.starts_with("key.schema"));
    let separator = args.iter().find_map(|arg| arg.strip_prefix("key.separator="));
    let separator =
        separator.map(|text| format!(" --key-separator {}", shell_word(text))).unwrap_or_default();
    let key = if has_key { format!(" --key-schema {topic}-key") } else { String::new() };
    format!(
        "use `dmq produce {topic} --schema {topic}-value{key}{separator}`; `dmq schema add {topic}-value FILE` \
         registers the schema first"
    )
}

/// Translates a verb with its arguments. Unknown arguments are kept, so that they are refused.
fn translate(mut args: Vec<&str>) -> Option<Vec<String>> {
    let verb = take_argument(&mut args).unwrap_or("list");
    // In `mode set` and `cluster update`, the first word is a noun.
    let has_verb = matches!(verb, "mode" | "compatibility-level" | "cluster" | "configuration" | "config")
        && matches!(args.first(), Some(&("get" | "set" | "update" | "describe")));
    if has_verb {
        args.remove(0);
    }
    let subject = take_value(&mut args, &["--subject", "--prefix", "--subject-prefix"]);
    let subject = subject.or_else(|| take_argument(&mut args));
    let version =
        take_value(&mut args, &["--schema-version", "--version"]).filter(|version| *version != "all");
    let has_number = verb == "get" && args.first().is_some_and(|word| word.parse::<u32>().is_ok());
    let version = version.or_else(|| has_number.then(|| args.remove(0)));
    let file = take_value(&mut args, &["--schema", "--file", "-f"]);
    let named =
        subject.map(|subject| version.map_or_else(|| subject.to_owned(), |it| format!("{subject}:{it}")));
    let with_file = |verb| [verb].into_iter().chain(subject).chain(file).collect::<Vec<_>>();
    let start = match verb {
        "list" | "ls" => ["list"].into_iter().chain(subject).collect(),
        "versions" | "history" => ["list", "--all"].into_iter().chain(subject).collect(),
        "get" | "describe" | "show" | "cat" => {
            take_flag(&mut args, &["--print-schema", "--show-references"]);
            let is_id = version.is_none() && subject.is_some_and(|id| id.parse::<i32>().is_ok());
            ["get"].into_iter().chain(is_id.then_some("--id")).chain(named.as_deref()).collect()
        }
        "create" | "register" | "add" | "push" | "put" | "upload" => with_file("add"),
        "check" | "check-compatibility" | "validate" | "test" => with_file("check"),
        "delete" | "rm" if subject.is_some() && file.is_none() => {
            // In `confluent`, it skips the confirmation.
            take_flag(&mut args, &["--force"]);
            ["delete"].into_iter().chain(named.as_deref()).collect()
        }
        "mode" | "compatibility-level" | "cluster" | "configuration" | "config" | "update" => {
            take_flag(&mut args, &["--global"]);
            ["config"].into_iter().chain(subject).collect()
        }
        _ => return None,
    };
    Some(["schema"].into_iter().chain(start).chain(args).map(str::to_owned).collect())
}
