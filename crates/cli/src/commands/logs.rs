//! The flags of `dmq logs`, the choice of its source, and its output.

use std::{
    io::{self, BufWriter, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use http_api::logs::{LogLevel, LogsQuery};
use launcher::up::up_cluster::find_cluster_directory;
use local_cluster::{log_files::LOGS_DIRECTORY, supervisor::relative};
use operations::logs::{
    files::LogFiles,
    selection::{ProcessLine, Selection, merge},
    servers::LogServers,
};
use serde::Serialize;
use serde_json::Value;

use crate::{
    commands::{name_of, shared::time::parse_time, utc},
    connection::{ConfiguredCluster, ConnectionArgs},
    exit::Failure,
    output::{Format, Render, ignore_closed_pipe, notify},
};

/// The number of old lines that `--follow` shows by default.
const FOLLOW_TAIL: usize = 10;

/// The pause between two reads of `--follow`.
const FOLLOW_PAUSE: Duration = Duration::from_millis(500);

/// The lines to show.
#[derive(Debug, Args)]
pub(crate) struct LogsCommand {
    /// Names such as broker-101, ids such as 101, `brokers` or `metadata` [default: all processes]
    #[arg(value_name = "PROCESS")]
    processes: Vec<String>,
    /// Keep showing new lines until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    /// Show only the last N lines, or `all` [default: all; 10 with --follow, unless --since is
    /// given]
    #[arg(long, short = 'n', value_name = "N", aliases = ["limit", "lines"], value_parser = parse_tail)]
    tail: Option<usize>,
    /// Show only lines since this time: 15m (ago), yesterday, or 2026-12-01T10:00 (local time; add
    /// Z for UTC)
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    since: Option<i64>,
    /// Show only lines before this time
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true, conflicts_with = "follow")]
    until: Option<i64>,
    /// Show only lines at this level or above: error, warn, info, debug or trace
    #[arg(long, default_value = "trace", value_parser = parse_level)]
    level: LogLevel,
    /// Show only lines for this event, such as raft.leader
    #[arg(long)]
    event: Option<String>,
    /// Read the log files of the cluster that `dmq up --data-dir DIR` has started
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

pub(crate) fn parse_level(text: &str) -> Result<LogLevel, String> {
    let name = text.to_ascii_uppercase().replace("WARNING", "WARN");
    let level = serde_json::from_value(Value::String(name));
    level.map_err(|_| "expected error, warn, info, debug or trace".to_owned())
}

fn parse_tail(text: &str) -> Result<usize, String> {
    match text {
        "all" => Ok(usize::MAX),
        number => number.parse().map_err(|_| "expected a number of lines, or `all`".to_owned()),
    }
}

enum LogSource {
    Files(LogFiles),
    Servers(Box<LogServers>),
}

impl LogSource {
    /// Returns the last `tail` lines that earlier calls have not read.
    async fn read(&mut self, selection: &Selection, tail: usize) -> Result<LogLines, Failure> {
        let processes = match self {
            Self::Files(files) => files.read(selection, tail)?,
            Self::Servers(servers) => servers.read(selection).await?,
        };
        Ok(LogLines(merge(processes, tail)))
    }
}

impl LogsCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let directory = find_log_files(self.data_dir.as_deref(), connection)?;
        let [from, to] = [self.since, self.until].map(|time| time.map(|ms| u64::try_from(ms).unwrap_or(0)));
        let query = LogsQuery { level: self.level, event: self.event, from, to, limit: None };
        let selection = Selection { processes: self.processes, query };
        let mut source = match directory {
            Some(directory) => LogSource::Files(LogFiles::open(directory, &selection)?),
            None => LogSource::Servers(Box::new(LogServers::find(connection, &selection, notify).await?)),
        };
        let default_tail = if self.follow && from.is_none() { FOLLOW_TAIL } else { usize::MAX };
        let mut lines = source.read(&selection, self.tail.unwrap_or(default_tail)).await?;
        if !self.follow {
            return ignore_closed_pipe(connection.output.write(&lines, &mut BufWriter::new(io::stdout())));
        }
        loop {
            if let Err(error) = lines.write_items(connection.output) {
                return ignore_closed_pipe(Err(error));
            }
            tokio::time::sleep(FOLLOW_PAUSE).await;
            lines = source.read(&selection, usize::MAX).await?;
        }
    }
}

/// Returns the directory with the log files, unless the user has selected another cluster.
pub(crate) fn find_log_files(
    data_dir: Option<&Path>,
    connection: &ConnectionArgs,
) -> Result<Option<PathBuf>, Failure> {
    let is_given = data_dir.is_some();
    if !is_given
        && (connection.names_cluster() || matches!(connection.cluster()?, ConfiguredCluster::Context(_)))
    {
        return Ok(None);
    }
    let logs = relative(&find_cluster_directory(data_dir)?.join(LOGS_DIRECTORY));
    Ok((is_given || logs.is_dir()).then_some(logs))
}

#[derive(Serialize)]
#[serde(transparent)]
struct LogLines(Vec<ProcessLine>);

impl LogLines {
    /// Writes a part of a stream to standard output.
    fn write_items(&self, format: Format) -> io::Result<()> {
        let mut out = BufWriter::new(io::stdout());
        if format.is_structured() {
            self.0.iter().try_for_each(|line| format.write_item(line, &mut out))?;
        } else {
            self.render(&mut out)?;
        }
        out.flush()
    }
}

impl Render for LogLines {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        for ProcessLine { process, line } in &self.0 {
            // Control characters in values could corrupt the terminal.
            let text = line.text().replace(char::is_control, "?");
            writeln!(out, "{process:<10} | {} {:5} {text}", utc(line.time), name_of(&line.level))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use http_api::logs::LogLine;

    use super::*;

    #[test]
    fn a_level_is_a_name() {
        assert_eq!(["warn", "Warning"].map(parse_level), [Ok(LogLevel::Warn), Ok(LogLevel::Warn)]);
        assert!(parse_level("loud").is_err());
    }

    #[test]
    fn a_line_contains_all_values() {
        let line = LogLine {
            time: 0,
            level: LogLevel::Warn,
            target: "broker".to_owned(),
            event: Some("disk.slow".to_owned()),
            message: "slow\u{1b}".to_owned(),
            fields: [("elapsed_ms".to_owned(), Value::from(7))].into(),
        };
        let mut out = Vec::new();
        LogLines(vec![ProcessLine { process: "broker-101".to_owned(), line }]).render(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.starts_with("broker-101 | 1970-"), "{text}");
        assert!(text.ends_with(" WARN  broker: slow? event=\"disk.slow\" elapsed_ms=7\n"), "{text}");
    }
}
