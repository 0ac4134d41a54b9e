//! The memory usage of a streams group.

use common::pool::Owner;

use super::{
    group::StreamsGroup,
    member::{Member, described},
    topology::{TaskId, Topology},
};
use crate::{
    InstanceId, MemberId,
    api::StreamsGroupHeartbeat,
    context::Context,
    memory::{self, CONSUMER_GROUP_BYTES},
    streams_records::StreamsMemberMetadata,
};

/// The first nodes of a member's sets of tasks.
const TASK_SETS_BYTES: usize = 1_536;

/// A task in a target or in a current assignment, with its epoch and its entry among the holders.
const TASK_BYTES: usize = 192;

impl StreamsGroup {
    /// Keeps the task offsets of a heartbeat.
    pub(super) fn store_offsets(&mut self, ctx: &Context<'_>, request: &StreamsGroupHeartbeat) {
        let Some(member) = self.members.get_mut(&request.member_id) else { return };
        if let Some(offsets) = &request.task_offsets {
            member.offsets.replace(ctx, offsets);
        }
        if let Some(offsets) = &request.task_end_offsets {
            member.end_offsets.replace(ctx, offsets);
        }
    }

    /// Computes the group's memory usage from its current state.
    pub(crate) fn measure_memory(&self) -> usize {
        let members = self.members.iter().map(|(member_id, member)| {
            member.measure(member_id).1 + member.offsets.measure() + member.end_offsets.measure()
        });
        let topology = self.measure_topology().map_or(0, |(_, bytes)| bytes);
        CONSUMER_GROUP_BYTES + self.id.as_str().len() + topology + members.sum::<usize>()
    }

    pub(super) fn measure_topology(&self) -> Option<(Owner, usize)> {
        self.topology.as_ref().map(|stored| (stored.owner.clone(), of_topology(&stored.topology)))
    }

    /// The owner of the topology.
    pub(crate) fn owner_of_a_part(&self) -> Option<&Owner> {
        self.topology.as_ref().map(|stored| &stored.owner)
    }
}

impl Member {
    /// The owner and the memory of the member's records. The current assignment counts as at least
    /// the target, so reaching it needs no more memory.
    pub(super) fn measure(&self, member_id: &MemberId) -> (Owner, usize) {
        let of_task = |task: &TaskId| TASK_BYTES + task.subtopology.len();
        let target: usize = self.target.all().map(of_task).sum();
        let current: usize = self.current.held().map(of_task).sum();
        let bytes =
            of_metadata(&self.metadata) + memory::of_member_id(member_id) + target + current.max(target);
        (self.metadata.owner.clone(), bytes)
    }
}

/// The memory of a new group whose first member sends this heartbeat.
pub(crate) fn memory_of_streams_group(request: &StreamsGroupHeartbeat) -> usize {
    let member = of_metadata(&described(StreamsMemberMetadata::default(), request));
    CONSUMER_GROUP_BYTES + request.topology.as_deref().map_or(0, of_topology) + member
}

pub(super) fn of_metadata(metadata: &StreamsMemberMetadata) -> usize {
    let StreamsMemberMetadata { client_id, client_host, process_id, rack_id, .. } = metadata;
    let host = metadata.user_endpoint.as_ref().map(|endpoint| &endpoint.host);
    let tags = metadata.client_tags.iter().flat_map(|(key, value)| [key, value]);
    let texts = [client_id, client_host, process_id].into_iter().chain(rack_id).chain(host).chain(tags);
    let instance_id = metadata.instance_id.as_ref().map_or("", InstanceId::as_str);
    TASK_SETS_BYTES + memory::of_member(memory::of_names(texts) + instance_id.len())
}

/// Counted twice, because the group also has indexes of the source topics and the missing topics.
fn of_topology(topology: &Topology) -> usize {
    2 * topology.memory_bytes()
}
