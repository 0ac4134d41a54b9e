//! Collects the records that an owner appends.
//!
//! The records of one decision share a batch, unless there are too many to fetch and load together.
//! Several decisions share a batch, up to a size limit. Many commits therefore cost only one
//! append, one sync and one round of replication.
//!
//! The records of a transaction get their own batch, whose header identifies the producer.

use bytes::Bytes;
use commit_log::TransactionGuard;
use common::{Offset, Token};
use coordinator::Transaction;
use record_batch::{BatchBuilder, BuildError, ProducerId, ProducerStamp};

/// A batch that has reached this size accepts no further decisions.
const FULL_BYTES: usize = 512 * 1024;

/// The records of one decision are split at this size.
const SPLIT_BYTES: usize = 16 << 20;

/// The approximate overhead of a record, excluding its key and value.
const RECORD_OVERHEAD_BYTES: usize = 16;

/// Replies with the tokens of their requests.
pub(super) type Replies<R> = Vec<(Token, R)>;

/// The transaction of a batch. The guard is needed if the transaction begins in this partition.
#[derive(Debug, Clone)]
pub(super) struct BatchTransaction {
    pub(super) transaction: Transaction,
    pub(super) guard: Option<TransactionGuard>,
}

impl BatchTransaction {
    /// Returns the producer fields for the batch header. All batches begin at sequence number 0, as
    /// in Kafka.
    pub(super) fn producer(&self) -> ProducerStamp {
        let Transaction { producer_id, producer_epoch } = self.transaction;
        ProducerStamp { id: ProducerId(producer_id.0), epoch: producer_epoch, base_sequence: 0 }
    }
}

/// A batch to append.
#[derive(Debug)]
pub(super) struct ClosedBatch {
    pub(super) bytes: Bytes,
    pub(super) guard: Option<TransactionGuard>,
}

/// An open batch, with the replies that depend on it.
#[derive(Debug)]
pub(super) struct OpenBatch<R> {
    builder: Option<BatchBuilder>,
    transaction: Option<BatchTransaction>,
    size_bytes: usize,
    /// The replies to send after the commit.
    pub(super) replies: Replies<R>,
}

impl<R> Default for OpenBatch<R> {
    fn default() -> Self {
        Self { builder: None, transaction: None, size_bytes: 0, replies: Vec::new() }
    }
}

impl<R> OpenBatch<R> {
    /// Whether the batch should be appended before the next decision is added.
    pub(super) fn is_full(&self) -> bool {
        self.size_bytes >= FULL_BYTES
    }

    /// Whether the batch accepts no more records, even from the same decision.
    pub(super) fn is_too_large(&self) -> bool {
        self.size_bytes >= SPLIT_BYTES
    }

    /// Whether the batch can take records from this transaction, or non-transactional records if
    /// `None`.
    pub(super) fn accepts(&self, transaction: Option<Transaction>) -> bool {
        self.builder.is_none() || self.transaction() == transaction
    }

    /// Returns the transaction of the records in the batch.
    pub(super) fn transaction(&self) -> Option<Transaction> {
        self.transaction.as_ref().map(|of_batch| of_batch.transaction)
    }

    /// Adds a record with the given timestamp, in ms since 1970. The batch must
    /// [accept](OpenBatch::accepts) its transaction.
    pub(super) fn add(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        unix_ms: i64,
        transaction: Option<&BatchTransaction>,
    ) {
        let builder = self.builder.get_or_insert_with(|| {
            self.transaction = transaction.cloned();
            match transaction {
                Some(transaction) => BatchBuilder::default().producer(transaction.producer()).transactional(),
                None => BatchBuilder::default(),
            }
        });
        builder.record(unix_ms, Some(key), value);
        self.size_bytes += key.len() + value.map_or(0, <[u8]>::len) + RECORD_OVERHEAD_BYTES;
    }

    /// Returns the batch, if it has records, and the replies.
    ///
    /// # Errors
    /// Returns an error if the records do not fit into one batch.
    pub(super) fn take(&mut self) -> Result<(Option<ClosedBatch>, Replies<R>), BuildError> {
        let Self { builder, transaction, replies, .. } = std::mem::take(self);
        let bytes = builder.map(|builder| builder.build(Offset(0))).transpose()?;
        let guard = transaction.and_then(|transaction| transaction.guard);
        Ok((bytes.map(|bytes| ClosedBatch { bytes: bytes.into(), guard }), replies))
    }
}
