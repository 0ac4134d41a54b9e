//! The requests and their replies, the enums [`Request`] and [`Reply`], and the trait [`Call`] that
//! maps each request to its reply.

use common::{calls, pool::Requester};

use super::{
    Marker, ProducerIdentity, TransactionError, TransactionPartition, TransactionStatus, TransactionTopic,
    Verdict,
};
use crate::{ProducerId, TransactionalId};

/// Initializes a producer with a transactional id. The caller handles requests without one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitProducerId {
    pub transactional_id: TransactionalId,
    pub transaction_timeout_ms: i32,
    /// The producer's current identity (v3+, KIP-360). `None`: the process has just started.
    /// [`ProducerIdentity::parse`] checks the fields of the request.
    pub producer: Option<ProducerIdentity>,
    /// A producer id that was never used.
    pub spare_id: ProducerId,
    /// The user who sends the request.
    pub requester: Requester,
}

/// The reply to [`InitProducerId`]: the new identity of the producer.
pub type InitProducerIdReply = Result<ProducerIdentity, TransactionError>;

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
    pub transactional_id: TransactionalId,
    pub producer: ProducerIdentity,
    pub partitions: Vec<TransactionPartition>,
}

/// The reply to [`AddPartitionsToTxn`]. An error applies to all partitions.
pub type AddPartitionsToTxnReply = Result<(), TransactionError>;

/// Checks that partitions are part of an open transaction (AddPartitionsToTxn v4+ with
/// `VerifyOnly`). Leaders send it before they accept the first batch of a transaction.
///
/// Clients add partitions by name. If a topic was deleted and created again since then, this
/// request adds the partitions of the new topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifyPartitions {
    pub transactional_id: TransactionalId,
    pub producer: ProducerIdentity,
    pub partitions: Vec<TransactionPartition>,
}

/// The reply to [`VerifyPartitions`]: the partitions that are not part of the transaction. Their
/// error code is TRANSACTION_ABORTABLE.
pub type VerifyPartitionsReply = Result<Vec<TransactionPartition>, TransactionError>;

/// Commits or aborts a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndTxn {
    pub transactional_id: TransactionalId,
    pub producer: ProducerIdentity,
    /// Whether the client commits or aborts.
    pub verdict: Verdict,
    /// Whether the client gets a new identity for its next transaction (v5+, KIP-890). A client can
    /// end a transaction with a lower protocol version than it used to begin it.
    pub raises_epoch: bool,
}

/// The reply to [`EndTxn`]: the identity for the next transaction (v5+).
pub type EndTxnReply = Result<ProducerIdentity, TransactionError>;

/// Reports markers that are replicated, or whose topic was deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompleteMarkers {
    pub markers: Vec<Marker>,
    /// Whether their topics are deleted but can be restored. The coordinator then returns the
    /// markers as postponed ones. Report those when they are replicated or their topic is purged.
    pub postpones: bool,
}

/// Aborts the open transaction of an id, as if it had timed out. The producer can continue with its
/// next transaction if it supports KIP-890.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AbortTransaction {
    pub transactional_id: TransactionalId,
}

/// The reply to [`AbortTransaction`]. INVALID_TXN_STATE: the id has no open transaction, or the
/// transaction is already committing.
pub type AbortTransactionReply = Result<(), TransactionError>;

/// Describes a transactional id. A Kafka request for several ids becomes several requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribeTransaction {
    pub transactional_id: TransactionalId,
}

/// The reply to [`DescribeTransaction`].
pub type DescribeTransactionReply = Result<TransactionDescription, TransactionError>;

/// The description of a transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionDescription {
    pub status: TransactionStatus,
    /// The producer's identity, or the markers' identity while they are being written.
    pub producer: ProducerIdentity,
    pub timeout_ms: i32,
    /// The start time of the last transaction, in ms since 1970. `None` (-1 in the response) in
    /// state `Empty`.
    pub start_timestamp_ms: Option<i64>,
    /// The partitions of the transaction, or those that still need a marker.
    pub topics: Vec<TransactionTopic>,
}

/// Lists transactional ids.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListTransactions {
    /// List only ids in these states. Empty: all states.
    pub statuses: Vec<TransactionStatus>,
    /// List only ids with these producer ids. Empty: all.
    pub producer_ids: Vec<ProducerId>,
    /// List only ids whose transaction started longer ago than this, in ms (v1+).
    pub duration_ms: Option<i64>,
}

/// The reply to [`ListTransactions`], sorted by transactional id.
pub type ListTransactionsReply = Result<Vec<ListedTransaction>, TransactionError>;

/// A transactional id in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedTransaction {
    pub transactional_id: TransactionalId,
    pub producer_id: ProducerId,
    pub status: TransactionStatus,
}

/// Adds spare producer ids that have never been assigned to a producer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddProducerIds {
    pub ids: Vec<ProducerId>,
}

calls! {
    InitProducerId => InitProducerIdReply,
    AddPartitionsToTxn => AddPartitionsToTxnReply,
    VerifyPartitions => VerifyPartitionsReply,
    EndTxn => EndTxnReply,
    CompleteMarkers => (),
    AbortTransaction => AbortTransactionReply,
    DescribeTransaction => DescribeTransactionReply,
    ListTransactions => ListTransactionsReply,
    AddProducerIds => (),
}
