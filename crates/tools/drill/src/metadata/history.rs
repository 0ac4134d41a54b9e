//! The history checker for metadata writes. It has no side effects.
//!
//! Each write has one of three results. An *acknowledged* write must be present on every node from
//! then on. A *refused* write must not be present. An *unknown* write (no response, a broken
//! connection, `COMMIT_UNKNOWN`) may be present, but then on every node.
//!
//! One setting of each topic serves as a register: it has a single writer, and its values only
//! increase. Its final value must be the last acknowledged one, or the value of a write with an
//! unknown result. An unknown write can take effect at any time, because a request whose sender has
//! given up may still be executed after later ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use common::{NodeId, TopicId};
use http_api::ClusterImage;
use serde::Serialize;

/// The setting that serves as a register.
pub(crate) const REGISTER: &str = "retention.ms";

/// A change that the workload makes to one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// Creates a topic.
    Create,
    /// Sets the `retention.ms` of a topic.
    Set(u64),
    /// Deletes a topic. No write to this topic follows.
    Delete,
}

/// The result of a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteOutcome {
    /// The write was acknowledged. Contains the topic's id.
    Acknowledged(TopicId),
    /// The write was refused and has no effect.
    Refused(String),
    /// The write may or may not have taken effect.
    Unknown,
}

/// A write with its result.
#[derive(Debug, Clone)]
pub struct CompletedWrite {
    /// The topic. Each topic has a single writer.
    pub topic: String,
    pub write: Write,
    /// Base URL of the node that received the last attempt.
    pub node: String,
    /// Start of the last attempt.
    pub begun: Instant,
    /// When the result became known.
    pub ended: Instant,
    pub outcome: WriteOutcome,
}

/// All writes of a workload. The writes of one writer are in order.
#[derive(Debug, Default)]
pub struct MetadataHistory(pub Vec<CompletedWrite>);

/// Write counts by result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WriteCounts {
    pub acknowledged: usize,
    pub refused: usize,
    /// Writes with an unknown result.
    pub unknown: usize,
}

impl WriteCounts {
    /// Adds the counts from another run.
    pub fn add(&mut self, other: Self) {
        self.acknowledged += other.acknowledged;
        self.refused += other.refused;
        self.unknown += other.unknown;
    }
}

/// Violated guarantees of the metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MetadataViolations {
    /// Acknowledged writes that are missing on a node.
    pub lost: Vec<String>,
    /// Refused writes that took effect, and values that no client wrote.
    pub invented: Vec<String>,
    /// Nodes whose metadata differs from that of the first node at the same version.
    pub diverged: Vec<String>,
    /// Writes that were applied twice: a new topic "already exists".
    pub repeated: Vec<String>,
}

impl MetadataViolations {
    /// Whether no guarantee was violated.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn len(&self) -> usize {
        [&self.lost, &self.invented, &self.diverged, &self.repeated].iter().map(|found| found.len()).sum()
    }

    /// Adds the violations of another run.
    pub(crate) fn merge(&mut self, other: Self) {
        self.lost.extend(other.lost);
        self.invented.extend(other.invented);
        self.diverged.extend(other.diverged);
        self.repeated.extend(other.repeated);
    }
}

/// The expected state of a topic after all writes.
#[derive(Debug, Default)]
struct ExpectedTopic<'a> {
    /// Set by an acknowledged creation.
    id: Option<&'a TopicId>,
    may_be_created: bool,
    /// The last acknowledged value of the register.
    acknowledged: Option<u64>,
    /// Values of writes with an unknown result.
    unknown: BTreeSet<u64>,
    is_deleted: bool,
    may_be_deleted: bool,
}

impl MetadataHistory {
    /// Counts the writes by result.
    pub fn counts(&self) -> WriteCounts {
        let mut counts = WriteCounts::default();
        for write in &self.0 {
            match write.outcome {
                WriteOutcome::Acknowledged(_) => counts.acknowledged += 1,
                WriteOutcome::Refused(_) => counts.refused += 1,
                WriteOutcome::Unknown => counts.unknown += 1,
            }
        }
        counts
    }

    /// The earliest acknowledgement time among writes whose last attempt started at `since` or
    /// later.
    ///
    /// Acknowledgements of the node `former` do not count: it may have sent them before a signal
    /// took effect.
    pub(crate) fn first_acknowledged(&self, since: Instant, former: Option<&str>) -> Option<Instant> {
        let acknowledged = self.acknowledged().filter(|write| write.begun >= since);
        acknowledged.filter(|write| former != Some(write.node.as_str())).map(|write| write.ended).min()
    }

    /// The longest time between consecutive acknowledgements, across all writers, starting at
    /// `since`.
    pub(crate) fn longest_gap(&self, since: Instant) -> Option<Duration> {
        let mut times: Vec<Instant> =
            self.acknowledged().map(|write| write.ended).filter(|ended| *ended >= since).collect();
        times.push(since);
        times.sort();
        times.windows(2).filter_map(|pair| Some(pair.last()?.duration_since(*pair.first()?))).max()
    }

    fn acknowledged(&self) -> impl Iterator<Item = &CompletedWrite> {
        self.0.iter().filter(|write| matches!(write.outcome, WriteOutcome::Acknowledged(_)))
    }

    /// Compares the history with the metadata of each node.
    pub fn check(&self, images: &BTreeMap<NodeId, ClusterImage>) -> MetadataViolations {
        let mut violations = MetadataViolations::default();
        for write in &self.0 {
            if let WriteOutcome::Refused(reason) = &write.outcome
                && reason.contains("TOPIC_ALREADY_EXISTS")
            {
                violations.repeated.push(format!("topic {}: {reason}", write.topic));
            }
        }
        let expected = self.expected_topics();
        for (node, image) in images {
            check_node(*node, image, &expected, &mut violations);
        }
        violations.diverged = find_diverged_nodes(images);
        violations
    }

    fn expected_topics(&self) -> BTreeMap<&str, ExpectedTopic<'_>> {
        let mut topics: BTreeMap<&str, ExpectedTopic<'_>> = BTreeMap::new();
        for write in &self.0 {
            let topic = topics.entry(&write.topic).or_default();
            match (&write.write, &write.outcome) {
                (Write::Create, WriteOutcome::Acknowledged(id)) => topic.id = Some(id),
                (Write::Create, WriteOutcome::Unknown) => topic.may_be_created = true,
                (Write::Set(value), WriteOutcome::Acknowledged(_)) => {
                    topic.acknowledged = topic.acknowledged.max(Some(*value));
                }
                (Write::Set(value), WriteOutcome::Unknown) => {
                    topic.unknown.insert(*value);
                }
                (Write::Delete, WriteOutcome::Acknowledged(_)) => topic.is_deleted = true,
                (Write::Delete, WriteOutcome::Unknown) => topic.may_be_deleted = true,
                (_, WriteOutcome::Refused(_)) => {}
            }
        }
        topics
    }
}

fn check_node(
    node: NodeId,
    image: &ClusterImage,
    expected: &BTreeMap<&str, ExpectedTopic<'_>>,
    violations: &mut MetadataViolations,
) {
    let topics: BTreeMap<&str, _> =
        image.topics.iter().map(|topic| (topic.topic_name.as_str(), topic)).collect();
    for (name, expected) in expected {
        let Some(topic) = topics.get(name) else {
            if expected.id.is_some() && !expected.is_deleted && !expected.may_be_deleted {
                violations
                    .lost
                    .push(format!("node {node}: topic {name} was acknowledged but does not exist"));
            }
            continue;
        };
        match expected.id {
            _ if expected.is_deleted => {
                violations.invented.push(format!("node {node}: topic {name} was deleted but exists"));
            }
            Some(id) if *id != topic.topic_id => violations.lost.push(format!(
                "node {node}: topic {name} has id {}, but was acknowledged with {id}",
                topic.topic_id
            )),
            None if !expected.may_be_created => {
                violations.invented.push(format!("node {node}: topic {name} was refused but exists"));
            }
            _ => {}
        }
        let value = topic.configs.get(REGISTER).and_then(|value| value.parse::<u64>().ok());
        let is_possible =
            value == expected.acknowledged || value.is_some_and(|value| expected.unknown.contains(&value));
        if !is_possible && value < expected.acknowledged {
            violations.lost.push(format!(
                "node {node}: topic {name} has {REGISTER}={value:?}, but {:?} was acknowledged",
                expected.acknowledged
            ));
        } else if !is_possible {
            violations
                .invented
                .push(format!("node {node}: topic {name} has {REGISTER}={value:?}, which no client wrote"));
        }
    }
}

/// Finds nodes whose image differs from that of the first node. All images should have the same
/// version.
fn find_diverged_nodes(images: &BTreeMap<NodeId, ClusterImage>) -> Vec<String> {
    let Some((first, reference)) = images.first_key_value() else { return Vec::new() };
    let mut found = Vec::new();
    for (node, image) in images.iter().skip(1) {
        if image.version != reference.version {
            found.push(format!(
                "node {node} has version {}, node {first} has version {}",
                image.version, reference.version
            ));
            continue;
        }
        if image.brokers != reference.brokers {
            found.push(format!(
                "nodes {first} and {node} have different brokers at version {}",
                image.version
            ));
        }
        if image.topics != reference.topics {
            let mut pairs = reference.topics.iter().zip(&image.topics);
            let different = pairs.find(|(ours, theirs)| ours != theirs);
            let name = different.map_or("one node has more topics", |(topic, _)| topic.topic_name.as_str());
            found.push(format!(
                "nodes {first} and {node} have different topics at version {}: {name}",
                image.version
            ));
        }
    }
    found
}

#[cfg(test)]
mod tests;
