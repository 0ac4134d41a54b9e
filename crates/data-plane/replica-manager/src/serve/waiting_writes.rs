//! Reports the writes that wait for a replica, as evidence for the diagnosis.

use std::collections::BTreeMap;

use common::BrokerId;
use http_api::evidence::WaitingWrites;
use replica::ReplicaLog as _;

use crate::{
    Partition, Partitions,
    partition::{acks::AckCondition, state::LogView},
};

/// Younger writes are not reported.
const AGE_MIN_MS: u64 = 1_000;

/// The maximum number of different sets of replicas in a report.
const SETS_MAX: usize = 100;

impl Partitions {
    /// Returns the waiting writes, grouped by the brokers that they wait for, oldest first.
    pub fn waiting_writes(&self, own_id: BrokerId) -> Vec<WaitingWrites> {
        let mut sets: BTreeMap<Vec<BrokerId>, (usize, u64)> = BTreeMap::new();
        for (waits_for, age_ms) in self.active().iter().filter_map(|it| it.oldest_write(own_id)) {
            let (partitions, oldest_ms) = sets.entry(waits_for).or_default();
            *partitions += 1;
            *oldest_ms = age_ms.max(*oldest_ms);
        }
        let sets = sets.into_iter();
        let mut sets: Vec<_> = sets
            .map(|(waits_for, (partitions, oldest_ms))| WaitingWrites { waits_for, partitions, oldest_ms })
            .collect();
        sets.sort_by_key(|it| std::cmp::Reverse(it.oldest_ms));
        sets.truncate(SETS_MAX);
        sets
    }
}

impl Partition {
    /// Returns the brokers that have not confirmed the oldest write, and its age in ms.
    fn oldest_write(&self, own_id: BrokerId) -> Option<(Vec<BrokerId>, u64)> {
        let now_ms = self.services.monotonic_ms();
        let mut state = self.peek();
        let (condition, write) = state.acks.oldest()?;
        let age_ms = u64::try_from(now_ms - write.since_ms).ok().filter(|ms| *ms >= AGE_MIN_MS)?;
        let running = state.running().ok()?;
        let (leader, log) = (running.replica.as_leader()?, LogView(&running.log));
        let followers = leader.followers().filter(|(id, follower)| {
            condition == AckCondition::HighWatermark
                && follower.log_end < Some(write.end)
                && leader.waits_for(*id, &log, now_ms)
        });
        // A leader with a stalled disk may be unable to send the records, too.
        let is_own = condition == AckCondition::LocalLog || log.confirmed() < write.end;
        Some((if is_own { vec![own_id] } else { followers.map(|(id, _)| id).collect() }, age_ms))
    }
}
