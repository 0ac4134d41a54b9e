//! `dmq broker log-level`: shows the log level of a process, or sets it for a limited time.

use std::{
    io::{self, Write},
    time::Duration,
};

use clap::Args;
use cli_support::durations::parse_timeout;
use explain::text::duration;
use http_api::logs::{LogLevel, LogLevelStatus, SetLogLevelRequest};
use metadata_client::{MetadataClient, api};
use operations::logs::servers::find_process;
use runtime::clock;
use serde::Serialize;

use crate::{
    commands::logs::parse_level,
    exit::Failure,
    output::{Format, Render},
};

#[derive(Debug, Args)]
pub(crate) struct LogLevelArgs {
    /// ID of a broker such as 101, or a metadata node such as metadata-1
    process: String,
    /// The new level: error, warn, info, debug or trace [default: show the current level]
    #[arg(value_parser = parse_level)]
    level: Option<LogLevel>,
    /// Time after which the process returns to its previous level, at most 1h
    #[arg(long = "for", value_name = "TIME", default_value = "10m", value_parser = parse_timeout, requires = "level")]
    duration: Duration,
}

impl LogLevelArgs {
    pub(super) async fn run(self, client: &MetadataClient, output: Format) -> Result<(), Failure> {
        let (process, url) = find_process(client, &self.process).await?;
        let duration_ms = clock::as_ms(self.duration);
        let set = |level| api::set_log_level(&SetLogLevelRequest { level, duration_ms });
        let status = self.level.map_or_else(api::log_level, set).send(client.http(), &url).await?;
        output.emit(&ProcessLevel { process, status })
    }
}

#[derive(Serialize)]
struct ProcessLevel {
    process: String,
    #[serde(flatten)]
    status: LogLevelStatus,
}

impl Render for ProcessLevel {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let Self { process, status } = self;
        write!(out, "{process} logs at level {}", status.filter)?;
        let other_level = status.reverts_to.as_ref().filter(|level| **level != status.filter);
        if let Some((level, ms)) = other_level.zip(status.reverts_in_ms) {
            // Rounds up, so that 5 min do not appear as 4 min.
            write!(
                out,
                ", and returns to {level} in {}",
                duration(ms.div_ceil(1_000).saturating_mul(1_000))
            )?;
            write!(out, "\nread its lines with `dmq logs {process} --follow`")?;
        }
        writeln!(out)
    }
}
