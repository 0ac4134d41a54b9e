//! Member timeouts, and changes that originate outside the group.

use common::DepartureReason;

use super::{group::ConsumerGroup, target::TargetChange};
use crate::{MemberId, context::Context, group::members::MemberState, timers::Timer};

impl ConsumerGroup {
    /// Removes all members whose sessions have ended. They are removed together, because each
    /// removal requires a new target assignment.
    pub(crate) fn session_timed_out(&mut self, ctx: &mut Context<'_>, member_id: &MemberId) {
        self.pending_members.remove(member_id);
        if !self.members.contains_key(member_id) {
            return;
        }
        let has_ended = |id: &&MemberId| {
            let session = Timer::Session(self.id.clone(), (*id).clone());
            *id == member_id || ctx.timers.is_due(&session, ctx.now.monotonic_ms)
        };
        let gone: Vec<MemberId> = self.members.keys().filter(has_ended).cloned().collect();
        self.remove(ctx, &gone, DepartureReason::SessionTimeout);
    }

    /// Removes a member that has not revoked partitions within its rebalance timeout. A classic
    /// member must have joined or fetched its assignment by then.
    pub(crate) fn step_timed_out(&mut self, ctx: &mut Context<'_>, member_id: &MemberId) {
        let is_late = self.members.get(member_id).is_some_and(|member| {
            member.is_classic() || member.current.state == MemberState::UnrevokedPartitions
        });
        if is_late {
            self.remove(ctx, std::slice::from_ref(member_id), DepartureReason::RebalanceTimeout);
        }
    }

    /// Starts the group after loading and restarts the timeouts of all members.
    pub(crate) fn activate(&mut self, ctx: &mut Context<'_>) {
        for (member_id, member) in &self.members {
            self.restart_session(ctx, member_id);
            if member.current.state == MemberState::UnrevokedPartitions {
                let timer = Timer::Step(self.id.clone(), member_id.clone());
                ctx.set_timer(timer, member.metadata.rebalance_timeout_ms);
            }
        }
        self.since_unix_ms = ctx.loaded_state_since(self.is_empty(), self.since_unix_ms);
        self.known_state = self.state();
        self.note_assigned_partitions();
    }

    pub(crate) fn topics_changed(&mut self, ctx: &mut Context<'_>) {
        if !self.members.is_empty() {
            self.expire_matches();
            self.update_target(ctx, TargetChange::Topics);
        }
    }

    /// Records the time of a state change. It is shown to administrators, and offset retention
    /// starts when the group becomes empty.
    pub(crate) fn track_state(&mut self, now_unix_ms: i64) {
        let state = self.state();
        if state != self.known_state {
            self.known_state = state;
            self.since_unix_ms = now_unix_ms;
        }
    }
}
