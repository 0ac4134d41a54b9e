//! Internal topics, and those among them that backups copy.

use common::topic_name::INTERNAL_TOPICS;

/// An internal topic of Apache Kafka that DistributedMQ does not have.
const KAFKA_INTERNAL_TOPIC: &str = "__remote_log_metadata";

/// Whether the topic is internal. Backups copy such a topic only as a [`StateTopic`].
pub fn is_internal_topic(name: &str) -> bool {
    INTERNAL_TOPICS.contains(&name) || name == KAFKA_INTERNAL_TOPIC
}

/// An internal topic with the state of a feature.
#[derive(Debug, Clone, Copy)]
pub struct StateTopic {
    pub name: &'static str,
    /// A plural noun that describes the state in messages.
    pub contents: &'static str,
    pub role: TopicRole,
}

/// How a state relates to the records of other topics. Each reference must find its target, so the
/// side that refers is cut first and restored last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopicRole {
    /// The state refers to records. Only a restore of all topics includes it, as the last topic.
    Positions,
    /// Records refer to the state. Every backup includes it. It is not restored as a topic: the
    /// feature merges it into the state of the cluster.
    Definitions,
}

impl TopicRole {
    /// Returns the topic with this name, if it has this role.
    pub(crate) fn find(self, topics: &[StateTopic], name: &str) -> Option<StateTopic> {
        topics.iter().copied().find(|topic| topic.name == name && topic.role == self)
    }
}
