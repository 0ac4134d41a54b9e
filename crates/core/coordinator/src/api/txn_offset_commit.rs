//! TxnOffsetCommit (28): commits offsets as part of a transaction.

use super::{OffsetCommitReply, OffsetCommitTopic};
use crate::{GroupId, InstanceId, MemberId, Transaction};

/// Commits offsets as part of a transaction. They become visible when the transaction commits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TxnOffsetCommit {
    pub group_id: GroupId,
    /// The transaction. The caller has checked that it is open.
    pub transaction: Transaction,
    /// The member id. Empty: the member is not checked (below v3).
    pub member_id: MemberId,
    /// The instance id, if the member is static.
    pub group_instance_id: Option<InstanceId>,
    /// The generation or member epoch. -1: it is not checked (below v3).
    pub generation_id_or_member_epoch: i32,
    /// The offsets, by topic.
    pub topics: Vec<OffsetCommitTopic>,
}

/// The reply to [`TxnOffsetCommit`]. An error applies to all partitions.
pub type TxnOffsetCommitReply = OffsetCommitReply;
