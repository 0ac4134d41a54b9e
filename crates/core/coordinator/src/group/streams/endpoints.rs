//! Endpoint information: which instance answers interactive queries for which partitions.
//!
//! Its epoch is a hash of its content. A counter would start again after a failover, and a member
//! could then have the current number with outdated information.

use std::sync::Arc;

use common::{Fnv1a, SplitMix64};

use super::{endpoint_information::EndpointInformation, group::StreamsGroup, member::Member};
use crate::api::{Endpoint, StreamsGroupHeartbeat};

impl StreamsGroup {
    /// Returns the epoch of the endpoint information, and the information if the member needs it.
    /// The epoch is 0 while no member has an endpoint.
    pub(super) fn endpoints_for(
        &mut self,
        request: &StreamsGroupHeartbeat,
    ) -> (i32, Option<EndpointInformation>) {
        let hash = self.endpoints_hash ^ self.layout.hash.cast_unsigned();
        let positive = i32::try_from(hash % u64::from(i32::MAX.unsigned_abs())).unwrap_or(0) + 1;
        let epoch = if self.endpoints_hash == 0 { 0 } else { positive };
        let member = self.members.get_mut(&request.member_id);
        let was_sent = member.is_some_and(|member| std::mem::replace(&mut member.has_endpoints, true));
        if request.endpoint_information_epoch == epoch && (was_sent || epoch == 0) {
            return (epoch, None);
        }
        let members = self.members.values().filter(|member| member.metadata.user_endpoint.is_some());
        let members = members.map(|member| (Arc::clone(&member.metadata), Arc::clone(&member.current)));
        (
            epoch,
            Some(EndpointInformation { inputs: Arc::clone(&self.layout.inputs), members: members.collect() }),
        )
    }
}

impl Member {
    /// A hash of the member's entry in the endpoint information, or 0 if it has none.
    pub(super) fn endpoint_hash(&self) -> u64 {
        let Some(Endpoint { host, port }) = &self.metadata.user_endpoint else { return 0 };
        let assigned = &self.current.assigned;
        let start = Fnv1a::default().bytes(&port.to_be_bytes()).bytes(&assigned.active.len().to_be_bytes());
        let tasks = assigned.all().fold(start, |hash, task| {
            hash.bytes(&task.partition.to_be_bytes()).bytes(task.subtopology.as_bytes())
        });
        // FNV is almost linear in its last bytes. Without mixing, the sum could stay the same when
        // `app-1` and `app-2` exchange their tasks.
        SplitMix64::new(tasks.bytes(host.as_bytes()).value()).next_u64()
    }
}
