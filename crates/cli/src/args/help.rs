//! The output of `dmq --help`. It needs a template, because clap has no headings for commands.

use std::fmt::Write as _;

use clap::Command;

/// The headings with their commands. Each command that is not hidden is under exactly one of them.
pub(super) const HEADINGS: [(&str, &[&str]); 5] = [
    ("Start", &["up", "down", "dev", "console", "context", "client-config"]),
    ("Data", &["produce", "consume", "topic", "group", "schema", "transaction", "job", "kv"]),
    ("Operate", &["cluster", "broker", "metadata-node", "node", "raft", "metadata", "backup", "mirror"]),
    ("Security", &["user", "token", "role", "allow", "deny", "acl", "quota", "cert", "audit"]),
    ("Tools", &["doctor", "top", "logs", "drill", "bench"]),
];

/// The end of the help. [`crate::exit`] has the details of the exit codes.
const FOOTER: &str = "\
`dmq help COMMAND` shows all options, such as --context and -o json.
Exit codes: 0 success; 1 refused or failed; 2 invalid usage; 3 a server refused
to start; 4 no response; 5 the write may have taken effect; 6 verdict FAIL";

/// Extends clap's builder, so that `#[command(...)]` can call the method.
pub(super) trait GroupedHelp {
    /// Lists the commands under [`HEADINGS`]. Global options appear in the help of each command.
    fn group_commands(self) -> Self;
}

impl GroupedHelp for Command {
    fn group_commands(self) -> Self {
        let header = self.get_styles().get_header();
        let literal = self.get_styles().get_literal();
        let mut template = "{about}\n\n{usage-heading} {usage}".to_owned();
        for (heading, names) in HEADINGS {
            let _ = write!(template, "\n\n{header}{heading}:{header:#}");
            for name in names {
                if let Some(about) = self.find_subcommand(name).and_then(Self::get_about) {
                    let _ = write!(template, "\n  {literal}{name:13}{literal:#}  {about}");
                }
            }
        }
        self.help_template(template + "{after-help}").after_help(FOOTER)
    }
}
