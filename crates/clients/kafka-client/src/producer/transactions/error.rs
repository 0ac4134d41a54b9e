//! Errors of transactional producers.

use kafka_wire::ErrorCode;

use crate::{cluster::ClusterError, producer::ProduceError};

/// An operation of a transactional producer failed. Each variant corresponds to a recovery strategy
/// (KIP-1050).
#[derive(Debug, Clone, thiserror::Error)]
pub enum TransactionError {
    /// Only this transaction has failed. Abort it and repeat its work in another one.
    #[error("the transaction must be aborted: {0}")]
    Abortable(TransactionFailure),
    /// Another producer has taken over the transactional id, or the id has expired. Close this
    /// producer, and create a new one to continue.
    #[error("the producer was replaced or has expired: {0}")]
    Fenced(ClusterError),
    /// No broker returned a result in time. Repeat the same call.
    #[error("the result is unknown; repeat the call: {0}")]
    Unavailable(ClusterError),
    /// The brokers will never accept the request, for example because of missing permissions.
    #[error(transparent)]
    Fatal(ClusterError),
    /// The producer is in a state that does not allow the call.
    #[error("cannot {operation}, because {state}")]
    InvalidState { operation: &'static str, state: &'static str },
}

/// The reason why a transaction cannot commit.
#[derive(Debug, Clone, thiserror::Error)]
pub enum TransactionFailure {
    /// A record was not written.
    #[error(transparent)]
    Record(ProduceError),
    /// A coordinator rejected the transaction or the offsets of a group.
    #[error(transparent)]
    Coordinator(ClusterError),
    /// The call that commits offsets was cancelled.
    #[error("the group's offsets may be missing because the call was cancelled")]
    OffsetsCancelled,
}

impl From<ClusterError> for TransactionError {
    fn from(error: ClusterError) -> Self {
        let code = match &error {
            ClusterError::Refused { code, .. } => *code,
            _ if error.is_retriable() => return Self::Unavailable(error),
            _ => return Self::Fatal(error),
        };
        match code {
            ErrorCode::TRANSACTION_ABORTABLE
            // The consumer has left the group, so another one will process its records.
            | ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::ILLEGAL_GENERATION
            | ErrorCode::STALE_MEMBER_EPOCH
            | ErrorCode::FENCED_MEMBER_EPOCH
            | ErrorCode::FENCED_INSTANCE_ID
            | ErrorCode::GROUP_ID_NOT_FOUND
            | ErrorCode::GROUP_AUTHORIZATION_FAILED
            | ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::OFFSET_METADATA_TOO_LARGE => {
                Self::Abortable(TransactionFailure::Coordinator(error))
            }
            ErrorCode::PRODUCER_FENCED
            | ErrorCode::INVALID_PRODUCER_EPOCH
            | ErrorCode::INVALID_PRODUCER_ID_MAPPING => Self::Fenced(error),
            code if code.is_retriable() => Self::Unavailable(error),
            _ => Self::Fatal(error),
        }
    }
}

impl TransactionError {
    /// Whether no later call of this producer can succeed.
    pub(super) fn is_permanent(&self) -> bool {
        matches!(self, Self::Fenced(_) | Self::Fatal(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_error_code_has_a_way_to_recover() {
        let recovery = |code| {
            let error = ClusterError::Refused { action: "EndTxn".to_owned(), code, message: None };
            match TransactionError::from(error) {
                TransactionError::Abortable(_) => "abort",
                TransactionError::Fenced(_) => "new producer",
                TransactionError::Unavailable(_) => "repeat",
                _ => "none",
            }
        };
        assert_eq!(recovery(ErrorCode::TRANSACTION_ABORTABLE), "abort");
        assert_eq!(recovery(ErrorCode::ILLEGAL_GENERATION), "abort");
        assert_eq!(recovery(ErrorCode::PRODUCER_FENCED), "new producer");
        assert_eq!(recovery(ErrorCode::INVALID_PRODUCER_EPOCH), "new producer");
        assert_eq!(recovery(ErrorCode::CONCURRENT_TRANSACTIONS), "repeat");
        assert_eq!(recovery(ErrorCode::NOT_COORDINATOR), "repeat");
        assert_eq!(recovery(ErrorCode::INVALID_TXN_STATE), "none");
        assert_eq!(recovery(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED), "none");
    }
}
