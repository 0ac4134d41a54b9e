//! The stored states of share groups, for administrators. Each change is also sent to the leader of
//! the partition, which has the state in memory.

use std::{future::Future, sync::Arc};

use common::{BrokerId, Offset, PartitionId, Topic, TopicId, pool::Requester};
use coordinator::share_records::SharedTopic;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use kafka_wire::{
    ErrorCode,
    messages::{
        DeleteShareGroupStateRequest, InitializeShareGroupStateRequest, delete_share_group_state as delete,
        initialize_share_group_state as initialize,
    },
};
use replica_manager::TopicRef;
use share::{InitializeState, ReadState, ShareState, StateKey, StateSummary};
use tokio::time::{Instant, sleep_until};

use crate::{
    ShareManager, dead_letters,
    group_partition::{BACK_OFF, is_owner_changing},
};

/// Number of states that are deleted at the same time.
const CONCURRENT_DELETIONS: usize = 32;

/// Retries a request until the state has an owner. Java clients do not retry after a
/// partition-level error.
pub async fn retry_until_owned<T, F>(deadline: Instant, request: impl Fn() -> F) -> Result<T, ErrorCode>
where
    F: Future<Output = Result<T, ErrorCode>>,
{
    let mut failures = 0;
    loop {
        match request().await {
            Err(code) if is_owner_changing(code) && Instant::now() < deadline => {
                failures += 1;
                sleep_until(deadline.min(Instant::now() + BACK_OFF.pause(failures))).await;
            }
            result => return result,
        }
    }
}

/// Returns the keys of a group's states in these topics.
pub(crate) fn state_keys(group_id: &str, topics: &[SharedTopic]) -> Vec<StateKey> {
    let keys = topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|id| StateKey::new(group_id, topic.topic_id, *id)));
    keys.collect()
}

impl ShareManager {
    /// Returns a share group's dead letter topic, whether or not it exists. `None` if the group has
    /// no dead letters.
    pub fn dead_letter_topic(&self, group_id: &str) -> Option<String> {
        dead_letters::topic_name(group_id, &self.config, &self.image)
    }

    /// Returns the progress of a share group in a partition. `None` if it has no state there. Waits
    /// until `deadline` for the state to have an owner.
    ///
    /// # Errors
    /// Returns the error code from the broker that stores the state.
    pub async fn share_progress(
        &self,
        group_id: &str,
        topic_id: TopicId,
        partition: PartitionId,
        deadline: Instant,
    ) -> Result<Option<StateSummary>, ErrorCode> {
        if !self.share_client.can_exist() {
            return Ok(None);
        }
        let key = StateKey::new(group_id, topic_id, partition.0);
        retry_until_owned(deadline, || self.share_client.summary(key.clone())).await
    }

    /// Returns the state of a share group in a partition. `None` if it has none. Waits until
    /// `deadline` for the state to have an owner.
    ///
    /// # Errors
    /// Returns the same errors as [`share_progress`](Self::share_progress).
    pub async fn share_state(
        &self,
        group_id: &str,
        topic_id: TopicId,
        partition: PartitionId,
        deadline: Instant,
    ) -> Result<Option<ShareState>, ErrorCode> {
        if !self.share_client.can_exist() {
            return Ok(None);
        }
        let key = StateKey::new(group_id, topic_id, partition.0);
        let read = || self.share_client.read(ReadState { key: key.clone(), leader_epoch: None });
        retry_until_owned(deadline, read).await
    }

    /// Starts a share group at an offset, unless it has already started in the partition. Of
    /// several concurrent requests, only the first takes effect.
    ///
    /// # Errors
    /// Returns the same errors as [`share_progress`](Self::share_progress).
    pub async fn start_share_group(
        &self,
        group_id: &str,
        topic_id: TopicId,
        partition: PartitionId,
        start: Offset,
        requester: &Requester,
    ) -> Result<(), ErrorCode> {
        let progress = self.share_progress(group_id, topic_id, partition, Instant::now()).await?;
        if progress.is_some_and(|progress| progress.start.is_some()) {
            return Ok(());
        }
        // Concurrent requests all use the same epoch, so only the first takes effect.
        let state_epoch = progress.map_or(0, |progress| progress.state_epoch).saturating_add(1);
        let key = StateKey::new(group_id, topic_id, partition.0);
        match self
            .share_client
            .initialize(InitializeState { key, state_epoch, start: Some(start) }, requester)
            .await
        {
            Ok(()) | Err(ErrorCode::FENCED_STATE_EPOCH) => Ok(()),
            Err(code) => Err(code),
        }
    }

    /// Resets a share group's state in a partition. The new state has a higher epoch, which fences
    /// users of the old one. Waits until `deadline` for the state to have an owner.
    ///
    /// # Errors
    /// Returns the same errors as [`share_progress`](Self::share_progress).
    pub async fn reset_share_offset(
        &self,
        group_id: &str,
        topic_id: TopicId,
        partition: PartitionId,
        start: Offset,
        deadline: Instant,
        requester: &Requester,
    ) -> Result<(), ErrorCode> {
        let states = &self.share_client;
        let key = StateKey::new(group_id, topic_id, partition.0);
        // The first request also creates `__share_group_state`.
        let first = InitializeState { key: key.clone(), state_epoch: 0, start: None };
        match retry_until_owned(deadline, || states.initialize(first.clone(), requester)).await {
            Ok(()) | Err(ErrorCode::FENCED_STATE_EPOCH) => {}
            Err(code) => return Err(code),
        }
        self.withdraw_rejections_in_copy(&key, deadline).await?;
        let before = states.summary(key.clone()).await?.map_or(0, |summary| summary.state_epoch);
        let state_epoch = before.saturating_add(1);
        let reset = InitializeState { key: key.clone(), state_epoch, start: Some(start) };
        states.initialize(reset, requester).await?;
        let data = initialize::PartitionData { partition: key.partition, state_epoch, start_offset: start.0 };
        let topics = vec![initialize::InitializeStateData { topic_id: topic_id.0, partitions: vec![data] }];
        let request =
            InitializeShareGroupStateRequest { group_id: group_id.to_owned(), topics, ..Default::default() };
        // A leader that misses this notification detects the change when it next stores the state.
        let _ = self.notify_leader(&key, Some(state_epoch), &request).await;
        Ok(())
    }

    /// Deletes the states of a share group in these topics. Waits until `deadline` for the states
    /// to have owners.
    ///
    /// # Errors
    /// Returns the first error. Some of the states may already have been deleted, and the request
    /// can be retried.
    pub async fn delete_share_states(
        &self,
        group_id: &str,
        topics: &[SharedTopic],
        deadline: Instant,
    ) -> Result<(), ErrorCode> {
        self.delete_states_by_key(state_keys(group_id, topics), deadline).await
    }

    pub(crate) async fn delete_states_by_key(
        &self,
        keys: Vec<StateKey>,
        deadline: Instant,
    ) -> Result<(), ErrorCode> {
        let deleted = stream::iter(keys).map(|key| async move {
            self.withdraw_rejections_in_copy(&key, deadline).await?;
            self.delete_share_state(key, deadline).await
        });
        deleted.buffer_unordered(CONCURRENT_DELETIONS).try_collect().await
    }

    async fn delete_share_state(&self, key: StateKey, deadline: Instant) -> Result<(), ErrorCode> {
        retry_until_owned(deadline, || self.share_client.delete(key.clone())).await?;
        let data = delete::PartitionData { partition: key.partition };
        let topics = vec![delete::DeleteStateData { topic_id: key.topic_id.0, partitions: vec![data] }];
        let request = DeleteShareGroupStateRequest { group_id: key.group_id.to_string(), topics };
        self.notify_leader(&key, None, &request).await
    }

    /// Sends a change to the leader of the partition, which discards its copy of the state.
    /// `state_epoch` is the epoch of the new state.
    async fn notify_leader<R: kafka_wire::Request>(
        &self,
        key: &StateKey,
        state_epoch: Option<i32>,
        request: &R,
    ) -> Result<(), ErrorCode> {
        match self.leader_of_state(key) {
            Some(leader) if leader == self.config.broker_id() => self.forget_share_state(key, state_epoch),
            Some(leader) => {
                self.share_client.call(leader, request).await?;
            }
            None => {}
        }
        Ok(())
    }

    /// Returns the leader of the partition that a state belongs to.
    pub(crate) fn leader_of_state(&self, key: &StateKey) -> Option<BrokerId> {
        self.image.read(|state| {
            let topic: &Topic = state.topic_by_id(key.topic_id)?;
            topic.partitions.get(usize::try_from(key.partition).ok()?)?.leader
        })
    }

    /// Starts loading a state if this broker leads the partition. Its dead letters are then
    /// written.
    pub fn load_share_state(self: &Arc<Self>, key: &StateKey) {
        if let Ok(partition) = self.replicas.requested(TopicRef::Id(key.topic_id.0), key.partition) {
            self.load(&key.group_id, partition);
        }
    }

    /// Discards the in-memory copy of a state that was reset or deleted.
    pub fn forget_share_state(&self, key: &StateKey, state_epoch: Option<i32>) {
        self.partitions.forget(key, state_epoch);
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::ready, time::Duration};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn reads_wait_for_the_owner_of_a_state() {
        let attempts = Cell::new(0);
        let read = || {
            attempts.set(attempts.get() + 1);
            ready(if attempts.get() < 3 { Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) } else { Ok(7) })
        };
        let deadline = Instant::now() + Duration::from_secs(1);
        assert_eq!(retry_until_owned(deadline, read).await, Ok(7));
        let lost = || ready(Err::<(), _>(ErrorCode::NOT_COORDINATOR));
        assert_eq!(retry_until_owned(deadline, lost).await, Err(ErrorCode::NOT_COORDINATOR));
        assert!(Instant::now() >= deadline);
        attempts.set(0);
        let result = retry_until_owned(Instant::now(), read).await;
        assert_eq!((result, attempts.get()), (Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS), 1));
    }
}
