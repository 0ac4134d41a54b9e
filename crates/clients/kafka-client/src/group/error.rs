//! Errors of group members.

use kafka_wire::ErrorCode;

use crate::{cluster::ClusterError, connection::RequestError};

/// A request to the coordinator failed, or the member cannot send it.
#[derive(Debug, Clone, thiserror::Error)]
pub enum GroupError {
    /// The coordinator is not available.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The coordinator rejected the request.
    #[error("group `{group_id}`: {action}: {code}")]
    Refused { group_id: String, action: &'static str, code: ErrorCode },
    /// The member has not joined the group yet, or has lost its assignment.
    #[error("the client is not currently a member of group `{group_id}`")]
    NotInGroup { group_id: String },
    #[error("the member of group `{group_id}` has stopped")]
    Ended { group_id: String },
}

impl GroupError {
    /// Whether the same request may succeed later or with another coordinator.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Cluster(error) => error.is_retriable(),
            // UNSTABLE_OFFSET_COMMIT: a transaction with new offsets is still open.
            Self::Refused { code, .. } => is_temporary(*code) || *code == ErrorCode::UNSTABLE_OFFSET_COMMIT,
            Self::NotInGroup { .. } | Self::Ended { .. } => false,
        }
    }
}

impl From<RequestError> for GroupError {
    fn from(error: RequestError) -> Self {
        Self::Cluster(error.into())
    }
}

/// Whether the error means that the broker is temporarily unavailable as the coordinator.
pub(super) fn is_temporary(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::REQUEST_TIMED_OUT
    )
}
