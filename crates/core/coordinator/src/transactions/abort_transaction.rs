//! Aborts a transaction at an administrator's request. Kafka has no such request: its tools fence
//! the producer with InitProducerId, or write a marker to a partition whose coordinator does not
//! know the transaction.

use common::Now;

use super::{TransactionDecision, TransactionError, Transactions, Verdict, transactional::State};
use crate::TransactionalId;

/// Aborts the open transaction of an id, as if it had timed out. The producer can continue with its
/// next transaction if it supports KIP-890.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AbortTransaction {
    pub transactional_id: TransactionalId,
}

/// The reply to [`AbortTransaction`]. INVALID_TXN_STATE: the id has no open transaction, or the
/// transaction is already committing.
pub type AbortTransactionReply = Result<(), TransactionError>;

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
