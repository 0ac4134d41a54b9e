//! Snapshots triggered by log size. The log of the key-value store can grow by many megabytes in a
//! second, and its snapshots can be as large as the store.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use metadata_core::kv::KeyValueStore;
use runtime::StopSignal;

use super::{StateHandle, StateMachine};
use crate::raft::types::TypeConfig;

/// A snapshot is worthwhile once the log written since the last one is this many times the
/// snapshot's size.
const LOG_FACTOR: u64 = 4;
/// The size of a key-value record in a snapshot, excluding its key and value.
const RECORD_BYTES: u64 = 200;
/// The minimum amount of log between two size-triggered snapshots, in bytes.
const LOG_BYTES_MIN: u64 = 64 * 1024 * 1024;
/// How often the size of the log is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The estimated size of the key-value store in a snapshot, in bytes.
fn snapshot_bytes(kv: &KeyValueStore) -> u64 {
    kv.bytes() as u64 + kv.record_count() as u64 * RECORD_BYTES
}

/// Whether the log has grown enough to justify a snapshot. Always true if the key-value store is
/// empty.
pub(super) fn is_snapshot_worthwhile(kv: &KeyValueStore, log_bytes: &AtomicU64) -> bool {
    log_bytes.load(Ordering::Relaxed) >= LOG_FACTOR * snapshot_bytes(kv)
}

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

#[cfg(test)]
mod tests {
    use common::Revision;
    use metadata_core::kv::{JsonText, Key, KvBatch, KvCommand, KvOperation, KvProposal};

    use super::*;

    #[test]
    fn a_large_store_needs_a_larger_log() {
        let mut kv = KeyValueStore::default();
        assert!(is_snapshot_worthwhile(&kv, &AtomicU64::new(0)), "the metadata alone has no such limit");
        let value = JsonText::new(&format!("\"{}\"", "a".repeat(10_000))).unwrap();
        let put = KvOperation::Put { key: Key::new("a").unwrap(), value, session: None, ttl_ms: None };
        let batch = KvBatch { operations: vec![put], ..KvBatch::default() };
        let proposal = KvProposal {
            time_ms: 0,
            author: String::new(),
            principal: None,
            sender: None,
            request_id: None,
            kv: KvCommand::Batch(batch),
        };
        kv.apply(Revision(1), &proposal).result.result.unwrap();
        assert!(!is_snapshot_worthwhile(&kv, &AtomicU64::new(40_000)));
        assert!(is_snapshot_worthwhile(&kv, &AtomicU64::new(42_000)));
    }
}
