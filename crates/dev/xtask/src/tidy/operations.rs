//! The crates behind the commands of `dmq` neither parse arguments nor print.

use super::{
    Finding,
    banned_paths::{self, BannedPath},
};
use crate::workspace::SourceFile;

const CRATES: &[&str] = &["launcher", "operations"];

const BANNED: &[BannedPath] = &[
    (&["clap"], "define a plain type for the options, and parse it in `cli`"),
    (&["ConnectionArgs"], "take a client or a `Connector`"),
    (&["cli_support", "output"], "return the result, and print it in `cli`"),
    (&["say"], "take a `Notify`"),
    (&["println"], "return the result, and print it in `cli`"),
    (&["eprintln"], "take a `Notify`"),
];

pub(super) fn check(crate_name: &str, file: &SourceFile) -> Vec<Finding> {
    if CRATES.contains(&crate_name) { banned_paths::find(file, BANNED, "an operation") } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_parse_and_print() {
        for text in
            ["use clap::Args;", "use cli_support::{exit::Failure, output::Table};", "use cli_support::say;"]
        {
            let file = SourceFile { path: "crates/x/src/x.rs".into(), text: text.to_owned() };
            assert_eq!(check("operations", &file).len(), 1, "{text}");
            assert_eq!(check("cli", &file).len(), 0, "{text}");
        }
    }
}
