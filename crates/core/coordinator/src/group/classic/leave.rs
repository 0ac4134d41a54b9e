//! LeaveGroup: members leave or are removed.

use common::DepartureReason;

use super::group::{ClassicGroup, Phase};
use crate::{
    GroupError,
    api::{LeaveGroup, LeaveResult, LeavingMember},
    context::Context,
};

impl ClassicGroup {
    /// Removes members and rebalances the group.
    pub(crate) fn leave(&mut self, ctx: &mut Context<'_>, request: LeaveGroup) -> Vec<LeaveResult> {
        let members_before = self.members.len();
        let mut results = Vec::with_capacity(request.members.len());
        for member in request.members {
            let result = self.remove_one(ctx, &member);
            results.push(LeaveResult { member, result });
        }
        if matches!(self.phase, Phase::Preparing(_)) || self.members.len() < members_before {
            self.rebalance(ctx);
        }
        results
    }

    fn remove_one(&mut self, ctx: &mut Context<'_>, leaving: &LeavingMember) -> Result<(), GroupError> {
        // An administrator identifies a static member by its instance id alone.
        let member_id = match &leaving.group_instance_id {
            Some(instance_id) if leaving.member_id.is_empty() => {
                self.static_members.get(instance_id).cloned().ok_or(GroupError::UnknownMemberId)?
            }
            _ => leaving.member_id.clone(),
        };
        if self.remove_pending(ctx, &member_id) {
            return Ok(());
        }
        self.check_member(&member_id, leaving.group_instance_id.as_ref())?;
        self.remove_member(ctx, &member_id, DepartureReason::Left);
        Ok(())
    }
}
