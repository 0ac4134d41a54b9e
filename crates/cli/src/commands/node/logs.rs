//! `dmq node logs`: the recent log lines of a broker or a metadata node.

use std::io::{self, Write};

use clap::Args;
use http_api::logs::{LogLevel, LogLine, LogsQuery};
use itertools::Itertools as _;
use metadata_client::api;
use serde::Serialize;
use serde_json::Value;

use crate::{
    commands::shared::time::parse_time,
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::Render,
};

/// The lines to show.
#[derive(Debug, Args)]
pub(crate) struct NodeLogsArgs {
    /// ID of the broker or metadata node
    id: u64,
    /// Show only lines at this level or above: error, warn, info, debug or trace
    #[arg(long, default_value = "trace", value_parser = parse_level)]
    level: LogLevel,
    /// Show only lines for this event, such as raft.leader
    #[arg(long)]
    event: Option<String>,
    /// Show only lines since this time: 15m (ago), yesterday, or 2026-12-01T10:00 (local time; add
    /// Z for UTC)
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    since: Option<i64>,
    /// Maximum number of lines
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: u32,
}

fn parse_level(text: &str) -> Result<LogLevel, String> {
    let level = serde_json::from_value(Value::String(text.to_ascii_uppercase()));
    level.map_err(|_| "expected error, warn, info, debug or trace".to_owned())
}

impl NodeLogsArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Self { id, level, event, since, limit } = self;
        let client = connection.client()?;
        let members = client.call(&api::members()).await?;
        let brokers = client.call(&api::brokers()).await?;
        members.iter().for_each(|member| connection.routes.add_node(&member.url));
        connection.routes.add_brokers(&brokers);
        // A broker and a metadata node can have the same id.
        let members = members.into_iter().filter(|member| member.node_id.0 == id).map(|member| member.url);
        let brokers = brokers.iter().filter(|broker| u64::try_from(broker.broker_id.0) == Ok(id));
        let urls: Vec<String> = members.chain(brokers.map(|broker| broker.url())).collect();
        if urls.is_empty() {
            let detail = format!("no broker and no metadata node has the id {id}; see `dmq cluster status`");
            return Err(Failure::new(Exit::Failed, detail));
        }
        let from = since.map(i64::unsigned_abs);
        let query = LogsQuery { level, event, from, to: None, limit: Some(limit) };
        let mut lines = LogLines(Vec::new());
        for url in urls {
            lines = lines.merge(api::logs(&query).send(client.http(), &url).await?);
        }
        connection.output.emit(&lines)
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct LogLines(Vec<LogLine>);

impl LogLines {
    /// Adds the lines of a process by time. They keep their order, even if its clock was set back.
    fn merge(self, lines: Vec<LogLine>) -> Self {
        Self(self.0.into_iter().merge_by(lines, |one, other| one.time <= other.time).collect())
    }
}

impl Render for LogLines {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        for line in &self.0 {
            // Control characters in values could corrupt the terminal.
            let text = line.text().replace(char::is_control, "?");
            writeln!(
                out,
                "{} {:5} {text}",
                crate::commands::utc(line.time),
                crate::commands::name_of(&line.level)
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_is_a_name() {
        assert_eq!(parse_level("warn"), Ok(LogLevel::Warn));
        assert!(parse_level("loud").is_err());
    }

    #[test]
    fn the_lines_of_a_process_keep_their_order_if_its_clock_goes_backwards() {
        let line = |time| LogLine {
            time,
            level: LogLevel::Info,
            target: String::new(),
            event: None,
            message: String::new(),
            fields: [].into(),
        };
        let merged = LogLines([10, 30, 20].map(line).into()).merge([15, 40].map(line).into());
        assert_eq!(merged.0.iter().map(|line| line.time).collect::<Vec<_>>(), [10, 15, 30, 20, 40]);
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
        LogLines(vec![line]).render(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.ends_with(" WARN  broker: slow? event=\"disk.slow\" elapsed_ms=7\n"), "{text}");
    }
}
