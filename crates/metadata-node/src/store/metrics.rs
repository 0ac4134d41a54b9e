//! The metrics of the writer.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// Receives the writer's measurements after each commit. The module that exposes metrics implements
/// it.
pub trait StoreObserver: Send + Sync + 'static {
    /// A transaction with `rows` written rows was committed.
    fn committed(&self, elapsed: Duration, rows: usize);
    /// The connection was restored after it broke.
    fn reconnected(&self);
}

/// Ignores all measurements.
impl StoreObserver for () {
    fn committed(&self, _elapsed: Duration, _rows: usize) {}
    fn reconnected(&self) {}
}

/// The current gauges of the store.
#[derive(Debug, Default)]
pub struct StoreGauges {
    pub(super) queued: AtomicU64,
    pub(super) projected_index: AtomicU64,
}

impl StoreGauges {
    /// The number of operations in the writer's queue.
    pub fn queue_length(&self) -> u64 {
        self.queued.load(Ordering::Relaxed)
    }

    /// The last log index whose changes are in the projection.
    pub fn projected_index(&self) -> u64 {
        self.projected_index.load(Ordering::Relaxed)
    }
}
