//! Building, storing, sending and receiving snapshots.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::{Bytes, BytesMut};
use common::ClusterId;
use futures_util::{Stream, StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use metadata_core::kv::KeyValueStore;
use openraft::{RaftSnapshotBuilder, alias::SnapshotOf};
use runtime::{blocking, clock};
use tokio::time::Instant;

use super::{
    AppliedState,
    codec::{decode, encode, record},
};
use crate::{
    raft::{
        net::Body,
        types::{LogId, SnapshotMeta, StoredMembership, TypeConfig},
    },
    store::{ProjectionImage, Store},
};

/// The size of the chunks in which a snapshot is sent.
const CHUNK_BYTES: usize = 64 * 1024;
/// The maximum compressed size of a received snapshot: about 10 million partitions.
const SNAPSHOT_BYTES_MAX: usize = 512 * 1024 * 1024;
/// A snapshot is worthwhile once the log written since the last one is this many times the
/// snapshot's size.
const LOG_FACTOR: u64 = 4;
/// The size of a key-value record in a snapshot, excluding its key and value.
const RECORD_BYTES: u64 = 200;

/// A compressed snapshot. One that was received from a peer also carries its decoded state.
#[derive(Debug)]
pub(crate) struct SnapshotData {
    bytes: Bytes,
    decoded: Option<Box<AppliedState>>,
}

impl SnapshotData {
    pub(super) fn stored(bytes: Bytes) -> Self {
        Self { bytes, decoded: None }
    }

    /// Receives a snapshot from a peer, checks it, and decodes it without touching the current
    /// state.
    pub(crate) async fn receive<S, E>(mut body: S, cluster_id: ClusterId) -> io::Result<(SnapshotMeta, Self)>
    where
        S: Stream<Item = Result<Bytes, E>> + Unpin,
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let mut bytes = BytesMut::new();
        while let Some(chunk) = body.next().await {
            let chunk = chunk.map_err(io::Error::other)?;
            if bytes.len() + chunk.len() > SNAPSHOT_BYTES_MAX {
                let text = format!("the snapshot is larger than {SNAPSHOT_BYTES_MAX} bytes");
                return Err(io::Error::new(io::ErrorKind::InvalidData, text));
            }
            bytes.extend_from_slice(&chunk);
        }
        let bytes = bytes.freeze();
        let applied = decode_off_thread(bytes.clone(), cluster_id).await?;
        let meta =
            SnapshotMeta { last_log_id: applied.last_applied, last_membership: applied.membership.clone() };
        Ok((meta, Self { bytes, decoded: Some(Box::new(applied)) }))
    }

    /// Returns the bytes as a request body. Each send attempt needs a fresh body.
    pub(crate) fn body(&self) -> Body {
        let mut rest = self.bytes.clone();
        let chunks = std::iter::from_fn(move || {
            let size = rest.len().min(CHUNK_BYTES);
            (size > 0).then(|| Ok(Frame::data(rest.split_to(size))))
        });
        StreamBody::new(stream::iter(chunks)).boxed_unsync()
    }

    /// Returns the bytes and the decoded state.
    pub(super) async fn into_applied(self, cluster_id: ClusterId) -> io::Result<(Bytes, AppliedState)> {
        let applied = match self.decoded {
            Some(applied) => *applied,
            None => decode_off_thread(self.bytes.clone(), cluster_id).await?,
        };
        Ok((self.bytes, applied))
    }
}

pub(super) async fn decode_off_thread(bytes: Bytes, cluster_id: ClusterId) -> io::Result<AppliedState> {
    blocking::run(move || decode(&bytes, &cluster_id)).await
}

/// Rewrites the terms in the stored snapshot. Does nothing if no snapshot exists or no term
/// changes.
pub(crate) async fn rewrite_terms(
    store: &Store,
    cluster_id: ClusterId,
    new_term: impl Fn(u64) -> u64,
) -> io::Result<()> {
    let Some((_, bytes)) = store.snapshot().await? else { return Ok(()) };
    let mut applied = decode_off_thread(bytes, cluster_id).await?;
    let renumbered = |id: LogId| LogId::new_term_index(new_term(id.committed_leader_id().term), id.index);
    let last_applied = applied.last_applied.map(renumbered);
    let membership_id = applied.membership.log_id().map(renumbered);
    if (last_applied, membership_id) == (applied.last_applied, *applied.membership.log_id()) {
        return Ok(());
    }
    applied.last_applied = last_applied;
    applied.membership = StoredMembership::new(membership_id, applied.membership.membership().clone());
    let record = record(&applied)?;
    let bytes = blocking::run(move || encode(&applied)).await?;
    Ok(store.save_snapshot(record, bytes).await?)
}

/// Stores a state in an empty database, as if the leader had sent its snapshot.
pub(crate) async fn install_state(store: &Store, applied: AppliedState) -> io::Result<()> {
    let record = record(&applied)?;
    let image = ProjectionImage::of(&applied.state);
    let bytes = blocking::run(move || encode(&applied)).await?;
    Ok(store.install_snapshot(record, bytes, image).await?)
}

/// Builds a snapshot from a copy of the state, while the state continues to change.
pub(crate) struct SnapshotBuilder {
    view: Arc<AppliedState>,
    store: Store,
    saved: Arc<tokio::sync::Mutex<Option<LogId>>>,
}

impl SnapshotBuilder {
    pub(super) fn new(
        view: AppliedState,
        store: Store,
        saved: Arc<tokio::sync::Mutex<Option<LogId>>>,
    ) -> Self {
        Self { view: Arc::new(view), store, saved }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<TypeConfig, SnapshotData>> {
        let started = Instant::now();
        let view = Arc::clone(&self.view);
        let bytes = blocking::run(move || encode(&view)).await?;
        let mut saved = self.saved.lock().await;
        // A newer snapshot from the leader may have been installed in the meantime.
        if *saved < self.view.last_applied {
            self.store.save_snapshot(record(&self.view)?, bytes.clone()).await?;
            *saved = self.view.last_applied;
        }
        drop(saved);
        tracing::info!(
            event = "raft.snapshot_taken",
            index = self.view.last_applied.map_or(0, |last| last.index),
            bytes = bytes.len(),
            elapsed_ms = clock::as_ms(started.elapsed()),
            "took a snapshot"
        );
        let meta = SnapshotMeta {
            last_log_id: self.view.last_applied,
            last_membership: self.view.membership.clone(),
        };
        Ok(openraft::Snapshot { meta, snapshot: SnapshotData::stored(bytes) })
    }
}

/// The estimated size of the key-value store in a snapshot, in bytes.
fn snapshot_bytes(kv: &KeyValueStore) -> u64 {
    kv.bytes() as u64 + kv.record_count() as u64 * RECORD_BYTES
}

/// Whether the log has grown enough to justify a snapshot. Always true if the key-value store is
/// empty.
pub(super) fn is_snapshot_worthwhile(kv: &KeyValueStore, log_bytes: &AtomicU64) -> bool {
    log_bytes.load(Ordering::Relaxed) >= LOG_FACTOR * snapshot_bytes(kv)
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
            is_final: false,
            kv: KvCommand::Batch(batch),
        };
        kv.apply(Revision(1), &proposal).result.result.unwrap();
        assert!(!is_snapshot_worthwhile(&kv, &AtomicU64::new(40_000)));
        assert!(is_snapshot_worthwhile(&kv, &AtomicU64::new(42_000)));
    }
}
