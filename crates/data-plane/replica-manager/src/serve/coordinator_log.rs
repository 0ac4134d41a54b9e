//! Access for coordinators, whose state is the log of a partition that this broker leads. Each call
//! names a leader epoch. A coordinator of an earlier epoch therefore cannot write to a log that may
//! have changed since.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use commit_log::{Origin, ProducerError, TransactionGuard};
use common::{LeaderEpoch, Offset};
use record_batch::ProducerStamp;
use replica::Acks;

use super::produce::ProducedBatch;
use crate::partition::{Partition, PartitionError};

impl Partition {
    /// Appends a coordinator's batch with `acks=all`. A transactional batch needs a `guard` if it
    /// begins the transaction in this partition.
    ///
    /// # Errors
    /// Returns the same errors as [`Partition::produce`], and [`PartitionError::NotLeader`] in
    /// other leader epochs.
    pub fn append_for_coordinator(
        self: &Arc<Self>,
        batch: Bytes,
        epoch: LeaderEpoch,
        guard: Option<&TransactionGuard>,
    ) -> Result<ProducedBatch, PartitionError> {
        self.append(batch, Acks::All, Origin::Coordinator, Some(epoch), guard)
    }

    /// Checks whether [`Partition::append_for_coordinator`] would accept a transactional batch of
    /// this producer. The coordinator is the only writer, so the result stays valid until it
    /// appends a marker or a batch.
    ///
    /// # Errors
    /// Returns the reason why the batch would be rejected.
    pub fn check_transaction(
        &self,
        producer: ProducerStamp,
        guard: Option<&TransactionGuard>,
    ) -> Result<(), ProducerError> {
        match self.lock().running() {
            Ok(running) => running.log.check_transaction(producer, guard),
            // The append will fail, too, and report the error.
            Err(_) => Ok(()),
        }
    }

    /// Checks whether [`Partition::append_for_coordinator`] would accept a batch now.
    ///
    /// # Errors
    /// Returns the reason why the batch would be rejected.
    pub fn check_append(&self, epoch: LeaderEpoch) -> Result<(), PartitionError> {
        let now = self.services.now();
        let mut state = self.lock();
        let (log, leader) = state.running()?.serving_leader(&self.services, now)?;
        if epoch != leader.leader_epoch() {
            return Err(PartitionError::NotLeader);
        }
        leader.check_produce(Acks::All, now.monotonic_ms)?;
        match log.fence() {
            Some(fence) => Err(PartitionError::Storage(fence.to_string())),
            None => Ok(()),
        }
    }

    /// Returns the range of offsets in this leader's log.
    ///
    /// # Errors
    /// Returns [`PartitionError::NotLeader`] unless this broker leads in leader epoch `epoch`.
    pub fn leader_log_range(&self, epoch: LeaderEpoch) -> Result<Range<Offset>, PartitionError> {
        let now = self.services.now();
        let mut state = self.lock();
        let (log, leader) = state.running()?.serving_leader(&self.services, now)?;
        if epoch != leader.leader_epoch() {
            return Err(PartitionError::NotLeader);
        }
        Ok(log.log_start()..log.log_end())
    }
}
