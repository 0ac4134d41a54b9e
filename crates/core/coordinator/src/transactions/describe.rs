//! DescribeTransactions (65) and ListTransactions (66).

use common::Now;

use super::{ProducerIdentity, TransactionError, TransactionStatus, TransactionTopic, Transactions};
use crate::{ProducerId, TransactionalId};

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

impl Transactions {
    pub(super) fn describe_transaction(&self, request: &DescribeTransaction) -> DescribeTransactionReply {
        let entry =
            self.ids.get(&request.transactional_id).ok_or(TransactionError::TransactionalIdNotFound)?;
        Ok(TransactionDescription {
            status: entry.status(),
            producer: entry.visible_producer(),
            timeout_ms: entry.timeout_ms,
            start_timestamp_ms: entry.started_ms,
            topics: entry.topics(),
        })
    }

    pub(super) fn list_transactions(&self, request: &ListTransactions, now: Now) -> Vec<ListedTransaction> {
        let is_long = |started_ms: Option<i64>| match request.duration_ms {
            Some(duration_ms) => {
                started_ms.is_some_and(|started_ms| now.unix_ms.saturating_sub(started_ms) > duration_ms)
            }
            None => true,
        };
        let all = self.ids.iter().map(|(id, entry)| {
            let producer_id = entry.visible_producer().id;
            (entry, ListedTransaction { transactional_id: id.clone(), producer_id, status: entry.status() })
        });
        let listed = all.filter(|(entry, listed)| {
            (request.statuses.is_empty() || request.statuses.contains(&listed.status))
                && (request.producer_ids.is_empty() || request.producer_ids.contains(&listed.producer_id))
                && is_long(entry.started_ms)
        });
        listed.map(|(_, listed)| listed).collect()
    }
}
