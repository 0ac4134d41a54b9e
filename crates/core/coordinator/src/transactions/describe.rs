//! DescribeTransactions (65) and ListTransactions (66).

use common::Now;

use super::{
    DescribeTransaction, DescribeTransactionReply, ListTransactions, ListedTransaction,
    TransactionDescription, TransactionError, Transactions,
};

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
