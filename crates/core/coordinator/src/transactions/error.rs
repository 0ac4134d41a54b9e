//! Errors returned by transaction requests.

use thiserror::Error;

use super::config::TRANSACTIONAL_ID_BYTES_MAX;

/// An error returned by a transaction request. Each variant names its Kafka error code.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum TransactionError {
    /// INVALID_REQUEST (42).
    #[error("{reason}")]
    InvalidRequest { reason: &'static str },
    /// INVALID_REQUEST (42).
    #[error("the transactional id must be 1 to {TRANSACTIONAL_ID_BYTES_MAX} bytes long")]
    InvalidTransactionalId,
    /// INVALID_TRANSACTION_TIMEOUT (50).
    #[error("transaction timeout is {requested} ms; it must be 1 to {max} ms (transaction.max.timeout.ms)")]
    InvalidTransactionTimeout {
        requested: i32,
        /// `transaction.max.timeout.ms`.
        max: i32,
    },
    /// INVALID_PRODUCER_ID_MAPPING (49): the id has expired or has a different producer id.
    #[error("this producer id is not currently assigned to the transactional id")]
    InvalidProducerIdMapping,
    /// PRODUCER_FENCED (90). Older versions get INVALID_PRODUCER_EPOCH (47): InitProducerId below
    /// v4, and AddPartitionsToTxn, AddOffsetsToTxn and EndTxn below v2.
    #[error("a newer producer is using this transactional id, or the transaction has timed out")]
    ProducerFenced,
    /// CONCURRENT_TRANSACTIONS (51): the client retries.
    #[error("the previous transaction is still completing; retry")]
    ConcurrentTransactions,
    /// INVALID_TXN_STATE (48).
    #[error("the transaction is not in a state that allows this request")]
    InvalidTxnState,
    /// TRANSACTIONAL_ID_NOT_FOUND (105).
    #[error("the transactional id does not exist")]
    TransactionalIdNotFound,
    /// UNKNOWN_SERVER_ERROR (-1), as in Kafka: the log does not accept a record of this size.
    #[error("the record would be about {bytes} bytes long; the maximum for `__transaction_state` is {max}")]
    RecordTooLarge {
        /// The estimated size.
        bytes: usize,
        /// `max.message.bytes` of the topic.
        max: usize,
    },
    /// POLICY_VIOLATION (44). Kafka has no such limit.
    #[error(
        "the open transactions of this user have reached their share of the coordinator's {max} bytes; \
         end some of them, or raise `group.coordinator.memory.max.bytes`"
    )]
    MemoryExhausted {
        /// The memory for the ids of this partition of `__transaction_state`.
        max: usize,
    },
}
