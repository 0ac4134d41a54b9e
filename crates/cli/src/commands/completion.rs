//! `dmq completion` and `dmq man`: generate shell completions and man pages from the command-line
//! definition.

use std::{
    fs,
    io::{self, Write as _},
    path::PathBuf,
};

use clap::Args;
use clap_complete::Shell;

use crate::{
    exit::Failure,
    output::{ignore_closed_pipe, say},
};

/// The shell to generate completions for.
#[derive(Debug, Args)]
pub(crate) struct CompletionCommand {
    /// Shell to generate the script for
    shell: Shell,
}

impl CompletionCommand {
    /// Prints the script.
    pub(crate) fn run(&self, mut dmq: clap::Command) -> Result<(), Failure> {
        // The generator panics if it cannot write, so it writes to memory.
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut dmq, "dmq", &mut script);
        ignore_closed_pipe(io::stdout().lock().write_all(&script))
    }
}

/// The directory for manual pages.
#[derive(Debug, Args)]
pub(crate) struct ManCommand {
    /// Directory to write to, for example /usr/local/share/man/man1; created if missing
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

impl ManCommand {
    /// Writes one page for each command.
    pub(crate) fn run(&self, dmq: clap::Command) -> Result<(), Failure> {
        let directory = self.directory.display();
        fs::create_dir_all(&self.directory)
            .and_then(|()| clap_mangen::generate_to(unhide(dmq), &self.directory))
            .map_err(|error| {
                Failure::failed(format!("cannot write the manual pages to {directory}: {error}"))
            })?;
        say!("wrote the manual pages to {directory}");
        Ok(())
    }
}

/// `--help` omits some commands only to stay short.
fn unhide(command: clap::Command) -> clap::Command {
    command.hide(false).mut_subcommands(unhide)
}
