//! The origin of a restored topic, which the key-value store keeps.

use std::collections::BTreeMap;

use common::{Offset, PartitionId};
use http_api::{TopicInfo, kv::KeyQuery};
use metadata_core::kv::limits::RESTORE_KEYS;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{MetadataClient, api};

/// The origin of a topic whose records are completely restored. This mark is never removed.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TopicOrigin {
    pub backup: String,
    /// The id of the topic in the backup.
    pub original_id: Uuid,
    /// The id of the topic in this cluster.
    pub topic_id: Uuid,
    /// The end of the backup in each partition. A marker of the import has this offset.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends: Vec<(PartitionId, Offset)>,
}

/// Returns the prefix of the keys. The id of the topic follows it.
pub fn origin_keys() -> String {
    format!("{RESTORE_KEYS}origins/")
}

/// Returns the offset in each partition that the restore of a topic has used for a marker. The
/// result is empty if the topic was not restored, or if its origin cannot be read.
pub async fn find_markers(client: &MetadataClient, topic: &TopicInfo) -> BTreeMap<PartitionId, Offset> {
    // A restore raises the leader epochs, which rules out most topics without a request.
    if topic.partitions.first().is_none_or(|partition| partition.leader_epoch.0 == 0) {
        return BTreeMap::new();
    }
    let key = format!("{}{}", origin_keys(), topic.topic_id.0);
    let found = client.call(&api::kv::get(&key, &KeyQuery::default())).await.ok();
    let origin = found.and_then(|found| serde_json::from_str::<TopicOrigin>(found.value.get()).ok());
    origin.into_iter().flat_map(|origin| origin.ends).collect()
}
