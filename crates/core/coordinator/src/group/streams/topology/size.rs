//! The size of a topology in a record and in memory.

use super::{CopartitionGroup, Subtopology, Topology};

/// An entry of a list in a record, without its text: lengths, numbers and tagged fields.
const ENTRY_RECORD_BYTES: usize = 24;

/// An entry of a list in memory, without its text.
const ENTRY_MEMORY_BYTES: usize = 96;

/// The first nodes of the maps of a configured topology, and its status.
const CONFIGURED_BYTES: usize = 4_096;

impl Topology {
    /// An upper bound for the size of the topology's record.
    pub(crate) fn record_bytes(&self) -> usize {
        self.text_bytes() + ENTRY_RECORD_BYTES * (self.entries() + 1)
    }

    /// Estimates the memory of the topology and of its `ConfiguredTopology`, which can have two
    /// more copies of a name.
    pub(crate) fn memory_bytes(&self) -> usize {
        let subtopologies = size_of::<Subtopology>() * self.subtopologies.len();
        CONFIGURED_BYTES + subtopologies + 3 * (self.text_bytes() + ENTRY_MEMORY_BYTES * self.entries())
    }

    /// The number of entries in all lists.
    pub(super) fn entries(&self) -> usize {
        let of_group = |group: &CopartitionGroup| {
            let CopartitionGroup { source_topics, source_topic_regex, repartition_source_topics } = group;
            1 + source_topics.len() + source_topic_regex.len() + repartition_source_topics.len()
        };
        let each = self.subtopologies.iter().map(|subtopology| {
            let groups: usize = subtopology.copartition_groups.iter().map(of_group).sum();
            subtopology.texts().count() + groups
        });
        each.sum()
    }

    fn text_bytes(&self) -> usize {
        self.subtopologies.iter().flat_map(Subtopology::texts).sum()
    }
}

impl Subtopology {
    /// The lengths of the id, the names and the settings.
    fn texts(&self) -> impl Iterator<Item = usize> {
        let names = self.topics().chain(self.source_topic_regex.iter().map(String::as_str));
        let configs = self.internal_topics().flat_map(|topic| &topic.configs);
        let configs = configs.map(|(key, value)| key.len() + value.len());
        names.chain([&*self.id]).map(str::len).chain(configs)
    }
}
