//! Members of a consumer group that use the classic protocol.
//!
//! Their generation is their member epoch, and none of them is the leader. A member joins, fetches
//! its assignment, and has to join again for each further step towards its target.

use std::collections::BTreeSet;

use common::{CollectTree, DepartureReason};
use kafka_wire::consumer_protocol::Subscription;

use super::{group::ConsumerGroup, heartbeat::distinct, member::Member};
use crate::{
    GroupError, MemberId,
    api::{
        Heartbeat, HeartbeatReply, JoinGroup, JoinGroupReply, JoinRejection, JoinedGeneration, LeaveGroup,
        LeaveResult, LeavingMember, Protocol, SyncGroup, SyncGroupReply, SyncedAssignment,
    },
    context::{Context, new_member_id},
    embedded::{encode_assignment, known_partitions},
    group::members::MemberState,
    memory::of_pending_member,
    records::ClassicMemberMetadata,
    sizes,
    timers::Timer,
};

impl ConsumerGroup {
    /// Handles JoinGroup. The reply does not wait for other members.
    pub(crate) fn join(&mut self, ctx: &mut Context<'_>, request: &JoinGroup) -> JoinGroupReply {
        let is_new = request.member_id.is_empty();
        let member_id = if is_new {
            new_member_id(&request.client_id, request.group_instance_id.as_ref(), request.fresh_id)
        } else {
            request.member_id.clone()
        };
        let reject = |error| JoinRejection { error, member_id: MemberId::default() };
        let metadata = self.check_join(ctx, request, &member_id).map_err(reject)?;
        if is_new && request.group_instance_id.is_none() && request.require_known_member_id {
            let charge = ctx.memory.charge(of_pending_member(member_id.as_str()));
            self.pending_members.insert(member_id.clone(), charge);
            ctx.restart_session(&self.id, &member_id, request.session_timeout_ms);
            return Err(JoinRejection { error: GroupError::MemberIdRequired, member_id });
        }
        let subscription =
            Subscription::parse(metadata).ok_or_else(|| reject(GroupError::InconsistentGroupProtocol))?;
        self.find_or_add_classic(ctx, request, &member_id).map_err(reject)?;
        let is_new_subscription = self.update(ctx, &member_id, |metadata| {
            // A static member stays static even if this request omits its instance id.
            metadata.instance_id = request.group_instance_id.clone().or_else(|| metadata.instance_id.take());
            metadata.rack_id = subscription.rack_id.map(str::to_owned);
            metadata.client_id.clone_from(&request.client_id);
            metadata.client_host.clone_from(&request.client_host);
            metadata.rebalance_timeout_ms = request.rebalance_timeout_ms;
            metadata.subscribed_topic_names =
                distinct(subscription.topics.iter().copied().map(str::to_owned).collect());
            metadata.subscribed_topic_regex = None;
            metadata.server_assignor = None;
            metadata.classic_member_metadata = Some(ClassicMemberMetadata {
                session_timeout_ms: request.session_timeout_ms,
                supported_protocols: request.protocols.clone(),
            });
        });
        let is_new_subscription = is_new_subscription.map_err(reject)?;
        if is_new_subscription || self.needs_new_target {
            self.members_changed(ctx);
        }
        let owned = known_partitions(&subscription.owned_partitions, ctx.topics);
        self.reconcile(ctx, &member_id, Some(&owned));
        self.restart_session(ctx, &member_id);
        // The member has to fetch its assignment in time.
        ctx.set_timer(self.step_timer(&member_id), request.rebalance_timeout_ms);
        let member = self.members.get(&member_id).ok_or_else(|| reject(GroupError::UnknownMemberId))?;
        Ok(JoinedGeneration {
            generation_id: member.current.epoch,
            protocol_type: "consumer".to_owned(),
            protocol_name: protocol_name(member),
            leader: MemberId::default(),
            member_id,
            members: Vec::new(),
            skip_assignment: false,
        })
    }

    fn check_join<'a>(
        &self,
        ctx: &Context<'_>,
        request: &'a JoinGroup,
        member_id: &MemberId,
    ) -> Result<&'a [u8], GroupError> {
        self.check_room(member_id, ctx.config.group_consumer_max_size)?;
        ctx.config.check_record(sizes::of_classic_consumer(request))?;
        if request.member_id.is_empty() && request.group_instance_id.is_none() {
            ctx.check_memory(of_pending_member(member_id.as_str()))?;
        }
        let mut known_by_all: BTreeSet<&str> = protocol_names(&request.protocols).collect_tree();
        let classic =
            self.members.values().filter_map(|member| member.metadata.classic_member_metadata.as_ref());
        for member in classic {
            let also: BTreeSet<&str> = protocol_names(&member.supported_protocols).collect_tree();
            known_by_all.retain(|name| also.contains(name));
        }
        let supports = request.protocol_type == "consumer" && !known_by_all.is_empty();
        let metadata =
            request.protocols.first().filter(|_| supports).map(|protocol| protocol.metadata.as_ref());
        metadata.ok_or(GroupError::InconsistentGroupProtocol)
    }

    fn find_or_add_classic(
        &mut self,
        ctx: &mut Context<'_>,
        request: &JoinGroup,
        member_id: &MemberId,
    ) -> Result<(), GroupError> {
        let Some(instance_id) = &request.group_instance_id else {
            // A member whose session has ended must get an error, because it may still use its old
            // partitions.
            let is_known =
                self.pending_members.remove(member_id).is_some() || self.members.contains_key(member_id);
            let is_welcome = request.member_id.is_empty() || is_known;
            return if is_welcome { Ok(()) } else { Err(GroupError::UnknownMemberId) };
        };
        match self.static_members.get(instance_id).cloned() {
            Some(former) if request.member_id.is_empty() => self.replace(ctx, &former, member_id),
            Some(current) if current != *member_id => return Err(GroupError::FencedInstanceId),
            None if !request.member_id.is_empty() => return Err(GroupError::UnknownMemberId),
            Some(_) | None => {}
        }
        Ok(())
    }

    /// Handles SyncGroup: returns the assignment of the member.
    pub(crate) fn sync(&mut self, ctx: &mut Context<'_>, request: &SyncGroup) -> SyncGroupReply {
        let member_id = &request.member_id;
        let member = self.classic_member(member_id, request.group_instance_id.as_ref())?;
        check_generation(member, request.generation_id)?;
        // The protocol may differ if the member joined while this was a classic group. It does not
        // matter, because the coordinator computes the assignment.
        let protocol_name = request.protocol_name.clone().unwrap_or_else(|| protocol_name(member));
        if request.protocol_type.as_ref().is_some_and(|given| given != "consumer") {
            return Err(GroupError::InconsistentGroupProtocol);
        }
        if self.epoch > member.current.epoch && member.current.state != MemberState::UnrevokedPartitions {
            self.start_step_timer(ctx, member_id);
            return Err(GroupError::RebalanceInProgress);
        }
        // REBALANCE_IN_PROGRESS takes precedence, because consumers cannot recover from this error.
        // The record of a classic group has one protocol, so a failover forgets a member's others.
        if !supports_protocol(member, &protocol_name) {
            return Err(GroupError::InconsistentGroupProtocol);
        }
        let assignment = encode_assignment(member.assignment_version(), &member.current.assigned, ctx.topics);
        ctx.timers.cancel(self.step_timer(member_id));
        self.restart_session(ctx, member_id);
        Ok(SyncedAssignment { protocol_type: "consumer".to_owned(), protocol_name, assignment })
    }

    /// Handles a heartbeat. The member has to join again if the group epoch has increased, if it
    /// has to revoke partitions, or if partitions that it waits for are free.
    pub(crate) fn classic_heartbeat(&mut self, ctx: &mut Context<'_>, request: &Heartbeat) -> HeartbeatReply {
        let member_id = &request.member_id;
        let member = self.classic_member(member_id, request.group_instance_id.as_ref())?;
        check_generation(member, request.generation_id)?;
        self.restart_session(ctx, member_id);
        let has_next_step = match member.current.state {
            _ if member.current.epoch < self.epoch => true,
            MemberState::UnrevokedPartitions => true,
            MemberState::UnreleasedPartitions => !self.waits_for_others(member_id),
            MemberState::Stable => false,
        };
        if has_next_step {
            self.start_step_timer(ctx, member_id);
            return Err(GroupError::RebalanceInProgress);
        }
        Ok(())
    }

    /// Handles LeaveGroup.
    pub(crate) fn leave(&mut self, ctx: &mut Context<'_>, request: LeaveGroup) -> Vec<LeaveResult> {
        let mut leaving = Vec::new();
        let results = request.members.into_iter().map(|member| {
            let found = self.leaving_member(&member);
            let result = found.map(|member_id| leaving.push(member_id));
            LeaveResult { member, result }
        });
        let results = results.collect();
        leaving.sort_unstable();
        leaving.dedup();
        self.remove(ctx, &leaving, DepartureReason::Left);
        results
    }

    fn leaving_member(&self, leaving: &LeavingMember) -> Result<MemberId, GroupError> {
        // An administrator identifies a static member of either protocol by its instance id alone.
        if let Some(instance_id) = leaving.group_instance_id.as_ref().filter(|_| leaving.member_id.is_empty())
        {
            return self.static_members.get(instance_id).cloned().ok_or(GroupError::UnknownMemberId);
        }
        self.member(&leaving.member_id, leaving.group_instance_id.as_ref())?;
        Ok(leaving.member_id.clone())
    }

    fn classic_member(
        &self,
        member_id: &MemberId,
        instance_id: Option<&crate::InstanceId>,
    ) -> Result<&Member, GroupError> {
        let member = self.member(member_id, instance_id)?;
        if member.is_classic() { Ok(member) } else { Err(GroupError::UnknownMemberId) }
    }

    /// Whether every target partition that the member lacks is still owned by another member.
    fn waits_for_others(&self, member_id: &MemberId) -> bool {
        let Some(target) = self.targets.get(member_id) else { return false };
        let mut missing = target.iter().filter(|partition| self.owners.get(partition) != Some(member_id));
        missing.all(|partition| !self.is_free_for(member_id, partition))
    }

    fn start_step_timer(&self, ctx: &mut Context<'_>, member_id: &MemberId) {
        let timer = self.step_timer(member_id);
        if let Some(member) = self.members.get(member_id).filter(|_| !ctx.timers.is_set(&timer)) {
            ctx.set_timer(timer, member.metadata.rebalance_timeout_ms);
        }
    }

    fn step_timer(&self, member_id: &MemberId) -> Timer {
        Timer::Step(self.id.clone(), member_id.clone())
    }
}

fn check_generation(member: &Member, requested: i32) -> Result<(), GroupError> {
    let current = member.current.epoch;
    if requested == current { Ok(()) } else { Err(GroupError::IllegalGeneration { requested, current }) }
}

/// The protocol name for the reply: the first one that the member supports. The choice is
/// irrelevant, because the coordinator computes the assignment.
fn protocol_name(member: &Member) -> String {
    let classic = member.metadata.classic_member_metadata.as_ref();
    let first = classic.and_then(|classic| classic.supported_protocols.first());
    first.map(|protocol| protocol.name.clone()).unwrap_or_default()
}

fn supports_protocol(member: &Member, protocol_name: &str) -> bool {
    let classic = member.metadata.classic_member_metadata.as_ref();
    classic
        .is_some_and(|classic| protocol_names(&classic.supported_protocols).any(|name| name == protocol_name))
}

fn protocol_names(protocols: &[Protocol]) -> impl Iterator<Item = &str> {
    protocols.iter().map(|protocol| protocol.name.as_str())
}
