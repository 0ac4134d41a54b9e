//! Memory accounting and the memory limit for transactional ids.

use super::{
    TransactionError, Transactions,
    transactional::{State, Transactional},
};
use crate::{MemoryBudget, TransactionalId, memory::of_transactional_id};

impl Transactions {
    /// Limits the memory used by the coordinator's transactional ids. All coordinators with clones
    /// of the same budget share it. Call this before the first record is replayed.
    #[must_use]
    pub fn with_memory_budget(mut self, budget: MemoryBudget) -> Self {
        self.memory = budget;
        self
    }

    /// Computes the memory usage of all transactional ids from their current state. Slow: tests
    /// compare it with the budget.
    pub fn measure_memory(&self) -> usize {
        self.ids.iter().map(|(id, entry)| entry.measure_memory(id)).sum()
    }

    /// Checks that there is memory for another transactional id.
    pub(super) fn check_memory_for_id(&self, id: &TransactionalId) -> Result<(), TransactionError> {
        let max = self.config.memory_bytes_max;
        let bytes = of_transactional_id(id.as_str(), 0);
        let has_memory = self.memory.has_room_for_transactional_id(bytes, max);
        if has_memory { Ok(()) } else { Err(TransactionError::MemoryExhausted { max }) }
    }
}

impl Transactional {
    /// Updates the memory usage for the current number of partitions.
    pub(super) fn update_memory(&mut self, id: &TransactionalId) {
        self.memory.resize(self.measure_memory(id));
    }

    fn measure_memory(&self, id: &TransactionalId) -> usize {
        let partitions = match &self.state {
            State::Ongoing { partitions, .. } | State::Ending { owed: partitions, .. } => partitions.len(),
            State::Empty | State::Ended(_) => 0,
        };
        of_transactional_id(id.as_str(), partitions)
    }
}
