//! The memory limit for new groups.

use common::pool::{Owner, Pool};

use super::Coordinator;
use crate::{
    GroupError, GroupId,
    api::ConsumerGroupHeartbeat,
    group::{Group, memory_of_consumer},
    memory::{CONSUMER_GROUP_BYTES, GroupMemory, of_shared_topic},
    offsets::Offsets,
    share_records::SharedTopic,
};

impl Coordinator {
    /// Limits the memory used by the coordinator's groups and offsets. All coordinators with clones
    /// of the same pool share it. Call this before the first record is replayed.
    #[must_use]
    pub fn with_pool(mut self, pool: Pool) -> Self {
        self.offsets = Offsets::new(&pool);
        self.memory = GroupMemory::new(pool);
        self
    }

    /// Whether a request was refused for lack of memory since the last call.
    pub fn take_refusal(&mut self) -> bool {
        std::mem::take(self.memory.has_refused.get_mut())
    }

    /// Computes the memory of all groups and offsets from their current state. Slow: tests compare
    /// it with the pool.
    pub fn measure_memory(&self) -> usize {
        self.groups.values().map(Group::measure_memory).sum::<usize>() + self.offsets.measure_memory()
    }

    /// Charges each loaded group to the owner of one of its parts. A group without parts stays with
    /// the cluster until the next search for unused groups removes it.
    pub(super) fn assign_owners(&mut self) {
        for (group_id, group) in &mut self.groups {
            let owner = group.owner_of_a_part().or_else(|| self.offsets.any_owner(group_id)).cloned();
            group.own_memory().transfer(&owner.unwrap_or(Owner::Cluster));
        }
    }

    /// Checks that the group exists or that there is memory for another one.
    pub(super) fn check_memory_for_group(&self, group_id: &GroupId) -> Result<(), GroupError> {
        if self.groups.contains_key(group_id) {
            return Ok(());
        }
        self.memory.check_new_group(self.config.memory_bytes_max)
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
        self.memory.check(CONSUMER_GROUP_BYTES + memory_of_consumer(request), self.config.memory_bytes_max)
    }

    /// Checks that there is enough memory for a share group that has these partitions.
    pub(super) fn check_memory_for_states(
        &self,
        group_id: &GroupId,
        added: &[SharedTopic],
    ) -> Result<(), GroupError> {
        self.check_memory_for_group(group_id)?;
        let more = match self.groups.get(group_id) {
            Some(Group::Share(group)) => {
                added.iter().filter(|topic| !group.has_states_of(topic)).map(of_shared_topic).sum()
            }
            _ => CONSUMER_GROUP_BYTES + added.iter().map(of_shared_topic).sum::<usize>(),
        };
        if more == 0 { Ok(()) } else { self.memory.check(more, self.config.memory_bytes_max) }
    }
}
