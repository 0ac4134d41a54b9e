//! `dmq`: the single DistributedMQ executable. Results go to standard output, messages to standard
//! error. Exit codes are in [`exit`].

mod args;
mod commands;
mod kafka;
mod suggestions;
mod watch;

use std::process::ExitCode;

use clap::Parser as _;
use cli_support::{connection, contexts, exit, output, security, services};
use launcher::up::console::{is_console_process, run_console_process};
use operations::leases::supervisor;

fn main() -> ExitCode {
    #[cfg(target_os = "linux")]
    allocator::limit_free_memory();
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    allocator::limit_arenas(runtime::memory::threads_max());
    if supervisor::is_supervisor() {
        return supervisor::supervise().map_or_else(|failure| failure.report(), |()| ExitCode::SUCCESS);
    }
    runtime::parent::die_with_parent();
    if is_console_process() {
        return run_console_process().unwrap_or_else(|failure| failure.report());
    }
    output::highlight_on_terminals();
    match args::CommandLine::try_parse() {
        Ok(command_line) => command_line.run(|message| suggestions::keep_cluster(message, &arguments())),
        Err(error) => {
            let error = suggestions::suggest_command(error, &arguments());
            if error.use_stderr() {
                exit::write_termination_log(&error.to_string());
            }
            error.exit()
        }
    }
}

fn arguments() -> Vec<String> {
    std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned()).collect()
}

/// Marks this program's implementations of [`output::Render`] for types of other crates.
enum Dmq {}
