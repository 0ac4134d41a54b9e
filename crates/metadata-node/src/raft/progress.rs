//! The time at which each member was last caught up, for the REST API.
//!
//! Kafka's leader knows these times from the fetches of its followers (DescribeQuorum, KIP-836).
//! Here the leader sends the entries, so it periodically records its last log index. A member that
//! has all entries up to a recorded end was caught up at that time.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
};

use common::{CollectTree, NodeId};
use runtime::lock::abort_if_poisoned;

/// The progress of a member, as the leader knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MemberProgress {
    /// The last index that the member is known to have.
    pub(super) matched: u64,
    /// The time of its last response, in Unix milliseconds.
    pub(super) answered_ms: u64,
}

/// Tracks the progress of all members that have responded to this leader.
#[derive(Debug, Default)]
pub(super) struct ProgressTracker(Mutex<BTreeMap<NodeId, TrackedMember>>);

#[derive(Debug, Clone, Copy)]
struct TrackedMember {
    /// A time in Unix milliseconds, and the last index of the log at that time.
    log_end: (u64, u64),
    caught_up_ms: Option<u64>,
}

impl ProgressTracker {
    /// Updates all members as of `now_ms`, when the log ends at `last_index`. Returns when each
    /// member was last caught up, in Unix milliseconds. Members that have never caught up are
    /// omitted.
    pub(super) fn update(
        &self,
        now_ms: u64,
        last_index: u64,
        members: &BTreeMap<NodeId, MemberProgress>,
    ) -> BTreeMap<NodeId, u64> {
        let mut known = self.lock();
        known.retain(|id, _| members.contains_key(id));
        let log_end = (now_ms, last_index);
        let caught_up = members.iter().filter_map(|(id, member)| {
            let tracked = known.entry(*id).or_insert(TrackedMember { log_end, caught_up_ms: None });
            if member.matched >= last_index {
                tracked.caught_up_ms = tracked.caught_up_ms.max(Some(member.answered_ms.min(now_ms)));
            }
            if member.matched >= tracked.log_end.1 {
                tracked.caught_up_ms =
                    tracked.caught_up_ms.max(Some(tracked.log_end.0).filter(|at| *at < now_ms));
                tracked.log_end = log_end;
            }
            // A member that is down appears caught up until something is written, so the result is
            // capped at the time of its last response.
            Some((*id, tracked.caught_up_ms?.min(member.answered_ms)))
        });
        caught_up.collect_tree()
    }

    /// Forgets all members, because this node no longer leads.
    pub(super) fn clear(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, TrackedMember>> {
        abort_if_poisoned(self.0.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update(tracker: &ProgressTracker, now_ms: u64, last_index: u64, of: &[(u64, u64)]) -> Vec<(u64, u64)> {
        let member = |(id, matched): &(u64, u64)| {
            (NodeId(*id), MemberProgress { matched: *matched, answered_ms: now_ms - 10 })
        };
        let times = tracker.update(now_ms, last_index, &of.iter().map(member).collect());
        times.into_iter().map(|(id, at)| (id.0, at)).collect()
    }

    #[test]
    fn member_with_the_whole_log_was_caught_up_at_its_last_response() {
        let tracker = ProgressTracker::default();
        assert_eq!(update(&tracker, 1_000, 5, &[(2, 5), (3, 4)]), [(2, 990)]);
        assert_eq!(update(&tracker, 1_100, 5, &[(2, 5), (3, 5)]), [(2, 1_090), (3, 1_090)]);
    }

    #[test]
    fn member_that_is_always_slightly_behind_was_caught_up_recently() {
        let tracker = ProgressTracker::default();
        assert_eq!(update(&tracker, 1_000, 5, &[(2, 4)]), []);
        assert_eq!(update(&tracker, 1_100, 7, &[(2, 6)]), [(2, 1_000)]);
        assert_eq!(update(&tracker, 1_200, 9, &[(2, 8)]), [(2, 1_100)]);
    }

    #[test]
    fn member_that_is_down_keeps_its_time_and_a_late_one_has_none() {
        let tracker = ProgressTracker::default();
        update(&tracker, 1_000, 5, &[(2, 5)]);
        assert_eq!(update(&tracker, 2_000, 7, &[(2, 5), (3, 1)]), [(2, 1_000)]);
        assert_eq!(update(&tracker, 9_000, 9, &[(2, 5), (3, 6)]), [(2, 1_000)]);
        tracker.clear();
        assert_eq!(update(&tracker, 9_100, 9, &[(2, 5), (3, 6)]), []);
    }
}
