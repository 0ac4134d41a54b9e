//! The public handle of a transactional producer.

use std::{collections::BTreeMap, sync::Arc};

use common::{Offset, PartitionId};
use record_batch::NewRecord;

use super::{
    CurrentTransaction, TransactionError, TransactionFailure, TransactionOptions,
    coordinator::{TransactionCoordinator, TransactionProtocol},
    offsets::GroupOffsets,
};
use crate::{
    cluster::Cluster,
    group::GroupMetadata,
    offsets::TopicPartition,
    producer::{Acks, Delivery, Producer, ProducerOptions, queue::ProducerIdentity},
};

/// Writes records and group offsets in transactions. Consumers with `read_committed` receive all
/// records of a transaction or none.
///
/// If a call returns [`TransactionError::Abortable`], call [`abort`](Self::abort) and repeat the
/// work in a new transaction. All calls except [`send`](Self::send) can be retried after
/// cancellation.
#[derive(Debug)]
pub struct TransactionalProducer {
    cluster: Cluster,
    options: TransactionOptions,
    pub(super) producer: Producer,
    pub(super) transaction: Arc<CurrentTransaction>,
    phase: Phase,
    /// The reason why the open transaction cannot commit, apart from failed records.
    failure: Option<TransactionFailure>,
    /// The group for which offsets were most recently committed.
    group: Option<GroupOffsets>,
}

#[derive(Debug)]
enum Phase {
    /// No transaction is open.
    Idle,
    /// No transaction is open, and the next one needs a new epoch. Otherwise it could reuse
    /// sequence numbers of batches that brokers may already have written.
    NeedsEpoch,
    Open,
    /// The producer has requested the end of the transaction, and the result is unknown.
    Ending {
        is_commit: bool,
    },
    /// The producer cannot be used anymore.
    Stopped(TransactionError),
}

impl Phase {
    /// Builds the error for an operation that is not allowed in this phase.
    fn rejection(&self, operation: &'static str) -> TransactionError {
        let state = match self {
            Self::Idle | Self::NeedsEpoch => "no transaction is open",
            Self::Open => "a transaction is open",
            Self::Ending { is_commit: true } => "the transaction is committing",
            Self::Ending { is_commit: false } => "the transaction is aborting",
            Self::Stopped(error) => return error.clone(),
        };
        TransactionError::InvalidState { operation, state }
    }
}

impl TransactionalProducer {
    /// Creates a producer, fencing all others with this transactional id and aborting their open
    /// transaction. The producer always uses `acks=all` and idempotence.
    ///
    /// # Errors
    /// Returns an error if the coordinator is not available or rejects the options.
    pub async fn init(
        cluster: Cluster,
        producer_options: ProducerOptions,
        options: TransactionOptions,
    ) -> Result<Self, TransactionError> {
        let coordinator = TransactionCoordinator::new(cluster.clone(), &options);
        let identity = coordinator.init_producer_id(options.timeout, None).await?;
        let protocol = coordinator.protocol().await?;
        let transaction = Arc::new(CurrentTransaction::new(coordinator, identity, protocol));
        let producer_options =
            ProducerOptions { acks: Acks::All, enable_idempotence: true, ..producer_options };
        let producer =
            Producer::with_transaction(cluster.clone(), producer_options, Some(transaction.clone()));
        Ok(Self { cluster, options, producer, transaction, phase: Phase::Idle, failure: None, group: None })
    }

    /// Begins a transaction. Sends a request only after an aborted transaction or an upgrade of the
    /// cluster.
    ///
    /// # Errors
    /// Returns an error if a transaction is open, or if the producer was fenced.
    pub async fn begin(&mut self) -> Result<(), TransactionError> {
        if !matches!(self.phase, Phase::Idle | Phase::NeedsEpoch) {
            return Err(self.phase.rejection("begin a transaction"));
        }
        let protocol = self.transaction.coordinator.protocol().await?;
        let is_upgrade =
            protocol == TransactionProtocol::V2 && self.transaction.protocol() == TransactionProtocol::V1;
        if is_upgrade {
            // With the new protocol, the sequence numbers of each transaction begin at 0.
            self.phase = Phase::NeedsEpoch;
        }
        self.transaction.set_protocol(protocol);
        if matches!(self.phase, Phase::NeedsEpoch) {
            let current = Some(self.transaction.producer());
            let next = self.transaction.coordinator.init_producer_id(self.options.timeout, current).await;
            let next = next.map_err(|error| self.stop_if_permanent(error.into()))?;
            self.prepare_next(Some(next));
        }
        self.phase = Phase::Open;
        Ok(())
    }

    /// Queues a record, as [`Producer::send`] does. If any record fails to be written, the
    /// transaction cannot commit.
    ///
    /// # Errors
    /// Returns an error if no transaction is open, or if the record cannot be queued.
    pub async fn send(
        &self,
        topic: &str,
        partition: Option<PartitionId>,
        record: &NewRecord<'_>,
    ) -> Result<Delivery, TransactionError> {
        if !matches!(self.phase, Phase::Open) {
            return Err(self.phase.rejection("send a record"));
        }
        self.producer.send(topic, partition, record).await.map_err(|error| {
            self.producer.state().buffer.record_failure(&error);
            TransactionError::Abortable(TransactionFailure::Record(error))
        })
    }

    /// Adds the offsets of consumed records to the transaction: for each partition, the offset of
    /// the next record to read.
    ///
    /// # Errors
    /// Returns an error if the group coordinator rejects the offsets, for example because the
    /// consumer has left the group.
    pub async fn send_offsets(
        &mut self,
        group: &GroupMetadata,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), TransactionError> {
        if !matches!(self.phase, Phase::Open) {
            return Err(self.phase.rejection("commit offsets"));
        }
        self.check_failure()?;
        if offsets.is_empty() {
            // Brokers would ignore the request and then reject the commit of an empty transaction.
            return Ok(());
        }
        let coordinator = match self.group.take().filter(|current| current.group_id == group.group_id) {
            Some(current) => current,
            None => GroupOffsets::new(self.cluster.clone(), group.group_id.clone()),
        };
        let coordinator = self.group.insert(coordinator);
        // This failure stays set if the caller cancels the call.
        self.failure = Some(TransactionFailure::OffsetsCancelled);
        let committed = coordinator.commit(&self.transaction, group, offsets).await;
        self.failure = None;
        committed.map_err(|error| match TransactionError::from(error) {
            // The offsets may be missing, so the transaction must not commit.
            TransactionError::Unavailable(error) => self.fail(TransactionFailure::Coordinator(error)),
            TransactionError::Abortable(failure) => self.fail(failure),
            error => self.stop_if_permanent(error),
        })
    }

    /// Waits until all records are written, then commits the transaction.
    ///
    /// # Errors
    /// [`TransactionError::Abortable`] if a record was not written. After
    /// [`TransactionError::Unavailable`], the transaction may have committed; call this again.
    pub async fn commit(&mut self) -> Result<(), TransactionError> {
        match self.phase {
            Phase::Open => {
                self.producer.flush().await;
                self.check_failure()?;
            }
            Phase::Ending { is_commit: true } => {}
            _ => return Err(self.phase.rejection("commit")),
        }
        self.end(true).await
    }

    /// Aborts the transaction. Records that were not sent yet fail.
    ///
    /// # Errors
    /// After [`TransactionError::Unavailable`], call this again.
    pub async fn abort(&mut self) -> Result<(), TransactionError> {
        match self.phase {
            Phase::Open => {
                self.transaction.set_aborting();
                self.producer.flush().await;
            }
            Phase::Ending { is_commit: false } => {}
            _ => return Err(self.phase.rejection("abort")),
        }
        self.end(false).await
    }

    async fn end(&mut self, is_commit: bool) -> Result<(), TransactionError> {
        self.phase = Phase::Ending { is_commit };
        let next = match self.transaction.end(is_commit).await.map_err(TransactionError::from) {
            Ok(next) => next,
            Err(TransactionError::Abortable(failure)) if is_commit => {
                self.phase = Phase::Open;
                return Err(self.fail(failure));
            }
            Err(error) => return Err(self.stop_if_permanent(error)),
        };
        let needs_epoch = next.is_none() && self.producer.state().buffer.failure().is_some();
        self.prepare_next(next);
        self.phase = if needs_epoch { Phase::NeedsEpoch } else { Phase::Idle };
        Ok(())
    }

    /// Prepares the next transaction. Without a new identity, the sequence numbers continue.
    fn prepare_next(&mut self, next: Option<ProducerIdentity>) {
        let state = self.producer.state();
        if next.is_some() {
            let is_v2 = self.transaction.protocol() == TransactionProtocol::V2;
            state.accumulator().forget_sequences(next.filter(|_| is_v2));
        }
        state.buffer.clear_failure();
        self.failure = None;
        self.transaction.reset(next);
    }

    /// Returns an error if the open transaction cannot commit.
    fn check_failure(&self) -> Result<(), TransactionError> {
        let record = || self.producer.state().buffer.failure().map(TransactionFailure::Record);
        self.failure
            .clone()
            .or_else(record)
            .map_or(Ok(()), |failure| Err(TransactionError::Abortable(failure)))
    }

    fn fail(&mut self, failure: TransactionFailure) -> TransactionError {
        self.failure = Some(failure.clone());
        TransactionError::Abortable(failure)
    }

    fn stop_if_permanent(&mut self, error: TransactionError) -> TransactionError {
        if error.is_permanent() {
            self.phase = Phase::Stopped(error.clone());
        }
        error
    }
}
