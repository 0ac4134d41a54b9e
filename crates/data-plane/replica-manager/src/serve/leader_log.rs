//! Access for coordinators, whose state is the log of a partition that this broker leads. Each call
//! names a leader epoch. A coordinator of an earlier epoch therefore cannot write to a log that may
//! have changed since.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use commit_log::{Log, Origin, ProducerError, TransactionGuard};
use common::{LeaderEpoch, Offset};
use record_batch::ProducerStamp;
use replica::{Acks, Leader};

use super::{produce::ProducedBatch, retry_read::RetryRead};
use crate::partition::{Partition, PartitionError, now::Now};

/// The log of a leader in one epoch. Other epochs cause [`PartitionError::NotLeader`].
#[derive(Debug, Clone, Copy)]
pub struct LeaderLog<'a> {
    partition: &'a Arc<Partition>,
    epoch: LeaderEpoch,
}

impl<'a> LeaderLog<'a> {
    pub fn new(partition: &'a Arc<Partition>, epoch: LeaderEpoch) -> Self {
        Self { partition, epoch }
    }

    /// Appends a coordinator's batch with `acks=all`. A transactional batch needs a `guard` if it
    /// begins the transaction in this partition.
    ///
    /// # Errors
    /// Returns the same errors as [`Partition::produce`].
    pub fn append(
        self,
        batch: Bytes,
        guard: Option<&TransactionGuard>,
    ) -> Result<ProducedBatch, PartitionError> {
        self.partition.append(
            &batch,
            Acks::All,
            Origin::Coordinator,
            Some(self.epoch),
            guard,
            &mut RetryRead::default(),
        )
    }

    /// Checks whether [`append`](Self::append) would accept a transactional batch of
    /// this producer. The coordinator is the only writer, so the result stays valid until it
    /// appends a marker or a batch.
    ///
    /// # Errors
    /// Returns the reason why the batch would be rejected.
    pub fn check_transaction(
        self,
        producer: ProducerStamp,
        guard: Option<&TransactionGuard>,
    ) -> Result<(), ProducerError> {
        match self.partition.lock().running() {
            Ok(running) => running.log.check_transaction(producer, guard),
            // The append will fail, too, and report the error.
            Err(_) => Ok(()),
        }
    }

    /// Checks whether [`append`](Self::append) would accept a batch now.
    ///
    /// # Errors
    /// Returns the reason why the batch would be rejected.
    pub fn check_append(self) -> Result<(), PartitionError> {
        self.inspect(|log, leader, now| {
            leader.check_produce(Acks::All, now.monotonic_ms)?;
            log.fence().map_or(Ok(()), |fence| Err(PartitionError::Storage(fence.to_string())))
        })?
    }

    /// Returns the range of offsets in the log.
    pub fn range(self) -> Result<Range<Offset>, PartitionError> {
        self.inspect(|log, _, _| log.log_start()..log.log_end())
    }

    /// Calls `read` under the lock of the partition.
    pub(super) fn inspect<T>(self, read: impl FnOnce(&Log, &Leader, Now) -> T) -> Result<T, PartitionError> {
        let now = self.partition.services.now();
        let mut state = self.partition.lock();
        let (log, leader) = state.running()?.serving_leader(&self.partition.services.session, now)?;
        if self.epoch != leader.leader_epoch() {
            return Err(PartitionError::NotLeader);
        }
        Ok(read(log, leader, now))
    }
}
