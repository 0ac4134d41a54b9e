//! Changes the list of partitions that can have a state in `__share_group_state`.
//!
//! Administrators reset or delete the offsets of a share group. REST API consumers start a group
//! without joining it. An existing group is then converted, and resumes from its committed offsets:
//!
//! 1. [`ConvertToShareGroup`] adds the partitions and returns the committed offsets.
//! 2. The caller stores the states.
//! 3. [`DeleteConvertedOffsets`] deletes the committed offsets.
//!
//! If the caller fails in between, the next reader repeats all steps.

use common::TopicId;

use super::{FetchedTopic, OffsetFetchTopic};
use crate::{GroupError, GroupId, share_records::SharedTopic};

/// Adds partitions to an empty share group's partition list, and removes topics from that list.
/// Creates the group if partitions are added.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeShareStates {
    pub group_id: GroupId,
    pub added: Vec<SharedTopic>,
    pub removed: Vec<TopicId>,
}

/// The reply to [`ChangeShareStates`].
pub type ChangeShareStatesReply = Result<(), GroupError>;

/// Adds partitions to a share group's partition list. The group may have members. Creates the group
/// if it does not exist, and converts a group of another type if it has no members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConvertToShareGroup {
    pub group_id: GroupId,
    /// The partitions.
    pub topics: Vec<SharedTopic>,
}

/// The reply to [`ConvertToShareGroup`]: the committed offsets of the partitions.
pub type ConvertToShareGroupReply = Result<Vec<FetchedTopic>, GroupError>;

/// Deletes the committed offsets that a share group had before it was converted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteConvertedOffsets {
    pub group_id: GroupId,
    /// The partitions.
    pub topics: Vec<OffsetFetchTopic>,
}

/// The reply to [`DeleteConvertedOffsets`].
pub type DeleteConvertedOffsetsReply = Result<(), GroupError>;
