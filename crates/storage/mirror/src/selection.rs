//! The topics that a promotion or a switch back moves.

use std::collections::{BTreeMap, BTreeSet};

use kafka_client::cluster::Metadata;

use crate::{
    Mirror,
    definition::{MirroredTopic, Phase},
    offsets::MirrorOffsets,
    store::Stored,
};

/// The topics of a promotion.
pub struct Selection<'a> {
    pub mirror: &'a Mirror,
    /// Maps source topic names to local names.
    pub names: &'a BTreeMap<String, String>,
    /// The operator's patterns; empty means all topics.
    pub patterns: &'a [String],
    pub offsets: &'a MirrorOffsets,
}

/// The current topics of the source and of the mirror.
pub struct CurrentTopics {
    pub known: Metadata,
    pub(crate) states: BTreeMap<String, Stored<MirroredTopic>>,
}

impl Selection<'_> {
    /// Whether a topic of the source is still used there after this promotion.
    pub fn leaves_behind(&self, topic: &str, current: &CurrentTopics) -> bool {
        current.known.topics.contains_key(topic)
            && !self.names.contains_key(topic)
            && current.states.get(topic).is_none_or(|state| state.value.phase != Phase::Promoted)
    }
}

/// The topics of a switch back.
pub struct ReturnedTopics<'a> {
    pub mirror: &'a Mirror,
    /// The names in this cluster.
    pub names: BTreeSet<String>,
    /// Whether the operator has selected all topics.
    pub is_all: bool,
}
