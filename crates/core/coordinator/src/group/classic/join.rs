//! JoinGroup: a member joins for the first time or again.

use common::Token;

use super::{
    group::{ClassicGroup, Phase},
    member::{Member, distinct},
};
use crate::{
    GroupError, MemberId, Reply,
    api::{JoinGroup, JoinRejection, JoinedGeneration, JoinedMember},
    context::{Context, new_member_id},
    memory::of_pending_member,
    timers::Timer,
};

/// How long a new member's join request can wait, in ms. Its client may be gone, and it has no
/// session yet to detect that.
const NEW_MEMBER_JOIN_TIMEOUT_MS: i32 = 5 * 60 * 1_000;

impl ClassicGroup {
    /// Handles a join. The reply is sent now, or when all members have joined.
    pub(crate) fn join(&mut self, ctx: &mut Context<'_>, token: Token, request: JoinGroup) {
        let member_id = request.member_id.clone();
        if let Err(error) = self.check_room(ctx, &request) {
            self.remove_pending(ctx, &member_id);
            reject_join(ctx, token, MemberId::default(), error);
            return self.complete_join_if_all_joined(ctx);
        }
        if !self.supports(&request) {
            return reject_join(ctx, token, member_id, GroupError::InconsistentGroupProtocol);
        }
        if member_id.is_empty() {
            self.join_new(ctx, token, request);
        } else {
            self.join_known(ctx, token, request);
        }
    }

    /// Checks that adding the member exceeds neither the group size limit nor the memory limit.
    fn check_room(&self, ctx: &Context<'_>, request: &JoinGroup) -> Result<(), GroupError> {
        let max = ctx.config.group_max_size;
        let returning = request.group_instance_id.as_ref().and_then(|id| self.static_members.get(id));
        if returning.is_none() && !self.has_room_for(&request.member_id, max) {
            return Err(GroupError::GroupMaxSizeReached { max });
        }
        let known = self.members.get(returning.unwrap_or(&request.member_id));
        Member::check_memory(ctx, known, request)
    }

    /// Whether the member can join without exceeding `group.max.size`. During a rebalance, only
    /// members that have already joined count.
    fn has_room_for(&self, member_id: &MemberId, max: usize) -> bool {
        match self.phase {
            Phase::Empty => true,
            Phase::Preparing(_) => self.parked_joins.contains_key(member_id) || self.parked_joins.len() < max,
            Phase::Completing | Phase::Stable => {
                self.members.contains_key(member_id) || self.members.len() < max
            }
        }
    }

    fn join_new(&mut self, ctx: &mut Context<'_>, token: Token, request: JoinGroup) {
        let instance_id = request.group_instance_id.as_ref();
        let member_id = new_member_id(&request.client_id, instance_id, request.fresh_id);
        match instance_id.and_then(|id| self.static_members.get(id)).cloned() {
            Some(replaced) => self.replace_static_member(ctx, token, request, &replaced, member_id),
            None if instance_id.is_none() && request.require_known_member_id => {
                let charge = ctx.memory.charge(of_pending_member(member_id.as_str()));
                self.pending_members.insert(member_id.clone(), charge);
                ctx.restart_session(&self.id, &member_id, request.session_timeout_ms);
                reject_join(ctx, token, member_id, GroupError::MemberIdRequired);
            }
            None => self.add_member(ctx, token, member_id, request),
        }
    }

    fn join_known(&mut self, ctx: &mut Context<'_>, token: Token, request: JoinGroup) {
        let member_id = request.member_id.clone();
        if request.group_instance_id.is_none() && self.pending_members.contains_key(&member_id) {
            return self.add_member(ctx, token, member_id, request);
        }
        if let Err(error) = self.check_member(&member_id, request.group_instance_id.as_ref()) {
            return reject_join(ctx, token, member_id, error);
        }
        let has_changed = self
            .members
            .get(&member_id)
            .is_none_or(|member| member.protocols != distinct(request.protocols.clone()));
        let is_leader = self.leader.as_ref() == Some(&member_id);
        let needs_rebalance = match self.phase {
            Phase::Empty | Phase::Preparing(_) => true,
            Phase::Completing => has_changed,
            // The leader requests a rebalance by joining again, for example after a topic has
            // gained partitions.
            Phase::Stable => has_changed || is_leader,
        };
        if needs_rebalance {
            self.update_member(ctx, token, &member_id, request);
            self.rebalance(ctx);
        } else {
            // The member is retrying its join because the reply was lost.
            self.restart_session(ctx, &member_id);
            let joined = self.joined(&member_id);
            ctx.reply(token, Reply::JoinGroup(Ok(joined)));
        }
    }

    fn add_member(&mut self, ctx: &mut Context<'_>, token: Token, member_id: MemberId, request: JoinGroup) {
        self.pending_members.remove(&member_id);
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type.clone());
            self.update_memory();
        }
        if let Phase::Preparing(Some(initial)) = &mut self.phase {
            initial.has_grown = true;
        }
        if let Some(instance_id) = &request.group_instance_id {
            self.static_members.insert(instance_id.clone(), member_id.clone());
            self.has_unwritten_ids = true;
        }
        ctx.departures.note_join(&self.id, &member_id, ctx.now);
        let member = Member::new(request, ctx.memory.charge(0));
        self.protocols.add(&member);
        self.members.insert(member_id.clone(), member);
        self.leader.get_or_insert_with(|| member_id.clone());
        ctx.restart_session(&self.id, &member_id, NEW_MEMBER_JOIN_TIMEOUT_MS);
        self.park_join(ctx, member_id, token);
        self.rebalance(ctx);
    }

    /// Updates a member from its latest join request, and parks the request until the other members
    /// have joined.
    pub(super) fn update_member(
        &mut self,
        ctx: &mut Context<'_>,
        token: Token,
        member_id: &MemberId,
        request: JoinGroup,
    ) {
        if let Some(member) = self.members.get_mut(member_id) {
            self.protocols.remove(member);
            member.protocols = distinct(request.protocols);
            member.session_timeout_ms = request.session_timeout_ms;
            member.rebalance_timeout_ms = request.rebalance_timeout_ms;
            member.client_id = request.client_id;
            member.client_host = request.client_host;
            member.update_memory_for(ctx);
            self.protocols.add(member);
            let timeout_ms =
                if member.is_new { NEW_MEMBER_JOIN_TIMEOUT_MS } else { member.session_timeout_ms };
            ctx.restart_session(&self.id, member_id, timeout_ms);
        }
        self.park_join(ctx, member_id.clone(), token);
    }

    fn park_join(&mut self, ctx: &mut Context<'_>, member_id: MemberId, token: Token) {
        if let Some(earlier) = self.parked_joins.insert(member_id.clone(), token) {
            reject_join(ctx, earlier, member_id, GroupError::RebalanceInProgress);
        }
    }

    /// The reply to a member of the current generation.
    pub(super) fn joined(&self, member_id: &MemberId) -> JoinedGeneration {
        let protocol_name = self.protocol_name.clone().unwrap_or_default();
        let is_leader = self.leader.as_ref() == Some(member_id);
        let members = if is_leader { self.joined_members(&protocol_name) } else { Vec::new() };
        JoinedGeneration {
            generation_id: self.generation_id,
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            protocol_name,
            leader: self.leader.clone().unwrap_or_default(),
            member_id: member_id.clone(),
            members,
            skip_assignment: false,
        }
    }

    fn joined_members(&self, protocol_name: &str) -> Vec<JoinedMember> {
        let joined = self.members.iter().map(|(member_id, member)| JoinedMember {
            member_id: member_id.clone(),
            group_instance_id: member.instance_id.clone(),
            metadata: member.metadata(protocol_name),
        });
        joined.collect()
    }

    /// Removes a pending member: one that was given an id but has not yet joined with it.
    pub(super) fn remove_pending(&mut self, ctx: &mut Context<'_>, member_id: &MemberId) -> bool {
        let was_pending = self.pending_members.remove(member_id).is_some();
        if was_pending {
            ctx.timers.cancel(Timer::Session(self.id.clone(), member_id.clone()));
        }
        was_pending
    }
}

pub(in crate::group) fn reject_join(
    ctx: &mut Context<'_>,
    token: Token,
    member_id: MemberId,
    error: GroupError,
) {
    ctx.reply(token, Reply::JoinGroup(Err(JoinRejection { error, member_id })));
}
