//! Marks in the key-value store that identify the topics of unfinished restores, and the origin of
//! restored topics.
//!
//! Being read-only is not enough to identify them, since mirrors and operators also make topics
//! read-only. Resuming a restore on such a topic would append unrelated records, move its group
//! offsets and make it writable.

use std::collections::{BTreeMap, BTreeSet};

use common::TopicId;
use http_api::{
    TopicInfo,
    kv::{KeyInfo, KeysQuery, MIRROR_KEYS, PutKeyRequest},
    query::Consistency,
};
use metadata_client::{
    api,
    topic_origin::{TopicOrigin, origin_keys},
};
use metadata_core::kv::limits::RESTORE_KEYS;
use serde::{Deserialize, Serialize};
use serde_json::value::to_raw_value;
use settings::topic_config::is_read_only;
use uuid::Uuid;

use super::planned_topic::PlannedTopic;
use crate::{BackupError, controllers::Controllers, manifest::Manifest};

/// The origin of a topic that is being restored.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreMark {
    pub backup: String,
    /// The name of the topic in the backup.
    pub(super) original_name: String,
    /// The id of the new topic. `None` while it is being created.
    pub(super) topic_id: Option<TopicId>,
    /// Whether the records and the committed offsets are restored.
    #[serde(default)]
    pub(super) is_complete: bool,
}

/// An origin has the ends of at most this many partitions, so that it fits into a value.
const ENDS_MAX: usize = 1_000;

/// The fields of a mirrored topic's state that show whether the mirror still uses the topic.
#[derive(Deserialize)]
struct MirrorState {
    name: String,
    phase: String,
}

/// The restores and mirrors that fill topics, or have filled them.
#[derive(Debug, Default)]
pub struct TopicOwners {
    /// The marks by topic name.
    pub(super) marks: BTreeMap<String, RestoreMark>,
    /// The origins of the restored topics, by their ids in this cluster.
    pub origins: BTreeMap<Uuid, TopicOrigin>,
    /// The topics that mirrors copy to.
    pub mirrored: BTreeSet<String>,
    /// The topics that mirrors have copied to.
    pub promoted: BTreeSet<String>,
}

impl TopicOwners {
    pub async fn read(controllers: &Controllers) -> Result<Self, BackupError> {
        let mut owners = Self { origins: read_origins(controllers).await?, ..Self::default() };
        for KeyInfo { key, value, .. } in list(controllers, RESTORE_KEYS.to_owned()).await? {
            if let (Some(name), Ok(mark)) =
                (key.strip_prefix(RESTORE_KEYS), serde_json::from_str(value.get()))
            {
                owners.marks.insert(name.to_owned(), mark);
            }
        }
        for KeyInfo { key, value, .. } in list(controllers, format!("{MIRROR_KEYS}topics/")).await? {
            let state: MirrorState = serde_json::from_str(value.get()).map_err(|error| {
                BackupError::Request(format!("this version cannot read key `{key}`: {error}"))
            })?;
            if state.phase == "promoted" {
                owners.promoted.insert(state.name);
            } else {
                owners.mirrored.insert(state.name);
            }
        }
        Ok(owners)
    }

    /// Returns a topic's mark, if a restore created the topic and no mirror has taken it over.
    pub fn restoration(&self, topic: &TopicInfo) -> Option<&RestoreMark> {
        let name = topic.topic_name.as_str();
        let mark = self.marks.get(name)?;
        let is_same = mark.topic_id.is_none_or(|id| id == topic.topic_id);
        (is_same && !self.mirrored.contains(name)).then_some(mark)
    }

    /// Whether `topic` is the topic with `original_id`, was restored from it, or is being restored.
    pub fn has_records_of(&self, topic: &TopicInfo, original_id: Uuid) -> bool {
        topic.topic_id.0 == original_id
            || (self.restoration(topic).is_some() && is_read_only(&topic.configs))
            || self.origins.get(&topic.topic_id.0).is_some_and(|origin| origin.original_id == original_id)
    }
}

/// Marks a topic as being restored from a backup.
pub(super) async fn write(
    controllers: &Controllers,
    backup: &str,
    topic: &PlannedTopic,
    topic_id: Option<TopicId>,
) -> Result<(), BackupError> {
    let mark = RestoreMark {
        backup: backup.to_owned(),
        original_name: topic.original_name.clone(),
        topic_id,
        is_complete: false,
    };
    put(controllers, &format!("{RESTORE_KEYS}{}", topic.name), &mark).await
}

/// Marks topics that stay read-only, so that a later restore only makes them writable.
pub(super) async fn complete(controllers: &Controllers, topics: &[PlannedTopic]) -> Result<(), BackupError> {
    let mut marks = TopicOwners::read(controllers).await?.marks;
    for (name, mark) in topics.iter().filter_map(|topic| marks.remove_entry(&topic.name)) {
        put(controllers, &format!("{RESTORE_KEYS}{name}"), &RestoreMark { is_complete: true, ..mark })
            .await?;
    }
    Ok(())
}

pub(super) async fn remove(controllers: &Controllers, topic: &PlannedTopic) -> Result<(), BackupError> {
    controllers.metadata.call(&api::kv::delete(&format!("{RESTORE_KEYS}{}", topic.name), None)).await?;
    Ok(())
}

/// Records the origin of topics that are imported and still read-only.
pub(super) async fn write_origins(
    controllers: &Controllers,
    manifest: &Manifest,
    topics: &[PlannedTopic],
) -> Result<(), BackupError> {
    let existing = controllers.metadata.call(&api::latest_topics()).await?;
    let existing = existing.iter().filter(|topic| is_read_only(&topic.configs));
    let ids: BTreeMap<_, _> = existing.map(|topic| (topic.topic_name.as_str(), topic.topic_id.0)).collect();
    for topic in topics {
        let (Some(&topic_id), Some(original)) = (ids.get(&*topic.name), manifest.topic(&topic.original_name))
        else {
            continue;
        };
        let ends = topic.partitions.iter().take(ENDS_MAX).map(|it| (it.partition, it.end)).collect();
        let origin = TopicOrigin { backup: manifest.id.clone(), original_id: original.id, topic_id, ends };
        put(controllers, &format!("{}{topic_id}", origin_keys()), &origin).await?;
    }
    Ok(())
}

/// Returns the origins of the restored topics, indexed by their ids in this cluster.
pub async fn read_origins(controllers: &Controllers) -> Result<BTreeMap<Uuid, TopicOrigin>, BackupError> {
    let mut origins = BTreeMap::new();
    for KeyInfo { key, value, .. } in list(controllers, origin_keys()).await? {
        let origin: TopicOrigin = serde_json::from_str(value.get()).map_err(|error| {
            BackupError::Request(format!("this version cannot read key `{key}`: {error}"))
        })?;
        origins.insert(origin.topic_id, origin);
    }
    Ok(origins)
}

/// Records that a part of a backup from `origin` is restored. This mark is never removed.
pub async fn write_part(controllers: &Controllers, origin: &str, part: &str) -> Result<(), BackupError> {
    put(controllers, &part_key(origin, part), &true).await
}

/// Whether a part of a backup from `origin` has been restored.
pub async fn has_part(controllers: &Controllers, origin: &str, part: &str) -> Result<bool, BackupError> {
    Ok(!list(controllers, part_key(origin, part)).await?.is_empty())
}

/// Topic names contain no `/`, so this is never the mark of a topic.
fn part_key(origin: &str, part: &str) -> String {
    format!("{RESTORE_KEYS}{origin}/{part}")
}

async fn put(controllers: &Controllers, key: &str, value: &impl Serialize) -> Result<(), BackupError> {
    let value = to_raw_value(value).map_err(|error| BackupError::Request(error.to_string()))?;
    let request = PutKeyRequest { value, if_revision: None, session: None, ttl_ms: None, max_wait_ms: None };
    controllers.metadata.call(&api::kv::put(key, &request)).await?;
    Ok(())
}

async fn list(controllers: &Controllers, prefix: String) -> Result<Vec<KeyInfo>, BackupError> {
    let mut query = KeysQuery { prefix, consistency: Consistency::Linearizable, ..KeysQuery::default() };
    let mut keys = Vec::new();
    loop {
        let page = controllers.metadata.call(&api::kv::list(&query)).await?;
        keys.extend(page.keys);
        match page.next {
            Some(next) => query.after = next,
            None => return Ok(keys),
        }
    }
}
