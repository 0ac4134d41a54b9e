//! The memory budget of a process, and the shares allocated from it.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use super::GROUP_BYTES;
use crate::shared_total::{Share, SharedTotal};

/// The fraction of memory (1/n) that is reserved for existing groups. The reserve keeps them
/// working even if a client creates an unbounded number of new ones.
const RESERVED_FRACTION: usize = 10;

/// Tracks the memory used by all coordinators that share it. Clones share one count.
#[derive(Debug, Clone, Default)]
pub struct MemoryBudget {
    used: SharedTotal,
    refusals: Arc<AtomicU64>,
}

impl MemoryBudget {
    /// The memory in use, in bytes.
    pub fn used(&self) -> usize {
        self.used.get()
    }

    /// The number of refused requests for more memory.
    pub fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    /// Whether new groups are refused under the limit `max`.
    pub fn refuses_groups(&self, max: usize) -> bool {
        self.used().saturating_add(GROUP_BYTES) > max_for_groups(max)
    }

    /// Whether another group fits below `max`. Counts a refusal if it does not.
    pub(crate) fn has_room_for_group(&self, max: usize) -> bool {
        self.has_room(GROUP_BYTES, max_for_groups(max))
    }

    /// Whether so much of `max` is in use that unused entries should be removed early.
    pub fn is_scarce(&self, max: usize) -> bool {
        self.used() > max - max / 4
    }

    /// Whether `more` bytes fit below `max`. Counts a refusal if they do not.
    ///
    /// This does not reserve the memory. Coordinators that check concurrently can exceed the
    /// maximum by one request each.
    pub(crate) fn has_room(&self, more: usize, max: usize) -> bool {
        let has_room = self.used().saturating_add(more) <= max;
        if !has_room {
            self.refusals.fetch_add(1, Ordering::Relaxed);
        }
        has_room
    }
}

fn max_for_groups(max: usize) -> usize {
    max - max / RESERVED_FRACTION
}

/// The memory charged to one part of the state. It is released on drop.
#[derive(Debug)]
pub struct MemoryShare(Share);

impl MemoryShare {
    /// Charges `bytes` to the budget, even if they exceed the limit.
    pub fn new(budget: &MemoryBudget, bytes: usize) -> Self {
        let mut share = Share::new(&budget.used);
        share.resize(bytes);
        Self(share)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.amount()
    }

    /// Changes the size, even if it exceeds the limit.
    pub fn resize(&mut self, bytes: usize) {
        self.0.resize(bytes);
    }

    /// Changes the size after a part of `before` bytes has been replaced by one of `after` bytes.
    pub(crate) fn replace(&mut self, before: usize, after: usize) {
        self.resize(self.bytes().saturating_add(after).saturating_sub(before));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_count_together_and_are_released_on_drop() {
        let budget = MemoryBudget::default();
        let (mut one, other) = (MemoryShare::new(&budget, 30), MemoryShare::new(&budget, 20));
        one.replace(10, 5);
        assert_eq!((one.bytes(), budget.used()), (25, 45));
        assert!(budget.has_room(5, 50) && !budget.has_room(6, 50));
        assert_eq!(budget.refusals(), 1);
        assert!(budget.refuses_groups(GROUP_BYTES) && !budget.refuses_groups(2 * GROUP_BYTES));
        drop(other);
        one.resize(1);
        assert_eq!(budget.used(), 1);
    }
}
