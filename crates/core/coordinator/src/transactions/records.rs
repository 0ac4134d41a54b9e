//! The records of `__transaction_state`, with the fields of Kafka's TransactionLogKey and
//! TransactionLogValue.

use common::{TopicId, TopicName, pool::Owner};

use super::{PostponedMarkers, ProducerIdentity, TransactionStatus};
use crate::{ProducerId, TransactionalId};

/// A record with its key and value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionRecord {
    pub transactional_id: TransactionalId,
    /// The state. `None`: the id has expired or was evicted.
    pub value: Option<TransactionValue>,
}

/// The state of a transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionValue {
    /// The state.
    pub status: TransactionStatus,
    /// `ProducerId` and `ProducerEpoch`. While markers are being written, this is the identity that
    /// they carry.
    pub producer: ProducerIdentity,
    /// `PreviousProducerId`: the producer id before the last change of the identity, if the client
    /// may not have seen the change yet. If the id is the same, the epoch was bumped by one.
    /// Otherwise, the epochs of the previous id were exhausted.
    pub previous_producer_id: Option<ProducerId>,
    /// `NextProducerId` and `NextProducerEpoch`: the client's identity, if its producer id differs
    /// from the one in the markers.
    pub next: Option<ProducerIdentity>,
    pub timeout_ms: i32,
    /// The partitions that need a marker, sorted by topic.
    pub topics: Vec<TransactionTopic>,
    /// The time of this record, in ms since 1970. It is higher than in any earlier record for the
    /// same id.
    pub last_update_timestamp_ms: i64,
    /// The start time of the transaction, in ms since 1970. `None` in state `Empty`.
    pub start_timestamp_ms: Option<i64>,
    /// `ClientTransactionVersion`: 2 if the transaction ended with an epoch of its own.
    pub client_transaction_version: i16,
    /// The user whose memory the id uses (not in Kafka).
    pub owner: Owner,
    /// The last use of the newest id that the partition has evicted, in ms since 1970 (not in
    /// Kafka). Each record repeats it, because compaction removes the tombstones.
    pub evicted_until_ms: Option<i64>,
    /// The markers of earlier transactions for deleted topics (not in Kafka).
    pub postponed: Vec<PostponedMarkers>,
}

/// The partitions of a topic in a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionTopic {
    pub topic: TopicName,
    /// The id of the topic (not in Kafka).
    pub topic_id: TopicId,
    /// The partitions, sorted.
    pub partitions: Vec<i32>,
}
