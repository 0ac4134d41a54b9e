//! Consecutive records in the same state, in a sorted map.
//!
//! Runs are disjoint. All changes go through [`Runs::insert`] and [`Runs::remove`], which keep the
//! indexes up to date. The cost of a change therefore does not depend on the number of runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::DeliveryState;

/// The consumer that holds a record: a member id or a lease. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner(Arc<str>);

impl From<&str> for Owner {
    fn from(id: &str) -> Self {
        Self(id.into())
    }
}

/// Consecutive records in the same state. Its key in [`Runs`] is the first offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Run {
    /// The last offset, inclusive.
    pub(super) last: i64,
    /// The number of times the records were delivered, including the current delivery.
    pub(super) deliveries: i16,
    pub(super) status: Status,
}

/// The state of a run in memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Status {
    /// No consumer holds the records.
    Settled(DeliveryState),
    /// A consumer holds the records.
    Acquired(Lock),
    /// The next state is decided, but not stored yet.
    Deciding(Decision),
}

/// The right of a consumer to process records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Lock {
    pub(super) owner: Owner,
    pub(super) deadline_ms: i64,
}

/// A state that takes effect when it is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Decision {
    pub(super) state: DeliveryState,
    /// The lock of the consumer that waits for the result. The consumer regains the records if the
    /// decision cannot be stored.
    pub(super) lock: Option<Lock>,
    /// Whether the write in progress contains the decision.
    pub(super) is_in_flight: bool,
}

/// All runs of a partition.
#[derive(Debug, Default)]
pub(super) struct Runs {
    by_first: BTreeMap<i64, Run>,
    /// The first offsets of runs that can be delivered.
    available: BTreeSet<i64>,
    /// The deadlines of locks, with the first offsets of their runs.
    deadlines: BTreeSet<(i64, i64)>,
    /// The first offsets of runs with a decision that has not been stored yet.
    deciding: BTreeSet<i64>,
    /// The first offsets of runs whose dead letters are pending.
    archiving: BTreeSet<i64>,
    /// The number of records that are neither available nor finished.
    held: i64,
}

impl Run {
    pub(super) fn available(last: i64, deliveries: i16) -> Self {
        Self { last, deliveries, status: Status::Settled(DeliveryState::Available) }
    }

    pub(super) fn is_available(&self) -> bool {
        self.status == Status::Settled(DeliveryState::Available)
    }

    pub(super) fn is_finished(&self) -> bool {
        matches!(self.status, Status::Settled(state) if state.is_finished())
    }

    /// Returns the consumer that holds the records, or waits for the result of its acknowledgement.
    pub(super) fn owner(&self) -> Option<&Owner> {
        match &self.status {
            Status::Settled(_) => None,
            Status::Acquired(lock) => Some(&lock.owner),
            Status::Deciding(decision) => decision.lock.as_ref().map(|lock| &lock.owner),
        }
    }

    /// Whether two adjacent runs can be merged. The delivery counts of finished records do not
    /// matter.
    fn can_merge(&self, next: &Self) -> bool {
        self.status == next.status && (self.is_finished() || self.deliveries == next.deliveries)
    }
}

/// Returns the number of offsets in an inclusive range.
pub(super) fn length(first: i64, last: i64) -> i64 {
    last.saturating_sub(first).saturating_add(1)
}

impl Runs {
    pub(super) fn len(&self) -> usize {
        self.by_first.len()
    }

    /// The number of runs that there would be if each held record had a state of its own.
    pub(super) fn len_max(&self) -> usize {
        let held_runs = self.deadlines.len() + self.deciding.len() + self.archiving.len();
        let held = usize::try_from(self.held).unwrap_or(usize::MAX);
        self.by_first.len().saturating_sub(held_runs).saturating_add(held)
    }

    /// The number of records that consumers hold, whose next state is not stored, or whose dead
    /// letters are pending.
    pub(super) fn held(&self) -> i64 {
        self.held
    }

    pub(super) fn get(&self, first: i64) -> Option<&Run> {
        self.by_first.get(&first)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (i64, &Run)> {
        self.by_first.iter().map(|(first, run)| (*first, run))
    }

    pub(super) fn first(&self) -> Option<(i64, &Run)> {
        self.by_first.first_key_value().map(|(first, run)| (*first, run))
    }

    /// Returns the runs that overlap the inclusive range from `first` to `last`.
    pub(super) fn overlapping(&self, first: i64, last: i64) -> impl Iterator<Item = (i64, &Run)> {
        let containing = self.by_first.range(..first).next_back().filter(|(_, run)| run.last >= first);
        // An inverted range would panic.
        let following = self.by_first.range(first..=last.max(first));
        containing.into_iter().chain(following).map(|(first, run)| (*first, run))
    }

    /// Returns the first offset at or after `from` that can be delivered.
    pub(super) fn next_available(&self, from: i64) -> Option<i64> {
        let before = self.available.range(..from).next_back();
        if before.and_then(|first| self.by_first.get(first)).is_some_and(|run| run.last >= from) {
            return Some(from);
        }
        self.available.range(from..).next().copied()
    }

    /// Returns the first offsets of all runs with a decision that has not been stored yet.
    pub(super) fn deciding(&self) -> Vec<i64> {
        self.deciding.iter().copied().collect()
    }

    /// Returns the runs whose dead letters are pending.
    pub(super) fn archiving(&self) -> impl Iterator<Item = (i64, &Run)> {
        self.archiving.iter().filter_map(|first| Some((*first, self.by_first.get(first)?)))
    }

    pub(super) fn has_decisions(&self) -> bool {
        !self.deciding.is_empty()
    }

    /// Returns the earliest deadline of a lock, with the first offset of its run.
    pub(super) fn next_deadline(&self) -> Option<(i64, i64)> {
        self.deadlines.first().copied()
    }

    pub(super) fn insert(&mut self, first: i64, run: Run) {
        match &run.status {
            Status::Settled(DeliveryState::Available) => {
                self.available.insert(first);
            }
            Status::Settled(DeliveryState::Archiving) => {
                self.archiving.insert(first);
                self.held = self.held.saturating_add(length(first, run.last));
            }
            Status::Settled(DeliveryState::Acknowledged | DeliveryState::Archived) => {}
            Status::Acquired(lock) => {
                self.deadlines.insert((lock.deadline_ms, first));
                self.held = self.held.saturating_add(length(first, run.last));
            }
            Status::Deciding(_) => {
                self.deciding.insert(first);
                self.held = self.held.saturating_add(length(first, run.last));
            }
        }
        self.by_first.insert(first, run);
    }

    pub(super) fn remove(&mut self, first: i64) -> Option<Run> {
        let run = self.by_first.remove(&first)?;
        match &run.status {
            Status::Settled(DeliveryState::Available) => {
                self.available.remove(&first);
            }
            Status::Settled(DeliveryState::Archiving) => {
                self.archiving.remove(&first);
                self.held = self.held.saturating_sub(length(first, run.last));
            }
            Status::Settled(DeliveryState::Acknowledged | DeliveryState::Archived) => {}
            Status::Acquired(lock) => {
                self.deadlines.remove(&(lock.deadline_ms, first));
                self.held = self.held.saturating_sub(length(first, run.last));
            }
            Status::Deciding(_) => {
                self.deciding.remove(&first);
                self.held = self.held.saturating_sub(length(first, run.last));
            }
        }
        Some(run)
    }

    /// Splits the run that contains `offset`, so that a run begins there.
    pub(super) fn split_before(&mut self, offset: i64) {
        let containing = self.by_first.range(..offset).next_back();
        let Some(first) = containing.filter(|(_, run)| run.last >= offset).map(|(first, _)| *first) else {
            return;
        };
        let Some(run) = self.remove(first) else { return };
        self.insert(first, Run { last: offset.saturating_sub(1), ..run.clone() });
        self.insert(offset, run);
    }

    /// Changes the runs in an inclusive range. `change` returns the new delivery count and status.
    pub(super) fn change(&mut self, first: i64, last: i64, mut change: impl FnMut(&Run) -> (i16, Status)) {
        self.split_before(first);
        self.split_before(last.saturating_add(1));
        let inside: Vec<i64> =
            self.by_first.range(first..=last.max(first)).map(|(first, _)| *first).collect();
        for start in inside {
            if let Some(run) = self.remove(start) {
                let (deliveries, status) = change(&run);
                self.insert(start, Run { last: run.last, deliveries, status });
            }
        }
        self.merge(first, last);
    }

    /// Merges all adjacent finished runs. A mix of acknowledged and archived records counts as
    /// acknowledged.
    pub(super) fn merge_finished(&mut self) {
        let finished = self.iter().filter(|(_, run)| run.is_finished());
        let finished: Vec<(i64, i64)> = finished.map(|(first, run)| (first, run.last)).collect();
        for (first, last) in finished.into_iter().rev() {
            let next = last.saturating_add(1);
            if !self.get(next).is_some_and(Run::is_finished) {
                continue;
            }
            if let (Some(mut run), Some(other)) = (self.remove(first), self.remove(next)) {
                if run.status != other.status {
                    run.status = Status::Settled(DeliveryState::Acknowledged);
                }
                run.last = other.last;
                self.insert(first, run);
            }
        }
    }

    /// Merges equal runs from the one before `first` to the one after `last`.
    pub(super) fn merge(&mut self, first: i64, last: i64) {
        let before = self.by_first.range(..first).next_back().map(|(before, _)| *before);
        let mut left = before.unwrap_or(first);
        while left <= last {
            let Some(next) = self.by_first.get(&left).map(|run| run.last.saturating_add(1)) else { return };
            let (Some(one), Some(other)) = (self.by_first.get(&left), self.by_first.get(&next)) else {
                return;
            };
            if !one.can_merge(other) {
                left = next;
                continue;
            }
            if let (Some(one), Some(other)) = (self.remove(left), self.remove(next)) {
                self.insert(left, Run { last: other.last, ..one });
            }
        }
    }
}
