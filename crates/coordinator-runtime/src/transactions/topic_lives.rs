//! Looks up the topics of transactions in this broker's metadata.

use std::sync::Arc;

use cluster_link::image::SharedImage;
use common::{Topic, TopicName};
use coordinator::transactions::{TopicLife, TopicLives};

/// Reads the image for each request. A copy could be older than the metadata with which the
/// request's partitions were checked.
#[derive(Debug, Clone)]
pub(crate) struct ImageTopics(pub(super) SharedImage);

impl PartialEq for ImageTopics {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl TopicLives for ImageTopics {
    fn current(&self, name: &TopicName) -> Option<TopicLife> {
        self.0.read(|state| state.topic(name.as_str()).map(|topic| life_of(topic)))
    }

    fn is_interrupted(&self, life: TopicLife) -> bool {
        self.0.read(|state| match state.topic_by_id(life.topic_id) {
            Some(topic) => life_of(topic) != life,
            None => state.deleted_topics().get(life.topic_id).is_some(),
        })
    }
}

fn life_of(topic: &Topic) -> TopicLife {
    let restored_in = topic.partitions.first().and_then(|partition| partition.restored_in);
    TopicLife { topic_id: topic.topic_id, restored_in }
}
