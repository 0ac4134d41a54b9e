//! Members that leave or time out, and requests to shut down.

use common::DepartureReason;

use super::{assignor::MemberTasks, group::StreamsGroup, tasks::CurrentTasks};
use crate::{
    MemberId,
    api::{StreamsGroupHeartbeat, StreamsGroupHeartbeatReply, StreamsMemberUpdate},
    context::Context,
    group::members::{MemberState, TEMPORARY_LEAVE_EPOCH},
    streams_records::{StreamsGroupChange, StreamsGroupMetadata},
    timers::Timer,
};

impl StreamsGroup {
    /// Removes a member at its own request. A static member can leave temporarily: it keeps its
    /// tasks until its session ends, except those that it had to revoke.
    pub(super) fn leave(
        &mut self,
        ctx: &mut Context<'_>,
        request: &StreamsGroupHeartbeat,
    ) -> StreamsGroupHeartbeatReply {
        let member_id = &request.member_id;
        let current = &self.member(member_id, request.instance_id.as_ref())?.current;
        let away = (request.member_epoch == TEMPORARY_LEAVE_EPOCH).then(|| CurrentTasks {
            epochs: current.epochs.moved_to(TEMPORARY_LEAVE_EPOCH),
            state: MemberState::Stable,
            revoking: MemberTasks::default(),
            ..(**current).clone()
        });
        self.note_shutdown(ctx, request);
        if let Some(away) = away {
            self.write_current(ctx, member_id, &away);
            self.restart_session(ctx, member_id);
        } else {
            self.remove(ctx, member_id, DepartureReason::Left);
            self.update_epoch(ctx, true);
            self.assign_if_due(ctx);
        }
        let member_id = member_id.clone();
        let member_epoch = request.member_epoch;
        Ok(StreamsMemberUpdate { member_id, member_epoch, ..StreamsMemberUpdate::default() })
    }

    /// Stores the first request to shut down. Its sender leaves, so it could not repeat the request
    /// after a failover.
    pub(super) fn note_shutdown(&mut self, ctx: &mut Context<'_>, request: &StreamsGroupHeartbeat) {
        if request.shutdown_application && self.metadata.shutdown_requested_by.is_none() {
            let shutdown_requested_by = Some(request.member_id.clone());
            let metadata = StreamsGroupMetadata { shutdown_requested_by, ..self.metadata };
            self.write(ctx, StreamsGroupChange::Group(Some(metadata)));
        }
    }

    /// Removes a member whose session has ended, or that has not revoked its tasks in time.
    pub(crate) fn timed_out(&mut self, ctx: &mut Context<'_>, member_id: &MemberId, reason: DepartureReason) {
        if !self.members.contains_key(member_id) {
            return;
        }
        // The members of a process time out together. The timer fires after theirs, so that the
        // assignment is computed once.
        if !ctx.timers.is_set(&Timer::Assignment(self.id.clone())) {
            ctx.set_timer(Timer::Assignment(self.id.clone()), 0);
        }
        self.remove(ctx, member_id, reason);
        self.update_epoch(ctx, true);
    }

    fn remove(&mut self, ctx: &mut Context<'_>, member_id: &MemberId, reason: DepartureReason) {
        if let Some(metadata) = self.members.get(member_id).map(|it| &it.metadata) {
            let client = (metadata.client_id.as_str(), metadata.rebalance_timeout_ms);
            ctx.departures.note((&self.id, member_id), client, reason, ctx.now);
        }
        self.write_member_tombstones(ctx, member_id);
    }

    pub(super) fn restart_session(&self, ctx: &mut Context<'_>, member_id: &MemberId) {
        ctx.restart_session(&self.id, member_id, ctx.config.streams_group(&self.id).session_timeout_ms());
    }

    /// Limits the time for which a member can delay others, if it has to revoke tasks.
    pub(super) fn restart_revocation_timer(&self, ctx: &mut Context<'_>, member_id: &MemberId) {
        let timer = Timer::Step(self.id.clone(), member_id.clone());
        match self.members.get(member_id) {
            Some(member) if member.current.state == MemberState::UnrevokedPartitions => {
                ctx.set_timer(timer, member.metadata.rebalance_timeout_ms);
            }
            _ => ctx.timers.cancel(timer),
        }
    }
}
