//! `dmq metadata`: shows the cluster metadata at any point in time, and the history of changes with
//! their times and authors. `diff` and `recover` have their own files.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    io::{self, Write},
    time::Duration,
};

use clap::{Args, Subcommand};
use common::BrokerId;
use explain::{
    history::{DrillRecord, History, HistoryReader, HistoryRow, HistoryView},
    text::{duration, printable},
};
use http_api::{
    ClusterImage, HistoryEntry,
    kv::KeysQuery,
    query::{ClusterQuery, HistoryQuery},
};
use metadata_client::{MetadataClient, api};
use runtime::clock;
use serde::{Serialize, Serializer};

use super::{diff::DiffArgs, moment::Moment, recover::RecoverArgs};
use crate::{
    commands::{
        shared::similar_names::{NameKind, warn_if_misspelled},
        topic::{count_topics, topics_table},
    },
    connection::ConnectionArgs,
    exit::Failure,
    output::{Format, Render, Table, count, or_dash, say},
    watch::WatchArgs,
};

/// Maximum number of results if neither `--limit` nor `--since` is given.
const LIMIT_DEFAULT: u32 = 20;

/// Maximum number of results if `--since` is given without `--limit`.
const LIMIT_SINCE: u32 = 200;

/// Commands for the metadata.
#[derive(Debug, Subcommand)]
pub(crate) enum MetadataCommand {
    /// Show metadata changes, newest first
    ///
    /// An incident, a drill or a benchmark is one row; --all, -o wide and -o json show each of its
    /// changes. Omits routine leader and ISR changes, unless you select a topic, a broker, an
    /// author or a version, or use --all or -o json. Group offsets are not part of the metadata, so
    /// offset resets do not appear in the history.
    History(HistoryArgs),
    /// Show all brokers and topics, now or at an earlier time
    Show {
        /// Time or version: 15m (ago), yesterday 14:30, 2026-12-01T10:00 (local time; add Z for
        /// UTC), or a metadata version
        #[arg(long, value_name = "TIME|VERSION", allow_hyphen_values = true)]
        at: Option<Moment>,
    },
    /// Compare brokers, topics, settings and permissions at two points in time
    Diff(DiffArgs),
    /// Create a new quorum after most metadata nodes have lost their databases
    ///
    /// Uses the newest copy of the metadata found on a broker, on a stopped metadata node, or in a
    /// backup. Stop all metadata nodes first, and leave the brokers running.
    /// docs/operate/disaster-recovery.md describes all steps.
    Recover(RecoverArgs),
}

/// The changes to show.
#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// Show only changes to this topic
    #[arg(long)]
    topic: Option<String>,
    /// Show only changes to this broker
    #[arg(long, value_name = "ID")]
    broker: Option<BrokerId>,
    /// Show only changes whose author contains this text, such as `alice` or `broker:101`
    #[arg(long, value_name = "TEXT")]
    author: Option<String>,
    /// Show only changes since this time: 15m (ago), yesterday, or 2026-12-01T10:00 (local time;
    /// add Z for UTC). Given a metadata version, show the changes after it, oldest first
    #[arg(long, value_name = "TIME|VERSION", allow_hyphen_values = true)]
    since: Option<Moment>,
    /// Show each change, also those of drills and automatic leader and ISR changes
    #[arg(long)]
    all: bool,
    /// Maximum number of results [default: 20, or 200 with --since]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: Option<u32>,
    #[command(flatten)]
    watch: WatchArgs,
}

impl MetadataCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::History(args) => args.run(connection).await,
            Self::Show { at } => {
                let mut query = ClusterQuery::default();
                match at {
                    Some(Moment::Version(version)) => query.version = Some(version),
                    Some(Moment::Time(time)) => query.at = Some(time),
                    None => {}
                }
                // Building a past image can take seconds.
                let call = api::cluster_image(&query).timeout(connection.retry_time());
                connection.output.emit(&Image(connection.client()?.call(&call).await?))
            }
            Self::Diff(args) => args.run(connection).await,
            Self::Recover(args) => args.run(connection).await,
        }
    }
}

impl HistoryArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        let mut has_more = false;
        let mut omits_changes = false;
        let mut is_empty = false;
        let fetch = async || {
            let history = self.fetch(&client, self.view(connection.output)).await?;
            has_more = history.next.is_some();
            is_empty = history.events.is_empty();
            omits_changes = history.omits_rows || history.events.iter().any(|row| row.workload.is_some());
            Ok::<_, Failure>(HistoryRows(history.events))
        };
        self.watch.emit(connection.output, fetch).await?;
        if let Some(topic) = self.topic.as_ref().filter(|_| is_empty) {
            warn_if_misspelled(NameKind::Topic, topic, connection).await;
        }
        if omits_changes {
            say!("--all shows each change, also the routine ones of leaders and in-sync replicas");
        }
        if has_more && self.since.is_some() {
            let limit = self.limit();
            say!(
                "there are more than {limit} changes; use a larger --limit (at most 1000) or another --since"
            );
        }
        Ok(())
    }

    /// Whether the user selects changes by something other than their time.
    fn selects_subject(&self) -> bool {
        let has_version = matches!(self.since, Some(Moment::Version(_)));
        has_version || self.topic.is_some() || self.broker.is_some() || self.author.is_some()
    }

    fn limit(&self) -> u32 {
        self.limit.unwrap_or_else(|| if self.since.is_some() { LIMIT_SINCE } else { LIMIT_DEFAULT })
    }

    fn view(&self, format: Format) -> HistoryView {
        HistoryView {
            limit: usize::try_from(self.limit()).unwrap_or(usize::MAX),
            is_folded: !self.all && matches!(format, Format::Table),
            has_minor_rows: self.all || format.is_structured() || self.selects_subject(),
        }
    }

    async fn fetch(&self, client: &MetadataClient, view: HistoryView) -> Result<History, Failure> {
        let topic = self.topic.clone();
        let author = self.author.clone();
        let mut query = HistoryQuery { topic, broker: self.broker, author, ..HistoryQuery::default() };
        match self.since {
            Some(Moment::Version(version)) => query.since = Some(version),
            Some(Moment::Time(time)) => query.from_time = Some(time),
            None => {}
        }
        let mut reader = HistoryReader::new(query, view);
        while let Some(query) = reader.query() {
            reader.add(client.call(&api::history(&query)).await?);
            if reader.needs_drills() {
                let keys = KeysQuery { prefix: DrillRecord::KEYS.to_owned(), ..KeysQuery::default() };
                // The history is useful without the records, which require another permission.
                let list = client.call(&api::kv::list(&keys)).await;
                reader.set_drills(list.as_ref().map(DrillRecord::parse_all).unwrap_or_default());
            }
        }
        Ok(reader.finish())
    }
}

/// Returns a line for some of the latest changes that users and clients have made in `period`.
pub(crate) async fn recent_changes(
    client: &MetadataClient,
    period: Duration,
    count_max: usize,
) -> Result<Vec<String>, Failure> {
    let now_ms = clock::unix_ms();
    let query = HistoryQuery {
        from_time: Some(now_ms.saturating_sub(clock::as_ms(period))),
        ..HistoryQuery::default()
    };
    let mut reader =
        HistoryReader::new(query, HistoryView { limit: 50, is_folded: true, has_minor_rows: false });
    if let Some(query) = reader.query() {
        reader.add(client.call(&api::history(&query)).await?);
    }
    let is_requested = |row: &HistoryRow| {
        row.sentence.subject.as_ref().is_none_or(|it| !it.starts_with("topic:__"))
            && !["broker:", "controller:"].iter().any(|it| row.author.starts_with(it))
    };
    let mut rows: Vec<HistoryRow> = reader.finish().events.into_iter().filter(is_requested).collect();
    // The authors take turns, so that a busy pipeline does not hide the change of an administrator.
    let mut turns = BTreeMap::new();
    rows.sort_by_cached_key(|row| {
        let user = row.author.split(" via ").next().unwrap_or_default().to_owned();
        *turns.entry(user).and_modify(|turn| *turn += 1).or_insert(0)
    });
    rows.truncate(count_max);
    rows.sort_by_key(|row| Reverse(row.time));
    let line = |row: HistoryRow| {
        printable(&format!(
            "{} ago: {} ({})",
            duration(now_ms.saturating_sub(row.time)),
            row.sentence.line(),
            row.author
        ))
    };
    Ok(rows.into_iter().map(line).collect())
}

#[derive(Serialize)]
#[serde(transparent)]
struct Image(ClusterImage);

impl Render for Image {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let topics = self.0.topics.iter().filter(|topic| !topic.topic_name.is_internal());
        self.write(&topics.cloned().collect::<Vec<_>>(), out)
    }

    fn render_wide(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write(&self.0.topics, out)
    }
}

impl Image {
    fn write(&self, shown: &[http_api::TopicInfo], out: &mut dyn Write) -> io::Result<()> {
        let Self(image) = self;
        let internal = image.topics.iter().filter(|topic| topic.topic_name.is_internal()).count();
        let topics = count_topics(image.topics.len() - internal, internal);
        let partitions = count(image.total_partitions, "partition");
        writeln!(
            out,
            "version {}, {}, {topics}, {partitions}\n",
            image.version,
            count(image.brokers.len(), "broker")
        )?;
        let mut brokers = Table::new(["BROKER", "STATUS", "RACK", "LEADS"]);
        for broker in &image.brokers {
            brokers.row([
                broker.broker_id.to_string(),
                crate::commands::name_of(&broker.status),
                or_dash(broker.rack.as_ref()),
                broker.leader_partitions.to_string(),
            ]);
        }
        brokers.write(out)?;
        writeln!(out)?;
        topics_table(shown).write(out)
    }
}

/// Rows of the history. Their JSON is that of the REST API.
struct HistoryRows(Vec<HistoryRow>);

impl HistoryRows {
    /// The changes of a history that is not folded.
    fn entries(&self) -> impl Iterator<Item = &HistoryEntry> {
        self.0.iter().filter_map(|row| row.entry.as_ref())
    }

    fn table(&self) -> Table<4> {
        let mut table = Table::new(["VERSION", "TIME (UTC)", "AUTHOR", "CHANGE"]);
        for row in &self.0 {
            let time = crate::commands::utc(row.time);
            table.row([row.first_version.to_string(), time, row.author.clone(), row.sentence.line()]);
        }
        table
    }
}

impl Serialize for HistoryRows {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.entries())
    }
}

impl Render for HistoryRows {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        self.table().write(out)
    }

    fn render_wide(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = self.table();
        table.column("AFTER", self.entries().map(|entry| entry.after.to_string()));
        table.column("BEFORE", self.entries().map(|entry| entry.before.to_string()));
        table.column("REQUEST", self.entries().map(|entry| or_dash(entry.request_id.as_ref())));
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(options: &[&str]) -> HistoryArgs {
        #[derive(clap::Parser)]
        struct Parser {
            #[command(flatten)]
            args: HistoryArgs,
        }
        <Parser as clap::Parser>::try_parse_from(["history"].iter().chain(options)).unwrap().args
    }

    #[test]
    fn only_the_plain_table_is_folded() {
        let view = |options: &[&str], format| {
            let view = parse(options).view(format);
            (view.is_folded, view.has_minor_rows)
        };
        assert_eq!(view(&[], Format::Table), (true, false));
        assert_eq!(view(&["--topic", "orders"], Format::Table), (true, true));
        assert_eq!(view(&["--all"], Format::Table), (false, true));
        assert_eq!(view(&[], Format::Wide), (false, false));
        assert_eq!(view(&[], Format::Json), (false, true));
    }

    #[test]
    fn the_limit_is_higher_with_a_start() {
        let limit = |options: &[&str]| parse(options).view(Format::Table).limit;
        assert_eq!([limit(&[]), limit(&["--since", "5m"])], [20, 200]);
        assert_eq!(limit(&["--since", "5m", "--limit", "3"]), 3);
    }
}
