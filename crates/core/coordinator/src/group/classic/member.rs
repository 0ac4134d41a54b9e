//! A member of a classic group.

use std::collections::BTreeSet;

use bytes::Bytes;
use common::pool::Charge;

use crate::{
    GroupError, InstanceId,
    api::{JoinGroup, Protocol},
    context::Context,
    memory,
};

/// A member of a classic group.
#[derive(Debug)]
pub(in crate::group) struct Member {
    pub(in crate::group) instance_id: Option<InstanceId>,
    pub(in crate::group) client_id: String,
    pub(in crate::group) client_host: String,
    pub(in crate::group) session_timeout_ms: i32,
    pub(in crate::group) rebalance_timeout_ms: i32,
    /// The protocols that the member supports, in order of preference. Names are unique.
    pub(in crate::group) protocols: Vec<Protocol>,
    /// The assignment in the current generation. Empty until the leader has sent the assignments.
    pub(in crate::group) assignment: Bytes,
    /// Whether the reply to the first join is still outstanding. Until that reply, the member does
    /// not know its id and cannot send heartbeats.
    pub(in crate::group) is_new: bool,
    /// The memory used by the member. Call `update_memory` after a change.
    pub(in crate::group) memory: Charge,
}

impl Member {
    pub(in crate::group) fn new(request: JoinGroup, memory: Charge) -> Self {
        let mut member = Self {
            instance_id: request.group_instance_id,
            client_id: request.client_id,
            client_host: request.client_host,
            session_timeout_ms: request.session_timeout_ms,
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            protocols: distinct(request.protocols),
            assignment: Bytes::new(),
            is_new: true,
            memory,
        };
        member.update_memory();
        member
    }

    pub(in crate::group) fn update_memory(&mut self) {
        self.memory.resize(self.measure_memory());
    }

    /// Updates the memory after a request has changed the member. If it has grown, the requester
    /// takes it over.
    pub(super) fn update_memory_for(&mut self, ctx: &Context<'_>) {
        let bytes = self.measure_memory();
        if bytes > self.memory.bytes() {
            self.memory.transfer(&ctx.memory.owner());
        }
        self.memory.resize(bytes);
    }

    pub(in crate::group) fn measure_memory(&self) -> usize {
        self.measure_with(self.assignment.len())
    }

    /// The memory of the member with an assignment of this size.
    pub(super) fn measure_with(&self, assignment_bytes: usize) -> usize {
        let instance_id = self.instance_id.as_ref().map_or("", InstanceId::as_str);
        let ids = [self.client_id.as_str(), self.client_host.as_str(), instance_id];
        memory::of_classic_member(ids, &self.protocols, assignment_bytes)
    }

    /// Checks that there is memory for a member after this join. `known` is its current state.
    pub(super) fn check_memory(
        ctx: &Context<'_>,
        known: Option<&Self>,
        request: &JoinGroup,
    ) -> Result<(), GroupError> {
        let instance_id = request.group_instance_id.as_ref().map_or("", InstanceId::as_str);
        let ids = [request.client_id.as_str(), request.client_host.as_str(), instance_id];
        let assignment_bytes = known.map_or(0, |member| member.assignment.len());
        let needed = memory::of_classic_member(ids, &request.protocols, assignment_bytes);
        ctx.claim(known.map(|member| (member.memory.owner(), member.memory.bytes())), needed).map(drop)
    }

    /// Returns the metadata for a protocol. Empty if the member does not support it.
    pub(in crate::group) fn metadata(&self, protocol_name: &str) -> Bytes {
        let found = self.protocols.iter().find(|protocol| protocol.name == protocol_name);
        found.map(|protocol| protocol.metadata.clone()).unwrap_or_default()
    }
}

/// Removes protocols with duplicate names, keeping the first of each.
pub(in crate::group) fn distinct(protocols: Vec<Protocol>) -> Vec<Protocol> {
    // Use a set: a request may contain a very large number of names.
    let mut names = BTreeSet::new();
    let are_first: Vec<bool> =
        protocols.iter().map(|protocol| names.insert(protocol.name.as_str())).collect();
    let kept = protocols.into_iter().zip(are_first).filter(|(_, is_first)| *is_first);
    kept.map(|(protocol, _)| protocol).collect()
}
