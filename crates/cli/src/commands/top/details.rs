//! The details of the selected row.

use serde_json::Value;

use super::{
    fields::{Subject, latency, list, printable, rate, size, text},
    screens::{Sentence, can_stop, node_state, stop_check},
};
use crate::{
    commands::{group::describe_group, topic::describe_topic},
    connection::ConnectionArgs,
    exit::Failure,
    output::Render,
};

/// The details that are known without a further request.
pub(super) struct Summary {
    pub(super) title: String,
    /// The command that shows the same details, or more.
    pub(super) command: String,
    /// The problems of the subject, and the state of a process.
    pub(super) sentences: Vec<Sentence>,
}

impl Summary {
    pub(super) fn of(subject: &Subject, overview: &Value) -> Self {
        let describe = |noun: &str, name: &str| {
            printable(&format!("dmq {noun} describe {}", explain::text::shell_word(name)))
        };
        let (title, command, name, facts) = match subject {
            Subject::Topic(name) => (format!("topic {name}"), describe("topic", name), name.clone(), vec![]),
            Subject::Group(name) => (format!("group {name}"), describe("group", name), name.clone(), vec![]),
            Subject::Broker(id) => {
                let row = list(overview, "/brokers").iter().find(|row| Subject::of_broker(row) == *subject);
                let name = format!("broker {id}");
                (name.clone(), describe("broker", id), name, row.map(broker_facts).unwrap_or_default())
            }
            Subject::Node(url) => {
                let row = list(overview, "/nodes").iter().find(|row| Subject::of_node(row) == *subject);
                let id = row.and_then(|row| row.get("nodeId")?.as_u64());
                let name =
                    id.map_or_else(|| format!("metadata node at {url}"), |id| format!("metadata node {id}"));
                (name.clone(), "dmq raft status".to_owned(), name, row.map(node_facts).unwrap_or_default())
            }
        };
        let mut sentences = Vec::new();
        // The description of a group begins with its own explanation.
        let problems = list(overview, "/problems").iter().filter(|_| !matches!(subject, Subject::Group(_)));
        let is_about_subject = |problem: &&Value| {
            problem.get("subject").is_some_and(|it| *it == *name)
                && !text(problem, "/kind").starts_with("GROUP")
        };
        for problem in problems.filter(is_about_subject) {
            sentences.push(Sentence::of_problem(problem));
            let commands = list(problem, "/next").iter();
            sentences.extend(commands.map(|command| Sentence::plain(format!("    {}", text(command, "")))));
        }
        let stop = stop_check(overview, &name)
            .map(|check| ("can stop", format!("{}: {}", can_stop(overview, &name), text(check, "/reason"))));
        let facts = facts.into_iter().chain(stop);
        sentences.extend(facts.map(|(label, value)| Sentence::plain(format!("{label:<11} {value}"))));
        Self { title: printable(&title), command, sentences }
    }
}

fn broker_facts(broker: &Value) -> Vec<(&'static str, String)> {
    let leads = text(broker, "/leaderPartitions");
    let replicas = text(broker, "/replicaPartitions");
    vec![
        ("status", text(broker, "/status")),
        ("Kafka", text(broker, "/kafka")),
        ("REST", text(broker, "/url")),
        ("rack", text(broker, "/rack")),
        ("replicas", format!("{replicas}, of which it leads {leads}")),
        ("written", format!("{} records/s, {}/s", rate(broker), size(broker, "/bytesIn"))),
        ("sent", format!("{}/s", size(broker, "/bytesOut"))),
        ("produce p99", latency(broker)),
        ("logs", size(broker, "/sizeBytes")),
    ]
}

fn node_facts(node: &Value) -> Vec<(&'static str, String)> {
    vec![
        ("state", node_state(node)),
        ("REST", text(node, "/url")),
        ("storage", text(node, "/storage")),
        ("term", text(node, "/term")),
        ("last entry", text(node, "/lastLogIndex")),
        ("committed", text(node, "/commitIndex")),
        ("applied", text(node, "/lastApplied")),
        ("snapshot", text(node, "/snapshotIndex")),
    ]
}

/// Returns the output of `dmq topic describe` or `dmq group describe`, or the reason why it failed.
/// Processes have no description, because the overview contains their state.
pub(super) async fn description(subject: &Subject, connection: &ConnectionArgs) -> Vec<Sentence> {
    let (text, is_error) = match fetch(subject, connection).await {
        Ok(text) => (String::from_utf8_lossy(&text).into_owned(), false),
        Err(failure) => (failure.to_string(), true),
    };
    text.lines().map(|line| Sentence { text: printable(line), is_error }).collect()
}

async fn fetch(subject: &Subject, connection: &ConnectionArgs) -> Result<Vec<u8>, Failure> {
    let mut text = Vec::new();
    match subject {
        Subject::Topic(name) => describe_topic(&connection.client()?, name).await?.render(&mut text)?,
        Subject::Group(name) => describe_group(&mut None, connection, name).await?.render(&mut text)?,
        Subject::Node(_) | Subject::Broker(_) => {}
    }
    Ok(text)
}
