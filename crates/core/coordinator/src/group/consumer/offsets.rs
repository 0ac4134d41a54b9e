//! The rules of a consumer group for offsets: which clients can commit or fetch, and how long
//! offsets are kept.

use super::{
    group::ConsumerGroup,
    member::{CurrentAssignment, Member},
};
use crate::{
    GroupError, MemberId,
    group::{Committer, members::fetching_member},
    offsets::RetentionStart,
};

impl ConsumerGroup {
    /// Validates an offset commit.
    ///
    /// A member can commit in its own epoch, and in an older one in which it already owned the
    /// partitions. Other clients can commit only while the group is empty. Transactional commits
    /// from old clients do not identify a member and are accepted.
    pub(crate) fn check_commit(&self, committer: Committer<'_>) -> Result<(), GroupError> {
        let Committer { member_id, instance_id, generation_id_or_member_epoch: epoch, .. } = committer;
        if committer.needs_no_member(self.is_empty()) {
            return Ok(());
        }
        let member = self.member(member_id, instance_id)?;
        if !committer.supports_member_epochs && !member.is_classic() {
            return Err(GroupError::UnsupportedVersion);
        }
        let CurrentAssignment { epoch: member_epoch, assignment_epochs, .. } = &member.current;
        committer
            .check_assignment_epochs(*member_epoch, |topic, partition| {
                assignment_epochs.get((topic.topic_id?, partition))
            })
            .map_err(|_| wrong_epoch(member, epoch))
    }

    /// Validates an offset fetch. A request that names a member must contain its current epoch.
    pub(crate) fn check_fetch(&self, member_id: Option<&MemberId>, epoch: i32) -> Result<(), GroupError> {
        let Some(member_id) = fetching_member(member_id, epoch)? else { return Ok(()) };
        check_epoch(self.member(member_id, None)?, epoch)
    }

    /// Returns when the retention period starts (KIP-211).
    pub(crate) fn retention_start(&self, topic: &str) -> RetentionStart {
        RetentionStart::of(self.is_empty().then_some(self.since_unix_ms), self.is_subscribed_to(topic))
    }
}

fn check_epoch(member: &Member, requested: i32) -> Result<(), GroupError> {
    if requested == member.current.epoch { Ok(()) } else { Err(wrong_epoch(member, requested)) }
}

fn wrong_epoch(member: &Member, requested: i32) -> GroupError {
    let current = member.current.epoch;
    if member.is_classic() {
        GroupError::IllegalGeneration { requested, current }
    } else {
        GroupError::StaleMemberEpoch { requested, current }
    }
}
