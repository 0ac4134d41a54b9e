//! Requests about offsets: the group checks the request, then the offsets are committed, fetched or
//! deleted.

use common::Now;

use super::Coordinator;
use crate::{
    Decision, GroupError, GroupId,
    api::{
        OffsetCommit, OffsetCommitReply, OffsetDelete, OffsetDeleteReply, OffsetFetch, OffsetFetchReply,
        TxnOffsetCommit, TxnOffsetCommitReply,
    },
    context::Context,
    group::{Committer, Group},
    offsets::{CommitOptions, Offsets},
};

impl Coordinator {
    pub(super) fn commit_offsets(
        &mut self,
        decision: &mut Decision,
        request: OffsetCommit,
        now: Now,
    ) -> OffsetCommitReply {
        let group_id = request.group_id;
        let committer = Committer {
            member_id: &request.member_id,
            instance_id: request.group_instance_id.as_ref(),
            generation_id_or_member_epoch: request.generation_id_or_member_epoch,
            supports_member_epochs: request.supports_member_epochs,
            is_transactional: false,
            topics: &request.topics,
        };
        self.check_commit(&group_id, committer, now)?;
        if let Some((Group::Classic(group), mut ctx)) = self.group(decision, &group_id, now) {
            group.on_commit(&mut ctx, &request.member_id);
        }
        let (offsets, mut ctx) = self.offsets(decision, now);
        let options =
            CommitOptions { retention_time_ms: request.retention_time_ms, ..CommitOptions::default() };
        let reply = offsets.commit(&mut ctx, &group_id, request.topics, options);
        self.remove_if_unused(&group_id);
        Ok(reply)
    }

    pub(super) fn commit_transactional(
        &mut self,
        decision: &mut Decision,
        request: TxnOffsetCommit,
        now: Now,
    ) -> TxnOffsetCommitReply {
        let group_id = request.group_id;
        let committer = Committer {
            member_id: &request.member_id,
            instance_id: request.group_instance_id.as_ref(),
            generation_id_or_member_epoch: request.generation_id_or_member_epoch,
            supports_member_epochs: true,
            is_transactional: true,
            topics: &request.topics,
        };
        self.check_commit(&group_id, committer, now)?;
        let (offsets, mut ctx) = self.offsets(decision, now);
        let options = CommitOptions { transaction: Some(request.transaction), ..CommitOptions::default() };
        let reply = offsets.commit(&mut ctx, &group_id, request.topics, options);
        self.remove_if_unused(&group_id);
        Ok(reply)
    }

    /// Asks the group to validate a commit. If the group does not exist and the commit does not
    /// come from a member, creates the group.
    fn check_commit(
        &mut self,
        group_id: &GroupId,
        committer: Committer<'_>,
        now: Now,
    ) -> Result<(), GroupError> {
        if !group_id.is_empty() {
            group_id.check()?;
        }
        match self.groups.get(group_id) {
            Some(group) => group.check_commit(committer),
            None if committer.generation_id_or_member_epoch < 0 => {
                let max = self.config.memory_bytes_max;
                self.check_memory_for_group(group_id)
                    .map_err(|_| GroupError::OffsetMemoryExhausted { max })?;
                self.ensure_group(group_id, now.unix_ms);
                Ok(())
            }
            None => Err(GroupError::GroupIdNotFound),
        }
    }

    pub(super) fn fetch_offsets(&self, request: OffsetFetch) -> OffsetFetchReply {
        let group_id = request.group_id;
        // Backups and mirrors need the offsets that a share group keeps from before its conversion.
        if request.topics.is_none() && matches!(self.groups.get(&group_id), Some(Group::Share(_))) {
            let kept = self.offsets.fetch(&self.topics, &group_id, None, request.require_stable);
            return if kept.is_empty() { Err(GroupError::GroupIdNotFound) } else { Ok(kept) };
        }
        // A group that does not exist has no offsets, so the member is not checked.
        if let Some(group) = self.groups.get(&group_id) {
            group.check_fetch(request.member_id.as_ref(), request.member_epoch)?;
        }
        Ok(self.offsets.fetch(&self.topics, &group_id, request.topics, request.require_stable))
    }

    pub(super) fn delete_offsets(
        &mut self,
        decision: &mut Decision,
        request: OffsetDelete,
    ) -> OffsetDeleteReply {
        let group_id = request.group_id;
        if group_id.is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        let group = self.groups.get(&group_id).ok_or(GroupError::GroupIdNotFound)?;
        group.check_offset_delete()?;
        let is_subscribed = |topic: &str| group.is_subscribed_to(topic);
        let reply = self.offsets.delete(decision, &group_id, request.topics, is_subscribed);
        self.remove_if_unused(&group_id);
        Ok(reply)
    }

    pub(super) fn offsets<'a>(
        &'a mut self,
        decision: &'a mut Decision,
        now: Now,
    ) -> (&'a mut Offsets, Context<'a>) {
        let (_, offsets, ctx) = self.parts(decision, now);
        (offsets, ctx)
    }
}
