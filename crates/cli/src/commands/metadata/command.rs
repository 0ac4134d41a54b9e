//! `dmq metadata`: shows the cluster metadata at any point in time, and the history of changes with
//! their times and authors. `diff` and `recover` have their own files.

use std::{
    io::{self, Write},
    str::FromStr,
};

use clap::{Args, Subcommand};
use common::{BrokerId, MetadataVersion};
use http_api::{
    ClusterImage, HistoryEntry,
    query::{ClusterQuery, HISTORY_LIMIT_MAX, HistoryQuery},
};
use metadata_client::{MetadataClient, api};
use serde::Serialize;
use serde_json::Value;

use super::{diff::DiffArgs, recover::RecoverArgs};
use crate::{
    commands::{
        shared::time::{TIME_FORMS, parse_time_ms},
        topic::topics_table,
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

/// Kinds of events that are omitted by default if the cluster caused them itself: leader and ISR
/// changes, and the allocation of producer ids.
const ROUTINE_KINDS: [&str; 2] = ["PARTITIONS_CHANGED", "PRODUCER_IDS_ALLOCATED"];

/// Maximum number of pages to read while routine changes are omitted.
const PAGES_MAX: usize = 10;

/// Commands for the metadata.
#[derive(Debug, Subcommand)]
pub(crate) enum MetadataCommand {
    /// Show metadata changes, newest first
    ///
    /// Omits routine leader and ISR changes, unless you select a topic, a broker, an author or a
    /// version, or use --all or -o json. Group offsets are not part of the metadata, so offset
    /// resets do not appear in the history.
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
    /// backup. Stop all metadata nodes first, and leave the brokers running. docs/operate/backup.md
    /// describes all steps.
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
    /// Also show automatic leader and ISR changes
    #[arg(long)]
    all: bool,
    /// Maximum number of results [default: 20, or 200 with --since]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: Option<u32>,
    #[command(flatten)]
    watch: WatchArgs,
}

/// A moment in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moment {
    /// The moment at which the metadata had this version.
    Version(MetadataVersion),
    /// A timestamp, in Unix milliseconds.
    Time(u64),
}

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(version) = text.parse() {
            return Ok(Self::Version(MetadataVersion(version)));
        }
        let time = parse_time_ms(text).and_then(|time| u64::try_from(time).ok());
        time.map(Self::Time).ok_or_else(|| format!("expected a metadata version or a time: {TIME_FORMS}"))
    }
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
    async fn run(mut self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        let is_table = matches!(connection.output, Format::Table | Format::Wide);
        self.all |= !is_table || self.selects_subject();
        let (mut has_more, mut omits_routine) = (false, false);
        let fetch = async || {
            let (mut history, has_routine) = self.fetch(&client).await?;
            (has_more, omits_routine) = (self.truncate(&mut history), has_routine);
            Ok::<_, Failure>(History(history))
        };
        self.watch.emit(connection.output, fetch).await?;
        if omits_routine {
            say!("--all also shows the routine changes of leaders and in-sync replicas");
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

    /// Removes the results beyond the limit. Returns whether there were any.
    fn truncate(&self, history: &mut Vec<HistoryEntry>) -> bool {
        let limit = usize::try_from(self.limit()).unwrap_or(usize::MAX);
        let has_more = history.len() > limit;
        history.truncate(limit);
        has_more
    }

    /// Reads the history page by page until there are more results than the limit. The returned
    /// flag is true if routine changes were omitted.
    async fn fetch(&self, client: &MetadataClient) -> Result<(Vec<HistoryEntry>, bool), Failure> {
        let limit = usize::try_from(self.limit()).unwrap_or(usize::MAX);
        let page_size = self.page_size();
        let mut query = HistoryQuery {
            topic: self.topic.clone(),
            broker: self.broker,
            author: self.author.clone(),
            limit: Some(page_size),
            ..HistoryQuery::default()
        };
        if let Some(Moment::Version(version)) = self.since {
            query.since = Some(version);
        }
        let (mut found, mut has_routine, mut pages) = (Vec::new(), false, 0);
        loop {
            pages += 1;
            let mut page = client.call(&api::history(&query)).await?;
            let is_enough = found.len() + page.iter().filter(|entry| self.selects(entry)).count() > limit;
            let next = if is_enough { None } else { split_page(&mut page, page_size) };
            let next = next.filter(|_| self.is_page_in_time(&page));
            let next = next.filter(|_| self.all || pages < PAGES_MAX);
            has_routine |= !self.all && page.iter().any(|entry| is_routine(entry) && self.is_in_time(entry));
            found.extend(page.into_iter().filter(|entry| self.selects(entry)));
            match next {
                None => return Ok((found, has_routine)),
                next if query.since.is_some() => query.since = next,
                next => query.before = next,
            }
        }
    }

    /// Routine changes are filtered out on the client. So are times, because the client can stop at
    /// the first page that is too old.
    fn page_size(&self) -> u32 {
        let is_filtered = !self.all || matches!(self.since, Some(Moment::Time(_)));
        if is_filtered { HISTORY_LIMIT_MAX } else { (self.limit() + 1).min(HISTORY_LIMIT_MAX) }
    }

    fn selects(&self, entry: &HistoryEntry) -> bool {
        self.is_in_time(entry) && (self.all || !is_routine(entry))
    }

    /// Whether earlier pages may have more results. Times can go backwards, so one old entry does
    /// not end the search.
    fn is_page_in_time(&self, page: &[HistoryEntry]) -> bool {
        page.iter().any(|entry| self.is_in_time(entry))
    }

    fn is_in_time(&self, entry: &HistoryEntry) -> bool {
        !matches!(self.since, Some(Moment::Time(since)) if entry.time < since)
    }
}

/// Whether this is an automatic change that is rarely of interest.
fn is_routine(entry: &HistoryEntry) -> bool {
    let is_automatic = ["broker:", "controller:"].iter().any(|prefix| entry.author.starts_with(prefix));
    is_automatic && ROUTINE_KINDS.contains(&entry.kind.as_str())
}

/// Returns the version at which the next page continues, or `None` if this page is the last one.
///
/// A command can cause several events with the same version. A full page may end in the middle of
/// such a group, so its last group is removed and read again in full with the next page.
fn split_page(page: &mut Vec<HistoryEntry>, page_size: u32) -> Option<MetadataVersion> {
    if page.len() < usize::try_from(page_size).unwrap_or(usize::MAX) {
        return None;
    }
    let last = page.last()?.version;
    let complete = page.iter().position(|entry| entry.version == last).filter(|complete| *complete > 0);
    if let Some(complete) = complete {
        page.truncate(complete);
    }
    page.last().map(|entry| entry.version)
}

#[derive(Serialize)]
#[serde(transparent)]
struct Image(ClusterImage);

impl Render for Image {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let Self(image) = self;
        let (topics, partitions) =
            (count(image.topics.len(), "topic"), count(image.total_partitions, "partition"));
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
        topics_table(&image.topics).write(out)
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct History(Vec<HistoryEntry>);

impl History {
    fn table(&self, format: impl Fn(&Value) -> String) -> Table<6> {
        let mut table = Table::new(["VERSION", "TIME (UTC)", "AUTHOR", "KIND", "SUBJECT", "AFTER"]);
        for entry in &self.0 {
            table.row([
                entry.version.to_string(),
                crate::commands::utc(entry.time),
                entry.author.clone(),
                entry.kind.clone(),
                entry.subject.clone(),
                format(&entry.after),
            ]);
        }
        table
    }
}

/// Summarizes an event without its kind, which has its own column.
fn summary_without_kind(event: &Value) -> String {
    let mut event = event.clone();
    if let Some(fields) = event.as_object_mut() {
        fields.remove("kind");
    }
    crate::commands::summary(&event)
}

impl Render for History {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        self.table(summary_without_kind).write(out)
    }

    fn render_wide(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = self.table(Value::to_string);
        table.column("BEFORE", self.0.iter().map(|entry| entry.before.to_string()));
        table.column("REQUEST", self.0.iter().map(|entry| or_dash(entry.request_id.as_ref())));
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(versions: &[u64]) -> Vec<HistoryEntry> {
        let entry = |version: &u64| HistoryEntry {
            version: MetadataVersion(*version),
            time: *version,
            author: "User:alice at 10.0.0.7".to_owned(),
            request_id: None,
            kind: "TOPIC_CREATED".to_owned(),
            subject: "topic:orders".to_owned(),
            before: Value::Null,
            after: Value::Null,
        };
        versions.iter().map(entry).collect()
    }

    #[test]
    fn pages_contain_all_events_of_a_command_or_none() {
        let split = |versions: &[u64], size| {
            let mut page = page(versions);
            let next = split_page(&mut page, size).map(|version| version.0);
            (page.len(), next)
        };
        assert_eq!(split(&[9, 8], 3), (2, None));
        assert_eq!(split(&[], 3), (0, None));
        assert_eq!(split(&[9, 8, 7], 3), (2, Some(8)));
        assert_eq!(split(&[9, 8, 8], 3), (1, Some(9)));
        assert_eq!(split(&[8, 8, 8], 3), (3, Some(8)));
    }

    #[test]
    fn only_automatic_changes_of_partitions_are_routine() {
        let is_routine = |author: &str, kind: &str| {
            let mut entry = page(&[1]).remove(0);
            (entry.author, entry.kind) = (author.to_owned(), kind.to_owned());
            super::is_routine(&entry)
        };
        assert!(is_routine("broker:101", "PARTITIONS_CHANGED"));
        assert!(is_routine("controller:1", "PARTITIONS_CHANGED"));
        assert!(!is_routine("controller:1", "BROKER_STATUS_CHANGED"));
        assert!(!is_routine("User:alice at 10.0.0.7", "PARTITIONS_CHANGED"));
    }

    #[test]
    fn a_moment_is_a_version_or_a_time() {
        let since = |text: &str| text.parse::<Moment>();
        assert_eq!(since("42"), Ok(Moment::Version(MetadataVersion(42))));
        assert_eq!(since("2000-02-29T12:34:56Z"), Ok(Moment::Time(951_827_696_000)));
        assert!(matches!(since("15m"), Ok(Moment::Time(_))));
        assert!(matches!(since("-15m"), Ok(Moment::Time(_))));
        assert!(since("soon").is_err());
    }

    fn parse(options: &[&str]) -> HistoryArgs {
        #[derive(clap::Parser)]
        struct Parser {
            #[command(flatten)]
            args: HistoryArgs,
        }
        <Parser as clap::Parser>::try_parse_from(["history"].iter().chain(options)).unwrap().args
    }

    #[test]
    fn a_small_limit_does_not_shorten_the_search_by_time() {
        assert_eq!(parse(&["--all", "--limit", "2"]).page_size(), 3);
        assert_eq!(parse(&["--all", "--limit", "2", "--since", "15m"]).page_size(), HISTORY_LIMIT_MAX);
    }

    #[test]
    fn a_change_with_an_old_time_does_not_end_the_search() {
        let args = HistoryArgs { since: Some(Moment::Time(5)), ..parse(&[]) };
        let mut changes = page(&[9, 8, 7]);
        changes[2].time = 1;
        assert!(args.is_page_in_time(&changes));
        assert!(!args.is_page_in_time(&page(&[4, 3, 2])));
    }

    #[test]
    fn the_limit_is_higher_with_a_start() {
        let truncate = |options: &[&str], count: u64| {
            let args = parse(options);
            let mut history = page(&(0..count).collect::<Vec<_>>());
            (args.truncate(&mut history), history.len())
        };
        assert_eq!(truncate(&[], 21), (true, 20));
        assert_eq!(truncate(&["--since", "5m"], 200), (false, 200));
        assert_eq!(truncate(&["--since", "5m"], 201), (true, 200));
        assert_eq!(truncate(&["--since", "5m", "--limit", "3"], 4), (true, 3));
    }
}
