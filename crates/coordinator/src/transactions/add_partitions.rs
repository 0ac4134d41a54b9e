//! AddPartitionsToTxn (24): adds partitions to a transaction, or verifies that they are part of it.
//!
//! A partition must be added to the transaction's record before the transaction writes to it.
//! Otherwise the partition would not get a marker.

use std::collections::BTreeSet;

use common::TopicName;

use super::{
    ProducerIdentity, TransactionDecision, TransactionError, Transactions,
    transactional::{Partitions, State},
};
use crate::{Now, TransactionalId, memory::of_transactional_id};

/// The size of a record and its batch excluding topics, in bytes. A record that contains a commit
/// or abort decision has a few more fields than the record of an open transaction.
const RECORD_BYTES: usize = 512;

/// The overhead of a topic in a record, in bytes.
const TOPIC_BYTES: usize = 16;

/// The size of a [`TopicLife`](super::TopicLife) in a record, in bytes.
const LIFE_BYTES: usize = 20;

/// The size of a partition in a record, in bytes.
const PARTITION_BYTES: usize = 4;

/// A partition in a transaction. Markers go to the topic that has this name at the time they are
/// written, because a re-created topic can also contain records of the transaction.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionPartition {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: i32,
}

/// Adds partitions to a transaction, and begins it if necessary.
///
/// AddPartitionsToTxn below v4 comes from clients. From v4, it comes from the leader of a
/// partition, and each transaction in it becomes one request. AddOffsetsToTxn adds the partition of
/// `__consumer_offsets` that stores the group's offsets.
///
/// The caller has checked that the partitions exist. If one of them does not, it sends no request
/// and returns OPERATION_NOT_ATTEMPTED for the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddPartitionsToTxn {
    /// The transactional id.
    pub transactional_id: TransactionalId,
    /// The identity of the producer.
    pub producer: ProducerIdentity,
    /// The partitions.
    pub partitions: Vec<TransactionPartition>,
}

/// The reply to [`AddPartitionsToTxn`]. An error applies to all partitions.
pub type AddPartitionsToTxnReply = Result<(), TransactionError>;

/// Checks that partitions are part of an open transaction (AddPartitionsToTxn v4+ with
/// `VerifyOnly`). Leaders send it before they accept the first batch of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifyPartitions {
    /// The transactional id.
    pub transactional_id: TransactionalId,
    /// The identity of the producer.
    pub producer: ProducerIdentity,
    /// The partitions.
    pub partitions: Vec<TransactionPartition>,
}

/// The reply to [`VerifyPartitions`]: the partitions that are not part of the transaction. Their
/// error code is TRANSACTION_ABORTABLE.
pub type VerifyPartitionsReply = Result<Vec<TransactionPartition>, TransactionError>;

impl Transactions {
    pub(super) fn add_partitions(
        &mut self,
        decision: &mut TransactionDecision,
        request: &AddPartitionsToTxn,
        now: Now,
    ) -> AddPartitionsToTxnReply {
        let id = &request.transactional_id;
        let entry = self.ids.get_mut(id).ok_or(TransactionError::InvalidProducerIdMapping)?;
        if let State::Ending { .. } = entry.state {
            return Err(TransactionError::ConcurrentTransactions);
        }
        entry.check_producer(request.producer)?;
        let none = Partitions::new();
        let present = if let State::Ongoing { partitions, .. } = &entry.state { partitions } else { &none };
        let requested = request.partitions.iter();
        let added: Partitions =
            requested.filter(|requested| !present.contains(*requested)).cloned().collect();
        let changes_record = !added.is_empty();
        let lives: BTreeSet<_> =
            added.iter().filter_map(|added| self.topics.as_ref()?.current(&added.topic)).collect();
        if changes_record {
            let lives_bytes = (entry.topic_lives().count() + lives.len()) * LIFE_BYTES;
            let bytes = id.as_str().len() + RECORD_BYTES + bytes_of(present) + bytes_of(&added) + lives_bytes;
            let max = self.config.record_bytes_max;
            if bytes > max {
                return Err(TransactionError::RecordTooLarge { bytes, max });
            }
            let after = of_transactional_id(id.as_str(), entry.owner.as_str(), present.len() + added.len());
            let before = if entry.is_idle() { 0 } else { entry.measure_memory(id) };
            self.memory.check(&entry.owner, after.saturating_sub(before), self.config.memory_bytes_max)?;
        }
        match &mut entry.state {
            State::Ongoing { partitions, topic_lives, .. } => {
                partitions.extend(added);
                topic_lives.extend(lives);
            }
            _ if added.is_empty() => {}
            state => {
                let deadline_ms = now.monotonic_ms.saturating_add(entry.timeout_ms.into());
                *state = State::Ongoing { partitions: added, topic_lives: lives, deadline_ms };
                entry.started_ms = Some(now.unix_ms);
            }
        }
        if changes_record {
            self.store_and_evict(decision, id, now);
        }
        Ok(())
    }

    pub(super) fn verify_partitions(&self, request: &VerifyPartitions) -> VerifyPartitionsReply {
        let entry =
            self.ids.get(&request.transactional_id).ok_or(TransactionError::InvalidProducerIdMapping)?;
        if let State::Ending { .. } = entry.state {
            return Err(TransactionError::ConcurrentTransactions);
        }
        entry.check_producer(request.producer)?;
        let contains = |requested: &TransactionPartition| match &entry.state {
            State::Ongoing { partitions, .. } => partitions.contains(requested),
            State::Empty | State::Ending { .. } | State::Ended(_) => false,
        };
        Ok(request.partitions.iter().filter(|requested| !contains(requested)).cloned().collect())
    }
}

/// An upper bound on the space that the partitions take in a record, in bytes.
fn bytes_of(partitions: &Partitions) -> usize {
    let topics: BTreeSet<&TopicName> = partitions.iter().map(|partition| &partition.topic).collect();
    let names: usize = topics.into_iter().map(|topic| topic.as_str().len() + TOPIC_BYTES).sum();
    names + partitions.len() * PARTITION_BYTES
}
