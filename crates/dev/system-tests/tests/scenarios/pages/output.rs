//! Compares what commands print with what a page shows.
//!
//! Runs of spaces are equal, because the columns of a table depend on its values. `...` stands for
//! any text in a line, and a line with only `...` for any number of lines. Two words after the
//! language of the block relax the comparison:
//!
//! | word | meaning |
//! |---|---|
//! | `varies` | a word that contains a digit, such as an id or a time, equals any other such word |
//! | `unordered` | the lines can have any order |

const ELLIPSIS: &str = "...";

/// A code block that shows output.
#[derive(Debug)]
pub(super) struct ShownOutput {
    pub(super) text: String,
    varies: bool,
    is_unordered: bool,
}

impl ShownOutput {
    pub(super) fn new(text: String, words: &[&str]) -> Self {
        Self { text, varies: words.contains(&"varies"), is_unordered: words.contains(&"unordered") }
    }

    /// Whether the block shows all of `printed`.
    pub(super) fn equals(&self, printed: &str) -> bool {
        self.compare(&self.text, printed)
    }

    /// Whether the block shows some lines of `printed`.
    pub(super) fn is_part_of(&self, printed: &str) -> bool {
        self.compare(&format!("{ELLIPSIS}\n{}\n{ELLIPSIS}", self.text), printed)
    }

    fn compare(&self, shown: &str, printed: &str) -> bool {
        let shown = self.lines(shown);
        let printed = self.lines(printed);
        if self.is_unordered { match_in_any_order(&shown, printed) } else { match_in_order(&shown, &printed) }
    }

    fn lines(&self, text: &str) -> Vec<String> {
        let normalize = |line: &str| {
            let line = line.split_whitespace().collect::<Vec<_>>().join(" ");
            if self.varies { mask_numbers(&line) } else { line }
        };
        text.trim().lines().map(normalize).collect()
    }
}

/// Replaces each word that contains a digit with `#`. A number such as `1,024.5` is one word, and
/// so is a UUID.
fn mask_numbers(line: &str) -> String {
    let characters: Vec<char> = line.chars().collect();
    let is = |index: usize, test: fn(&char) -> bool| characters.get(index).is_some_and(test);
    let is_in_word = |index: usize| {
        let joins = |test| index > 0 && is(index - 1, test) && is(index + 1, test);
        match characters[index] {
            '.' | ',' | ':' => joins(char::is_ascii_digit),
            '-' | '_' => joins(char::is_ascii_alphanumeric),
            other => other.is_ascii_alphanumeric(),
        }
    };
    let indexes: Vec<usize> = (0..characters.len()).collect();
    let mask = |word: &[usize]| {
        let word: String = word.iter().map(|index| characters[*index]).collect();
        if word.contains(|c: char| c.is_ascii_digit()) { "#".to_owned() } else { word }
    };
    indexes.chunk_by(|left, right| is_in_word(*left) && is_in_word(*right)).map(mask).collect()
}

fn line_matches(shown: &str, printed: &str) -> bool {
    let Some((start, rest)) = shown.split_once(ELLIPSIS) else { return shown == printed };
    printed.strip_prefix(start).is_some_and(|tail| {
        (0..=tail.len()).filter_map(|skipped| tail.get(skipped..)).any(|end| line_matches(rest, end))
    })
}

fn match_in_order(shown: &[String], printed: &[String]) -> bool {
    match (shown.split_first(), printed.split_first()) {
        (None, next) => next.is_none(),
        (Some((line, rest)), _) if line == ELLIPSIS => {
            (0..=printed.len()).any(|skipped| match_in_order(rest, &printed[skipped..]))
        }
        (Some((line, rest)), Some((next, tail))) => line_matches(line, next) && match_in_order(rest, tail),
        (Some(_), None) => false,
    }
}

fn match_in_any_order(shown: &[String], mut printed: Vec<String>) -> bool {
    let mut lines: Vec<&String> = shown.iter().filter(|line| *line != ELLIPSIS).collect();
    let allows_more = lines.len() < shown.len();
    // A pattern must not take the line that an exact one needs.
    lines.sort_by_key(|line| line.contains(ELLIPSIS));
    for line in lines {
        let Some(index) = printed.iter().position(|next| line_matches(line, next)) else { return false };
        printed.remove(index);
    }
    allows_more || printed.is_empty()
}

fn shown(text: &str, words: &[&str]) -> ShownOutput {
    ShownOutput::new(text.to_owned(), words)
}

#[test]
fn a_missing_additional_or_changed_line_is_a_difference() {
    let table = shown("NAME  END\norders  3", &[]);
    assert!(table.equals("NAME    END\norders  3\n"));
    for printed in ["", "NAME END", "NAME END\norders 4", "NAME END\norders 3\nx", "orders 3\nNAME END"] {
        assert!(!table.equals(printed), "{printed}");
    }
    assert!(table.is_part_of("first\nNAME END\norders 3\nlast"));
    assert!(!table.is_part_of("NAME END\nbetween\norders 3"));
}

#[test]
fn an_ellipsis_stands_for_text_or_lines() {
    let log = shown("a ... z\n...\nend", &[]);
    assert!(log.equals("a b é z\nend") && log.equals("a b z\n1\n2\nend"));
    assert!(!log.equals("a b\nz\nend") && !log.equals("a b z\nend\nmore"));
}

#[test]
fn only_words_with_digits_vary() {
    let line = shown(r#"{"id":7} ONLINE 1,024.5 ms member-7677be94-abcd"#, &["varies"]);
    assert!(line.equals(r#"{"id":102} ONLINE 3 ms member-ffff-0e"#));
    assert!(!line.equals(r#"{"id":102} OFFLINE 3 ms member-0e"#));
    assert!(!line.equals(r#"{"term":102} ONLINE 3 ms member-0e"#));
    assert!(!line.equals(r#"{"id":null} ONLINE 3 ms member-0e"#));
}

#[test]
fn unordered_lines_are_counted() {
    let records = shown("...b\na\nab", &["unordered"]);
    assert!(records.equals("ab\nb\na"));
    assert!(!records.equals("ab\na") && !records.equals("ab\nb\na\na"));
    assert!(records.is_part_of("ab\nx\nb\na"));
}
