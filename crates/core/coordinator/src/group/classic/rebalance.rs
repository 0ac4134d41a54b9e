//! Rebalances: all members join again and form the next generation.

use std::{collections::BTreeSet, mem};

use common::{DepartureReason, Mutant};
use kafka_wire::consumer_protocol::Subscription;

use super::{
    group::{ClassicGroup, InitialDelay, Phase},
    join::reject_join,
};
use crate::{GroupError, MemberId, Reply, context::Context, timers::Timer};

/// The minimum time to wait if all members are static and none has joined, in ms. Without it, a
/// very short rebalance timeout would keep the coordinator busy.
const ABSENT_MEMBERS_WAIT_MS: i32 = 1_000;

impl ClassicGroup {
    /// Starts a rebalance unless one is in progress: all members have to join again.
    pub(in crate::group) fn rebalance(&mut self, ctx: &mut Context<'_>) {
        match self.phase {
            Phase::Preparing(_) => self.complete_join_if_all_joined(ctx),
            Phase::Empty | Phase::Completing | Phase::Stable => self.prepare(ctx),
        }
    }

    fn prepare(&mut self, ctx: &mut Context<'_>) {
        self.reject_syncs(ctx);
        let rebalance_timeout_ms = self.rebalance_timeout_ms();
        if self.phase == Phase::Empty {
            let delay_ms = ctx.config.group_initial_rebalance_delay_ms;
            let remaining_ms = rebalance_timeout_ms.saturating_sub(delay_ms).max(0);
            let initial = InitialDelay { remaining_ms, has_grown: false };
            self.enter(Phase::Preparing(Some(initial)), ctx.now);
            ctx.set_timer(Timer::Join(self.id.clone()), delay_ms);
        } else {
            self.enter(Phase::Preparing(None), ctx.now);
            ctx.set_timer(Timer::Join(self.id.clone()), rebalance_timeout_ms);
            self.complete_join_if_all_joined(ctx);
        }
    }

    /// Rejects pending SyncGroup requests, because the generation ended before the assignments
    /// arrived.
    fn reject_syncs(&mut self, ctx: &mut Context<'_>) {
        for (member_id, token) in mem::take(&mut self.parked_syncs) {
            ctx.reply(token, Reply::SyncGroup(Err(GroupError::RebalanceInProgress)));
            self.restart_session(ctx, &member_id);
        }
        self.pending_syncs.clear();
        ctx.timers.cancel(Timer::Sync(self.id.clone()));
    }

    /// Completes the rebalance if all members have joined. The first rebalance of an empty group
    /// always waits out the initial delay.
    pub(super) fn complete_join_if_all_joined(&mut self, ctx: &mut Context<'_>) {
        let all_joined = self.parked_joins.len() == self.members.len() && self.pending_members.is_empty();
        if self.phase == Phase::Preparing(None) && all_joined {
            self.complete_join(ctx);
        }
    }

    /// Completes the rebalance when the join timer fires. Dynamic members that have not joined are
    /// removed.
    pub(crate) fn join_timed_out(&mut self, ctx: &mut Context<'_>) {
        match &mut self.phase {
            Phase::Preparing(Some(initial)) if initial.has_grown && initial.remaining_ms > 0 => {
                let delay_ms = ctx.config.group_initial_rebalance_delay_ms.min(initial.remaining_ms);
                initial.remaining_ms -= delay_ms.max(1);
                initial.has_grown = false;
                ctx.set_timer(Timer::Join(self.id.clone()), delay_ms);
            }
            Phase::Preparing(_) => self.complete_join(ctx),
            Phase::Empty | Phase::Completing | Phase::Stable => {}
        }
    }

    fn complete_join(&mut self, ctx: &mut Context<'_>) {
        let is_late = |id: &&MemberId| {
            let is_dynamic = self.members.get(*id).is_some_and(|member| member.instance_id.is_none());
            is_dynamic && !self.parked_joins.contains_key(*id)
        };
        let late: Vec<MemberId> = self.members.keys().filter(is_late).cloned().collect();
        for member_id in late {
            self.remove_member(ctx, &member_id, DepartureReason::RebalanceTimeout);
        }
        if !self.members.is_empty() && !self.leader_has_joined() {
            // All members are static, and none has joined. Wait until one joins or their sessions
            // end.
            let rebalance_timeout_ms = self.rebalance_timeout_ms();
            return ctx
                .set_timer(Timer::Join(self.id.clone()), rebalance_timeout_ms.max(ABSENT_MEMBERS_WAIT_MS));
        }
        ctx.timers.cancel(Timer::Join(self.id.clone()));
        self.start_generation(ctx);
    }

    /// Makes sure that the leader has joined. If it has not, makes a member that has joined the
    /// leader.
    fn leader_has_joined(&mut self) -> bool {
        let has_joined = self.leader.as_ref().is_some_and(|leader| self.parked_joins.contains_key(leader));
        if !has_joined && let Some(other) = self.parked_joins.keys().next() {
            self.leader = Some(other.clone());
            return true;
        }
        has_joined
    }

    fn start_generation(&mut self, ctx: &mut Context<'_>) {
        self.generation_id = self.generation_id.checked_add(1).unwrap_or(1);
        self.protocol_name = self.select_protocol();
        self.update_subscriptions();
        if self.members.is_empty() {
            self.enter(Phase::Empty, ctx.now);
            return self.store(ctx);
        }
        self.enter(Phase::Completing, ctx.now);
        if !Mutant::ForgetStaticMembers.is_active() {
            self.store_new_ids(ctx);
        }
        for (member_id, token) in mem::take(&mut self.parked_joins) {
            if let Some(member) = self.members.get_mut(&member_id) {
                member.is_new = false;
            }
            self.restart_session(ctx, &member_id);
            let joined = self.joined(&member_id);
            ctx.reply(token, Reply::JoinGroup(Ok(joined)));
            self.pending_syncs.insert(member_id);
        }
        let rebalance_timeout_ms = self.rebalance_timeout_ms();
        ctx.set_timer(Timer::Sync(self.id.clone()), rebalance_timeout_ms);
    }

    /// Updates the subscribed topics after the members or the protocol of the group have changed.
    pub(in crate::group) fn update_subscriptions(&mut self) {
        self.subscribed_topics = self.subscriptions();
        self.update_memory();
    }

    /// The topics that the members subscribe to. `None` if they are not consumers or send invalid
    /// data.
    fn subscriptions(&self) -> Option<BTreeSet<String>> {
        if !self.has_consumers() {
            return None;
        }
        let Some(protocol_name) = &self.protocol_name else { return Some(BTreeSet::new()) };
        let mut all = BTreeSet::new();
        for member in self.members.values() {
            let metadata = member.metadata(protocol_name);
            all.extend(Subscription::parse(&metadata)?.topics.into_iter().map(str::to_owned));
        }
        Some(all)
    }

    /// Removes a member and rejects its waiting requests.
    pub(super) fn remove_member(
        &mut self,
        ctx: &mut Context<'_>,
        member_id: &MemberId,
        reason: DepartureReason,
    ) {
        let Some(member) = self.members.remove(member_id) else { return };
        let client = (member.client_id.as_str(), member.rebalance_timeout_ms);
        ctx.departures.note((&self.id, member_id), client, reason, ctx.now);
        self.protocols.remove(&member);
        if let Some(instance_id) = &member.instance_id {
            self.static_members.remove(instance_id);
        }
        ctx.timers.cancel(Timer::Session(self.id.clone(), member_id.clone()));
        if let Some(token) = self.parked_joins.remove(member_id) {
            reject_join(ctx, token, MemberId::default(), GroupError::UnknownMemberId);
        }
        if let Some(token) = self.parked_syncs.remove(member_id) {
            ctx.reply(token, Reply::SyncGroup(Err(GroupError::UnknownMemberId)));
        }
        self.pending_syncs.remove(member_id);
        if self.leader.as_ref() == Some(member_id) {
            self.leader = self.members.keys().next().cloned();
        }
    }

    pub(in crate::group) fn restart_session(&self, ctx: &mut Context<'_>, member_id: &MemberId) {
        if let Some(member) = self.members.get(member_id) {
            ctx.restart_session(&self.id, member_id, member.session_timeout_ms);
        }
    }
}
