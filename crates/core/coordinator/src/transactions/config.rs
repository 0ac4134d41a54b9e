//! The transaction configuration, with Kafka's setting names and defaults.

/// The maximum length of a transactional id, in bytes.
pub(super) const TRANSACTIONAL_ID_BYTES_MAX: usize = 1_024;

/// The highest epoch that a producer gets. The epoch above it is reserved for the markers that end
/// the producer's transaction.
const PRODUCER_EPOCH_MAX: i16 = i16::MAX - 1;

/// The configuration of transactions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionConfig {
    /// `transaction.max.timeout.ms`: the maximum timeout that a producer can request.
    pub transaction_max_timeout_ms: i32,
    /// `transactional.id.expiration.ms`: how long an id can be unused before it expires.
    pub transactional_id_expiration_ms: i64,
    /// `max.message.bytes` of `__transaction_state`: the maximum size of a record.
    pub record_bytes_max: usize,
    /// The memory limit in bytes, across all coordinators that share a
    /// [`TransactionMemory`](super::TransactionMemory).
    pub memory_bytes_max: usize,
    /// The highest epoch of a producer id. When it is reached, the next transaction gets a new
    /// producer id. Must be between 1 and 32766; tests use a low value.
    pub producer_epoch_max: i16,
}

impl Default for TransactionConfig {
    fn default() -> Self {
        Self {
            transaction_max_timeout_ms: 15 * 60 * 1_000,
            transactional_id_expiration_ms: 7 * 24 * 60 * 60 * 1_000,
            record_bytes_max: 1_048_588,
            memory_bytes_max: 1 << 29,
            producer_epoch_max: PRODUCER_EPOCH_MAX,
        }
    }
}
