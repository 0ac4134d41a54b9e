//! The errors of a topology that do not depend on the cluster's topics.
//!
//! Messages that end with a period are Kafka's, because clients and tests compare them.

use std::collections::BTreeSet;

use common::{CollectTree, TopicName, limits::PARTITIONS_PER_TOPIC_MAX, topic_name::INTERNAL_TOPICS};
use thiserror::Error;

use super::{
    InternalTopic, SUBTOPOLOGY_ID_BYTES_MAX, Subtopology, SubtopologyId, Topology, list, partitions,
};

/// Maximum number of subtopologies in a topology.
const SUBTOPOLOGIES_MAX: usize = 10_000;

/// Maximum number of entries in all lists of a topology.
const ENTRIES_MAX: usize = 100_000;

/// The number of invalid names in a message.
const NAMES_LISTED_MAX: usize = 10;

/// The reason why a topology is refused. Each message has a bounded length.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidTopology {
    #[error("the topology has {count} {things}; the maximum is {max}, so split the application")]
    TooLarge { things: &'static str, count: usize, max: usize },
    #[error("Use of Kafka internal topics {names} in a Kafka Streams topology is prohibited.")]
    InternalTopics { names: String },
    #[error("Topic names {names} are not valid topic names.")]
    TopicNames { names: String },
    #[error("Regular expressions for source topics are not supported yet.")]
    RegularExpression,
    #[error("the topology epoch is {epoch}; it must not be negative")]
    NegativeEpoch { epoch: i32 },
    #[error("a subtopology id is {bytes} bytes long; the maximum is {SUBTOPOLOGY_ID_BYTES_MAX}")]
    IdTooLong { bytes: usize },
    #[error("the topology has the {kind} `{name}` twice; declare it once")]
    Duplicate { kind: &'static str, name: String },
    #[error("Changelog topic {name} must have an undefined partition count, but it is set to {count}.")]
    ChangelogPartitions { name: String, count: i32 },
    #[error(
        "repartition topic `{name}` has {count} partitions; use 1 to {PARTITIONS_PER_TOPIC_MAX}, or 0 to \
         derive the count"
    )]
    RepartitionPartitions { name: String, count: i32 },
    #[error("a copartition group of subtopology `{id}` has the index {index} in a list of {topics} topics")]
    CopartitionIndex { id: SubtopologyId, index: i16, topics: usize },
    #[error("No source topics found for subtopology {id}")]
    NoSources { id: SubtopologyId },
    #[error(
        "Failed to compute number of partitions for all repartition topics. There may be loops in the \
         topology that cannot be resolved."
    )]
    Cycle,
    #[error(
        "Failed to compute number of partitions for all repartition topics, because a repartition source \
         topic is never used as a sink topic."
    )]
    NoWriter,
}

impl InvalidTopology {
    /// Whether Kafka returns INVALID_REQUEST instead of STREAMS_INVALID_TOPOLOGY.
    pub fn is_invalid_request(&self) -> bool {
        matches!(self, Self::RegularExpression)
    }
}

impl Topology {
    /// Checks everything that does not depend on the cluster's topics.
    pub fn validate(&self) -> Result<(), InvalidTopology> {
        self.check_topic_names()?;
        if self.epoch < 0 {
            return Err(InvalidTopology::NegativeEpoch { epoch: self.epoch });
        }
        self.subtopologies.iter().try_for_each(Subtopology::validate)?;
        check_unique("subtopology", self.subtopologies.iter().map(|subtopology| &*subtopology.id))?;
        let internal_topics = self.subtopologies.iter().flat_map(Subtopology::internal_topics);
        check_unique("internal topic", internal_topics.map(|topic| topic.name.as_str()))?;
        partitions::check_derivable(self)
    }

    /// Checks the size of the topology and the names of its topics. This is the first step of
    /// [`validate`](Self::validate). Kafka takes it before it checks the permissions for the
    /// topics.
    pub fn check_topic_names(&self) -> Result<(), InvalidTopology> {
        let sizes = [
            ("subtopologies", self.subtopologies.len(), SUBTOPOLOGIES_MAX),
            ("topics, settings and other entries", self.entries(), ENTRIES_MAX),
        ];
        if let Some((things, count, max)) = sizes.into_iter().find(|(_, count, max)| count > max) {
            return Err(InvalidTopology::TooLarge { things, count, max });
        }
        let names_that = |is_refused: fn(&&str) -> bool| {
            let topics = self.subtopologies.iter().flat_map(Subtopology::topics);
            let refused: BTreeSet<&str> = topics.filter(is_refused).collect_tree();
            (!refused.is_empty()).then(|| list(refused.into_iter().map(shortened), ",", NAMES_LISTED_MAX))
        };
        if let Some(names) = names_that(|name| INTERNAL_TOPICS.contains(name)) {
            return Err(InvalidTopology::InternalTopics { names });
        }
        match names_that(|name| TopicName::new(name).is_err()) {
            Some(names) => Err(InvalidTopology::TopicNames { names }),
            None => Ok(()),
        }
    }
}

impl Subtopology {
    fn validate(&self) -> Result<(), InvalidTopology> {
        if self.id.len() > SUBTOPOLOGY_ID_BYTES_MAX {
            return Err(InvalidTopology::IdTooLong { bytes: self.id.len() });
        }
        if let Some(topic) = self.state_changelog_topics.iter().find(|topic| topic.partitions != 0) {
            let name = topic.name.clone();
            let count = topic.partitions;
            return Err(InvalidTopology::ChangelogPartitions { name, count });
        }
        if !self.source_topic_regex.is_empty() {
            return Err(InvalidTopology::RegularExpression);
        }
        for InternalTopic { name, partitions, configs, .. } in self.internal_topics() {
            if !usize::try_from(*partitions).is_ok_and(|count| count <= PARTITIONS_PER_TOPIC_MAX) {
                return Err(InvalidTopology::RepartitionPartitions {
                    name: name.clone(),
                    count: *partitions,
                });
            }
            check_unique("topic setting", configs.iter().map(|(key, _)| key.as_str()))?;
        }
        let lists = self.copartition_groups.iter().flat_map(|group| {
            [
                (&group.source_topics, self.source_topics.len()),
                (&group.source_topic_regex, self.source_topic_regex.len()),
                (&group.repartition_source_topics, self.repartition_source_topics.len()),
            ]
        });
        for (indexes, topics) in lists {
            let is_outside = |index: &&i16| !usize::try_from(**index).is_ok_and(|index| index < topics);
            if let Some(&index) = indexes.iter().find(is_outside) {
                return Err(InvalidTopology::CopartitionIndex { id: self.id.clone(), index, topics });
            }
        }
        match self.sources().next() {
            Some(_) => Ok(()),
            None => Err(InvalidTopology::NoSources { id: self.id.clone() }),
        }
    }
}

fn check_unique<'a>(
    kind: &'static str,
    mut names: impl Iterator<Item = &'a str>,
) -> Result<(), InvalidTopology> {
    let mut earlier = BTreeSet::new();
    let duplicate = names.find(|name| !earlier.insert(*name));
    duplicate.map_or(Ok(()), |name| Err(InvalidTopology::Duplicate { kind, name: shortened(name) }))
}

fn shortened(name: &str) -> String {
    format!("{name:.255}")
}
