//! Passes each request to its handler, and parks it while a transaction ends.

use common::{Now, Token};

use super::{
    AddPartitionsToTxn, EndTxn, InitProducerId, Reply, Request, TransactionDecision, TransactionError,
    Transactions, transactional::ParkedRequest,
};
use crate::TransactionalId;

/// How long a request can stay parked, in ms. A parked request blocks its connection.
const PARKED_MS: i64 = 1_000;

impl Transactions {
    /// Handles a request. The decision contains the reply unless the request is parked.
    pub fn handle(&mut self, token: Token, request: Request, now: Now) -> TransactionDecision {
        if let Request::InitProducerId(request) = &request {
            self.add_spare_id(request.spare_id);
        }
        let mut decision = TransactionDecision::default();
        let deadline_ms = now.monotonic_ms.saturating_add(PARKED_MS);
        self.serve(&mut decision, ParkedRequest { token, request, deadline_ms }, now);
        decision
    }

    /// Handles a request that is new or was parked. Parks it if a transaction has to end first.
    pub(super) fn serve(&mut self, decision: &mut TransactionDecision, received: ParkedRequest, now: Now) {
        let reply = match &received.request {
            Request::InitProducerId(request) => {
                Reply::InitProducerId(self.init_producer_id(decision, request, now))
            }
            Request::AddPartitionsToTxn(request) => {
                Reply::AddPartitionsToTxn(self.add_partitions(decision, request, now))
            }
            Request::VerifyPartitions(request) => {
                Reply::VerifyPartitions(self.verify_partitions(decision, request, now))
            }
            Request::EndTxn(request) => Reply::EndTxn(self.end_txn(decision, request, now)),
            Request::CompleteMarkers(request) => {
                self.complete_markers(decision, request, now);
                Reply::CompleteMarkers(())
            }
            Request::AbortTransaction(request) => {
                Reply::AbortTransaction(self.abort_transaction(decision, request, now))
            }
            Request::DescribeTransaction(request) => {
                Reply::DescribeTransaction(self.describe_transaction(request))
            }
            Request::ListTransactions(request) => {
                Reply::ListTransactions(Ok(self.list_transactions(request, now)))
            }
            Request::AddProducerIds(request) => {
                request.ids.iter().for_each(|id| self.add_spare_id(*id));
                Reply::AddProducerIds(())
            }
        };
        let is_due = received.deadline_ms <= now.monotonic_ms;
        if let Some(id) = waits_for(&received.request, &reply).cloned()
            && !is_due
            && let Some(entry) = self.ids.get_mut(&id)
            && entry.can_park()
        {
            entry.parked.push(received);
            self.set_timer(&id, now);
        } else {
            decision.replies.push((received.token, reply));
        }
    }
}

/// Returns the id whose transaction has to end before the request can be handled, if the reply says
/// so. A verification never waits, because the partition may belong to the transaction that is
/// ending.
fn waits_for<'a>(request: &'a Request, reply: &Reply) -> Option<&'a TransactionalId> {
    match (request, reply) {
        (
            Request::InitProducerId(InitProducerId { transactional_id, .. }),
            Reply::InitProducerId(Err(TransactionError::ConcurrentTransactions)),
        )
        | (
            Request::AddPartitionsToTxn(AddPartitionsToTxn { transactional_id, .. }),
            Reply::AddPartitionsToTxn(Err(TransactionError::ConcurrentTransactions)),
        )
        | (
            Request::EndTxn(EndTxn { transactional_id, .. }),
            Reply::EndTxn(Err(TransactionError::ConcurrentTransactions)),
        ) => Some(transactional_id),
        _ => None,
    }
}
