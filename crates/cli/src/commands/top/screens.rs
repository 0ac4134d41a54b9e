//! The sentences and tables of each screen. The sentences are the same as in the console.

use std::io::{self, Write};

use console::ClusterState;
use serde::{Serialize, Serializer};
use serde_json::Value;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use super::{
    fields::{Subject, latency, list, name, number, printable, rate, size, text},
    trends::Trends,
};
use crate::output::{Render, Table, count, highlighted};

/// The number of topics, groups and problems on the first screen.
const TOP_ROWS: usize = 5;

/// The number of columns of a trend in a table.
const TREND_WIDTH: usize = 15;

/// The screens that the user can switch between.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Screen {
    #[default]
    Overview,
    Topics,
    Groups,
    Brokers,
    Quorum,
}

/// A line above the tables.
pub(super) struct Sentence {
    pub(super) text: String,
    pub(super) is_error: bool,
}

/// A formatted table.
pub(super) struct Listing {
    pub(super) header: String,
    pub(super) rows: Vec<(Subject, String)>,
    /// A remark below the rows, for example how many were left out.
    pub(super) footer: Option<String>,
}

/// Formats the tables of a state.
pub(super) struct Tables<'a> {
    pub(super) state: &'a ClusterState,
    /// Adds a column with the recent values of each row.
    pub(super) trends: Option<&'a Trends>,
    /// Longer names of topics and groups are shortened, so that their figures stay visible.
    pub(super) name_width_max: usize,
}

/// The overview screen as a command result. Its JSON is the same as the console's.
pub(super) struct CompleteView(pub(super) ClusterState);

impl Screen {
    /// All screens, with their keys and titles.
    pub(super) const ALL: [(Self, char, &str); 5] = [
        (Self::Overview, 'o', "overview"),
        (Self::Topics, 't', "topics"),
        (Self::Groups, 'g', "groups"),
        (Self::Brokers, 'b', "brokers"),
        (Self::Quorum, 'r', "Raft quorum"),
    ];

    fn has_problem(self, kind: &str) -> bool {
        match self {
            Self::Overview => true,
            Self::Topics => {
                matches!(kind, "WRITES_REFUSED" | "NO_LEADER" | "UNDER_REPLICATED" | "TOO_FEW_REPLICAS")
            }
            Self::Groups => kind.starts_with("GROUP"),
            Self::Brokers => {
                kind.starts_with("BROKER")
                    || matches!(kind, "DISK_FULL" | "DISK_FAILED" | "CLOCK_WRONG" | "CERTIFICATE_EXPIRES")
            }
            Self::Quorum => kind == "NO_CONTROLLER" || kind.starts_with("METADATA_NODE"),
        }
    }

    /// Returns the headline, a summary, and this screen's problems with their suggested commands.
    pub(super) fn sentences(self, overview: &Value) -> Vec<Sentence> {
        let mut sentences = vec![Sentence {
            text: format!("{}  {}", text(overview, "/clusterId"), text(overview, "/answer/text")),
            is_error: text(overview, "/answer/severity") == "ERROR",
        }];
        let summary = |part: &str| {
            format!(
                "{} {}",
                text(overview, &format!("{part}/text")),
                text(overview, &format!("{part}/detail"))
            )
        };
        sentences.push(Sentence::plain(match self {
            Self::Brokers => summary("/brokersSummary"),
            Self::Quorum => summary("/quorumSummary"),
            Self::Overview | Self::Topics | Self::Groups => text(overview, "/answer/detail"),
        }));
        if self == Self::Quorum
            && let Some(ms) = number(overview, "/lastElection/gapMs")
        {
            sentences.push(Sentence::plain(format!("The last election took {ms:.1} ms.")));
        }
        let problems = list(overview, "/problems").iter();
        for problem in problems.filter(|problem| self.has_problem(&text(problem, "/kind"))).take(TOP_ROWS) {
            sentences.push(Sentence::of_problem(problem));
            if self != Self::Overview && !list(problem, "/next").is_empty() {
                sentences.push(Sentence::plain(format!("    {}", text(problem, "/next/0"))));
            }
        }
        let missing = list(overview, "/missing").iter();
        sentences.extend(missing.take(TOP_ROWS).map(|part| Sentence::plain(format!("  {}", text(part, "")))));
        sentences
    }
}

impl Sentence {
    pub(super) fn plain(text: String) -> Self {
        Self { text, is_error: false }
    }

    pub(super) fn of_problem(problem: &Value) -> Self {
        Self {
            text: format!("  {}", text(problem, "/text")),
            is_error: text(problem, "/severity") == "ERROR",
        }
    }
}

impl Serialize for CompleteView {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.overview.serialize(serializer)
    }
}

impl Render for CompleteView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        for Sentence { text, is_error } in Screen::Overview.sentences(&self.0.overview) {
            writeln!(out, "{}", if is_error { highlighted(text) } else { text })?;
        }
        let tables = Tables { state: &self.0, trends: None, name_width_max: usize::MAX };
        for Listing { header, rows, footer } in tables.of(Screen::Overview) {
            writeln!(out, "\n{header}")?;
            for line in rows.into_iter().map(|(_, line)| line).chain(footer) {
                writeln!(out, "{line}")?;
            }
        }
        Ok(())
    }
}

impl Tables<'_> {
    /// Returns the tables of a screen from top to bottom.
    pub(super) fn of(&self, screen: Screen) -> Vec<Listing> {
        match screen {
            Screen::Overview => vec![self.processes(), self.groups(TOP_ROWS), self.topics(TOP_ROWS)],
            Screen::Topics => vec![self.topics(usize::MAX)],
            Screen::Groups => vec![self.groups(usize::MAX)],
            Screen::Brokers => vec![self.brokers()],
            Screen::Quorum => vec![self.nodes()],
        }
    }

    fn processes(&self) -> Listing {
        let dash = || "-".to_owned();
        let nodes = list(&self.state.overview, "/nodes").iter().map(|node| {
            (
                Subject::of_node(node),
                [text(node, "/nodeId"), node_state(node), dash(), dash(), dash(), dash()],
            )
        });
        let brokers = list(&self.state.overview, "/brokers").iter().map(|broker| {
            let id = text(broker, "/brokerId");
            let status = text(broker, "/status");
            let written = size(broker, "/bytesIn");
            let logs = size(broker, "/sizeBytes");
            (Subject::of_broker(broker), [id, status, rate(broker), written, latency(broker), logs])
        });
        self.listing(["NODE", "STATE", "RECORDS/S", "WRITTEN/S", "P99", "LOGS"], nodes.chain(brokers))
    }

    fn brokers(&self) -> Listing {
        let overview = &self.state.overview;
        let rows = list(overview, "/brokers").iter().map(|broker| {
            let id = text(broker, "/brokerId");
            let cells = [
                id.clone(),
                text(broker, "/status"),
                rate(broker),
                size(broker, "/bytesIn"),
                size(broker, "/bytesOut"),
                latency(broker),
                text(broker, "/leaderPartitions"),
                can_stop(overview, &format!("broker {id}")),
            ];
            (Subject::of_broker(broker), cells)
        });
        self.listing(
            ["BROKER", "STATUS", "RECORDS/S", "WRITTEN/S", "SENT/S", "P99", "LEADS", "CAN STOP"],
            rows,
        )
    }

    fn nodes(&self) -> Listing {
        let overview = &self.state.overview;
        let rows = list(overview, "/nodes").iter().map(|node| {
            let id = text(node, "/nodeId");
            let advice = can_stop(overview, &format!("metadata node {id}"));
            let last = text(node, "/lastLogIndex");
            let applied = text(node, "/lastApplied");
            (Subject::of_node(node), [id, node_state(node), text(node, "/term"), last, applied, advice])
        });
        let without_trends = Tables { trends: None, ..*self };
        without_trends.listing(["NODE", "STATE", "TERM", "LAST ENTRY", "APPLIED", "CAN STOP"], rows)
    }

    fn groups(&self, rows_max: usize) -> Listing {
        let rows = self.state.groups.iter().take(rows_max).map(|group| {
            let behind = number(group, "/lagMs").map(|ms| explain::text::duration(ms as u64));
            let behind = behind.unwrap_or_else(|| "unknown".to_owned());
            let id = self.shortened(&name(group, "/groupId"));
            (Subject::of_group(group), [id, behind, text(group, "/lag"), text(group, "/members")])
        });
        self.listing(["GROUP", "BEHIND", "LAG", "MEMBERS"], rows).with_total(self.state.group_count, "group")
    }

    fn topics(&self, rows_max: usize) -> Listing {
        let rows = self.state.topics.iter().take(rows_max).map(|topic| {
            let id = self.shortened(&name(topic, "/topicName"));
            let cells = [id, rate(topic), size(topic, "/sizeBytes"), text(topic, "/underReplicated")];
            (Subject::of_topic(topic), cells)
        });
        let listing = self.listing(["TOPIC", "RECORDS/S", "SIZE", "UNDER-REPLICATED"], rows);
        listing.with_total(self.state.topic_count, "topic")
    }

    fn listing<const N: usize>(
        &self,
        columns: [&str; N],
        rows: impl Iterator<Item = (Subject, [String; N])>,
    ) -> Listing {
        let mut table = Table::new(columns);
        let mut subjects = Vec::new();
        for (subject, cells) in rows {
            subjects.push(subject);
            table.row(cells);
        }
        if let Some(trends) = self.trends {
            table.column("TREND", subjects.iter().map(|subject| trends.bars(subject, TREND_WIDTH)));
        }
        let mut text = Vec::new();
        // Writing to memory cannot fail.
        let _ = table.write(&mut text);
        let text = String::from_utf8_lossy(&text);
        let mut lines = text.lines().map(str::to_owned);
        let header = lines.next().unwrap_or_default();
        Listing { header, rows: subjects.into_iter().zip(lines).collect(), footer: None }
    }

    fn shortened(&self, name: &str) -> String {
        let name = printable(name);
        if name.width() <= self.name_width_max {
            return name;
        }
        let mut width = 1;
        let start = name.chars().take_while(|letter| {
            width += letter.width().unwrap_or_default();
            width <= self.name_width_max
        });
        start.chain(['…']).collect()
    }
}

impl Listing {
    fn with_total(self, total: usize, noun: &str) -> Self {
        let footer = match total.saturating_sub(self.rows.len()) {
            0 if total == 0 => Some(format!("no {noun}s")),
            0 => None,
            rest => Some(format!("and {}", count(rest, &format!("more {noun}")))),
        };
        Self { footer, ..self }
    }
}

pub(super) fn node_state(node: &Value) -> String {
    if node.get("state").is_some() { text(node, "/state") } else { "NO RESPONSE".to_owned() }
}

/// Returns the answer to whether a process can be stopped, with its reason.
pub(super) fn stop_check<'a>(overview: &'a Value, process: &str) -> Option<&'a Value> {
    list(overview, "/stops").iter().find(|check| check.get("process").is_some_and(|name| name == process))
}

pub(super) fn can_stop(overview: &Value, process: &str) -> String {
    let answer = stop_check(overview, process).and_then(|check| check.get("answer")?.as_str());
    answer.unwrap_or("-").to_lowercase().replace('_', " ")
}
