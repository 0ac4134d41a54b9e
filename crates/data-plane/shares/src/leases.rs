//! Leases: the REST API reads the records of a share group without a session. Each response has its
//! own owner, and its records are acknowledged by position. A signature proves the positions.

use std::sync::Arc;

use bytes::Bytes;
use common::{Offset, PartitionId, TopicId};
use kafka_wire::ErrorCode;
use replica::Isolation;
use replica_manager::{Partition, PartitionError, ReadRecords, TopicRef};
use runtime::budget::{Account, Reservation};
use share::{
    AcknowledgedRange, AcquiredRange, LeaseAcknowledgement, LeaseReply, OffsetRange, Owner, StateBatch,
};
use uuid::Uuid;

use crate::{
    AcquireOptions, GroupPartition, MissingStart, PendingAcknowledgement, RecordWaiter, ShareManager,
    ShareReader,
};

/// The maximum size of the batches for one lease, in bytes. A single larger batch is still read.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// A partition that this broker leads, as a share group sees it. Cheap to clone.
#[derive(Debug, Clone)]
pub struct SharedPartition {
    state: Arc<GroupPartition>,
    reader: ShareReader,
    /// Memory for leased records.
    memory: Account,
}

/// Leased records.
#[derive(Debug)]
pub struct LeasedRecords {
    /// Whole batches, which can also contain other records.
    pub batches: Vec<Bytes>,
    /// The leased records, in ascending order.
    pub ranges: Vec<AcquiredRange>,
    _memory: Reservation,
}

impl ShareManager {
    /// Returns a partition that this broker leads, as a share group sees it.
    ///
    /// # Errors
    /// Returns NOT_LEADER_OR_FOLLOWER if another broker leads the partition, and GROUP_ID_NOT_FOUND
    /// if the group has no start offset and `missing_start` is [`MissingStart::Refuse`].
    /// THROTTLING_QUOTA_EXCEEDED means that the reader has no memory for the state.
    pub async fn shared_partition(
        &self,
        reader: &ShareReader,
        group_id: &str,
        topic: TopicId,
        partition: PartitionId,
        missing_start: MissingStart<'_>,
    ) -> Result<SharedPartition, ErrorCode> {
        let partition = self.replicas.leader_partition(TopicRef::Id(topic.0), partition.0).await?;
        let state = self.partitions.get(reader, group_id, &partition, missing_start).await?;
        let memory = self.responses.account(reader.owner.clone(), reader.class);
        Ok(SharedPartition { state, reader: reader.clone(), memory })
    }
}

impl SharedPartition {
    pub fn log(&self) -> &Arc<Partition> {
        &self.state.partition
    }

    /// Returns the state epoch. It increases when the offsets are reset, which ends all leases.
    pub fn state_epoch(&self) -> i32 {
        self.state.state_epoch
    }

    /// Returns the offset of the first record that is not finished.
    pub fn start(&self) -> Offset {
        self.state.lock().records.start()
    }

    /// Leases records with `read_committed` isolation. The result is empty if no record is
    /// available.
    pub async fn lease(
        &self,
        owner: &Owner,
        records_max: i64,
        duration_ms: i64,
    ) -> Result<LeasedRecords, PartitionError> {
        let options = AcquireOptions {
            bytes_max: BATCH_BYTES_MAX,
            records_max,
            is_strict: true,
            range_records_max: i64::MAX,
            lock_duration_ms: Some(duration_ms),
            isolation: Some(Isolation::ReadCommitted),
            may_wait: true,
        };
        let acquired = self.state.acquire(&self.reader, owner, options, &self.memory).await?;
        let mut read = ReadRecords { pieces: acquired.pieces, ..ReadRecords::default() };
        let batches = read.take_batches();
        Ok(LeasedRecords { batches, ranges: acquired.ranges, _memory: acquired.memory })
    }

    /// Returns the proof that a lease contains these records. It is valid on later leaders after
    /// [`store_lease`](Self::store_lease), until the offsets are reset.
    pub fn sign(&self, lease: Uuid, ranges: &[OffsetRange]) -> u128 {
        self.state.lock().leader_data.sign(lease, ranges)
    }

    /// Lets the next leader verify a lease, and keep the records of a long one. Call this after
    /// leasing records or extending their lease, and before the response.
    ///
    /// # Errors
    /// Returns the reason why the lease was not stored.
    pub async fn store_lease(&self, duration_ms: i64) -> Result<(), ErrorCode> {
        match self.state.store_lease(duration_ms).result().await {
            ErrorCode::NONE => Ok(()),
            code => Err(code),
        }
    }

    /// Undoes the delivery of records that have not left the cluster.
    pub fn give_back(&self, owner: &Owner, ranges: &[AcquiredRange]) {
        self.state.give_back(owner, ranges);
    }

    /// Marks offsets that hold no record as finished. Does not wait for the change to be stored.
    pub fn settle(&self, owner: &Owner, ranges: &[AcknowledgedRange]) {
        // The lock may have expired. The records are then delivered again.
        let _ = self.state.acknowledge(&self.reader, owner, ranges);
    }

    /// Rejects records that cannot be returned to the reader. Does not wait for the change to be
    /// stored.
    pub fn reject(&self, owner: &Owner, ranges: &[OffsetRange], reason: &str) {
        self.state.acknowledge_lease(&self.reader, owner, ranges, LeaseReply::Reject, Some(reason));
    }

    /// Applies a reader's reply, and waits until it is stored. `reason` explains a rejection. A
    /// rejection also waits briefly for its dead letters.
    ///
    /// # Errors
    /// Returns the reason why the reply was not stored. The call can be retried.
    /// OFFSET_NOT_AVAILABLE means that this leader does not know yet that the records are
    /// committed.
    pub async fn acknowledge(
        &self,
        owner: &Owner,
        ranges: &[OffsetRange],
        reply: LeaseReply,
        reason: Option<&str>,
    ) -> Result<LeaseAcknowledgement, ErrorCode> {
        let committed = self.state.partition.high_watermark().ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        if ranges.iter().any(|range| range.last >= committed) {
            return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
        }
        let (result, pending) = self.state.acknowledge_lease(&self.reader, owner, ranges, reply, reason);
        match pending.result().await {
            ErrorCode::NONE if reason.is_some() => self.state.wait_for_letters(ranges).await?,
            ErrorCode::NONE => {}
            code => return Err(code),
        }
        Ok(result)
    }

    /// Keeps the state even without a group. The next acknowledgement stores this fact.
    pub fn note_redrive(&self) {
        self.state.lock().leader_data.has_redrive_marks = true;
    }

    /// Restores delivery counts and pending dead letters, and waits until they are stored. Returns
    /// whether the state has room for all of them.
    ///
    /// # Errors
    /// Returns the same errors as [`acknowledge`](Self::acknowledge).
    pub async fn restore_unfinished(&self, batches: &[StateBatch]) -> Result<bool, ErrorCode> {
        if batches.is_empty() {
            return Ok(true);
        }
        let committed = self.state.partition.high_watermark().ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        if batches.iter().any(|batch| batch.last >= committed) {
            return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
        }
        let config = self.state.settings().share;
        let stored = {
            let mut state = self.state.lock();
            state.records.restore_unfinished(batches, &config).map(|write| state.wait_for(write))
        };
        self.state.store_soon();
        let Some(stored) = stored else { return Ok(false) };
        match PendingAcknowledgement::Storing(stored).result().await {
            ErrorCode::NONE => Ok(true),
            code => Err(code),
        }
    }

    /// Returns the number of records in these ranges that a reader holds.
    pub fn count_held(&self, owner: &Owner, ranges: &[OffsetRange]) -> i64 {
        self.state.lock().records.count_held(owner, ranges)
    }

    /// Releases all records that a reader holds.
    pub fn release(&self, owner: &Owner) {
        self.state.release(owner);
    }

    /// Extends or shortens the lease of the records that a reader holds.
    pub fn extend(&self, owner: &Owner, ranges: &[OffsetRange], duration_ms: i64) {
        let now_ms = self.state.services.now_ms();
        self.state.lock().records.extend_lease(owner, ranges, duration_ms, now_ms);
        self.state.store_soon();
    }

    /// Whether a lease would get records now.
    pub fn has_records(&self) -> bool {
        let config = self.state.settings().share;
        let next = self.state.lock().records.next_read(&config);
        next.zip(self.state.readable_end(Isolation::ReadCommitted)).is_some_and(|(next, end)| next < end)
    }

    /// Notifies `waiter` once, when a lease may get records.
    pub fn wait(&self, waiter: &mut RecordWaiter) {
        waiter.add(&self.state, Isolation::ReadCommitted);
    }

    /// Whether this broker still leads the partition and the offsets were not reset.
    pub fn is_current(&self) -> bool {
        self.state.is_current()
    }
}

impl GroupPartition {
    fn acknowledge_lease(
        &self,
        reader: &ShareReader,
        owner: &Owner,
        ranges: &[OffsetRange],
        reply: LeaseReply,
        reason: Option<&str>,
    ) -> (LeaseAcknowledgement, PendingAcknowledgement) {
        let config = self.settings().share;
        let now_ms = self.services.now_ms();
        // Without memory, the dead letters get the default reason.
        let reason = reason.filter(|reason| reason.len() <= self.services.memory.room(reader));
        let mut state = self.lock();
        state.touch(now_ms);
        let result = state.records.acknowledge_lease(owner, ranges, reply, &config);
        if reply == LeaseReply::Reject {
            state.note_rejection(ranges.iter().copied(), reason, reader);
        }
        let pending = match result.write {
            Some(write) => PendingAcknowledgement::Storing(state.wait_for(write)),
            None => PendingAcknowledgement::Complete(ErrorCode::NONE),
        };
        drop(state);
        self.store_soon();
        (result, pending)
    }
}
