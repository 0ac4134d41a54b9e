//! Deletes stored states that belong to no share group, when their memory is scarce.
//!
//! ShareFetch creates a state even if its sender has never joined the group. Such a state does not
//! expire with a group, and administrators cannot see it, so it would block new groups forever.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use common::{CollectTree, PartitionId};
use futures_util::{StreamExt as _, stream};
use kafka_wire::{ErrorCode, messages::ShareGroupDescribeRequest};
use settings::TopicConfig;
use share::StateKey;
use tokio::time::{Instant, sleep};

use crate::{ShareManager, leader_data::LeaderData};

/// The time between two searches.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);

/// Number of groups that are checked at the same time.
const CONCURRENT_GROUPS: usize = 8;

impl ShareManager {
    /// Periodically deletes the states on this broker that belong to no share group, while their
    /// memory is scarce. Never returns.
    pub(crate) async fn delete_orphaned_states(&self) {
        let mut missing = BTreeSet::new();
        loop {
            sleep(SEARCH_INTERVAL).await;
            missing = if self.share_states.is_memory_scarce() {
                self.search_orphans(&missing).await
            } else {
                BTreeSet::new()
            };
        }
    }

    /// Returns the groups that are missing. Deletes only the states of those that were already
    /// missing before, because a group may be in the middle of its creation.
    async fn search_orphans(&self, missing_before: &BTreeSet<Arc<str>>) -> BTreeSet<Arc<str>> {
        let mut groups: BTreeMap<Arc<str>, Vec<StateKey>> = BTreeMap::new();
        for key in self.share_states.keys().await {
            groups.entry(Arc::clone(&key.group_id)).or_default().push(key);
        }
        // A group needs its states to know which of its dead letters were redriven.
        groups.retain(|group_id, _| {
            let topic = self.dead_letter_topic(group_id);
            topic.is_none_or(|name| self.image.read(|state| state.topic(&name).is_none()))
        });
        let checks = stream::iter(groups).map(|(group_id, keys)| async move {
            if !self.is_share_group_missing(&group_id).await {
                return None;
            }
            // After an error, the next search tries again.
            let keys = self.without_redrive_marks(keys).await;
            let is_deleted = missing_before.contains(&group_id)
                && !keys.is_empty()
                && matches!(self.find_pending_letter(keys.clone(), Instant::now()).await, Ok(None))
                && self.delete_states_by_key(keys, Instant::now()).await.is_ok();
            Some((group_id, is_deleted))
        });
        let results: Vec<_> = checks.buffer_unordered(CONCURRENT_GROUPS).collect().await;
        let (deleted, remaining): (Vec<_>, Vec<_>) =
            results.into_iter().flatten().partition(|(_, is_deleted)| *is_deleted);
        if !deleted.is_empty() {
            tracing::warn!(
                event = "share.orphans_deleted",
                groups = deleted.len(),
                "deleted the states of share groups that no consumer has joined, because memory is scarce",
            );
        }
        remaining.into_iter().map(|(group_id, _)| group_id).collect_tree()
    }

    /// Returns the states that certainly have no marks of a redrive.
    async fn without_redrive_marks(&self, keys: Vec<StateKey>) -> Vec<StateKey> {
        let mut unmarked = Vec::new();
        for key in keys {
            if self.has_redrive_marks(&key).await == Ok(false) {
                unmarked.push(key);
            }
        }
        unmarked
    }

    async fn has_redrive_marks(&self, key: &StateKey) -> Result<bool, ErrorCode> {
        if !self.is_in_dead_letter_topic(key) {
            return Ok(false);
        }
        let state =
            self.share_state(&key.group_id, key.topic_id, PartitionId(key.partition), Instant::now()).await?;
        Ok(state.is_some_and(|state| LeaderData::load(&state.leader_data).has_redrive_marks))
    }

    /// Whether a state belongs to a dead letter topic, which may be renamed or can be restored.
    fn is_in_dead_letter_topic(&self, key: &StateKey) -> bool {
        self.image.read(|state| {
            let deleted = || state.deleted_topics().get(key.topic_id).map(|deleted| &deleted.topic);
            let topic = state.topic_by_id(key.topic_id).or_else(deleted);
            topic.is_some_and(|topic| TopicConfig::new(&topic.configs).accepts_dead_letters)
        })
    }

    /// Whether the coordinator confirms that no share group has this id.
    async fn is_share_group_missing(&self, group_id: &str) -> bool {
        let Some(coordinator) = self.groups.topic().coordinator_of(group_id) else { return false };
        let request =
            ShareGroupDescribeRequest { group_ids: vec![group_id.to_owned()], ..Default::default() };
        let Ok(response) = self.share_client.call(coordinator, &request).await else { return false };
        matches!(response.groups.as_slice(), [group] if group.error_code == ErrorCode::GROUP_ID_NOT_FOUND)
    }
}
