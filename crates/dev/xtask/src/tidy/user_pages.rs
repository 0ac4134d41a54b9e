//! Pages for users describe the product, not the work on it: they name no goal, seed, commit or
//! time of day. Code is exempt, so an example can contain a time or an id. Guides are short.

use std::path::Path;

use super::Finding;

/// The maximum length of a guide, as `wc -w` counts it.
const GUIDE_WORDS_MAX: usize = 2_500;

/// A word of a page, without the punctuation around it.
#[derive(Clone, Copy, Default)]
struct Word<'a> {
    text: &'a str,
    line: usize,
    is_code: bool,
}

pub(super) fn check(page: &Path, text: &str) -> Vec<Finding> {
    let is_in_root = page.components().count() == 1;
    let is_for_users = is_in_root || page.starts_with("docs") && !page.starts_with("docs/develop");
    if !is_for_users {
        return Vec::new();
    }
    let mut findings = Vec::new();
    let length = text.split_whitespace().count();
    if length > GUIDE_WORDS_MAX && (page.starts_with("docs/use") || page.starts_with("docs/operate")) {
        let message = format!("{length} words; the maximum for a guide is {GUIDE_WORDS_MAX}");
        findings.push(Finding { path: page.into(), line: 0, message });
    }
    let mut previous = Word::default();
    for word in words(text) {
        if let Some(problem) = problem(previous, word) {
            let message = format!("`{}`: a page for users names no {problem}", word.text);
            findings.push(Finding { path: page.into(), line: word.line, message });
        }
        previous = word;
    }
    findings
}

fn problem(previous: Word, word: Word) -> Option<&'static str> {
    let is_one_of = |word: Word, names: [&str; 2]| {
        !word.is_code && names.iter().any(|name| word.text.eq_ignore_ascii_case(name))
    };
    if is_one_of(word, ["goal", "goals"]) {
        Some("goal; state the result")
    } else if is_one_of(previous, ["seed", "seeds"]) && word.text.starts_with(|c: char| c.is_ascii_digit()) {
        Some("seed; name the test")
    } else if is_hash(word.text) && (!word.is_code || is_one_of(previous, ["commit", "commits"])) {
        Some("commit; name the version")
    } else if !word.is_code && is_time_of_day(word.text) {
        Some("time of day; write an example as code")
    } else {
        None
    }
}

/// Returns the words outside code blocks and the checks that readers do not see.
fn words(text: &str) -> Vec<Word<'_>> {
    let mut words = Vec::new();
    let mut in_block = false;
    let mut is_code = false;
    for (index, line) in text.lines().map(str::trim).enumerate() {
        let is_fence = line.starts_with("```");
        in_block ^= is_fence;
        if in_block || is_fence || line.is_empty() || line.starts_with("<!--") {
            // Code in a sentence can continue on the next line, but not in the next paragraph.
            is_code = false;
            continue;
        }
        for (number, part) in line.split('`').enumerate() {
            is_code ^= number > 0;
            let texts = part.split([' ', '|']).map(|text| text.trim_matches(|c: char| !c.is_alphanumeric()));
            let texts = texts.filter(|text| !text.is_empty());
            words.extend(texts.map(|text| Word { text, line: index + 1, is_code }));
        }
    }
    words
}

/// A hash needs a digit and a letter, to distinguish it from a number and from "defaced".
fn is_hash(word: &str) -> bool {
    (7..=40).contains(&word.len())
        && word.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f'))
        && word.contains(char::is_numeric)
        && word.contains(char::is_alphabetic)
}

/// Matches `14:30` and `14:30:05`, also in a timestamp or a range.
fn is_time_of_day(word: &str) -> bool {
    let is_below =
        |digits: &str, limit: u8| digits.len() == 2 && digits.parse::<u8>().is_ok_and(|value| value < limit);
    word.split(['T', 'Z', '-'])
        .filter_map(|part| part.split_once(':'))
        .any(|(hours, rest)| is_below(hours, 24) && rest.split(':').all(|digits| is_below(digits, 60)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the line and the word of each finding.
    fn found(page: &str, text: &str) -> Vec<String> {
        let describe = |finding: Finding| {
            format!("{} {}", finding.line, finding.message.split('`').nth(1).unwrap_or_default())
        };
        check(Path::new(page), text).into_iter().map(describe).collect()
    }

    #[test]
    fn goals_seeds_commits_and_times_of_day_are_found() {
        assert_eq!(found("README.md", "## Goals\nIt misses the **goal**."), ["1 Goals", "2 goal"]);
        assert_eq!(found("README.md", "Seed 84 and seeds\n`5` failed."), ["1 84", "2 5"]);
        assert_eq!(found("README.md", "In 01ad9c9, or commit `89c296ac`."), ["1 01ad9c9", "1 89c296ac"]);
        assert_eq!(found("README.md", "|04:10|2026-11-21T23:59:01Z|"), ["1 04:10", "1 2026-11-21T23:59:01Z"]);
    }

    #[test]
    fn code_and_similar_words_are_allowed() {
        let text = "Run 3,000 seeds with `--seed 4`, or `--from\n14:30`. The id `01ad9c9` was defaced.\n\
                    Commit 1048576 records at 1:10 to localhost:19092 or 10.0.0.10:22.\n\
                    <!-- check: test 14:30 -->\n  ```text\n  14:30 goal 01ad9c9\n  ```\n";
        assert_eq!(found("README.md", text), [""; 0]);
        assert_eq!(found("README.md", &format!("{text}A ` sign\n\nat 14:30")), ["10 14:30"]);
    }

    #[test]
    fn a_long_guide_is_found() {
        let count = |page, words| found(page, &"word ".repeat(words)).len();
        assert_eq!([count("docs/use/a.md", 2_500), count("docs/reference/a.md", 2_501)], [0, 0]);
        assert_eq!([count("docs/use/a.md", 2_501), count("docs/operate/a.md", 2_501)], [1, 1]);
    }

    #[test]
    fn pages_for_contributors_are_exempt() {
        for page in ["CHANGELOG.md", "docs/tour.md", "docs/reference/benchmarks.md"] {
            assert_eq!(found(page, "the goal"), ["1 goal"]);
        }
        for page in ["docs/develop/simulation.md", "crates/dev/sim/OVERVIEW.md"] {
            assert_eq!(found(page, "the goal"), [""; 0]);
        }
    }
}
