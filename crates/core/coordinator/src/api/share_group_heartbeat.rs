//! ShareGroupHeartbeat (76, KIP-932): a member joins a share group, renews its session, or leaves.

use super::MemberUpdate;
use crate::{GroupError, GroupId, MemberId};

/// A heartbeat of a member. Fields that are `None` have not changed since the last heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareGroupHeartbeat {
    pub group_id: GroupId,
    /// The member id, which the client generates.
    pub member_id: MemberId,
    /// 0 to join, -1 to leave, otherwise the epoch from the last response.
    pub member_epoch: i32,
    pub rack_id: Option<String>,
    pub subscribed_topic_names: Option<Vec<String>>,
    /// The client id in the request header, or empty if there is none.
    pub client_id: String,
    /// The client's address, in Kafka's format: `/127.0.0.1`.
    pub client_host: String,
}

/// The reply to [`ShareGroupHeartbeat`].
pub type ShareGroupHeartbeatReply = Result<MemberUpdate, GroupError>;
