//! `dmq`: the single DistributedMQ executable. Results go to standard output, messages to standard
//! error. Exit codes are in [`exit`].

#[cfg(target_os = "linux")]
mod allocator;
mod args;
mod commands;
mod connection;
mod contexts;
mod denials;
mod exit;
mod kafka;
mod output;
mod security;
mod services;
mod suggestions;
mod supervision;
mod watch;

use std::process::ExitCode;

use clap::Parser as _;

fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    allocator::limit_arenas();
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
