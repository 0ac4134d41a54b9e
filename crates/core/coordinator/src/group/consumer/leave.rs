//! Removal of members.

use common::DepartureReason;

use super::{group::ConsumerGroup, member::Member};
use crate::{
    MemberId,
    api::{ConsumerGroupHeartbeat, ConsumerGroupHeartbeatReply, MemberUpdate},
    context::Context,
    group::members::TEMPORARY_LEAVE_EPOCH,
    timers::Timer,
};

impl ConsumerGroup {
    /// Removes a member at its own request. A static member can leave temporarily: it keeps its
    /// partitions until its session ends.
    pub(super) fn leave_by_heartbeat(
        &mut self,
        ctx: &mut Context<'_>,
        request: &ConsumerGroupHeartbeat,
    ) -> ConsumerGroupHeartbeatReply {
        let member_id = request.member_id.clone();
        let member = self.member(&member_id, request.instance_id.as_ref())?;
        if request.member_epoch == TEMPORARY_LEAVE_EPOCH {
            let away = Self::temporarily_left(&member.current);
            self.write_current(ctx, &member_id, &away);
            ctx.timers.cancel(Timer::Step(self.id.clone(), member_id.clone()));
            self.restart_session(ctx, &member_id);
        } else {
            self.remove(ctx, std::slice::from_ref(&member_id), DepartureReason::Left);
        }
        Ok(MemberUpdate {
            member_id,
            member_epoch: request.member_epoch,
            heartbeat_interval_ms: 0,
            assignment: None,
        })
    }

    /// Removes members, so that their partitions become free.
    pub(super) fn remove(&mut self, ctx: &mut Context<'_>, member_ids: &[MemberId], reason: DepartureReason) {
        for member_id in member_ids {
            if let Some(Member { metadata, .. }) = self.members.get(member_id) {
                let client = (metadata.client_id.as_str(), metadata.rebalance_timeout_ms);
                ctx.departures.note((&self.id, member_id), client, reason, ctx.now);
            }
            ctx.cancel_member_timers(&self.id, member_id);
            self.write_member_tombstones(ctx, member_id);
        }
        if !member_ids.is_empty() {
            self.members_changed(ctx);
        }
    }

    pub(in crate::group) fn cancel_all_timers(&self, ctx: &mut Context<'_>) {
        for member_id in self.members.keys().chain(self.pending_members.keys()) {
            ctx.cancel_member_timers(&self.id, member_id);
        }
    }

    pub(super) fn restart_session(&self, ctx: &mut Context<'_>, member_id: &MemberId) {
        let default_ms = ctx.config.consumer_session_timeout_ms(&self.id);
        if let Some(timeout_ms) =
            self.members.get(member_id).map(|member| Member::session_timeout_ms(member, default_ms))
        {
            ctx.restart_session(&self.id, member_id, timeout_ms);
        }
    }
}
