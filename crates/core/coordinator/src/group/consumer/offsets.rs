//! The rules of a consumer group for offsets: which clients can commit or fetch, and how long
//! offsets are kept.

use super::{group::ConsumerGroup, member::Member};
use crate::{GroupError, MemberId, group::Committer, offsets::RetentionStart};

impl ConsumerGroup {
    /// Validates an offset commit.
    ///
    /// A member can commit in its own epoch. Other clients can commit only while the group is
    /// empty. Transactional commits from old clients do not identify a member and are accepted.
    pub(crate) fn check_commit(&self, committer: Committer<'_>) -> Result<(), GroupError> {
        let Committer { member_id, instance_id, generation_id_or_member_epoch: epoch, .. } = committer;
        let says_nothing = epoch < 0 && member_id.is_empty() && instance_id.is_none();
        if epoch < 0 && self.is_empty() || says_nothing && committer.is_transactional {
            return Ok(());
        }
        let member = self.member(member_id, instance_id)?;
        if !committer.supports_member_epochs && !member.is_classic() {
            return Err(GroupError::UnsupportedVersion);
        }
        check_epoch(member, epoch)
    }

    /// Validates an offset fetch. A request that names a member must contain its current epoch.
    pub(crate) fn check_fetch(&self, member_id: Option<&MemberId>, epoch: i32) -> Result<(), GroupError> {
        match member_id {
            Some(member_id) if epoch >= 0 || !member_id.is_empty() => {
                check_epoch(self.member(member_id, None)?, epoch)
            }
            None if epoch >= 0 => Err(GroupError::UnknownMemberId),
            _ => Ok(()),
        }
    }

    /// Returns when the retention period starts (KIP-211). The time at which the group became empty
    /// is not stored, so the period restarts after each failover.
    pub(crate) fn retention_start(&self, topic: &str) -> RetentionStart {
        if self.is_empty() {
            RetentionStart::EmptySince(self.since_unix_ms)
        } else if self.is_subscribed_to(topic) {
            RetentionStart::Never
        } else {
            RetentionStart::Commit
        }
    }
}

fn check_epoch(member: &Member, requested: i32) -> Result<(), GroupError> {
    let current = member.current.epoch;
    if requested == current {
        Ok(())
    } else if member.is_classic() {
        Err(GroupError::IllegalGeneration { requested, current })
    } else {
        Err(GroupError::StaleMemberEpoch { requested, current })
    }
}
