//! Deletes the objects of deleted topics. One broker does this for the whole cluster.
//!
//! As for [replica directories](crate::directories), the deletion must be in the history of the
//! topic. A topic's absence from the metadata is not sufficient: the topic may belong to another
//! cluster, or the metadata may have been recovered from an old copy.

use std::sync::Arc;

use common::{BrokerStatus, TopicId};
use http_api::HistoryEntry;
use tiered_storage::{purge_topic, stored_topics};
use tokio::time::sleep;

use super::copy::TieredStorage;
use crate::directories::has_event;

impl TieredStorage {
    pub(super) async fn purge_regularly(self) {
        loop {
            sleep(self.interval).await;
            if self.is_responsible()
                && let Err(error) = self.purge_topics().await
            {
                tracing::warn!(event = "tier.not_purged", "cannot delete the objects of topics: {error}");
            }
        }
    }

    /// Whether this broker has the lowest id among the online brokers that have an object store.
    fn is_responsible(&self) -> bool {
        let lowest = self.image.read(|state| {
            let online = state.brokers().filter(|broker| broker.status == BrokerStatus::Online);
            online.filter(|broker| broker.remote_storage).map(|broker| broker.broker_id).min()
        });
        lowest == Some(self.broker_id)
    }

    async fn purge_topics(&self) -> Result<(), String> {
        let Some(reader) = self.partitions.services().tier.reader() else { return Ok(()) };
        let image = Arc::clone(&self.image);
        let is_unknown = move |id: TopicId| {
            image.read(|state| state.topic_by_id(id).is_none() && state.deleted_topics().get(id).is_none())
        };
        let topics = stored_topics(reader.storage(), is_unknown).await.map_err(|error| error.to_string())?;
        if !topics.is_empty() {
            self.check_store().await.map_err(|error| error.to_string())?;
        }
        for (topic, topic_id) in topics {
            let was_purged = has_event(&self.metadata, &topic, topic_id, is_final);
            if was_purged.await.map_err(|error| error.to_string())? {
                let objects =
                    purge_topic(reader.storage(), topic_id).await.map_err(|error| error.to_string())?;
                tracing::info!(event = "tier.purged", %topic, objects, "deleted the objects of a topic");
            }
        }
        Ok(())
    }
}

/// Whether this event means that its topic can no longer be restored.
fn is_final(entry: &HistoryEntry) -> bool {
    let is_restorable = entry.after.get("restorableUntilMs").is_some_and(|until| !until.is_null());
    entry.kind == "TOPIC_PURGED" || entry.kind == "TOPIC_DELETED" && !is_restorable
}
