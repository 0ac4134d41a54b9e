//! Derives the topics that coordinators need from the metadata.

use std::sync::Arc;

use coordinator::{TopicInfo, Topics};
use metadata_cache::changes::Changes;
use metadata_core::State;

/// Returns the topics of the cluster, and the deleted ones that can be restored. `changes` must
/// contain all differences between `before` and `state`.
pub fn update_topics(before: &Topics, state: &State, changes: &Changes) -> Arc<Topics> {
    let info = |topic: &Arc<common::Topic>| {
        let partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        (topic.topic_name.clone(), TopicInfo { id: topic.topic_id, partitions })
    };
    let mut topics =
        if changes.full { state.topics().map(info).collect() } else { before.without_restorable() };
    let names = || changes.deleted.iter().map(|(name, _)| name).chain(&changes.topics);
    // All names are removed first, because a restored topic can take its id to another name.
    names().for_each(|name| topics.remove(name.as_str()));
    for (name, info) in names().filter_map(|name| state.topic(name.as_str())).map(info) {
        topics.insert(name, info);
    }
    for deleted in state.deleted_topics().iter() {
        topics.insert_restorable(deleted.topic.topic_name.clone(), deleted.topic.topic_id);
    }
    Arc::new(topics)
}

#[cfg(test)]
mod tests {
    use common::{ClusterId, MetadataVersion, Topic, TopicId, TopicName};
    use metadata_core::Event;

    use super::*;

    #[test]
    fn changes_lead_to_the_same_topics_as_a_full_image() {
        let [new, old] = ["new", "old"].map(|name| TopicName::new(name).unwrap());
        let topic_id = TopicId(uuid::Uuid::from_u128(1));
        let created = |topic_name| {
            let configs = [].into();
            let partitions = Vec::new();
            Event::TopicCreated {
                topic: Arc::new(Topic { topic_name, topic_id, replication_factor: 1, configs, partitions }),
            }
        };
        let all = |state: &State| {
            update_topics(&Topics::default(), state, &Changes { full: true, ..Changes::default() })
        };
        let mut state = State::new(ClusterId("test".into()));
        state.evolve(MetadataVersion(1), &created(old.clone()));
        let before = all(&state);
        let deleted = Event::TopicDeleted { topic_name: old.clone(), topic_id, restorable_until_ms: Some(1) };
        state.evolve(MetadataVersion(2), &deleted);
        let mut changes = Changes { deleted: [(old, topic_id)].into(), ..Changes::default() };
        assert_eq!(update_topics(&before, &state, &changes), all(&state));
        state.evolve(MetadataVersion(3), &created(new.clone()));
        changes.topics.insert(new);
        assert_eq!(update_topics(&before, &state, &changes), all(&state));
    }
}
