//! Timeouts of members.

use std::mem;

use common::DepartureReason;

use super::group::{ClassicGroup, Phase};
use crate::{MemberId, context::Context};

impl ClassicGroup {
    /// Removes a member whose session has expired. A member with a pending request counts as alive.
    /// New members are the exception, because their client may be gone.
    pub(crate) fn session_timed_out(&mut self, ctx: &mut Context<'_>, member_id: &MemberId) {
        if self.pending_members.remove(member_id).is_some() {
            return self.complete_join_if_all_joined(ctx);
        }
        let Some(member) = self.members.get(member_id) else { return };
        let waits = self.parked_joins.contains_key(member_id) || self.parked_syncs.contains_key(member_id);
        if waits && !member.is_new {
            return self.restart_session(ctx, member_id);
        }
        self.remove_member(ctx, member_id, DepartureReason::SessionTimeout);
        self.rebalance(ctx);
    }

    /// Removes the members that have not fetched their assignment in time.
    pub(crate) fn sync_timed_out(&mut self, ctx: &mut Context<'_>) {
        if !matches!(self.phase, Phase::Completing | Phase::Stable) || self.pending_syncs.is_empty() {
            return;
        }
        for member_id in mem::take(&mut self.pending_syncs) {
            self.remove_member(ctx, &member_id, DepartureReason::RebalanceTimeout);
        }
        self.rebalance(ctx);
    }

    /// Starts the group after loading. Members get a full session timeout. A rebalance that was in
    /// progress starts again.
    pub(crate) fn activate(&mut self, ctx: &mut Context<'_>) {
        for member_id in self.members.keys() {
            self.restart_session(ctx, member_id);
        }
        if self.was_rebalancing() {
            self.rebalance(ctx);
        }
    }
}
