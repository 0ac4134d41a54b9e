//! OffsetDelete (47): deletes offsets of topics that the group is not subscribed to.

use super::{CommittedTopic, OffsetFetchTopic};
use crate::{GroupError, GroupId};

/// Deletes offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetDelete {
    pub group_id: GroupId,
    /// The partitions whose offsets are to be deleted.
    pub topics: Vec<OffsetFetchTopic>,
}

/// The reply to [`OffsetDelete`], with a result for each partition in the order of the request.
pub type OffsetDeleteReply = Result<Vec<CommittedTopic>, GroupError>;
