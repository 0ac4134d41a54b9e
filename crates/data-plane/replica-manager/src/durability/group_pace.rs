//! Limits the rate of a journal's groups while many partitions are written.
//!
//! Such a load never leaves the journal idle, so a fast disk would sync thousands of tiny groups
//! per second. A short pause saves most of these operations and their CPU time. Few partitions are
//! never delayed, because their producers may wait for each record before they send the next one.

use std::time::Duration;

use tokio::time::Instant;

use crate::partition::name::ReplicaId;

const WINDOW: Duration = Duration::from_millis(25);

/// The time between the starts of paced groups. A group takes up to three disk operations.
const INTERVAL: Duration = Duration::from_millis(6);

/// See the [module](self).
#[derive(Debug)]
pub(super) struct GroupPace {
    /// Groups are paced if this many partitions were written within [`WINDOW`].
    partitions_min: usize,
    /// The partitions that were written last, each once, with the latest at the end.
    recent: Vec<(ReplicaId, Instant)>,
}

impl GroupPace {
    pub(super) fn new(partitions_min: usize) -> Self {
        Self { partitions_min, recent: Vec::new() }
    }

    /// Notes the partitions of a group. Returns the minimum time until the next group starts.
    pub(super) fn interval_after(
        &mut self,
        group: impl Iterator<Item = ReplicaId>,
        now: Instant,
    ) -> Duration {
        let mut group: Vec<_> = group.take(self.partitions_min).collect();
        let order = |(topic, partition): &ReplicaId| (*partition, *topic);
        group.sort_unstable_by_key(order);
        self.recent.retain(|(known, _)| group.binary_search_by_key(&order(known), order).is_err());
        self.recent.extend(group.into_iter().map(|partition| (partition, now)));
        self.recent.drain(..self.recent.len().saturating_sub(self.partitions_min));
        let is_fresh = self.recent.first().is_some_and(|(_, written)| now < *written + WINDOW);
        if is_fresh && self.recent.len() == self.partitions_min { INTERVAL } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use common::{PartitionId, TopicId};

    use super::*;

    #[test]
    fn only_many_recent_partitions_are_paced() {
        let mut pace = GroupPace::new(48);
        let now = Instant::now();
        let mut after = |ids: std::ops::Range<i32>, now| {
            pace.interval_after(ids.map(|id| (TopicId(uuid::Uuid::nil()), PartitionId(id))), now)
        };
        assert!((0..100).all(|_| after(0..30, now).is_zero()));
        assert_eq!(after(30..60, now), INTERVAL);
        assert_eq!(after(0..1, now + WINDOW), Duration::ZERO);
    }
}
