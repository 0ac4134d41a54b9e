//! Snapshots triggered by log size. The log of the key-value store can grow by many megabytes in a
//! second, and its snapshots can be as large as the store.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use runtime::StopSignal;

use super::{StateHandle, StateMachine, snapshot::is_snapshot_worthwhile};
use crate::raft::types::TypeConfig;

/// The minimum amount of log between two size-triggered snapshots, in bytes.
const LOG_BYTES_MIN: u64 = 64 * 1024 * 1024;
/// How often the size of the log is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Takes a snapshot when the log written since the previous snapshot is too large, even if it has
/// few entries.
pub(crate) async fn limit_log_size(
    raft: openraft::Raft<TypeConfig, StateMachine>,
    applied: Arc<StateHandle>,
    log_bytes: Arc<AtomicU64>,
    stop: StopSignal,
) {
    while stop.or(tokio::time::sleep(CHECK_INTERVAL)).await.is_some() {
        let is_large = log_bytes.load(Ordering::Relaxed) >= LOG_BYTES_MIN;
        let is_due = || applied.read(|applied| is_snapshot_worthwhile(&applied.kv, &log_bytes));
        // If the core is not running, the node is about to exit.
        if is_large && is_due() && raft.trigger().snapshot().await.is_err() {
            return;
        }
    }
}
