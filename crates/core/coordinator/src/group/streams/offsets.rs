//! The rules of a streams group for offsets: which clients can commit or fetch, and how long
//! offsets are kept.

use super::{group::StreamsGroup, topology::TaskId};
use crate::{
    GroupError, MemberId,
    group::{Committer, members::fetching_member},
    offsets::RetentionStart,
};

impl StreamsGroup {
    /// Validates an offset commit. A member can commit in its own epoch, and in an older one in
    /// which it already had the active tasks that read the partitions.
    pub(crate) fn check_commit(&self, committer: Committer<'_>) -> Result<(), GroupError> {
        if committer.needs_no_member(self.is_empty()) {
            return Ok(());
        }
        let current = &self.member(committer.member_id, committer.instance_id)?.current;
        if !committer.supports_member_epochs {
            return Err(GroupError::UnsupportedVersion);
        }
        committer.check_assignment_epochs(current.epochs.current, |topic, partition| {
            let subtopology = self.readers.get(topic.name.as_str())?;
            current.assignment_epochs.get(&TaskId::new(subtopology.clone(), partition)).copied()
        })
    }

    /// Validates an offset fetch. A request that names a member must contain its current epoch.
    pub(crate) fn check_fetch(&self, member_id: Option<&MemberId>, requested: i32) -> Result<(), GroupError> {
        let Some(member_id) = fetching_member(member_id, requested)? else { return Ok(()) };
        let current = self.member(member_id, None)?.current.epochs.current;
        if requested == current { Ok(()) } else { Err(GroupError::StaleMemberEpoch { requested, current }) }
    }

    /// Members subscribe to the source topics and the repartition topics.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.is_empty() && self.readers.contains_key(topic)
    }

    pub(crate) fn retention_start(&self, topic: &str) -> RetentionStart {
        RetentionStart::of(self.is_empty().then_some(self.known_state.1), self.is_subscribed_to(topic))
    }
}
