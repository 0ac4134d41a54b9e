//! The identity of a consumer for offsets that a producer commits in a transaction.

/// Identifies a group member to the group coordinator, which rejects the offsets of former members
/// (KIP-447).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMetadata {
    /// `group.id`.
    pub group_id: String,
    pub member_id: String,
    /// The generation or member epoch.
    pub epoch: i32,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
}

impl GroupMetadata {
    /// Creates metadata for a client that reads partitions without joining the group. The
    /// coordinator does not fence such a client.
    pub fn without_member(group_id: impl Into<String>) -> Self {
        Self { group_id: group_id.into(), member_id: String::new(), epoch: -1, instance_id: None }
    }
}
