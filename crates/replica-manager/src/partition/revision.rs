//! Detects without a lock that a partition has not changed, so that replication can skip idle
//! partitions.
//!
//! Each [`Partition::lock`](super::Partition::lock) starts a new revision, even if its caller
//! changes nothing. Code that changes a partition therefore cannot forget to report the change.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

/// Counts the possible changes of one partition.
#[derive(Debug, Default)]
pub(super) struct RevisionCounter(Arc<AtomicU64>);

impl RevisionCounter {
    /// Makes all earlier revisions outdated.
    pub(super) fn advance(&self) {
        self.0.fetch_add(1, Ordering::AcqRel);
    }

    pub(super) fn current(&self) -> Revision {
        Revision { counter: Arc::clone(&self.0), number: self.0.load(Ordering::Acquire) }
    }
}

/// A point in the history of a partition. Take it before you read the partition's state, or under
/// the same lock.
#[derive(Debug)]
pub struct Revision {
    counter: Arc<AtomicU64>,
    number: u64,
}

impl Revision {
    /// Whether the partition is certainly unchanged. A revision is outdated before the watchers of
    /// the change are notified.
    pub fn is_current(&self) -> bool {
        self.counter.load(Ordering::Acquire) == self.number
    }
}
