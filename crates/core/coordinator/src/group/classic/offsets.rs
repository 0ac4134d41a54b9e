//! The rules of a classic group for offsets: which clients can commit, and how long offsets are
//! kept.

use super::group::{ClassicGroup, Phase};
use crate::{GroupError, MemberId, context::Context, group::Committer, offsets::RetentionStart};

impl ClassicGroup {
    /// Validates an offset commit.
    ///
    /// A member can commit in its own generation, but not while it waits for its assignment. Other
    /// clients can commit only while the group is empty. Transactional commits from old clients do
    /// not identify a member and are accepted.
    pub(crate) fn check_commit(&self, committer: Committer<'_>) -> Result<(), GroupError> {
        let Committer { member_id, instance_id, generation_id_or_member_epoch: generation_id, .. } =
            committer;
        if generation_id < 0 && self.is_empty() {
            return Ok(());
        }
        if generation_id >= 0 || !member_id.is_empty() || instance_id.is_some() {
            self.check_member(member_id, instance_id)?;
            self.check_generation(generation_id)?;
        } else if !committer.is_transactional {
            return Err(GroupError::UnknownMemberId);
        }
        // Commits are accepted in `Preparing`, because consumers then commit the partitions that
        // they are about to revoke.
        if !committer.is_transactional && self.phase == Phase::Completing {
            return Err(GroupError::RebalanceInProgress);
        }
        Ok(())
    }

    /// Restarts the session of a member that commits offsets.
    pub(crate) fn on_commit(&self, ctx: &mut Context<'_>, member_id: &MemberId) {
        if self.members.contains_key(member_id) {
            self.restart_session(ctx, member_id);
        }
    }

    /// Validates an offset deletion. The subscriptions are unknown unless the members are
    /// consumers.
    pub(crate) fn check_offset_delete(&self) -> Result<(), GroupError> {
        if self.is_empty() || self.has_consumers() { Ok(()) } else { Err(GroupError::NonEmptyGroup) }
    }

    /// Returns when the retention period of a topic's offsets starts (KIP-211).
    pub(crate) fn retention_start(&self, topic: &str) -> RetentionStart {
        let knows_subscriptions = self.has_consumers() && self.subscribed_topics.is_some();
        match self.phase {
            _ if self.protocol_type.is_none() => RetentionStart::Commit,
            Phase::Empty => RetentionStart::EmptySince(self.phase_since_unix_ms),
            Phase::Stable if knows_subscriptions && !self.is_subscribed_to(topic) => RetentionStart::Commit,
            Phase::Preparing(_) | Phase::Completing | Phase::Stable => RetentionStart::Never,
        }
    }
}
