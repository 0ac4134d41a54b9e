//! `GET /api/v1/metadata/controller`: the leader of the quorum.

use common::{NodeId, Term};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The controller, as far as this node knows. If two nodes disagree, the higher term is correct.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ControllerInfo {
    /// Node id of the controller.
    pub controller_id: NodeId,
    /// Base URL of the controller's REST API.
    #[schema(example = "http://localhost:9091")]
    pub controller_url: String,
    /// Raft term of the controller.
    pub controller_term: Term,
    /// Time of this response, in Unix milliseconds.
    pub timestamp: u64,
}
