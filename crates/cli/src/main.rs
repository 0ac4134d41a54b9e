//! `dmq`: the single DistributedMQ executable. Results go to standard output, messages to standard
//! error. Exit codes are in [`exit`].

mod args;
mod commands;
mod kafka;
mod suggestions;
mod supervision;
mod watch;

use std::process::ExitCode;

use clap::Parser as _;
use cli_support::{connection, contexts, exit, output, security, services};

fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    allocator::limit_arenas(runtime::budget::memory_limit());
    if supervision::is_supervisor() {
        return supervision::supervise();
    }
    runtime::parent::die_with_parent();
    output::highlight_on_terminals();
    match args::CommandLine::try_parse() {
        Ok(command_line) => command_line.run(),
        Err(error) => {
            let args = std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned());
            let error = suggestions::suggest_command(error, &args.collect::<Vec<_>>());
            if error.use_stderr() {
                exit::write_termination_log(&error.to_string());
            }
            error.exit()
        }
    }
}

/// Marks this program's implementations of [`output::Render`] for types of other crates.
enum Dmq {}
