//! Requests from members: join, sync, heartbeat and leave.

use common::{Now, Token};

use super::Coordinator;
use crate::{
    Decision, GroupError, Reply,
    api::{Heartbeat, HeartbeatReply, JoinGroup, JoinRejection, LeaveGroup, LeaveGroupReply, SyncGroup},
    group::Group,
};

impl Coordinator {
    pub(super) fn join_group(&mut self, decision: &mut Decision, token: Token, request: JoinGroup, now: Now) {
        let group_id = request.group_id.clone();
        if let Err(error) = self.check_join(&request) {
            let rejection = JoinRejection { error, member_id: request.member_id };
            return decision.replies.push((token, Reply::JoinGroup(Err(rejection))));
        }
        if request.member_id.is_empty() {
            self.downgrade_if_empty(decision, &group_id, now);
            self.ensure_group(&group_id, now.unix_ms);
        }
        match self.group(decision, &group_id, now) {
            Some((Group::Classic(group), mut ctx)) => group.join(&mut ctx, token, request),
            Some((Group::Consumer(group), mut ctx)) => {
                let reply = group.join(&mut ctx, &request);
                decision.replies.push((token, Reply::JoinGroup(reply)));
            }
            Some((Group::Share(_) | Group::Streams(_), _)) => {
                let error = GroupError::InconsistentGroupProtocol;
                let rejection = JoinRejection { error, member_id: request.member_id };
                decision.replies.push((token, Reply::JoinGroup(Err(rejection))));
            }
            None => {
                let rejection =
                    JoinRejection { error: GroupError::UnknownMemberId, member_id: request.member_id };
                decision.replies.push((token, Reply::JoinGroup(Err(rejection))));
            }
        }
        self.complete_step(decision, &group_id, now);
    }

    fn check_join(&self, request: &JoinGroup) -> Result<(), GroupError> {
        request.group_id.check()?;
        if request.member_id.is_empty() {
            self.check_memory_for_group(&request.group_id)?;
        }
        let requested = request.session_timeout_ms;
        let min = self.config.group_min_session_timeout_ms;
        let max = self.config.group_max_session_timeout_ms;
        if requested < min || requested > max {
            return Err(GroupError::InvalidSessionTimeout { requested, min, max });
        }
        Ok(())
    }

    pub(super) fn sync_group(&mut self, decision: &mut Decision, token: Token, request: SyncGroup, now: Now) {
        let group_id = request.group_id.clone();
        match self.group(decision, &group_id, now) {
            Some((Group::Classic(group), mut ctx)) => group.sync(&mut ctx, token, request),
            Some((Group::Consumer(group), mut ctx)) => {
                let reply = group.sync(&mut ctx, &request);
                decision.replies.push((token, Reply::SyncGroup(reply)));
            }
            Some((Group::Share(_) | Group::Streams(_), _)) | None => {
                let error = no_such_group(&request.group_id);
                decision.replies.push((token, Reply::SyncGroup(Err(error))));
            }
        }
    }

    pub(super) fn heartbeat(
        &mut self,
        decision: &mut Decision,
        request: &Heartbeat,
        now: Now,
    ) -> HeartbeatReply {
        match self.group(decision, &request.group_id, now) {
            Some((Group::Classic(group), mut ctx)) => group.heartbeat(&mut ctx, request),
            Some((Group::Consumer(group), mut ctx)) => group.classic_heartbeat(&mut ctx, request),
            Some((Group::Share(_) | Group::Streams(_), _)) | None => Err(no_such_group(&request.group_id)),
        }
    }

    pub(super) fn leave_group(
        &mut self,
        decision: &mut Decision,
        request: LeaveGroup,
        now: Now,
    ) -> LeaveGroupReply {
        let group_id = request.group_id.clone();
        let reply = match self.group(decision, &group_id, now) {
            Some((Group::Classic(group), mut ctx)) => Ok(group.leave(&mut ctx, request)),
            Some((Group::Consumer(group), mut ctx)) => Ok(group.leave(&mut ctx, request)),
            Some((Group::Share(_) | Group::Streams(_), _)) | None => Err(no_such_group(&group_id)),
        };
        self.complete_step(decision, &group_id, now);
        reply
    }
}

/// The error returned to a member whose group does not exist.
fn no_such_group(group_id: &crate::GroupId) -> GroupError {
    if group_id.is_empty() { GroupError::InvalidGroupId } else { GroupError::UnknownMemberId }
}
