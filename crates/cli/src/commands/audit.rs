//! `dmq audit`: logins, refused requests, and changes with their authors.

use std::io::{self, Write};

use clap::{Args, Subcommand};
use common::{Offset, PartitionId, topic_name::AUDIT_TOPIC};
use kafka_client::{Cluster, Consumer, ConsumerOptions, FetchedRecords, OffsetSpec, StartAt, TopicPartition};
use operations::{audit_timeline::Timeline, topics::lookup::find_topic};
use serde_json::Value;

use crate::{
    commands::shared::time::parse_time, connection::ConnectionArgs, exit::Failure, kafka::BootstrapArgs,
    output::Format,
};

/// Number of entries to show if neither `--count` nor `--since` is given.
const COUNT_DEFAULT: u32 = 20;

/// `dmq audit` does the same as `dmq audit tail`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct AuditArgs {
    #[command(subcommand)]
    command: Option<AuditCommand>,
    #[command(flatten)]
    tail: TailArgs,
}

/// Commands for the audit log.
#[derive(Debug, Subcommand)]
enum AuditCommand {
    /// Show the latest logins, refused requests and changes (default subcommand)
    ///
    /// With `-o json`, each entry is one line of JSON in OCSF format.
    Tail(TailArgs),
}

/// The entries to show.
#[derive(Debug, Args)]
struct TailArgs {
    #[command(flatten)]
    bootstrap: BootstrapArgs,
    /// Number of past entries to show [default: 20, or all with --since]
    #[arg(long, short = 'n', alias = "limit", value_name = "N")]
    count: Option<u32>,
    /// Show only entries since this time: 15m (ago), yesterday, or 2026-12-01T10:00 (local time;
    /// add Z for UTC)
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    since: Option<i64>,
    /// Keep printing new entries until Ctrl-C
    #[arg(long, short)]
    follow: bool,
}

impl AuditArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let tail = match self.command {
            Some(AuditCommand::Tail(tail)) => tail,
            None => self.tail,
        };
        tail.run(connection).await
    }
}

impl TailArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Self { bootstrap, count, since, follow } = self;
        let cluster = bootstrap.cluster(connection).await?;
        find_topic(&cluster, AUDIT_TOPIC).await.map_err(explain_missing_log)?;
        let end = offset(&cluster, OffsetSpec::Latest).await?.unwrap_or_default();
        let start = offset(&cluster, since.map_or(OffsetSpec::Earliest, OffsetSpec::Timestamp)).await?;
        // A missing start offset means that all entries are older than `--since`.
        let start = start.unwrap_or(end);
        let count = count.or_else(|| since.is_none().then_some(COUNT_DEFAULT));
        let from = first_entry(start, end, count);
        let mut consumer = Consumer::new(cluster, ConsumerOptions::default());
        consumer.assign([(partition(), StartAt::Offset(from))]).await?;
        let mut timeline = Timeline::default();
        let mut next = from;
        while follow || next < end {
            let fetched = consumer.next().await?;
            next = fetched.next;
            add_entries(&mut timeline, &fetched, if follow { None } else { Some(end) })?;
            match print(&timeline.take(next >= end), connection.output) {
                // The reader of standard output has exited.
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
                printed => printed?,
            }
        }
        Ok(())
    }
}

/// Returns the offset of the first of the latest `count` entries. They are selected by offset, so
/// that a wrong clock cannot hide one of them.
fn first_entry(start: Offset, end: Offset, count: Option<u32>) -> Offset {
    count.map_or(start, |count| start.max(Offset(end.0.saturating_sub(i64::from(count)))))
}

fn partition() -> TopicPartition {
    TopicPartition::new(AUDIT_TOPIC, PartitionId(0))
}

async fn offset(cluster: &Cluster, spec: OffsetSpec) -> Result<Option<Offset>, Failure> {
    let offsets = cluster.offsets([(partition(), spec)]).await?;
    Ok(offsets.get(&partition()).copied().flatten())
}

/// Explains why the audit log topic does not exist, and suggests an alternative.
fn explain_missing_log(failure: Failure) -> Failure {
    if !failure.message.contains("does not exist") {
        return failure;
    }
    let message = "there is no audit log; it requires `security.authorization` = `report` or \
                   `enforce`\n     `dmq metadata history` shows all changes";
    Failure { message: message.to_owned(), ..failure }
}

/// Adds the records before `end` to the timeline, or all records if `end` is `None`.
fn add_entries(
    timeline: &mut Timeline,
    fetched: &FetchedRecords,
    end: Option<Offset>,
) -> Result<(), Failure> {
    let read = fetched.for_each_record(|record| {
        let is_requested = end.is_none_or(|end| record.offset < end);
        if is_requested {
            timeline.add(record.value.unwrap_or_default());
        }
        is_requested
    });
    read.map_err(Failure::failed)
}

fn print(entries: &[Vec<u8>], format: Format) -> io::Result<()> {
    let mut out = io::stdout().lock();
    for entry in entries {
        let event = || serde_json::from_slice::<Value>(entry).unwrap_or_default();
        match format {
            Format::Json => {
                out.write_all(entry)?;
                writeln!(out)?;
            }
            Format::Yaml => format.write_item(&event(), &mut out)?,
            Format::Table | Format::Wide => writeln!(out, "{}", describe(&event()))?,
        }
    }
    out.flush()
}

/// Formats an entry as one line: time, activity, user, address, details.
fn describe(event: &Value) -> String {
    let text = |path: &str| event.pointer(path).and_then(Value::as_str).unwrap_or("-").to_owned();
    let number = |path: &str| event.pointer(path).and_then(Value::as_u64).unwrap_or_default();
    let times = match number("/count") {
        0 | 1 => String::new(),
        count => format!(" ({count} times)"),
    };
    format!(
        "{}  {:<16}  {}  {}  {}{times}",
        crate::commands::utc(number("/time")),
        text("/activity_name"),
        text("/actor/user/name"),
        text("/src_endpoint/ip"),
        text(if event.pointer("/unmapped/summary").is_some() { "/unmapped/summary" } else { "/message" }),
    )
}

#[cfg(test)]
mod tests {
    use http_api::audit::{AuditActivity, AuditEntry};

    use super::*;

    #[test]
    fn the_latest_entries_are_those_at_the_end_of_the_log() {
        let first = |start, end, count| first_entry(Offset(start), Offset(end), count);
        assert_eq!(first(0, 1_000, None), Offset(0));
        assert_eq!(first(0, 1_000, Some(20)), Offset(980));
        assert_eq!(first(0, 1_000, Some(0)), Offset(1_000));
        assert_eq!(first(990, 1_000, Some(20)), Offset(990));
        assert_eq!(first(0, 1_000, Some(u32::MAX)), Offset(0));
    }

    #[test]
    fn an_entry_is_one_line() {
        let entry = AuditEntry {
            activity: AuditActivity::RequestRefused,
            process: "broker-101".to_owned(),
            time: 0,
            end_time: 9_000,
            count: 3,
            user: Some("User:alice".to_owned()),
            address: Some([10, 0, 0, 7].into()),
            detail: "Write on topic `orders` is missing".to_owned(),
            version: None,
        };
        assert_eq!(
            describe(&entry.to_ocsf()),
            "1970-01-01 00:00:00.000  REQUEST_REFUSED   User:alice  10.0.0.7  Write on topic `orders` is missing \
             (3 times)"
        );
        assert_eq!(describe(&Value::Null), "1970-01-01 00:00:00.000  -                 -  -  -");
    }

    #[test]
    fn a_missing_log_names_the_history() {
        let message = |text: &str| explain_missing_log(Failure::failed(text)).message;
        assert!(message("topic `__audit` does not exist").contains("`dmq metadata history`"));
        assert_eq!(message("no broker is available"), "no broker is available");
    }
}
