//! Aborts a transaction at an administrator's request. Kafka has no such request: its tools fence
//! the producer with InitProducerId, or write a marker to a partition whose coordinator does not
//! know the transaction.

use common::Now;

use super::{
    AbortTransaction, AbortTransactionReply, TransactionDecision, TransactionError, Transactions, Verdict,
    transactional::State,
};

impl Transactions {
    pub(super) fn abort_transaction(
        &mut self,
        decision: &mut TransactionDecision,
        request: &AbortTransaction,
        now: Now,
    ) -> AbortTransactionReply {
        let id = &request.transactional_id;
        let entry = self.ids.get(id).ok_or(TransactionError::TransactionalIdNotFound)?;
        match entry.state {
            State::Ongoing { .. } => self.end_transaction(decision, id, Verdict::Abort, true, now).map(drop),
            State::Ending { verdict: Verdict::Abort, .. } => Ok(()),
            State::Empty | State::Ending { .. } | State::Ended(_) => Err(TransactionError::InvalidTxnState),
        }
    }
}
