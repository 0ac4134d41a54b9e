//! Searches the history of a topic for its deletion.

use common::{MetadataVersion, TopicId, TopicName};
use http_api::{
    HistoryEntry,
    query::{HISTORY_LIMIT_MAX, HistoryQuery},
};
use metadata_client::{CallError, MetadataClient, api};

/// Whether the history of this topic name contains a matching event for this topic id.
pub(crate) async fn has_event(
    metadata: &MetadataClient,
    topic: &TopicName,
    topic_id: TopicId,
    is_match: impl Fn(&HistoryEntry) -> bool + Send,
) -> Result<bool, CallError> {
    let mut since = MetadataVersion(0);
    loop {
        let query = HistoryQuery {
            topic: Some(topic.as_str().to_owned()),
            since: Some(since),
            limit: Some(HISTORY_LIMIT_MAX),
            ..HistoryQuery::default()
        };
        let page = metadata.call(&api::history(&query)).await?;
        let is_of_topic = |entry: &HistoryEntry| {
            entry.after.get("topicId").and_then(|id| id.as_str()?.parse().ok()) == Some(topic_id)
        };
        if page.iter().any(|entry| is_of_topic(entry) && is_match(entry)) {
            return Ok(true);
        }
        match page.last() {
            Some(last) if page.len() >= HISTORY_LIMIT_MAX as usize && last.version > since => {
                since = last.version;
            }
            _ => return Ok(false),
        }
    }
}
