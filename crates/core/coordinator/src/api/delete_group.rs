//! DeleteGroups (42): deletes one empty group, together with its offsets.
//!
//! A Kafka request for several groups becomes several requests.

use crate::{GroupError, GroupId};

/// Deletes a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteGroup {
    pub group_id: GroupId,
}

/// The reply to [`DeleteGroup`].
pub type DeleteGroupReply = Result<(), GroupError>;
