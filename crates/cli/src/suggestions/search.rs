//! Searches the help texts for an unknown word. This is the last resort, so it suggests running
//! only commands that change nothing.

use clap::{
    CommandFactory as _,
    builder::StyledStr,
    error::{ContextKind, ContextValue},
};
use itertools::Itertools as _;

use super::{
    keep_cluster,
    options::{essential_words, find_subcommand},
    rewrites::correct_options,
    words::is_name,
};
use crate::args::CommandLine;

/// The maximum number of results.
const RESULTS_MAX: usize = 3;

/// Shorter words, such as `for` and `all`, occur in too many texts.
const WORD_LENGTH_MIN: usize = 4;

/// Nouns, each with the verb that shows one object.
const OVERVIEWS: [(&str, &str); 4] =
    [("topic", "describe"), ("group", "describe"), ("job", "queue"), ("kv", "get")];

/// Adds the commands or options whose help mentions the unknown word, unless it is a typo.
pub(super) fn add_search_results(error: &mut clap::Error, words: &[&str], args: &[String]) {
    if [ContextKind::SuggestedArg, ContextKind::SuggestedSubcommand]
        .iter()
        .any(|kind| error.get(*kind).is_some())
    {
        return;
    }
    let (results, overview) =
        match (error.get(ContextKind::InvalidSubcommand), error.get(ContextKind::InvalidArg)) {
            (Some(ContextValue::String(verb)), _) => (search_commands(verb, words), describe_object(words)),
            (_, Some(ContextValue::String(option))) if option.starts_with("--") => {
                (search_options(option, words), omit_option(option, words))
            }
            _ => return,
        };
    let best = results.into_iter().filter(|(score, _)| *score > 0);
    let best = best.sorted_by_key(|(score, _)| std::cmp::Reverse(*score)).take(RESULTS_MAX);
    let mut tips: Vec<StyledStr> = best.map(|(_, tip)| tip.into()).collect();
    tips.extend(overview.map(|tip| keep_cluster(&tip, args).into()));
    if let Some(ContextValue::StyledStrs(earlier)) = error.remove(ContextKind::Suggested) {
        tips.extend(earlier);
    }
    if !tips.is_empty() {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    }
}

/// For an unknown verb, returns the command that shows the object that the user named.
fn describe_object(words: &[&str]) -> Option<String> {
    let [noun, _, name, ..] = *words else { return None };
    let (_, verb) = OVERVIEWS.iter().find(|(it, _)| *it == noun).filter(|_| is_name(name))?;
    Some(format!("`dmq {noun} {verb} {name} -o json` shows all details"))
}

/// For an unknown option of a command that only reads, returns the command with complete output.
fn omit_option(option: &str, words: &[&str]) -> Option<String> {
    let (_, name) = find_subcommand(words);
    let commits =
        words.iter().any(|word| word.contains("group") || word.starts_with("-g") || word.starts_with("-G"));
    let only_reads = (name == "dmq consume" && !commits) || is_overview(&name);
    let at = words.iter().position(|word| word.split('=').next() == Some(option)).filter(|_| only_reads)?;
    let before = words.get(..at)?;
    let after = words.get(at + 1..)?;
    let has_value = !words.get(at)?.contains('=') && after.first().is_some_and(|it| !it.starts_with('-'));
    let without = |after: &[&str]| correct_options(&[before, after, &["-o", "json"]].concat());
    let command = after.get(usize::from(has_value)..).and_then(without).or_else(|| without(after))?;
    Some(format!("without this option, `{command}` prints all fields, for example for `jq`"))
}

fn is_overview(command: &str) -> bool {
    command.ends_with(" list") || command.ends_with(" describe")
}

fn search_options(unknown: &str, words: &[&str]) -> Vec<(usize, String)> {
    let (command, _) = find_subcommand(words);
    let results = command.get_arguments().filter(|arg| !arg.is_hide_set()).filter_map(|arg| {
        let long = arg.get_long()?;
        let help = arg.get_help()?.to_string();
        let score = 2 * count_matches(unknown, long) + count_matches(unknown, &help);
        Some((score, format!("see `--{long}`: {help}")))
    });
    results.collect()
}

fn search_commands(unknown: &str, words: &[&str]) -> Vec<(usize, String)> {
    let (_, typed) = find_subcommand(words);
    let dmq = CommandLine::command();
    let mut unvisited = vec![("dmq".to_owned(), &dmq)];
    let mut results = Vec::new();
    while let Some((name, command)) = unvisited.pop() {
        let visible = command.get_subcommands().filter(|it| !it.is_hide_set());
        unvisited.extend(visible.map(|it| (format!("{name} {}", it.get_name()), it)));
        // After a noun, the commands of other nouns are rarely meant.
        if command.has_subcommands() || !name.starts_with(&typed) {
            continue;
        }
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        let options = command.get_arguments().filter_map(clap::Arg::get_long).join(" ");
        let score = 3 * count_matches(unknown, &name)
            + 2 * count_matches(unknown, &about)
            + count_matches(unknown, &options);
        // Of equally good results, those that change nothing come first.
        let score = 2 * score + usize::from(score > 0 && is_overview(&name));
        results.push((score, format!("see `{name} --help`: {about}")));
    }
    results
}

/// Returns the number of words of `unknown` that occur in `text`, in the singular or the plural.
fn count_matches(unknown: &str, text: &str) -> usize {
    let text = text.to_lowercase().replace(|char: char| !char.is_alphanumeric(), "-");
    let known = essential_words(&text);
    essential_words(unknown)
        .iter()
        .filter(|word| word.len() >= WORD_LENGTH_MIN && known.contains(word))
        .count()
}
