//! `--watch`: repeat a command until Ctrl-C.

use std::{
    io::{self, IsTerminal as _, Write as _},
    time::Duration,
};

use clap::Args;
use serde::Serialize;

use crate::{
    exit::{Exit, Failure},
    output::{Format, Render, say},
};

/// Pause between two updates.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// Moves the cursor to the top and clears the screen.
const CLEAR: &[u8] = b"\x1b[H\x1b[J";

/// The `--watch` flag, for commands that print a list.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct WatchArgs {
    /// Refresh every second until Ctrl-C
    #[arg(long, short)]
    watch: bool,
}

impl WatchArgs {
    /// Prints the result of `fetch`, once or repeatedly.
    ///
    /// # Errors
    /// Returns an error if `fetch` fails. With `--watch`, only if the arguments or the
    /// configuration are invalid.
    pub(crate) async fn emit<Owner, T: Serialize + Render<Owner>>(
        self,
        format: Format,
        mut fetch: impl AsyncFnMut() -> Result<T, Failure>,
    ) -> Result<(), Failure> {
        if !self.watch {
            return format.emit(&fetch().await?);
        }
        repeat(UPDATE_INTERVAL, async || render(format, &fetch().await?)).await
    }
}

/// Prints the text that `show` returns, repeatedly. On a terminal, it replaces the previous
/// text. Ends when the reader of standard output exits.
///
/// # Errors
/// Returns an error if the arguments or the configuration are invalid. Other errors are printed,
/// because the cluster may recover, and a group may not have members yet.
async fn repeat(
    every: Duration,
    mut show: impl AsyncFnMut() -> Result<Vec<u8>, Failure>,
) -> Result<(), Failure> {
    loop {
        let shown = show().await;
        match replace_output(shown.as_deref().unwrap_or_default()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
            written => written?,
        }
        match shown {
            Err(failure) if failure.exit == Exit::Usage => return Err(failure),
            Err(failure) => say!("{failure}"),
            Ok(_) => {}
        }
        tokio::time::sleep(every).await;
    }
}

/// Formats a result for [`repeat`]. YAML documents in a sequence need separators.
fn render<Owner, T: Serialize + Render<Owner>>(format: Format, result: &T) -> Result<Vec<u8>, Failure> {
    let mut text = if format == Format::Yaml { b"---\n".to_vec() } else { Vec::new() };
    format.write(result, &mut text)?;
    Ok(text)
}

fn replace_output(text: &[u8]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    if out.is_terminal() {
        out.write_all(CLEAR)?;
    }
    out.write_all(text)?;
    out.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_invalid_usage_ends_the_command() {
        let mut calls = 0;
        let result = repeat(Duration::ZERO, async || {
            calls += 1;
            let failure =
                if calls < 3 { Failure::failed("unknown group") } else { Failure::usage("no file") };
            Err(failure)
        })
        .await;
        assert_eq!((result.unwrap_err().message.as_str(), calls), ("no file", 3));
    }
}
