//! The rule for confirmations: a command needs `--execute` if it works out for itself what to
//! delete, skip or deliver again ([`ExecutionArgs`]).
//!
//! All other commands act at once. Those that have a plan show it with `--dry-run`
//! ([`DryRunArgs`]). Both kinds accept both flags, and no command prompts.

use std::env;

use clap::Args;
use explain::text::shell_word;

use crate::output::say;

/// The flags of commands that only show their plan by default.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct ExecutionArgs {
    /// Execute the plan instead of showing it
    #[arg(long)]
    execute: bool,
    /// Only show the plan (the default)
    #[arg(long, hide = true, conflicts_with = "execute")]
    dry_run: bool,
}

impl ExecutionArgs {
    /// Whether to show the plan without changing anything.
    pub(crate) fn is_dry_run(self) -> bool {
        self.dry_run || !self.execute
    }

    /// Whether `--dry-run` was given explicitly.
    pub(crate) fn has_dry_run_flag(self) -> bool {
        self.dry_run
    }
}

/// The flags of commands that execute their plan by default.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct DryRunArgs {
    /// Show what the command would do, and change nothing
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Execute the plan (the default)
    #[arg(long, hide = true)]
    execute: bool,
}

impl DryRunArgs {
    /// Whether to show the plan without changing anything.
    pub(crate) fn is_dry_run(self) -> bool {
        self.dry_run && !self.execute
    }

    /// Returns the same flags for use with an option that needs `--execute`, such as `--prune`.
    pub(crate) fn require_execute(self) -> ExecutionArgs {
        ExecutionArgs { execute: self.execute, dry_run: self.dry_run }
    }
}

/// Prints the current command line with `--execute` added.
pub(crate) fn print_execution() {
    let args = env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned());
    say!("This command executes the plan:\n  {}", execution(args));
}

/// Adds the cluster on the current command line to the commands that a message suggests.
pub(crate) type Retarget = fn(&str) -> String;

/// Adds `--execute` to the arguments of a command.
fn execution(args: impl Iterator<Item = String>) -> String {
    let mut words: Vec<String> = args.filter(|arg| arg != "--dry-run").map(|arg| shell_word(&arg)).collect();
    // Everything after `--` is positional, so the flag must come before it.
    let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
    words.insert(end, "--execute".to_owned());
    format!("dmq {}", words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_plans_accept_both_flags() {
        use clap::Parser;

        #[derive(Parser)]
        struct ShownByDefault {
            #[command(flatten)]
            flags: ExecutionArgs,
        }

        #[derive(Parser)]
        struct ExecutedByDefault {
            #[command(flatten)]
            flags: DryRunArgs,
        }

        for (flag, is_shown, is_executed) in
            [(None, true, true), (Some("--dry-run"), true, false), (Some("--execute"), false, true)]
        {
            let args = ["dmq"].into_iter().chain(flag);
            let shown = ShownByDefault::try_parse_from(args.clone()).unwrap().flags;
            let executed = ExecutedByDefault::try_parse_from(args).unwrap().flags;
            assert_eq!((shown.is_dry_run(), !executed.is_dry_run()), (is_shown, is_executed), "{flag:?}");
            assert_eq!(executed.require_execute().is_dry_run(), is_shown, "{flag:?}");
        }
        assert!(ExecutedByDefault::try_parse_from(["dmq", "--dry-run", "--execute"]).is_err());
    }

    #[test]
    fn the_executing_command_has_the_same_arguments() {
        let execution = |args: &[&str]| execution(args.iter().map(|arg| (*arg).to_owned()));
        assert_eq!(
            execution(&["group", "dead", "redrive", "mailer", "--dry-run", "--error", "no address"]),
            "dmq group dead redrive mailer --error 'no address' --execute"
        );
        assert_eq!(
            execution(&["job", "redrive", "mail", "--", "-1"]),
            "dmq job redrive mail --execute -- -1"
        );
    }
}
