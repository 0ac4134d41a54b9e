//! The current transaction of a producer. The handle begins and ends it, and the sender adds
//! partitions to it.

use std::{
    collections::BTreeSet,
    sync::{Mutex, MutexGuard, PoisonError},
};

use super::coordinator::{TransactionCoordinator, TransactionProtocol};
use crate::{cluster::ClusterError, offsets::TopicPartition, producer::queue::ProducerIdentity};

/// The first version of Produce in which the leader adds the partition to the transaction.
const PRODUCE_V2_SINCE: i16 = 12;

/// The current transaction, shared by the handle and the sender.
#[derive(Debug)]
pub(in crate::producer) struct CurrentTransaction {
    pub(super) coordinator: TransactionCoordinator,
    state: Mutex<TransactionState>,
}

#[derive(Debug)]
struct TransactionState {
    /// The number of transactions before this one.
    number: u64,
    producer: ProducerIdentity,
    protocol: TransactionProtocol,
    /// The partitions that the coordinator has added.
    partitions: BTreeSet<TopicPartition>,
    /// Whether a broker may know about the transaction. If not, ending it requires no request.
    is_started: bool,
    /// Whether batches that were not sent yet should fail.
    is_aborting: bool,
}

impl CurrentTransaction {
    pub(super) fn new(
        coordinator: TransactionCoordinator,
        producer: ProducerIdentity,
        protocol: TransactionProtocol,
    ) -> Self {
        let state = TransactionState {
            number: 0,
            producer,
            protocol,
            partitions: BTreeSet::new(),
            is_started: false,
            is_aborting: false,
        };
        Self { coordinator, state: Mutex::new(state) }
    }

    pub(in crate::producer) fn id(&self) -> &str {
        self.coordinator.transactional_id()
    }

    pub(in crate::producer) fn producer(&self) -> ProducerIdentity {
        self.lock().producer
    }

    /// The number of transactions before this one.
    pub(in crate::producer) fn number(&self) -> u64 {
        self.lock().number
    }

    pub(super) fn protocol(&self) -> TransactionProtocol {
        self.lock().protocol
    }

    /// The highest version of Produce that does not change the protocol of the transaction.
    pub(in crate::producer) fn produce_version_max(&self) -> i16 {
        self.protocol().version_max(PRODUCE_V2_SINCE)
    }

    /// Whether batches that were not sent yet should fail, because the transaction is being
    /// aborted.
    pub(in crate::producer) fn is_aborting(&self) -> bool {
        self.lock().is_aborting
    }

    /// Whether records can be sent to the partition now. If not, the sender must
    /// [add](Self::add_partitions) it first.
    pub(in crate::producer) fn accepts_records(&self, partition: &TopicPartition) -> bool {
        let mut state = self.lock();
        let accepts = state.protocol == TransactionProtocol::V2 || state.partitions.contains(partition);
        state.is_started |= accepts;
        accepts
    }

    /// Adds partitions to the transaction with this [`number`](Self::number). Does nothing if that
    /// transaction is aborting or has ended, since the request would open a new one that only a
    /// timeout could end.
    pub(in crate::producer) async fn add_partitions(
        &self,
        number: u64,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<(), ClusterError> {
        let start = || {
            let mut state = self.lock();
            let is_open = state.number == number && !state.is_aborting;
            state.is_started |= is_open;
            is_open.then_some(state.producer)
        };
        let is_added = self.coordinator.add_partitions(&partitions, start).await?;
        let mut state = self.lock();
        // The handle may have ended the transaction since the response arrived.
        if is_added && state.number == number {
            state.partitions.extend(partitions);
        }
        Ok(())
    }

    /// Records that a broker may know about the transaction. Returns the identity of the producer.
    pub(super) fn start(&self) -> ProducerIdentity {
        let mut state = self.lock();
        state.is_started = true;
        state.producer
    }

    pub(super) fn set_protocol(&self, protocol: TransactionProtocol) {
        self.lock().protocol = protocol;
    }

    pub(super) fn set_aborting(&self) {
        self.lock().is_aborting = true;
    }

    /// Ends the transaction. Returns the identity for the next one if it changes.
    pub(super) async fn end(&self, is_commit: bool) -> Result<Option<ProducerIdentity>, ClusterError> {
        let (producer, protocol, is_started) = {
            let state = self.lock();
            (state.producer, state.protocol, state.is_started)
        };
        if is_started { self.coordinator.end(producer, protocol, is_commit).await } else { Ok(None) }
    }

    /// Prepares the next transaction, with a new identity if there is one.
    pub(super) fn reset(&self, next: Option<ProducerIdentity>) {
        let mut state = self.lock();
        state.number += 1;
        state.producer = next.unwrap_or(state.producer);
        state.partitions.clear();
        (state.is_started, state.is_aborting) = (false, false);
    }

    fn lock(&self) -> MutexGuard<'_, TransactionState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
