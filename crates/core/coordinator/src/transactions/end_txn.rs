//! EndTxn (26): commits or aborts a transaction.

use common::Now;

use super::{
    Action, EndTxn, EndTxnReply, TransactionDecision, TransactionError, Transactions, Verdict,
    transactional::{Partitions, State, Transactional},
};
use crate::TransactionalId;

/// The effect of a valid request.
enum Step {
    /// The transaction ends, or only the epoch is bumped.
    End,
    /// The client is retrying a request that has already taken effect.
    Repeat,
}

impl Transactions {
    pub(super) fn end_txn(
        &mut self,
        decision: &mut TransactionDecision,
        request: &EndTxn,
        now: Now,
    ) -> EndTxnReply {
        let id = &request.transactional_id;
        let entry = self.ids.get(id).ok_or(TransactionError::InvalidProducerIdMapping)?;
        let step = if request.raises_epoch { entry.check_end(request) } else { entry.check_end_v4(request) };
        match step? {
            Step::Repeat => Ok(entry.client),
            Step::End => self.end_transaction(decision, id, request.verdict, request.raises_epoch, now),
        }
    }

    /// Ends the transaction of an id, if there is one, and returns the identity for the next one.
    /// Every path that ends a transaction goes through this function. With `raises_epoch`, the
    /// markers and the next transaction have a higher epoch than this transaction.
    ///
    /// # Errors
    /// Returns [`TransactionError::ConcurrentTransactions`] if a new producer id is needed and no
    /// spare one is available.
    pub(super) fn end_transaction(
        &mut self,
        decision: &mut TransactionDecision,
        id: &TransactionalId,
        verdict: Verdict,
        raises_epoch: bool,
        now: Now,
    ) -> EndTxnReply {
        let current = self.ids.get(id).ok_or(TransactionError::InvalidProducerIdMapping)?.client;
        let next = if raises_epoch { self.next_identity(decision, current)? } else { current };
        let entry = self.ids.get_mut(id).ok_or(TransactionError::InvalidProducerIdMapping)?;
        entry.client = next;
        entry.previous = raises_epoch.then_some(current);
        let owed = match std::mem::replace(&mut entry.state, State::Ended(verdict)) {
            State::Ongoing { partitions, .. } => partitions,
            State::Empty | State::Ending { .. } | State::Ended(_) => Partitions::new(),
        };
        if !owed.is_empty() {
            let marker = if raises_epoch { current.raised() } else { current };
            entry.state = State::Ending { verdict, marker, owed };
        }
        self.store(decision, id, now);
        if let Some(entry) = self.ids.get(id) {
            decision.actions.extend(entry.markers(id, self.coordinator_epoch).map(Action::WriteMarker));
        }
        Ok(next)
    }
}

impl Transactional {
    /// Checks a request of v5 or later.
    fn check_end(&self, request: &EndTxn) -> Result<Step, TransactionError> {
        let is_previous = self.previous == Some(request.producer);
        match (&self.state, request.verdict) {
            (State::Ending { verdict, .. }, requested) if is_previous && *verdict == requested => {
                Ok(Step::Repeat)
            }
            (State::Ending { .. }, _) => Err(TransactionError::ConcurrentTransactions),
            (State::Ended(verdict), requested) if is_previous && *verdict == requested => Ok(Step::Repeat),
            (State::Ended(Verdict::Commit), Verdict::Abort) if is_previous => {
                Err(TransactionError::InvalidTxnState)
            }
            _ if is_previous => Err(TransactionError::ProducerFenced),
            (State::Ongoing { .. }, _) | (State::Empty | State::Ended(_), Verdict::Abort) => {
                self.check_producer(request.producer).map(|()| Step::End)
            }
            (State::Empty | State::Ended(_), Verdict::Commit) => {
                self.check_producer(request.producer).and(Err(TransactionError::InvalidTxnState))
            }
        }
    }

    /// Checks a request below v5. The client's identity does not change when a transaction ends, so
    /// a retry carries the current identity. It carries the previous one if the first request used
    /// a higher version, as when Flink retries a commit from another process.
    fn check_end_v4(&self, request: &EndTxn) -> Result<Step, TransactionError> {
        let is_repeated_commit =
            self.previous == Some(request.producer) && request.verdict == Verdict::Commit;
        match &self.state {
            State::Ending { verdict, .. } => {
                let is_repeated_end = self.previous.is_none() && self.client == request.producer;
                let is_repeat = *verdict == request.verdict && (is_repeated_end || is_repeated_commit);
                if is_repeat { Ok(Step::Repeat) } else { Err(TransactionError::ConcurrentTransactions) }
            }
            State::Ended(Verdict::Commit) if is_repeated_commit => Ok(Step::Repeat),
            State::Ended(verdict) => {
                self.check_producer(request.producer)?;
                if *verdict == request.verdict {
                    Ok(Step::Repeat)
                } else {
                    Err(TransactionError::InvalidTxnState)
                }
            }
            State::Ongoing { .. } => self.check_producer(request.producer).map(|()| Step::End),
            State::Empty => self.check_producer(request.producer).and(Err(TransactionError::InvalidTxnState)),
        }
    }
}
