//! The side of a fetch that waits for records. `waiting_fetches` has the rules.

use std::{collections::BTreeMap, sync::Arc};

use common::TopicId;
use replica::Isolation;
use tokio::sync::Notify;

use crate::GroupPartition;

/// A fetch that waits for records from several partitions. When it ends, for example because its
/// client disconnects, the next fetch of each partition can continue.
#[derive(Debug, Default)]
pub struct RecordWaiter {
    news: Arc<Notify>,
    partitions: BTreeMap<(TopicId, i32), Arc<GroupPartition>>,
}

impl RecordWaiter {
    /// Registers for one notification from a partition. Call it before each read, so that no record
    /// is missed.
    pub fn add(&mut self, partition: &Arc<GroupPartition>, isolation: Isolation) {
        {
            let mut state = partition.lock();
            state.fetches.add(&self.news, isolation);
            if state.has_ended() {
                // The next read finds the new state.
                state.fetches.wake_all();
            }
        }
        let key = (partition.key.topic_id, partition.key.partition);
        // After a reset, this replaces the former state, which no longer sends notifications.
        self.partitions.insert(key, Arc::clone(partition));
    }

    /// Stops waiting for a partition.
    pub fn remove(&mut self, topic_id: TopicId, partition: i32) {
        if let Some(partition) = self.partitions.remove(&(topic_id, partition)) {
            leave(&partition, &self.news);
        }
    }

    /// Completes when one of the partitions may have records.
    pub async fn notified(&self) {
        self.news.notified().await;
    }
}

impl Drop for RecordWaiter {
    fn drop(&mut self) {
        for partition in self.partitions.values() {
            leave(partition, &self.news);
        }
    }
}

/// Removes a fetch. If it was notified and has not taken all records, the next one is notified.
fn leave(partition: &GroupPartition, news: &Arc<Notify>) {
    partition.lock().fetches.remove(news);
    partition.wake_fetch();
}
