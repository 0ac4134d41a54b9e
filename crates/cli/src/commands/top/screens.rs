//! The screens of `dmq top`. They show the same status messages as the console.

use std::io::{self, Write};

use console::{ClusterState, ROWS_MAX};
use explain::text;
use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::output::{Render, Table, count, highlighted};

/// The keys that open the screens.
pub(super) const KEYS: &str = "o overview  t topics  g groups  b brokers  r Raft quorum  q quit";

/// The number of topics, groups and problems on the first screen.
const TOP_ROWS: usize = 5;

/// The screens that the user can switch between.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Screen {
    Overview,
    Topics,
    Groups,
    Brokers,
    Quorum,
}

/// One screen.
pub(super) struct TopView<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) screen: Screen,
}

/// The overview screen as a command result. Its JSON is the same as the console's.
pub(super) struct CompleteView(pub(super) ClusterState);

impl Screen {
    pub(super) fn of(key: u8) -> Option<Self> {
        match key {
            b'o' => Some(Self::Overview),
            b't' => Some(Self::Topics),
            b'g' => Some(Self::Groups),
            b'b' => Some(Self::Brokers),
            b'r' => Some(Self::Quorum),
            _ => None,
        }
    }

    fn has_problem(self, kind: &str) -> bool {
        match self {
            Self::Overview => true,
            Self::Topics => matches!(kind, "WRITES_REFUSED" | "NO_LEADER" | "UNDER_REPLICATED"),
            Self::Groups => kind.starts_with("GROUP"),
            Self::Brokers => {
                kind.starts_with("BROKER")
                    || matches!(kind, "DISK_FULL" | "DISK_FAILED" | "CLOCK_WRONG" | "CERTIFICATE_EXPIRES")
            }
            Self::Quorum => kind == "NO_CONTROLLER" || kind.starts_with("METADATA_NODE"),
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
        TopView { state: &self.0, screen: Screen::Overview }.render(out)
    }
}

impl TopView<'_> {
    pub(super) fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let ClusterState { overview, topics, groups } = self.state;
        self.write_sentences(out)?;
        writeln!(out)?;
        match self.screen {
            Screen::Overview => {
                processes(overview).write(out)?;
                writeln!(out)?;
                group_table(groups, TOP_ROWS).write(out)?;
                writeln!(out)?;
                topic_table(topics, TOP_ROWS).write(out)
            }
            Screen::Topics => {
                topic_table(topics, ROWS_MAX).write(out)?;
                write_rest(number(overview, "/topics/total"), topics.len(), "topic", out)
            }
            Screen::Groups => {
                group_table(groups, ROWS_MAX).write(out)?;
                write_rest(number(overview, "/groups/total"), groups.len(), "group", out)
            }
            Screen::Brokers => broker_table(overview).write(out),
            Screen::Quorum => node_table(overview).write(out),
        }
    }

    /// Writes a plain-language summary, followed by this screen's problems and their suggested
    /// commands.
    fn write_sentences(&self, out: &mut dyn Write) -> io::Result<()> {
        let overview = &self.state.overview;
        writeln!(out, "{}  {}", text(overview, "/clusterId"), text(overview, "/answer/text"))?;
        let (headline, detail) = match self.screen {
            Screen::Brokers => ("/brokersSummary/text", "/brokersSummary/detail"),
            Screen::Quorum => ("/quorumSummary/text", "/quorumSummary/detail"),
            Screen::Overview | Screen::Topics | Screen::Groups => ("", "/answer/detail"),
        };
        if !headline.is_empty() {
            write!(out, "{} ", text(overview, headline))?;
        }
        writeln!(out, "{}", text(overview, detail))?;
        if self.screen == Screen::Quorum
            && let Some(ms) = number(overview, "/lastElection/gapMs")
        {
            writeln!(out, "The last election took {ms:.1} ms.")?;
        }
        let problems = list(overview, "/problems").iter();
        let shown = problems.filter(|problem| {
            let kind = problem.pointer("/kind").and_then(Value::as_str);
            self.screen.has_problem(kind.unwrap_or_default())
        });
        for problem in shown.take(TOP_ROWS) {
            let sentence = text(problem, "/text");
            let is_error = text(problem, "/severity") == "ERROR";
            writeln!(out, "  {}", if is_error { highlighted(sentence) } else { sentence })?;
            if self.screen != Screen::Overview && !list(problem, "/next").is_empty() {
                writeln!(out, "    {}", text(problem, "/next/0"))?;
            }
        }
        Ok(())
    }
}

fn write_rest(total: Option<f64>, shown: usize, noun: &str, out: &mut dyn Write) -> io::Result<()> {
    match (total.unwrap_or_default() as usize).saturating_sub(shown) {
        0 => Ok(()),
        rest => writeln!(out, "and {}", count(rest, &format!("more {noun}"))),
    }
}

/// All metadata nodes and brokers.
fn processes(overview: &Value) -> Table<6> {
    let mut table = Table::new(["NODE", "STATE", "RECORDS/S", "WRITTEN/S", "P99", "LOGS"]);
    let dash = || "-".to_owned();
    for node in list(overview, "/nodes") {
        table.row([text(node, "/nodeId"), node_state(node), dash(), dash(), dash(), dash()]);
    }
    for broker in list(overview, "/brokers") {
        table.row([
            text(broker, "/brokerId"),
            text(broker, "/status"),
            rate(broker),
            size(broker, "/bytesIn"),
            latency(broker),
            size(broker, "/sizeBytes"),
        ]);
    }
    table
}

fn broker_table(overview: &Value) -> Table<9> {
    let columns =
        ["BROKER", "STATUS", "RECORDS/S", "WRITTEN/S", "SENT/S", "P99", "LOGS", "LEADS", "CAN STOP"];
    let mut table = Table::new(columns);
    for broker in list(overview, "/brokers") {
        let id = text(broker, "/brokerId");
        table.row([
            id.clone(),
            text(broker, "/status"),
            rate(broker),
            size(broker, "/bytesIn"),
            size(broker, "/bytesOut"),
            latency(broker),
            size(broker, "/sizeBytes"),
            text(broker, "/leaderPartitions"),
            stop_advice(overview, &format!("broker {id}")),
        ]);
    }
    table
}

fn node_table(overview: &Value) -> Table<6> {
    let mut table = Table::new(["NODE", "STATE", "TERM", "LAST ENTRY", "APPLIED", "CAN STOP"]);
    for node in list(overview, "/nodes") {
        let id = text(node, "/nodeId");
        table.row([
            id.clone(),
            node_state(node),
            text(node, "/term"),
            text(node, "/lastLogIndex"),
            text(node, "/lastApplied"),
            stop_advice(overview, &format!("metadata node {id}")),
        ]);
    }
    table
}

fn group_table(groups: &[Value], rows: usize) -> Table<4> {
    let mut table = Table::new(["GROUP", "BEHIND", "LAG", "MEMBERS"]);
    for group in groups.iter().take(rows) {
        let behind = number(group, "/lagMs").map(|ms| format!("{:.1} s", ms / 1000.0));
        let behind = behind.unwrap_or_else(|| "unknown".to_owned());
        table.row([text(group, "/groupId"), behind, text(group, "/lag"), text(group, "/members")]);
    }
    table
}

fn topic_table(topics: &[Value], rows: usize) -> Table<4> {
    let mut table = Table::new(["TOPIC", "RECORDS/S", "SIZE", "UNDER-REPLICATED"]);
    for topic in topics.iter().take(rows) {
        let name = text(topic, "/topicName");
        table.row([name, rate(topic), size(topic, "/sizeBytes"), text(topic, "/underReplicated")]);
    }
    table
}

fn node_state(node: &Value) -> String {
    if node.get("state").is_some() { text(node, "/state") } else { "NO RESPONSE".to_owned() }
}

/// `yes`, or `no` with the reason.
fn stop_advice(overview: &Value, process: &str) -> String {
    let mut checks = list(overview, "/stops").iter();
    match checks.find(|check| check.get("process").is_some_and(|name| name == process)) {
        None => "-".to_owned(),
        Some(check) if check.get("canStop") == Some(&Value::Bool(true)) => "yes".to_owned(),
        Some(check) => format!("no: {}", text(check, "/reason")),
    }
}

fn list<'a>(value: &'a Value, path: &str) -> &'a [Value] {
    value.pointer(path).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

/// Formats a string or a number. Control characters are not printed, because they could corrupt the
/// terminal.
fn text(value: &Value, path: &str) -> String {
    match value.pointer(path) {
        None | Some(Value::Null) => "-".to_owned(),
        Some(Value::String(text)) => text.replace(char::is_control, "?"),
        Some(other) => other.to_string(),
    }
}

fn number(value: &Value, path: &str) -> Option<f64> {
    value.pointer(path)?.as_f64()
}

fn rate(value: &Value) -> String {
    number(value, "/recordsIn").map_or_else(|| "-".to_owned(), |records| format!("{records:.0}"))
}

fn latency(broker: &Value) -> String {
    number(broker, "/produceP99Ms").map_or_else(|| "-".to_owned(), |ms| format!("{ms:.1} ms"))
}

fn size(value: &Value, path: &str) -> String {
    number(value, path).map_or_else(|| "-".to_owned(), |bytes| text::size(bytes as u64))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn shown(screen: Screen) -> String {
        let topic = json!({"topicName": "a", "recordsIn": 7.0, "sizeBytes": 2048.0});
        let overview = json!({
            "clusterId": "shop", "answer": {"text": "Healthy.", "detail": "All replicas are in sync."},
            "quorumSummary": {"text": "Node 1 is the controller in term 8.", "detail": "1 of 2 respond."},
            "brokersSummary": {"text": "1 of 1 brokers are online.", "detail": "Do not stop broker 101."},
            "lastElection": {"term": 8, "leaderId": 1, "since": 1, "gapMs": 14.62},
            "problems": [
                {"kind": "GROUP_BEHIND", "severity": "WARNING", "text": "billing is behind",
                 "next": ["dmq group describe billing"]},
                {"kind": "METADATA_NODE_MISSING", "severity": "ERROR", "text": "node 2 is missing", "next": []},
            ],
            "stops": [{"process": "broker 101", "canStop": false, "reason": "it leads a partition"},
                      {"process": "metadata node 1", "canStop": true, "reason": ""}],
            "nodes": [{"nodeId": 1, "state": "LEADER", "term": 8, "lastLogIndex": 40, "lastApplied": 39},
                      {"nodeId": 2, "error": "refused"}],
            "brokers": [{"brokerId": 101, "status": "ONLINE", "recordsIn": 12.4, "produceP99Ms": null}],
            "topics": {"total": 21}, "groups": {"total": 1},
        });
        let groups = vec![json!({"groupId": "bil\u{1b}ling", "lagMs": 72_000, "lag": 5, "members": 1})];
        let state = ClusterState { overview, topics: vec![topic], groups };
        let mut out = Vec::new();
        TopView { state: &state, screen }.render(&mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn each_screen_begins_with_its_sentences() {
        let replicas = "All replicas are in sync.\n";
        let quorum = "Node 1 is the controller in term 8. 1 of 2 respond.\nThe last election took 14.6 ms.\n  \
                      node 2 is missing\n\nNODE ";
        for (key, expected) in [
            (b'o', format!("{replicas}  billing is behind\n  node 2 is missing\n\nNODE ")),
            (b't', format!("{replicas}\nTOPIC ")),
            (b'g', format!("{replicas}  billing is behind\n    dmq group describe billing\n\nGROUP ")),
            (b'b', "1 of 1 brokers are online. Do not stop broker 101.\n\nBROKER ".to_owned()),
            (b'r', quorum.to_owned()),
        ] {
            let text = shown(Screen::of(key).unwrap());
            assert!(text.starts_with(&format!("shop  Healthy.\n{expected}")), "{text}");
        }
        assert_eq!(Screen::of(b'x'), None);
    }

    #[test]
    fn each_screen_has_its_table() {
        for (screen, lines) in [
            (Screen::Overview, ["1     LEADER       -", "2     NO RESPONSE  -", "bil?ling  72.0 s"]),
            (Screen::Topics, ["a      7", "2.0 kB", "and 20 more topics"]),
            (Screen::Groups, ["bil?ling", "72.0 s", "5"]),
            (Screen::Brokers, ["101", "ONLINE  12", "no: it leads a partition"]),
            (Screen::Quorum, ["1     LEADER       8     40          39       yes", "2     NO RESPONSE", "-"]),
        ] {
            let text = shown(screen);
            for line in lines {
                assert!(text.contains(line), "{line} in {text}");
            }
        }
    }
}
