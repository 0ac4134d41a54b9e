//! The memory limit for new groups.

use super::Coordinator;
use crate::{
    GroupError, GroupId, MemoryBudget,
    api::ConsumerGroupHeartbeat,
    group::{Group, memory_of_consumer},
    memory::CONSUMER_GROUP_BYTES,
    offsets::Offsets,
};

impl Coordinator {
    /// Limits the memory used by the coordinator's groups and offsets. All coordinators with clones
    /// of the same budget share it. Call this before the first record is replayed.
    #[must_use]
    pub fn with_memory_budget(mut self, budget: MemoryBudget) -> Self {
        self.offsets = Offsets::with_budget(&budget);
        self.memory = budget;
        self
    }

    /// Computes the memory of all groups and offsets from their current state. Slow: tests compare
    /// it with the budget.
    pub fn measure_memory(&self) -> usize {
        self.groups.values().map(Group::measure_memory).sum::<usize>() + self.offsets.measure_memory()
    }

    /// Checks that the group exists or that there is memory for another one.
    pub(super) fn check_memory_for_group(&self, group_id: &GroupId) -> Result<(), GroupError> {
        let max = self.config.memory_bytes_max;
        let has_memory = self.groups.contains_key(group_id) || self.memory.has_room_for_group(max);
        if has_memory { Ok(()) } else { Err(GroupError::GroupMemoryExhausted { max }) }
    }

    /// Checks that there is enough memory for a consumer that joins with ConsumerGroupHeartbeat. An
    /// existing consumer group performs this check itself. A rejected heartbeat does not convert a
    /// classic group.
    pub(super) fn check_memory_for_consumer(
        &self,
        request: &ConsumerGroupHeartbeat,
    ) -> Result<(), GroupError> {
        if let Some(Group::Consumer(_)) = self.groups.get(&request.group_id) {
            return Ok(());
        }
        self.check_memory_for_group(&request.group_id)?;
        let max = self.config.memory_bytes_max;
        let has_memory = self.memory.has_room(CONSUMER_GROUP_BYTES + memory_of_consumer(request), max);
        if has_memory { Ok(()) } else { Err(GroupError::GroupMemoryExhausted { max }) }
    }
}
