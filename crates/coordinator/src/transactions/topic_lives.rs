//! Detects transactions whose topic was deleted while they were open.
//!
//! A deleted topic receives no markers, and aborts its open transactions when it is restored. Such
//! a transaction must therefore not commit in its other topics.

use std::fmt::Debug;

use common::{LeaderEpoch, TopicId, TopicName};

/// A topic from its creation or restoration until its deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicLife {
    /// The topic id, which a restoration keeps.
    pub topic_id: TopicId,
    /// The leader epoch in which partition 0 was last restored.
    pub restored_in: Option<LeaderEpoch>,
}

/// The current metadata of the topics.
pub trait TopicLives: Debug + Send + Sync {
    /// Returns the topic that has this name now.
    fn current(&self, name: &TopicName) -> Option<TopicLife>;

    /// Whether the topic was deleted, and can be restored or has been restored.
    fn is_interrupted(&self, life: TopicLife) -> bool;
}
