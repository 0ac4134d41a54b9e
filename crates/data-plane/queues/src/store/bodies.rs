//! Large job bodies. Small bodies are stored inline in the job.
//!
//! A large body is split into records in its queue's partition. The job stores their offsets, which
//! stay valid because compaction and replication preserve offsets. The records are written before
//! the job, and removed with it.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use coordinator_runtime::CoordinatorError;
use jobs::{BodyChunk, StoredBody};
use record_batch::{Batch, BatchBuilder};
use replica::Isolation;
use replica_manager::{LeaderLog, Partition, PendingAck, Reader};
use runtime::blocking;
use uuid::Uuid;

use super::codec;

/// The maximum size of an inline body, in bytes. Larger bodies are stored as separate records.
pub const INLINE_BYTES_MAX: usize = 64 << 10;

/// The size of each chunk of a large body, in bytes. A batch must be smaller than
/// `max.message.bytes`.
pub(super) const CHUNK_BYTES: usize = 900 << 10;

/// The maximum number of chunks that are being replicated at the same time.
const IN_FLIGHT_MAX: usize = 8;

/// Writes a body to the partition of its queue, and waits until all records are committed.
pub(super) async fn write(
    partition: &Arc<Partition>,
    upload: Uuid,
    body: &Bytes,
) -> Result<StoredBody, CoordinatorError> {
    let epoch = match partition.leader_epoch() {
        Some((epoch, true)) => epoch,
        _ => return Err(CoordinatorError::NotCoordinator),
    };
    let mut offsets = Vec::with_capacity(body.len().div_ceil(CHUNK_BYTES));
    let mut in_flight = VecDeque::new();
    for (data, index) in body.chunks(CHUNK_BYTES).zip(0..) {
        if in_flight.len() >= IN_FLIGHT_MAX {
            await_first(&mut in_flight).await?;
        }
        let key = codec::chunk_key(BodyChunk { upload, index });
        let data = body.slice_ref(data);
        let partition = Arc::clone(partition);
        let (offset, ack) = blocking::run(move || append(&partition, epoch, &key, &data)).await?;
        offsets.push(offset);
        in_flight.extend(ack);
    }
    while !in_flight.is_empty() {
        await_first(&mut in_flight).await?;
    }
    let size_bytes = u64::try_from(body.len()).unwrap_or(u64::MAX);
    let body = body.clone();
    let digest = blocking::run(move || digest(&body)).await;
    Ok(StoredBody { upload, size_bytes, digest, offsets: offsets.into() })
}

fn append(
    partition: &Arc<Partition>,
    epoch: LeaderEpoch,
    key: &[u8],
    data: &[u8],
) -> Result<(Offset, Option<PendingAck>), CoordinatorError> {
    let mut builder = BatchBuilder::default();
    builder.record(partition.services().wall_clock().now().ms, Some(key), Some(data));
    let batch = builder.build(Offset(0)).map_err(|_| CoordinatorError::NotAvailable)?;
    let produced = LeaderLog::new(partition, epoch).append(batch.into(), None);
    let produced = produced.map_err(|_| CoordinatorError::NotAvailable)?;
    Ok((produced.appended.base_offset, produced.ack))
}

async fn await_first(in_flight: &mut VecDeque<PendingAck>) -> Result<(), CoordinatorError> {
    let Some(ack) = in_flight.pop_front() else { return Ok(()) };
    match ack.await {
        Ok(Ok(())) => Ok(()),
        // No job refers to the body yet, so the request can be retried.
        Ok(Err(_)) | Err(_) => Err(CoordinatorError::NotAvailable),
    }
}

/// Hashes a body with 64-bit FNV-1a, eight bytes at a time.
fn digest(body: &[u8]) -> u64 {
    const BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;
    let (words, rest) = body.as_chunks::<8>();
    let words = words.iter().map(|word| u64::from_le_bytes(*word));
    let rest = rest.iter().map(|byte| u64::from(*byte));
    // The rotation lets high bits affect low ones.
    words.chain(rest).fold(BASIS, |hash, word| (hash ^ word).wrapping_mul(PRIME).rotate_left(29))
}

/// Reads one chunk of a body. Returns `None` if it was removed because the job has ended. This call
/// blocks.
pub(super) fn read_chunk(
    partition: &Arc<Partition>,
    offset: Offset,
) -> Result<Option<Bytes>, CoordinatorError> {
    let reader = Reader {
        isolation: Isolation::ReadUncommitted,
        leader_epoch: None,
        last_fetched_epoch: None,
        from_follower: false,
    };
    let unavailable = |_| CoordinatorError::NotAvailable;
    let planned = partition.plan_read(reader, offset, CHUNK_BYTES).map_err(unavailable)?;
    let mut records = planned.read().map_err(unavailable)?;
    for piece in records.take_batches() {
        for batch in Batch::all(&piece) {
            let batch = batch.map_err(|_| CoordinatorError::NotAvailable)?;
            if batch.header().next_offset() <= offset {
                continue;
            }
            let mut stream = batch.stream(2 * CHUNK_BYTES).map_err(|_| CoordinatorError::NotAvailable)?;
            while let Some(record) = stream.next() {
                let record = record.map_err(|_| CoordinatorError::NotAvailable)?;
                if record.offset == offset {
                    return Ok(record.value.map(Bytes::copy_from_slice));
                }
            }
            // Compaction has removed the record.
            return Ok(None);
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use replica_manager::testing::flushing_leader;

    use super::*;

    #[tokio::test]
    async fn bodies_of_any_size_can_be_read_again() {
        let tasks = runtime::Tasks::new();
        let partition = flushing_leader(&tasks);
        for length in [INLINE_BYTES_MAX + 1, CHUNK_BYTES, 10 * CHUNK_BYTES + 7] {
            let body: Bytes = (0..length).map(|index| (index % 251) as u8).collect();
            let stored = write(&partition, Uuid::from_u128(1), &body).await.unwrap();
            assert_eq!(stored.offsets.len(), length.div_ceil(CHUNK_BYTES));
            let read = stored.offsets.iter().map(|offset| read_chunk(&partition, *offset).unwrap().unwrap());
            assert_eq!(read.collect::<Vec<_>>().concat(), body);
        }
    }

    #[test]
    fn digests_depend_on_each_byte() {
        let body = vec![0; 100];
        for index in 0..body.len() {
            let mut other = body.clone();
            other[index] = 1;
            assert_ne!(digest(&body), digest(&other), "{index}");
        }
    }
}
