//! InitProducerId (22): assigns an identity to a producer and fences earlier producers with the
//! same transactional id.

use common::{Now, pool::Requester};

use super::{
    InitProducerId, InitProducerIdReply, ProducerIdentity, TransactionDecision, TransactionError,
    Transactions, Verdict,
    config::TRANSACTIONAL_ID_BYTES_MAX,
    transactional::{State, Transactional},
};
use crate::memory::of_transactional_id;

impl Transactions {
    pub(super) fn init_producer_id(
        &mut self,
        decision: &mut TransactionDecision,
        request: &InitProducerId,
        now: Now,
    ) -> InitProducerIdReply {
        let InitProducerId { transactional_id: id, transaction_timeout_ms: timeout_ms, producer, .. } =
            request;
        if !(1..=TRANSACTIONAL_ID_BYTES_MAX).contains(&id.as_str().len()) {
            return Err(TransactionError::InvalidTransactionalId);
        }
        let max = self.config.transaction_max_timeout_ms;
        if !(1..=max).contains(timeout_ms) {
            return Err(TransactionError::InvalidTransactionTimeout { requested: *timeout_ms, max });
        }
        let Some(entry) = self.ids.get(id) else {
            // The producer may have been fenced before the eviction. It must not get the id back.
            if producer.is_some() && self.may_have_evicted(now) {
                return Err(TransactionError::ProducerFenced);
            }
            let Requester { owner, class } = &request.requester;
            let bytes = of_transactional_id(id.as_str(), owner, 0);
            self.memory.check(owner, *class, bytes, self.config.memory_bytes_max)?;
            let client = self.new_identity(decision)?;
            self.ids.insert(id.clone(), Transactional::new(client, owner.clone()));
            return Ok(self.initialize(decision, request, client, None, now));
        };
        let client = entry.client;
        match (&entry.state, *producer) {
            (State::Ending { .. }, _) => Err(TransactionError::ConcurrentTransactions),
            (State::Ongoing { .. }, producer) if producer.is_none_or(|producer| producer == client) => {
                self.end_transaction(decision, id, Verdict::Abort, true, now)?;
                Err(TransactionError::ConcurrentTransactions)
            }
            (State::Empty | State::Ended(_), producer)
                if producer.is_none_or(|producer| producer == client) =>
            {
                let next = self.next_identity(decision, client)?;
                Ok(self.initialize(decision, request, next, producer, now))
            }
            // The response to an earlier request was lost.
            (State::Empty | State::Ended(_), producer) if producer == entry.previous => Ok(client),
            _ => Err(TransactionError::ProducerFenced),
        }
    }

    fn initialize(
        &mut self,
        decision: &mut TransactionDecision,
        request: &InitProducerId,
        client: ProducerIdentity,
        previous: Option<ProducerIdentity>,
        now: Now,
    ) -> ProducerIdentity {
        let id = &request.transactional_id;
        if let Some(entry) = self.ids.get_mut(id) {
            entry.client = client;
            entry.previous = previous;
            entry.timeout_ms = request.transaction_timeout_ms;
            entry.owner = request.requester.owner.clone();
            entry.class = request.requester.class;
            entry.started_ms = None;
            entry.state = State::Empty;
        }
        self.store_and_evict(decision, id, now);
        client
    }
}
