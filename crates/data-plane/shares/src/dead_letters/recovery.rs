//! Resumes writing dead letters after a failover (KAFKA-20672).
//!
//! A partition leader loads a group's state only when a consumer fetches. Without consumers, dead
//! letters would stay pending. The owners of the states therefore search for pending dead letters.

use std::{sync::Arc, time::Duration};

use kafka_wire::messages::{
    InitializeShareGroupStateRequest,
    initialize_share_group_state::{InitializeStateData, PartitionData},
};
use share::{StateKey, StateSummary};
use tokio::time::sleep;

use crate::ShareManager;

const SEARCH_INTERVAL: Duration = Duration::from_secs(5);

impl ShareManager {
    /// Searches for pending dead letters in the states on this broker. Never returns.
    pub(crate) async fn recover_dead_letters(self: &Arc<Self>) {
        loop {
            sleep(SEARCH_INTERVAL).await;
            for (key, state) in self.share_states.with_dead_letters().await {
                self.resume_dead_letters(key, state).await;
            }
        }
    }

    /// Makes the partition leader load a state. Has no effect if the state is already loaded.
    async fn resume_dead_letters(self: &Arc<Self>, key: StateKey, state: StateSummary) {
        let (Some(leader), Some(start)) = (self.leader_of_state(&key), state.start) else { return };
        if leader == self.config.broker_id() {
            return self.load_share_state(&key);
        }
        let data =
            PartitionData { partition: key.partition, state_epoch: state.state_epoch, start_offset: start.0 };
        let topics = vec![InitializeStateData { topic_id: key.topic_id.0, partitions: vec![data] }];
        let request = InitializeShareGroupStateRequest {
            group_id: key.group_id.to_string(),
            topics,
            ..Default::default()
        };
        // If the request fails, the next search retries it.
        let _ = self.share_client.call(leader, &request).await;
    }
}
