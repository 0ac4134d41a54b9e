//! Stored snapshots. A snapshot is written in chunks between other transactions, and one
//! transaction makes it visible.

use std::sync::atomic::Ordering;

use bytes::{Bytes, BytesMut};
use runtime::blocking;
use sha2::{Digest as _, Sha256};

use super::{
    ProjectionImage, SnapshotRecord, Store, StoreError,
    batch::{Completion, WriteOp},
};

/// The size of a chunk. Each chunk is one row, and the log waits while it is written.
const CHUNK_BYTES: usize = 1 << 20;

impl Store {
    /// Stores a snapshot in place of the previous one, unless that one is newer. It is durable on
    /// return.
    pub async fn save_snapshot(&self, record: SnapshotRecord, data: Bytes) -> Result<(), StoreError> {
        self.put_snapshot(record, data, None).await
    }

    /// Stores a snapshot from the leader in place of the previous one, and replaces the projection
    /// with `image` in the same transaction. The projection is kept if it is already newer, as can
    /// happen after a restart. The snapshot is durable on return. The log does not change; openraft
    /// purges it.
    pub async fn install_snapshot(
        &self,
        record: SnapshotRecord,
        data: Bytes,
        image: ProjectionImage,
    ) -> Result<(), StoreError> {
        self.put_snapshot(record, data, Some(image)).await
    }

    /// Returns the stored snapshot after checking its checksum.
    pub async fn snapshot(&self) -> Result<Option<(SnapshotRecord, Bytes)>, StoreError> {
        // While the lock is held, no other snapshot replaces this one and deletes its chunks.
        let _guard = self.inner.snapshot.lock().await;
        let reader = &self.inner.reader;
        let Some(head) = self.read(|| reader.snapshot()).await? else {
            return Ok(None);
        };
        let damaged = |reason: String| StoreError::Damaged { backend: self.backend(), reason };
        let mut data = BytesMut::new();
        let mut seq = 0;
        while let Some(chunk) = self.read(|| reader.chunk(head.id, seq)).await? {
            data.extend_from_slice(&chunk);
            seq += 1;
        }
        if i64::try_from(data.len()) != Ok(head.bytes) {
            return Err(damaged(format!(
                "snapshot {} has {} bytes instead of {}",
                head.id,
                data.len(),
                head.bytes
            )));
        }
        let data = data.freeze();
        let sha256 = sha256_hex(data.clone()).await;
        if sha256 != head.sha256 {
            return Err(damaged(format!(
                "snapshot {} has checksum {sha256} instead of {}",
                head.id, head.sha256
            )));
        }
        Ok(Some((head.record, data)))
    }

    async fn put_snapshot(
        &self,
        record: SnapshotRecord,
        data: Bytes,
        image: Option<ProjectionImage>,
    ) -> Result<(), StoreError> {
        let _guard = self.inner.snapshot.lock().await;
        let id = self.inner.snapshot_id.fetch_add(1, Ordering::Relaxed) + 1;
        let last = record.last;
        let bytes = i64::try_from(data.len()).map_err(|error| StoreError::Misuse(error.to_string()))?;
        let sha256 = sha256_hex(data.clone()).await;
        let record = Box::new(record);
        self.execute(|done| WriteOp::StageSnapshot { id, record, bytes, sha256, done }).await?;
        let mut rest = data;
        let mut seq = 0;
        while !rest.is_empty() {
            let data = rest.split_to(rest.len().min(CHUNK_BYTES));
            self.execute(|done| WriteOp::SnapshotChunk { id, seq, data, done }).await?;
            seq += 1;
        }
        self.execute(|done| WriteOp::CompleteSnapshot { id, last, image, done }).await
    }

    /// Queues an operation and waits until it is durable.
    pub(crate) async fn execute(&self, op: impl FnOnce(Completion) -> WriteOp) -> Result<(), StoreError> {
        let (done, outcome) = Completion::channel();
        self.enqueue(op(done)).await?;
        outcome.await.unwrap_or(Err(StoreError::Closed))
    }
}

/// Calculates a checksum on a blocking thread. This takes about 100 ms for a million partitions.
async fn sha256_hex(data: Bytes) -> String {
    let digest = blocking::run(move || Sha256::digest(&data)).await;
    hex::encode(digest)
}
