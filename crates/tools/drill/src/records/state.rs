//! [`WorkloadState`]: the state that the clients of the record workload share.

use std::{
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use common::PartitionId;
use kafka_client::{Address, Cluster};
use tokio::{sync::watch, time::Instant};

use super::history::RecordHistory;
use crate::client;

/// State that the writers and the reader share.
pub struct WorkloadState {
    pub topic: String,
    pub partitions: Vec<PartitionId>,
    /// Pause between two rounds of a writer.
    pub pause: Duration,
    bootstrap: Vec<Address>,
    stop: AtomicBool,
    history: Mutex<RecordHistory>,
    /// The reference time for the timestamps in record values.
    pub started: Instant,
    /// Changes whenever a record is acknowledged or read.
    progress: watch::Sender<u64>,
}

impl WorkloadState {
    pub(super) fn new(
        bootstrap: Vec<Address>,
        topic: String,
        partitions: Vec<PartitionId>,
        pause: Duration,
        progress: watch::Sender<u64>,
    ) -> Self {
        Self {
            topic,
            partitions,
            pause,
            bootstrap,
            stop: AtomicBool::new(false),
            history: Mutex::default(),
            started: Instant::now(),
            progress,
        }
    }

    pub fn history(&self) -> MutexGuard<'_, RecordHistory> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    /// Whether the writers must stop.
    pub fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    pub(super) fn notify_progress(&self) {
        self.progress.send_modify(|count| *count += 1);
    }

    /// Creates a client with its own connections.
    pub fn connect(&self) -> Cluster {
        client::connect(&self.bootstrap)
    }
}
