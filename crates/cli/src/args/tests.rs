//! Checks of the command line and of its documentation.

use std::{collections::BTreeSet, fmt::Write as _, path::Path};

use clap::{Arg, Command as Clap, error::ErrorKind};

use super::*;

/// Commands whose flags are documented as settings.
const DOCUMENTED: [&str; 4] = ["up", "metadata-node", "broker", "console"];

#[test]
fn the_command_line_is_valid() {
    CommandLine::command().debug_assert();
}

/// Returns all commands at all levels, each with its full name, such as `dmq topic create`.
fn all_commands(root: &Clap) -> Vec<(String, &Clap)> {
    let below = root.get_subcommands().flat_map(all_commands);
    let below = below.map(|(name, command)| (format!("{} {name}", root.get_name()), command));
    below.chain([(root.get_name().to_owned(), root)]).collect()
}

#[test]
fn each_visible_command_is_under_exactly_one_heading() {
    let root = CommandLine::command();
    let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
    let mut visible: Vec<&str> = visible.map(Clap::get_name).collect();
    let mut listed = help::HEADINGS.map(|(_, names)| names).concat();
    visible.sort_unstable();
    listed.sort_unstable();
    assert_eq!(visible, listed);
    assert!(visible.len() <= 36, "add the new command to an existing noun");
}

#[test]
fn the_help_has_one_short_line_for_each_command() {
    let text = CommandLine::try_parse_from(["dmq", "--help"]).unwrap_err().to_string();
    let shown: Vec<&str> =
        text.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).collect();
    assert_eq!(shown, help::HEADINGS.map(|(_, names)| names).concat());
    assert!(text.lines().count() <= 55 && text.lines().all(|line| line.len() <= 80), "{text}");
}

#[test]
fn the_short_option_k_is_always_the_key() {
    for (name, command) in all_commands(&CommandLine::command()) {
        for arg in command.get_arguments() {
            let mut shorts = arg.get_all_short_aliases().into_iter().flatten().chain(arg.get_short());
            assert_eq!(shorts.any(|it| it == 'k'), arg.get_long() == Some("key"), "{name}: {}", arg.get_id());
        }
    }
}

#[test]
fn only_the_documented_commands_need_a_confirmation() {
    let mut confirmed = BTreeSet::new();
    for (name, command) in all_commands(&CommandLine::command()) {
        let flag = |long: &str| command.get_arguments().find(|arg| arg.get_long() == Some(long));
        assert!(["yes", "confirm", "no-confirm"].into_iter().all(|it| flag(it).is_none()), "{name}");
        let has_group = |id: &str| command.get_groups().any(|group| group.get_id() == id);
        let has_plan = flag("execute").is_some() || flag("dry-run").is_some();
        assert_eq!(has_plan, has_group("ExecutionArgs") || has_group("DryRunArgs"), "{name}");

        let helps = command.get_arguments().filter_map(Arg::get_help).chain(command.get_about());
        if helps.map(ToString::to_string).any(|help| help.contains("without `--execute`")) {
            assert!(has_plan, "{name}");
            confirmed.insert(name);
        } else {
            assert!(!has_group("ExecutionArgs"), "the help of `{name}` must mention `--execute`");
        }
    }
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/command-line.md");
    let text = std::fs::read_to_string(page).unwrap();
    let (_, section) = text.split_once("## Check a plan before you execute it").unwrap();
    let (list, _) = section.split_once("```").unwrap();
    let documented = list.split('`').filter(|part| part.starts_with("dmq "));
    let documented = documented.filter_map(|command| command.split(" --").next());
    assert_eq!(confirmed, documented.map(str::to_owned).collect::<BTreeSet<_>>());
}

/// Replaces the placeholders of a format string, so that only values can be invalid.
fn complete(format: &str) -> String {
    let (command, _comment) = format.split_once("   #").unwrap_or((format, ""));
    let mut parts = command.split('{');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + "1" + part.split_once('}').map_or("", |(_, rest)| rest))
}

#[test]
fn the_commands_in_explanations_exist() {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("../api/explain/src");
    let mut commands = 0;
    let mut paths = vec![sources];
    while let Some(path) = paths.pop() {
        // These tests contain the beginnings of commands.
        if path.ends_with("tests") {
            continue;
        }
        if path.is_dir() {
            paths.extend(std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        // Tests contain the same commands with example values.
        for format in text.split('"').filter(|part| part.starts_with("dmq ")) {
            let command = complete(format);
            commands += 1;
            if let Err(error) = CommandLine::command().try_get_matches_from(command.split_whitespace()) {
                let is_value = matches!(error.kind(), ErrorKind::ValueValidation | ErrorKind::InvalidValue);
                // clap also returns the help of an existing command as an error.
                assert!(is_value || error.kind() == ErrorKind::DisplayHelp, "{}: {error}", path.display());
            }
        }
    }
    assert!(commands > 10, "{commands} commands");
}

#[test]
fn the_documented_flags_match_the_code() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/configuration.md");
    let text = std::fs::read_to_string(&page).unwrap();
    let begin = "<!-- flags: begin -->\n";
    let end = "<!-- flags: end -->\n";
    let (before, rest) = text.split_once(begin).expect("the page has the first marker");
    let (table, after) = rest.split_once(end).expect("the page has the second marker");
    let expected = flags();
    if std::env::var_os("DMQ_REWRITE").is_some() {
        std::fs::write(&page, format!("{before}{begin}{expected}{end}{after}")).unwrap();
        return;
    }
    assert_eq!(table, expected, "run this test with DMQ_REWRITE=1 and review the diff");
}

/// Creates one table for each documented command.
fn flags() -> String {
    let root = CommandLine::command();
    let global: BTreeSet<&str> = root.get_arguments().map(|arg| arg.get_id().as_str()).collect();
    let mut text = String::new();
    for name in DOCUMENTED {
        let command = root.find_subcommand(name).unwrap();
        let _ = writeln!(text, "### `dmq {name}`\n");
        text.push_str(&table(command, |arg| {
            !global.contains(arg.get_id().as_str()) || arg.get_id() == "services"
        }));
    }
    text.push_str("### Commands that talk to a cluster\n\n");
    text.push_str(&table(&root, |_| true));
    text
}

fn table(command: &Clap, shown: impl Fn(&Arg) -> bool) -> String {
    let mut text = "| flag | environment | default | meaning |\n|---|---|---|---|\n".to_owned();
    let arguments =
        command.get_arguments().filter(|arg| !matches!(arg.get_id().as_str(), "help" | "version"));
    for arg in arguments.filter(|arg| shown(arg)) {
        let code = |text: String| if text.is_empty() { "-".to_owned() } else { format!("`{text}`") };
        let default: Vec<_> = arg.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
        let default = if arg.get_action().takes_values() { default.join(",") } else { String::new() };
        let default = if arg.is_required_set() { "required".to_owned() } else { code(default) };
        let environment = arg.get_env().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        let about = arg.get_help().map(ToString::to_string).unwrap_or_default().replace('|', "\\|");
        let flag = format!("--{}", arg.get_long().unwrap_or_default());
        let _ = writeln!(text, "| `{flag}` | {} | {default} | {about} |", code(environment));
    }
    text.push('\n');
    text
}

/// Values with a unit for an option that takes a size, a rate or a duration. Empty for others.
fn values_with_units(arg: &Arg) -> &'static [&'static str] {
    let name = arg.get_long().unwrap_or_default();
    let value_names = arg.get_value_names().unwrap_or_default();
    let value_name = value_names.first().map(ToString::to_string).unwrap_or_default().to_lowercase();
    let has_word =
        |words: &[&str]| name.split('-').chain(value_name.split('_')).any(|it| words.contains(&it));
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    let helps_with = |phrases: &[&str]| phrases.iter().any(|phrase| help.contains(phrase));
    let times =
        ["ms", "seconds", "minutes", "hours", "days", "time", "timeout", "duration", "interval", "ttl"];
    // `--at` takes a date.
    if !arg.get_action().takes_values() || name == "at" {
        &[]
    } else if has_word(&["rate", "throttle"]) || helps_with(&["per second"]) {
        &["100/s"]
    } else if has_word(&["bytes", "size", "mib", "mb"]) || helps_with(&["in bytes"]) {
        &["1MiB"]
    } else if has_word(&times) || helps_with(&["in seconds", "many seconds", "in ms", "in milliseconds"]) {
        &["1s", "1d"]
    } else {
        &[]
    }
}

/// Collects the options of a command and its subcommands that take a quantity, and whether each
/// accepts a unit.
fn check_units(command: &Clap, path: &str, results: &mut Vec<(String, bool)>) {
    for arg in command.get_arguments().filter(|arg| !values_with_units(arg).is_empty()) {
        let alone = Arg::new("value").value_parser(arg.get_value_parser().clone());
        let accepts =
            |value: &&str| Clap::new("dmq").arg(alone.clone()).try_get_matches_from(["dmq", value]).is_ok();
        results.push((format!("{path} --{}", arg.get_id()), values_with_units(arg).iter().any(accepts)));
    }
    for subcommand in command.get_subcommands() {
        check_units(subcommand, &format!("{path} {}", subcommand.get_name()), results);
    }
}

#[test]
fn each_size_rate_and_duration_accepts_a_unit() {
    let mut results = Vec::new();
    check_units(&CommandLine::command(), "dmq", &mut results);
    assert!(results.len() > 50, "{results:?}");
    results.retain(|(_, accepts_unit)| !accepts_unit);
    assert!(results.is_empty(), "use `Quantity::parser` or `parse_age` for {results:?}");
}
