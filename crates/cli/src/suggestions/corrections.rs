//! Corrects commands that are almost valid, but have their words in a different order or use
//! options from other tools.

use std::{iter, path::Path};

use clap::CommandFactory as _;
use explain::text::shell_word;
use operations::setting_names::convert_to_ms;
use record_service::condition::Condition;
use settings::SettingFamily;

use super::words::{is_name, is_valid, option_value, script_name};
use crate::args::CommandLine;

/// Verbs with similar meanings. Each `dmq` noun supports only some of them.
const SIMILAR_VERBS: [&[&str]; 5] = [
    &["describe", "get", "show", "info"],
    &["list", "ls", "get", "show"],
    &["create", "add", "new"],
    &["delete", "remove", "rm", "del", "revoke"],
    &["put", "set"],
];

/// Returns the corrected command, if the correction applies.
type Correction = fn(&[&str]) -> Option<String>;

/// All corrections of complete commands, in the order in which they are tried.
const CORRECTIONS: [Correction; 10] = [
    correct_copy,
    correct_tail,
    correct_config,
    correct_min_isr,
    correct_input,
    omit_bootstrap,
    omit_broker_id,
    correct_verb,
    correct_logs,
    correct_backup,
];

/// Returns the first corrected command that `dmq` accepts, or the command that changes an ACL.
pub(super) fn correct(words: &[&str]) -> Option<String> {
    let corrected = CORRECTIONS.iter().find_map(|correct| correct(words).filter(|command| is_valid(command)));
    corrected.or_else(|| correct_acl(words))
}

/// Returns `dmq topic copy a b` for `cp a b`, `topic clone a b` and `stream copy a b`.
fn correct_copy(words: &[&str]) -> Option<String> {
    let (["topic" | "topics" | "stream", verb, args @ ..] | [verb, "topic", args @ ..] | [verb, args @ ..]) =
        words
    else {
        return None;
    };
    let is_copy = matches!(*verb, "copy" | "cp" | "clone" | "duplicate");
    is_copy.then(|| format!("dmq topic copy {}", args.join(" ")))
}

/// Returns `dmq consume orders --grep paid` for `search orders paid` and `grep paid orders`.
pub(super) fn correct_search(words: &[&str]) -> Option<String> {
    let words = words.strip_prefix(&["topic"]).unwrap_or(words);
    let (topic, option, text) = match *words {
        ["search" | "find" | "grep" | "query", topic, option @ ("--where" | "--grep" | "--key"), text] => {
            (topic, option, text)
        }
        ["grep", text, topic] | ["search" | "find" | "query", topic, text] => {
            (topic, if Condition::parse(text).is_ok() { "--where" } else { "--grep" }, text)
        }
        ["search" | "find" | "grep" | "query", ..] => ("TOPIC", "--grep", "TEXT"),
        _ => return None,
    };
    Some(format!("dmq consume {} {option} {}", shell_word(topic), shell_word(text)))
}

/// Returns `dmq consume orders --from end` for `consume orders -o end`. In `rpk`, `-o` is the
/// offset.
pub(super) fn correct_offset(words: &[&str]) -> Option<String> {
    let from = words.iter().map(|&word| if word == "-o" { "--from" } else { word });
    let command = iter::once("dmq").chain(from).collect::<Vec<_>>().join(" ");
    (words.first() == Some(&"consume") && is_valid(&command)).then_some(command)
}

/// Returns `dmq consume orders --format '%v'` for `consume orders -f %v` and for
/// `consume -t orders -f%v`. In `rpk` and `kcat`, `-f` is the format.
pub(super) fn correct_format(words: &[&str]) -> Option<String> {
    let ["consume", args @ ..] = words else { return None };
    let is_format = |text: &&str| text.contains('%') && !text.contains('\'');
    let mut command = "dmq consume".to_owned();
    let mut has_format = false;
    let mut args = args.iter().copied().peekable();
    while let Some(arg) = args.next() {
        let format = match arg {
            "-f" => args.next_if(is_format),
            _ => arg.strip_prefix("-f").filter(is_format),
        };
        match format {
            Some(format) => {
                command += &format!(" --format '{format}'");
                has_format = true;
            }
            // `dmq` expects the topic without an option.
            None if matches!(arg, "-t" | "--topic") => {}
            None => command += &format!(" {arg}"),
        }
    }
    has_format.then_some(command)
}

/// Returns `dmq cluster init a b c` for `deploy a b c`, `cluster create a b c` and
/// `up --hosts a,b,c`.
pub(super) fn correct_hosts(words: &[&str]) -> Option<String> {
    let (args, needs_option) = match words {
        ["init" | "deploy" | "install" | "provision" | "bootstrap", args @ ..]
        | ["cluster" | "services", "create" | "new" | "deploy" | "setup" | "bootstrap", args @ ..] => {
            (args, false)
        }
        ["up" | "start" | "run", args @ ..] | ["cluster", "start" | "up", args @ ..] => (args, true),
        _ => return None,
    };
    let is_option = |word: &&str| word.starts_with('-');
    let is_hosts = |word: &&str| matches!(word.split('=').next(), Some("--hosts" | "--host" | "--nodes"));
    let hosts: Vec<&str> = match args.iter().position(is_hosts) {
        Some(option) => {
            let assigned = args.get(option)?.split_once('=').map(|(_, hosts)| hosts);
            let following = args.iter().skip(option + 1).copied().take_while(|word| !is_option(word));
            assigned.into_iter().chain(following).collect()
        }
        None if needs_option => return None,
        None => args.iter().copied().take_while(|word| !is_option(word)).collect(),
    };
    let hosts: Vec<&str> =
        hosts.iter().flat_map(|hosts| hosts.split(',')).filter(|host| !host.is_empty()).collect();
    // A single word could be a cluster name, and a number could be a node count.
    let is_list = hosts.len() > 1 && hosts.iter().all(|host| host.parse::<u16>().is_err());
    is_list.then(|| format!("dmq cluster init {}", hosts.join(" ")))
}

/// Returns advice for passwords in arguments, which other users of the machine can see.
pub(super) fn correct_password(words: &[&str]) -> Option<String> {
    let is_password = |word: &&str| matches!(word.split('=').next(), Some("--password" | "-p"));
    match words {
        ["user" | "users", "add" | "create" | "new", args @ ..] if args.iter().any(is_password) => {
            // Only the first argument is safe to print, since any other could be the password.
            let name = args.first().copied().filter(|name| is_name(name)).unwrap_or("USER");
            Some(format!(
                "use --password-stdin or --password-file FILE, or omit the password to generate one: \
                 `dmq user add {name}`"
            ))
        }
        _ => None,
    }
}

/// Returns `dmq consume orders --tail 10` for `consume orders -o -10`.
fn correct_tail(words: &[&str]) -> Option<String> {
    let is_tail = |pair: &[&str]| match pair {
        ["-o", number] => number.parse::<i64>().is_ok_and(|it| it < 0),
        _ => false,
    };
    let option = words.windows(2).position(is_tail).filter(|_| words.first() == Some(&"consume"))?;
    let corrected = words.iter().enumerate().map(|(index, &word)| {
        if index == option {
            "--tail"
        } else if index == option + 1 {
            word.trim_start_matches('-')
        } else {
            word
        }
    });
    Some(format!("dmq {}", corrected.collect::<Vec<_>>().join(" ")))
}

/// Returns `dmq cluster config --config NAME=VALUE` for `cluster config NAME=VALUE` and for
/// `cluster config set NAME VALUE`. Also corrects the settings of `topic create` and `topic alter`.
fn correct_config(words: &[&str]) -> Option<String> {
    let (noun, verb, args) = match words {
        [noun @ ("topic" | "group" | "broker" | "cluster"), "config", args @ ..] => (*noun, "config", args),
        ["topic", verb @ ("create" | "alter"), args @ ..] => ("topic", *verb, args),
        ["config", args @ ..] => ("cluster", "config", args),
        _ => return None,
    };
    if verb == "config" {
        let (owner, change) = args.split_at_checked(usize::from(noun != "cluster"))?;
        let change = match change {
            ["set", name, value] if !name.contains('=') && !value.contains('=') => {
                let family = match noun {
                    "topic" => SettingFamily::Topic,
                    "group" => SettingFamily::Group,
                    _ => SettingFamily::Broker,
                };
                let converted = convert_to_ms(family, name, value);
                let (name, value) = converted.unwrap_or_else(|| ((*name).to_owned(), (*value).to_owned()));
                Some(format!("--config {name}={value}"))
            }
            ["reset" | "unset" | "delete", name] => Some(format!("--reset {name}")),
            _ => None,
        };
        if let Some(change) = change {
            return Some([&["dmq", noun, verb][..], owner, &[change.as_str()]].concat().join(" "));
        }
    }
    let mut command = format!("dmq {noun} {verb}");
    let mut is_corrected = false;
    let mut previous = "";
    for &word in args.iter().filter(|word| verb != "config" || **word != "set") {
        if word.contains('=') && !word.starts_with('-') && !previous.starts_with('-') {
            command += " --config";
            is_corrected = true;
        }
        command = format!("{command} {word}");
        previous = word;
    }
    is_corrected.then_some(command)
}

/// Returns `dmq produce orders --file orders.json` for `produce orders orders.json` and for
/// `produce orders.json orders`, and `dmq produce orders` for `produce orders hello`.
fn correct_input(words: &[&str]) -> Option<String> {
    let ["produce", first, second, ..] = words else { return None };
    if second.starts_with('-') {
        return None;
    }
    let is_file = |word: &str| Path::new(word).is_file();
    let (topic, input) = if is_file(first) && !is_file(second) { (second, first) } else { (first, second) };
    let file = if is_file(input) { format!(" --file {input}") } else { String::new() };
    Some(format!("dmq produce {topic}{file}"))
}

/// Returns `dmq topic list` for `topic list --bootstrap-server localhost:9092`.
fn omit_bootstrap(words: &[&str]) -> Option<String> {
    let is_bootstrap = |word: &&str| matches!(*word, "--bootstrap-server" | "--bootstrap" | "-b");
    let option = words.iter().position(is_bootstrap)?;
    let before = words.get(..option)?;
    let after = words.get(option + 2..)?;
    Some([&["dmq"][..], before, after].concat().join(" "))
}

/// Returns `dmq user delete alice` for `delete user alice`, and `dmq topic list` for `get topics`.
fn correct_verb(words: &[&str]) -> Option<String> {
    let [first, second, args @ ..] = words else { return None };
    let dmq = CommandLine::command();
    [(*first, *second), (*second, *first)].into_iter().find_map(|(noun, verb)| {
        let noun = dmq.find_subcommand(noun.strip_suffix('s').unwrap_or(noun))?;
        let similar = SIMILAR_VERBS.iter().filter(|verbs| verbs.contains(&verb)).copied().flatten().copied();
        let verbs = iter::once(verb).chain(similar).filter(|verb| noun.find_subcommand(verb).is_some());
        let mut commands = verbs.map(|verb| [&["dmq", noun.get_name(), verb][..], args].concat().join(" "));
        commands.find(|command| is_valid(command))
    })
}

/// Returns `dmq logs broker-101` for `log broker-101`. `dmq log` inspects the files of partitions.
fn correct_logs(words: &[&str]) -> Option<String> {
    let ["log", first, ..] = words else { return None };
    let is_for_logs = first.starts_with('-') || first.ends_with(|char: char| char.is_ascii_digit());
    is_for_logs.then(|| format!("dmq logs {}", words.get(1..).unwrap_or_default().join(" ")))
}

/// Returns `dmq backup create DIRECTORY` for `backup DIRECTORY`, and the same for `restore`, if the
/// argument is clearly a path.
fn correct_backup(words: &[&str]) -> Option<String> {
    let (verb, first) = match words {
        ["backup", first, ..] => ("create", first),
        ["restore", first, ..] => ("restore", first),
        _ => return None,
    };
    let is_location = first.contains('/') || Path::new(first).is_dir();
    is_location.then(|| format!("dmq backup {verb} {}", words.get(1..).unwrap_or_default().join(" ")))
}

/// Returns `dmq topic create a --config min.insync.replicas=3` for `topic create a --min-isr 3`.
fn correct_min_isr(words: &[&str]) -> Option<String> {
    let ["topic", "create" | "alter", ..] = words else { return None };
    let (rest, value) = remove_option(words, "--min-isr")?;
    Some(format!("dmq {} --config min.insync.replicas={value}", rest.join(" ")))
}

/// Returns `dmq broker add`, which chooses the id, for `broker add --id 105`.
fn omit_broker_id(words: &[&str]) -> Option<String> {
    let ["broker", "add", ..] = words else { return None };
    let (rest, _) = remove_option(words, "--id")?;
    Some(format!("dmq {}", rest.join(" ")))
}

/// Removes an option and its value. Returns the remaining words and the value.
fn remove_option<'a>(words: &[&'a str], option: &str) -> Option<(Vec<&'a str>, &'a str)> {
    let value = option_value(words, option)?;
    let at = words.iter().position(|word| word.split('=').next() == Some(option))?;
    let length = if words.get(at)?.contains('=') { 1 } else { 2 };
    let before = words.get(..at)?;
    let after = words.get(at + length..)?;
    Some(([before, after].concat(), value))
}

/// Returns `dmq allow alice consume orders` for
/// `acl create --allow-principal User:alice --operation Read --topic orders`. Unknown parts remain
/// placeholders, because a wrong guess would grant a wrong permission.
fn correct_acl(words: &[&str]) -> Option<String> {
    let (noun, args) = match words {
        ["security", "acl", args @ ..] => ("acl", args),
        [first, args @ ..] => (script_name(first), args),
        [] => return None,
    };
    let has = |options: &[&str]| args.iter().any(|arg| options.contains(arg));
    let verb = args.first().copied().unwrap_or_default();
    let is_removal = matches!(verb, "delete" | "remove" | "rm") || has(&["--remove"]);
    let denied = option_value(args, "--deny-principal");
    let allowed =
        || ["--allow-principal", "--principal"].iter().find_map(|option| option_value(args, option));
    let principal = denied.or_else(allowed);
    let is_change = match (noun, verb) {
        // These are real `dmq` commands. Unless a Kafka-style principal is given, the error is just
        // a typo.
        ("acl" | "acls", "add") | ("acl", "remove") | ("allow" | "deny", _) => principal.is_some(),
        ("acl" | "acls", "create" | "new") => true,
        ("acl" | "acls", _) => is_removal || has(&["--add", "--producer", "--consumer"]),
        _ => false,
    };
    if !is_change {
        return None;
    }
    let command = if noun == "deny" || denied.is_some() { "deny" } else { "allow" };
    let user = principal.map(|user| user.strip_prefix("User:").unwrap_or(user));
    let user = user.filter(|user| is_name(user)).unwrap_or("USER");
    let activity = find_activity(args);
    let group = option_value(args, "--group").filter(|group| activity == Some("consume") && is_name(group));
    let topic = option_value(args, "--topic").filter(|topic| is_name(topic));
    let topic = topic.or_else(|| group.is_none().then_some("TOPIC"));
    let mut corrected = format!("dmq {command} {user} {}", activity.unwrap_or("ACTIVITY"));
    for (option, value) in [("", topic), ("--group ", group)] {
        if let Some(value) = value {
            corrected += &format!(" {option}{value}");
        }
    }
    if is_removal {
        corrected += " --remove";
    }
    Some(corrected)
}

/// Returns the activity of `dmq allow` for `--operation`, `--producer` or `--consumer`. `None` if
/// none of them fits, or several do.
fn find_activity(args: &[&str]) -> Option<&'static str> {
    let operations = args.iter().enumerate().filter_map(|(index, arg)| match arg.split_once('=') {
        Some(("--operation", operation)) => Some(operation),
        None if *arg == "--operation" => args.get(index + 1).copied(),
        None if matches!(*arg, "--producer" | "--consumer") => Some(*arg),
        _ => None,
    });
    let mut activities = operations.map(|operation| match operation.to_ascii_lowercase().as_str() {
        "read" | "--consumer" => Some("consume"),
        "write" | "--producer" => Some("produce"),
        _ => None,
    });
    let activity = activities.next()??;
    activities.all(|other| other == Some(activity)).then_some(activity)
}
