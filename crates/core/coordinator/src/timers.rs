//! The timers of a coordinator.

use std::collections::{BTreeMap, BTreeSet};

use crate::{GroupId, MemberId};

/// A timer. It fires once, unless it is canceled or set to a later time first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Search for expired offsets.
    Retention,
    /// Apply topic changes to consumer groups.
    Topics,
    /// Retain the offsets that a transaction has committed for a deleted topic.
    DisplacedOffsets,
    /// The deadline for the members of a classic group to join.
    Join(GroupId),
    /// The deadline for the members of a classic group to fetch their assignments.
    Sync(GroupId),
    /// The expiry of a member's session.
    Session(GroupId, MemberId),
    /// The deadline for a consumer group member to revoke partitions, join, or fetch its
    /// assignment. A streams group member has to revoke tasks by then.
    Step(GroupId, MemberId),
    /// The earliest time of the next target assignment of a streams group. It fires after the
    /// timers of members that have the same deadline.
    Assignment(GroupId),
}

/// All timers of a coordinator, on the monotonic clock in ms.
#[derive(Debug)]
pub(crate) struct Timers<T = Timer> {
    /// The entries of `deadlines`, sorted by time.
    queue: BTreeSet<(i64, T)>,
    deadlines: BTreeMap<T, i64>,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Self { queue: BTreeSet::new(), deadlines: BTreeMap::new() }
    }
}

impl<T: Ord + Clone> Timers<T> {
    /// Sets a timer or changes its time.
    pub(crate) fn set(&mut self, timer: T, deadline_ms: i64) {
        match self.deadlines.insert(timer.clone(), deadline_ms) {
            Some(before) if before == deadline_ms => {}
            Some(before) => {
                let entry = (before, timer);
                self.queue.remove(&entry);
                self.queue.insert((deadline_ms, entry.1));
            }
            None => {
                self.queue.insert((deadline_ms, timer));
            }
        }
    }

    pub(crate) fn cancel(&mut self, timer: T) {
        if let Some(deadline_ms) = self.deadlines.remove(&timer) {
            self.queue.remove(&(deadline_ms, timer));
        }
    }

    pub(crate) fn is_set(&self, timer: &T) -> bool {
        self.deadlines.contains_key(timer)
    }

    /// Whether a timer is set and has reached its deadline.
    pub(crate) fn is_due(&self, timer: &T, now_ms: i64) -> bool {
        self.deadlines.get(timer).is_some_and(|deadline_ms| *deadline_ms <= now_ms)
    }

    /// The number of timers that are set.
    pub(crate) fn len(&self) -> usize {
        self.deadlines.len()
    }

    /// Removes and returns the earliest timer that is due.
    pub(crate) fn pop_due(&mut self, now_ms: i64) -> Option<T> {
        if self.next_deadline()? > now_ms {
            return None;
        }
        let (_, timer) = self.queue.pop_first()?;
        self.deadlines.remove(&timer);
        Some(timer)
    }

    pub(crate) fn next_deadline(&self) -> Option<i64> {
        self.queue.first().map(|(deadline_ms, _)| *deadline_ms)
    }

    /// The time at which a timer fires.
    pub(crate) fn deadline(&self, timer: &T) -> Option<i64> {
        self.deadlines.get(timer).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_fire_in_order_of_their_latest_deadline() {
        let mut timers = Timers::default();
        timers.set(Timer::Join("a".into()), 10);
        timers.set(Timer::Join("b".into()), 20);
        timers.set(Timer::Join("a".into()), 30);
        assert_eq!((timers.next_deadline(), timers.deadline(&Timer::Join("a".into()))), (Some(20), Some(30)));
        assert_eq!(timers.pop_due(19), None);
        assert_eq!(timers.pop_due(40), Some(Timer::Join("b".into())));
        timers.cancel(Timer::Join("a".into()));
        assert_eq!((timers.pop_due(40), timers.next_deadline()), (None, None));
    }
}
