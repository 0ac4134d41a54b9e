//! The topology of a Kafka Streams application, and the tasks and internal topics that it needs.
//!
//! [`Topology::validate`] finds the errors that do not depend on the cluster's topics.
//! [`Topology::configure`] derives the partition counts from these topics. Both take nearly linear
//! time in the size of the topology.

mod configure;
mod partitions;
mod size;
mod task;
mod validate;

use std::collections::BTreeSet;

use common::CollectTree;

pub use configure::{ConfiguredTopology, SubtopologyTasks, TopicProblem, TopologyStatus};
pub use task::{SubtopologyId, TaskId, Tasks, by_subtopology, tasks_of};
pub use validate::InvalidTopology;

/// Maximum number of active tasks in a group.
pub const TASKS_MAX: usize = 100_000;

/// Maximum length of a subtopology's id, in bytes. Kafka Streams uses numbers.
pub const SUBTOPOLOGY_ID_BYTES_MAX: usize = 255;

/// The topology of an application, as its members send it (KIP-1071).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topology {
    pub epoch: i32,
    pub subtopologies: Vec<Subtopology>,
}

/// A part of a topology that is connected to the other parts only through topics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Subtopology {
    pub id: SubtopologyId,
    /// The input topics that the user creates.
    pub source_topics: Vec<String>,
    /// Must be empty, as in Kafka.
    pub source_topic_regex: Vec<String>,
    pub state_changelog_topics: Vec<InternalTopic>,
    pub repartition_sink_topics: Vec<String>,
    pub repartition_source_topics: Vec<InternalTopic>,
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// A repartition topic or a changelog topic. The broker creates it for the application.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InternalTopic {
    pub name: String,
    /// 0 if the broker derives the count.
    pub partitions: i32,
    /// 0 or -1 for the broker's default.
    pub replication_factor: i16,
    pub configs: Vec<(String, String)>,
}

/// Sources that must have the same number of partitions, as indexes into the subtopology's lists.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CopartitionGroup {
    pub source_topics: Vec<i16>,
    pub source_topic_regex: Vec<i16>,
    pub repartition_source_topics: Vec<i16>,
}

impl Topology {
    /// All topics that the topology names.
    pub fn topics(&self) -> BTreeSet<&str> {
        self.subtopologies.iter().flat_map(Subtopology::topics).collect_tree()
    }

    /// The topics for which the application commits offsets.
    pub fn source_topics(&self) -> BTreeSet<&str> {
        self.subtopologies.iter().flat_map(Subtopology::sources).collect_tree()
    }

    /// Whether the topologies are equal, except for the order of their subtopologies.
    pub fn is_same_as(&self, other: &Self) -> bool {
        self.epoch == other.epoch && self.sorted() == other.sorted()
    }

    /// The subtopologies by id. Results must not depend on the order in which a member lists them.
    fn sorted(&self) -> Vec<&Subtopology> {
        let mut sorted: Vec<_> = self.subtopologies.iter().collect();
        sorted.sort_by_key(|subtopology| &subtopology.id);
        sorted
    }
}

impl Subtopology {
    /// The topics that the tasks read: those of the user, then the repartition topics.
    pub fn sources(&self) -> impl Iterator<Item = &str> {
        let repartition = self.repartition_source_topics.iter().map(|topic| &topic.name);
        self.source_topics.iter().chain(repartition).map(String::as_str)
    }

    /// All topics that the subtopology names.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        let changelogs = self.state_changelog_topics.iter().map(|topic| &topic.name);
        self.sources().chain(self.repartition_sink_topics.iter().chain(changelogs).map(String::as_str))
    }

    fn internal_topics(&self) -> impl Iterator<Item = &InternalTopic> {
        self.repartition_source_topics.iter().chain(&self.state_changelog_topics)
    }
}

/// Joins the first `max` topics for a message, and counts the others.
fn list(topics: impl ExactSizeIterator<Item = String>, separator: &str, max: usize) -> String {
    let others = topics.len().saturating_sub(max);
    let first = topics.take(max).collect::<Vec<_>>().join(separator);
    if others == 0 { first } else { format!("{first} and {others} additional topics") }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
