//! Reads the steps of a page.

use super::output::ShownOutput;

/// The command that `cargo xtask long package` runs.
const INSTALL: &str = "cargo install --locked --path crates/cli";

const WORDS: &[&str] = &[
    "until-ctrl-c",
    "repeat",
    "fails",
    "manual",
    "install",
    "test",
    "output",
    "terminal",
    "varies",
    "unordered",
];

/// Something that a reader does.
#[derive(Debug)]
pub(super) enum Step {
    Run(Commands),
    OpenTerminal(String),
    Watch(ShownOutput),
    Save { name: String, text: String },
}

/// A block of commands that end by themselves.
#[derive(Debug)]
pub(super) struct Commands {
    pub(super) text: String,
    pub(super) output: Option<ShownOutput>,
    pub(super) is_repeated: bool,
    pub(super) must_fail: bool,
}

/// Panics if a block has an unknown word, so that a typing error does not turn off a comparison.
pub(super) fn steps(page: &str) -> Vec<Step> {
    let mut lines = page.lines();
    let mut steps = Vec::new();
    while let Some(line) = lines.next() {
        if let Some(check) = line.strip_prefix("<!-- check: ") {
            let text = check.strip_suffix(" -->").expect("a check has one line").to_owned();
            steps.push(Step::Run(Commands { text, output: None, is_repeated: true, must_fail: false }));
        } else if let Some(words) = line.strip_prefix("```") {
            let text = lines.by_ref().take_while(|line| *line != "```").collect::<Vec<_>>().join("\n");
            add_block(&mut steps, &words.split(' ').collect::<Vec<_>>(), text);
        }
    }
    steps
}

fn add_block(steps: &mut Vec<Step>, words: &[&str], text: String) {
    let has = |word: &str| words[1..].contains(&word);
    for word in &words[1..] {
        assert!(WORDS.contains(word) || word.starts_with("file="), "unknown word `{word}` before:\n{text}");
    }
    if let Some(name) = words.iter().find_map(|word| word.strip_prefix("file=")) {
        steps.push(Step::Save { name: name.to_owned(), text: text + "\n" });
    } else if has("terminal") {
        steps.push(Step::Watch(ShownOutput::new(text, words)));
    } else if has("output") {
        let Some(Step::Run(Commands { output: output @ None, .. })) = steps.last_mut() else {
            panic!("no command prints this output:\n{text}");
        };
        *output = Some(ShownOutput::new(text, words));
    } else if has("test") {
        assert_eq!(text, "cargo xtask test");
    } else if words[0] == "sh" && !has("manual") {
        let text = if has("install") {
            let rest = text.strip_prefix(INSTALL).expect("installs `dmq`");
            let Some(next) = rest.strip_prefix(" && ") else { return };
            next.to_owned()
        } else {
            text
        };
        steps.push(if has("until-ctrl-c") {
            Step::OpenTerminal(text)
        } else {
            Step::Run(Commands { text, output: None, is_repeated: has("repeat"), must_fail: has("fails") })
        });
    }
}

#[test]
#[should_panic(expected = "unknown word `ouptut`")]
fn a_misspelled_word_is_refused() {
    steps("```sh\ntrue\n```\n```text ouptut\nx\n```");
}

#[test]
#[should_panic(expected = "no command prints this output")]
fn output_needs_a_command_that_ends() {
    steps("```sh until-ctrl-c\ndmq up\n```\n```text output\nx\n```");
}
