//! ListGroups (16): lists the groups of one coordinator.

use crate::{GroupId, GroupState, GroupType};

/// Lists groups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListGroups {
    /// List only groups in these states. Empty: groups in all states (v4+, KIP-518).
    pub states: Vec<GroupState>,
    /// List only groups of these types. Empty: groups of all types (v5+, KIP-848).
    pub types: Vec<GroupType>,
}

/// The reply to [`ListGroups`], sorted by group id.
pub type ListGroupsReply = Vec<ListedGroup>;

/// A group in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedGroup {
    pub group_id: GroupId,
    /// `consumer`, `connect`, ..., or empty if the group never had members.
    pub protocol_type: String,
    pub state: GroupState,
    /// The protocol of the group.
    pub group_type: GroupType,
}
