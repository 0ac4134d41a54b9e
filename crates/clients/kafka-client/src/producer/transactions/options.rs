//! Options of a transactional producer.

use std::time::Duration;

/// Transactional producer options, named after their Kafka equivalents.
#[derive(Debug, Clone)]
pub struct TransactionOptions {
    /// `transactional.id`. A new producer fences the previous one with the same id and aborts its
    /// transaction.
    pub transactional_id: String,
    /// `transaction.timeout.ms`: the coordinator aborts a transaction that stays open longer than
    /// this.
    pub timeout: Duration,
    /// The highest `transaction.version` feature level to use. Level 1 selects the protocol that
    /// predates KIP-890, even if the cluster supports a higher level.
    pub transaction_version_max: i16,
}

impl TransactionOptions {
    /// Creates options with Kafka's default timeout.
    pub fn new(transactional_id: impl Into<String>) -> Self {
        let transactional_id = transactional_id.into();
        let timeout = Duration::from_secs(60);
        Self { transactional_id, timeout, transaction_version_max: i16::MAX }
    }
}
