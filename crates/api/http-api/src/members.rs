//! Members of the Raft quorum: add, remove, transfer leadership.

use common::NodeId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::RaftMember;

/// `POST /api/v1/raft/members`. The node joins as a learner, receives the log and then becomes a
/// voter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AddMemberRequest {
    /// Id of the new node. It must never have been used before.
    #[schema(example = 4)]
    pub node_id: NodeId,
    /// Base URL of the new node's REST API.
    #[schema(example = "http://localhost:9094")]
    pub url: String,
    /// Whether the node becomes a voter. If `false`, it remains a learner. Default: `true`.
    #[serde(default = "yes")]
    pub voter: bool,
}

fn yes() -> bool {
    true
}

/// The members of the quorum after a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MembersResponse {
    /// Voters and learners, sorted by id.
    pub members: Vec<RaftMember>,
}

/// `POST /api/v1/raft/transfer-leader`. The body may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TransferLeaderRequest {
    /// The new leader. Default: the voter with the most complete log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_id: Option<NodeId>,
}

/// Response to a transfer of leadership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TransferLeaderResponse {
    /// The previous leader.
    pub from: NodeId,
    /// The node that takes over.
    pub to: NodeId,
}
