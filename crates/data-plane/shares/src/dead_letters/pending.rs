//! Protects pending dead letters from resets and deletions. Only the stored state records them.
//!
//! The owner of each state also refuses such changes. Checking all states first keeps a refused
//! request from changing some of them.

use std::time::Duration;

use common::PartitionId;
use coordinator::share_records::SharedTopic;
use futures_util::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};
use kafka_wire::ErrorCode;
use settings::topic_config::is_read_only;
use share::{ShareState, StateKey};
use tokio::time::{Instant, sleep};

use crate::{ShareManager, stored_states::state_keys};

/// How long a request waits for dead letters that are being written.
const PENDING_WAIT: Duration = Duration::from_secs(2);

/// The time between two reads of the states.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Number of states that are read at the same time.
const CONCURRENT_READS: usize = 32;

impl ShareManager {
    /// Checks that a reset or deletion of these states loses no dead letter. Waits briefly for
    /// pending ones, and until `deadline` for the states to have owners.
    ///
    /// # Errors
    /// Returns a code and a message. NON_EMPTY_GROUP means that a dead letter is pending.
    pub fn check_no_pending_letters<'a>(
        &'a self,
        group_id: &'a str,
        topics: &[SharedTopic],
        deadline: Instant,
    ) -> BoxFuture<'a, Result<(), (ErrorCode, String)>> {
        let mut keys = state_keys(group_id, topics);
        keys.retain(|key| !self.is_read_only_copy(key));
        let wait_end = deadline.min(Instant::now() + PENDING_WAIT);
        Box::pin(async move {
            let unavailable =
                |code| (code, format!("the state of group `{group_id}` is not available: {code}"));
            while let Some(key) =
                self.find_pending_letter(keys.clone(), deadline).await.map_err(unavailable)?
            {
                if Instant::now() >= wait_end {
                    return Err((ErrorCode::NON_EMPTY_GROUP, self.explain_pending_letter(&key)));
                }
                sleep(CHECK_INTERVAL).await;
            }
            Ok(())
        })
    }

    /// Returns one of these states that has a pending dead letter.
    pub(crate) async fn find_pending_letter(
        &self,
        mut keys: Vec<StateKey>,
        deadline: Instant,
    ) -> Result<Option<StateKey>, ErrorCode> {
        // The dead letters of a purged topic can never be written.
        self.image.read(|state| {
            let is_known = |id| state.topic_by_id(id).is_some() || state.deleted_topics().get(id).is_some();
            keys.retain(|key| is_known(key.topic_id));
        });
        let reads = stream::iter(keys).map(|key| async move {
            let state =
                self.share_state(&key.group_id, key.topic_id, PartitionId(key.partition), deadline).await?;
            Ok::<_, ErrorCode>(state.is_some_and(|state| state.has_pending_letters()).then_some(key))
        });
        let pending: Vec<Option<StateKey>> = reads.buffered(CONCURRENT_READS).try_collect().await?;
        Ok(pending.into_iter().flatten().next())
    }

    /// Whether the topic of a state and its dead letter topic are both read-only, as during a
    /// mirror or a restore. Brokers cannot read the keys that identify such copies.
    fn is_read_only_copy(&self, key: &StateKey) -> bool {
        let Some(name) = self.dead_letter_topic(&key.group_id) else { return false };
        self.image.read(|state| {
            let topics = [state.topic_by_id(key.topic_id), state.topic(&name)];
            topics.into_iter().all(|topic| topic.is_some_and(|topic| is_read_only(&topic.configs)))
        })
    }

    /// Withdraws the rejections in a read-only copy, so that its state can be reset or deleted.
    pub(crate) fn withdraw_rejections_in_copy<'a>(
        &'a self,
        key: &'a StateKey,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<(), ErrorCode>> {
        Box::pin(async move {
            if !self.is_read_only_copy(key) {
                return Ok(());
            }
            let stored =
                self.share_state(&key.group_id, key.topic_id, PartitionId(key.partition), deadline).await?;
            match stored.filter(ShareState::has_pending_letters) {
                Some(stored) => self.share_client.write(stored.withdrawal(key.clone())).await,
                None => Ok(()),
            }
        })
    }

    fn explain_pending_letter(&self, key: &StateKey) -> String {
        let StateKey { group_id, topic_id, .. } = key;
        let advice = if self.image.read(|state| state.topic_by_id(*topic_id).is_none()) {
            format!("restore or purge the deleted topic with id {topic_id}")
        } else {
            // The reason can name topics that the user may not see.
            "solve the problem that `dmq group describe` shows".to_owned()
        };
        format!("group `{group_id}` has unwritten dead letters, which would be lost: {advice}; then retry")
    }
}
