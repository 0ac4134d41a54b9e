//! JoinGroup (11): joins the next generation of a classic group. The reply is sent when all members
//! have joined.

use bytes::Bytes;
use uuid::Uuid;

use crate::{GroupError, GroupId, InstanceId, MemberId};

/// Joins the next generation of a group.
#[derive(Debug, Clone, PartialEq)]
pub struct JoinGroup {
    pub group_id: GroupId,
    /// The member id. Empty for a new member.
    pub member_id: MemberId,
    /// The instance id. It makes the member static (v5+, KIP-345).
    pub group_instance_id: Option<InstanceId>,
    /// The client id in the request header, or empty if there is none.
    pub client_id: String,
    /// The client's address, in Kafka's format: `/127.0.0.1`.
    pub client_host: String,
    /// The session timeout: the member is removed after this time without a request, in ms.
    pub session_timeout_ms: i32,
    /// The maximum time that the member needs to join again, in ms. Version 0 uses the session
    /// timeout.
    pub rebalance_timeout_ms: i32,
    /// `consumer`, `connect`, ...
    pub protocol_type: String,
    /// The assignors that the member supports, in order of preference.
    pub protocols: Vec<Protocol>,
    /// Whether a new member must join again with the id that the coordinator returns (v4+,
    /// KIP-394).
    pub require_known_member_id: bool,
    /// Whether the client understands `skip_assignment` (v9+, KIP-814).
    pub supports_skip_assignment: bool,
    /// A random id, from which the coordinator can create a member id.
    pub fresh_id: Uuid,
}

/// A protocol of the group: one assignor that a member supports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Protocol {
    /// `range`, `cooperative-sticky`, ...
    pub name: String,
    /// Opaque data for the member that computes the assignment.
    pub metadata: Bytes,
}

/// The reply to [`JoinGroup`].
pub type JoinGroupReply = Result<JoinedGeneration, JoinRejection>;

/// The error of a rejected join.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinRejection {
    pub error: GroupError,
    /// The member id from the request, or, with MEMBER_ID_REQUIRED, the id to rejoin with.
    pub member_id: MemberId,
}

/// The generation that a member has joined.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinedGeneration {
    pub generation_id: i32,
    pub protocol_type: String,
    pub protocol_name: String,
    /// The member that computes the assignment.
    pub leader: MemberId,
    pub member_id: MemberId,
    /// All members. Empty unless the member is the leader.
    pub members: Vec<JoinedMember>,
    /// Whether the leader must keep the existing assignment instead of computing one (v9+).
    pub skip_assignment: bool,
}

/// A member, as the leader sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinedMember {
    pub member_id: MemberId,
    /// The instance id, if the member is static.
    pub group_instance_id: Option<InstanceId>,
    /// The member's metadata for the selected protocol.
    pub metadata: Bytes,
}

impl JoinedGeneration {
    pub fn is_leader(&self) -> bool {
        self.leader == self.member_id
    }
}
