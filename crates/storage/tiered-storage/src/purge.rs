//! Deletes the objects of deleted topics.

use common::{TopicId, TopicName};
use object_storage::ObjectStorage;

use crate::{
    TierError,
    names::{ObjectName, TOPICS, topic_directory, topic_marker},
};

/// Returns the topics that may have objects, with the names that they had when the first record was
/// copied. The result can include topics from other clusters.
pub async fn stored_topics(
    storage: &ObjectStorage,
    is_relevant: impl Fn(TopicId) -> bool + Send,
) -> Result<Vec<(TopicName, TopicId)>, TierError> {
    let mut topics = Vec::new();
    for object in storage.list(TOPICS).await? {
        let id = object.name.rsplit('/').next().and_then(|id| id.parse::<TopicId>().ok());
        let Some(id) = id.filter(|id| object.name == topic_marker(*id) && is_relevant(*id)) else { continue };
        let name = storage.get(&object.name).await?;
        if let Some(name) = std::str::from_utf8(&name).ok().and_then(|name| TopicName::new(name).ok()) {
            topics.push((name, id));
        }
    }
    Ok(topics)
}

/// Deletes all objects of a topic, and returns how many were deleted. Only call this if the
/// deletion of the topic is committed and it can no longer be restored.
///
/// An upload can finish after its topic was deleted. The topic therefore stays listed until a later
/// call finds no more objects. An upload that ends even later lists the topic again.
pub async fn purge_topic(storage: &ObjectStorage, topic_id: TopicId) -> Result<usize, TierError> {
    let deleted = delete_objects(storage, topic_id).await?;
    if deleted > 0 {
        return Ok(deleted);
    }
    storage.remove_empty_directories(&topic_directory(topic_id)).await;
    storage.delete(&topic_marker(topic_id)).await?;
    // This may have deleted the marker of an upload that ended after the listing.
    delete_objects(storage, topic_id).await
}

async fn delete_objects(storage: &ObjectStorage, topic_id: TopicId) -> Result<usize, TierError> {
    let mut objects = storage.list(&topic_directory(topic_id)).await?;
    objects.retain(|object| ObjectName::parse(&object.name).is_some());
    for object in &objects {
        storage.delete(&object.name).await?;
    }
    Ok(objects.len())
}
