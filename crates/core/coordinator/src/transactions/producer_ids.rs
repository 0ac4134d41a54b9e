//! Spare producer ids. An identity gets a new producer id when its epochs are exhausted.

use super::{Action, ProducerIdentity, TransactionDecision, TransactionError, Transactions};
use crate::ProducerId;

const SPARE_IDS_MAX: usize = 16;

impl Transactions {
    /// Stores a spare id for later use, unless there are already enough.
    pub(super) fn add_spare_id(&mut self, id: ProducerId) {
        if self.spare_ids.len() < SPARE_IDS_MAX {
            self.spare_ids.push_back(id);
        }
    }

    /// Returns an identity with a producer id that was never used.
    ///
    /// # Errors
    /// Returns [`TransactionError::ConcurrentTransactions`] if no spare id is available. The
    /// decision then requests more.
    pub(super) fn new_identity(
        &mut self,
        decision: &mut TransactionDecision,
    ) -> Result<ProducerIdentity, TransactionError> {
        match self.spare_ids.pop_front() {
            Some(id) => Ok(ProducerIdentity { id, epoch: 0 }),
            None => {
                decision.actions.push(Action::AllocateProducerIds);
                Err(TransactionError::ConcurrentTransactions)
            }
        }
    }

    /// Returns the identity that replaces `current`: the next epoch, or another producer id.
    pub(super) fn next_identity(
        &mut self,
        decision: &mut TransactionDecision,
        current: ProducerIdentity,
    ) -> Result<ProducerIdentity, TransactionError> {
        if current.epoch < self.config.producer_epoch_max {
            Ok(current.raised())
        } else {
            self.new_identity(decision)
        }
    }
}
