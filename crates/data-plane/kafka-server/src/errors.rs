//! Maps errors to Kafka's error codes.
//!
//! Clients use the code to decide whether to retry, find another leader or fail. Each kind of error
//! therefore has its own `match`. Only the one for REST API errors has a wildcard arm.

use commit_log::{ProducerError, RejectedBatch};
use coordinator::{GroupError, transactions::TransactionError};
use coordinator_runtime::CoordinatorError;
use http_api::{ErrorCode as Code, Problem};
use kafka_wire::ErrorCode;
use metadata_cache::producer_ids::ProducerIdError;
use metadata_client::CallError;
use metadata_core::Rejection;
use replica_manager::PartitionError;
use share::StateError;

/// Returns the code for a coordinator that cannot process requests.
pub(super) fn from_coordinator_error(error: CoordinatorError) -> ErrorCode {
    match error {
        CoordinatorError::NotAvailable => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        CoordinatorError::Loading => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        CoordinatorError::NotCoordinator | CoordinatorError::InDoubt => ErrorCode::NOT_COORDINATOR,
        CoordinatorError::Producer(
            ProducerError::Unverified { .. } | ProducerError::TransactionEnding { .. },
        ) => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        CoordinatorError::Producer(refused) => {
            PartitionError::Refused(RejectedBatch::Producer(refused)).code()
        }
    }
}

/// Returns the code for a request that the owner of a share group state rejects.
pub(super) fn from_state_error(error: &StateError) -> ErrorCode {
    match error {
        StateError::FencedStateEpoch { .. } => ErrorCode::FENCED_STATE_EPOCH,
        StateError::FencedLeaderEpoch { .. } => ErrorCode::FENCED_LEADER_EPOCH,
        StateError::MemoryExhausted => ErrorCode::GROUP_MAX_SIZE_REACHED,
        StateError::DeadLettersPending => ErrorCode::NON_EMPTY_GROUP,
        StateError::Invalid(_) => ErrorCode::INVALID_REQUEST,
    }
}

/// Returns the code for a request that the transaction coordinator rejects. Old request versions
/// use different codes.
pub(super) fn from_transaction_error(error: &TransactionError) -> ErrorCode {
    match error {
        TransactionError::InvalidRequest { .. } | TransactionError::InvalidTransactionalId => {
            ErrorCode::INVALID_REQUEST
        }
        TransactionError::InvalidTransactionTimeout { .. } => ErrorCode::INVALID_TRANSACTION_TIMEOUT,
        TransactionError::InvalidProducerIdMapping => ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        TransactionError::ProducerFenced => ErrorCode::PRODUCER_FENCED,
        TransactionError::ConcurrentTransactions => ErrorCode::CONCURRENT_TRANSACTIONS,
        TransactionError::InvalidTxnState => ErrorCode::INVALID_TXN_STATE,
        TransactionError::TransactionalIdNotFound => ErrorCode::TRANSACTIONAL_ID_NOT_FOUND,
        TransactionError::RecordTooLarge { .. } => ErrorCode::UNKNOWN_SERVER_ERROR,
        TransactionError::MemoryExhausted { .. } => ErrorCode::POLICY_VIOLATION,
    }
}

/// Returns the message for a request that needs a group of one type. As in Kafka, a group of
/// another type has the same error as one that does not exist.
pub(super) fn group_message(error: &GroupError, group_id: &str, group_type: &str) -> String {
    match error {
        GroupError::GroupIdNotFound => {
            format!("group {group_id} is not a {group_type} group, or does not exist")
        }
        error => error.to_string(),
    }
}

/// Returns the code for a request that the group coordinator rejects.
pub(super) fn from_group_error(error: &GroupError) -> ErrorCode {
    match error {
        GroupError::InvalidGroupId => ErrorCode::INVALID_GROUP_ID,
        GroupError::UnknownMemberId | GroupError::UnknownStreamsMember { .. } => ErrorCode::UNKNOWN_MEMBER_ID,
        GroupError::IllegalGeneration { .. } => ErrorCode::ILLEGAL_GENERATION,
        GroupError::RebalanceInProgress => ErrorCode::REBALANCE_IN_PROGRESS,
        GroupError::InconsistentGroupProtocol => ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
        GroupError::InvalidSessionTimeout { .. } => ErrorCode::INVALID_SESSION_TIMEOUT,
        GroupError::MemberIdRequired => ErrorCode::MEMBER_ID_REQUIRED,
        GroupError::FencedInstanceId => ErrorCode::FENCED_INSTANCE_ID,
        GroupError::GroupMaxSizeReached { .. } | GroupError::GroupMemoryExhausted { .. } => {
            ErrorCode::GROUP_MAX_SIZE_REACHED
        }
        GroupError::OffsetMemoryExhausted { .. } => ErrorCode::INVALID_COMMIT_OFFSET_SIZE,
        GroupError::GroupIdNotFound | GroupError::NotAStreamsGroup { .. } => ErrorCode::GROUP_ID_NOT_FOUND,
        GroupError::NonEmptyGroup => ErrorCode::NON_EMPTY_GROUP,
        GroupError::GroupSubscribedToTopic => ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
        GroupError::OffsetMetadataTooLarge { .. } => ErrorCode::OFFSET_METADATA_TOO_LARGE,
        GroupError::RecordTooLarge { .. } => ErrorCode::UNKNOWN_SERVER_ERROR,
        GroupError::UnstableOffsetCommit => ErrorCode::UNSTABLE_OFFSET_COMMIT,
        GroupError::FencedMemberEpoch { .. } | GroupError::FencedStreamsMember { .. } => {
            ErrorCode::FENCED_MEMBER_EPOCH
        }
        GroupError::StaleMemberEpoch { .. } => ErrorCode::STALE_MEMBER_EPOCH,
        GroupError::UnreleasedInstanceId => ErrorCode::UNRELEASED_INSTANCE_ID,
        GroupError::UnsupportedAssignor { .. } => ErrorCode::UNSUPPORTED_ASSIGNOR,
        GroupError::InvalidRegularExpression { .. } => ErrorCode::INVALID_REGULAR_EXPRESSION,
        GroupError::NeedsTopicSearch(_) => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        GroupError::InvalidRequest { .. } | GroupError::InvalidStreamsRequest { .. } => {
            ErrorCode::INVALID_REQUEST
        }
        GroupError::InvalidTopology(_) => ErrorCode::STREAMS_INVALID_TOPOLOGY,
        GroupError::UnsupportedVersion => ErrorCode::UNSUPPORTED_VERSION,
    }
}

/// Returns the code for a failed request to the controller. If no controller responded, or if the
/// result is unknown, the code is `REQUEST_TIMED_OUT`, so that clients retry.
pub(super) fn from_call_error(error: &CallError) -> ErrorCode {
    match error {
        CallError::NoResponse(_) | CallError::NoLeader(_) | CallError::NotController { .. } => {
            ErrorCode::REQUEST_TIMED_OUT
        }
        CallError::OutcomeUnknown { .. } => ErrorCode::REQUEST_TIMED_OUT,
        CallError::Problem(problem) => from_problem_code(problem.code),
        CallError::InvalidResponse { .. } => ErrorCode::UNKNOWN_SERVER_ERROR,
    }
}

/// Returns the code for a command that the metadata state machine rejects.
pub(super) fn from_rejection(rejection: Rejection) -> ErrorCode {
    from_problem_code(Problem::from(rejection).code)
}

/// Returns the code for an error from the controllers' REST API.
pub(super) fn from_problem_code(code: Code) -> ErrorCode {
    match code {
        Code::InvalidTopicName => ErrorCode::INVALID_TOPIC_EXCEPTION,
        Code::InvalidPartitions => ErrorCode::INVALID_PARTITIONS,
        Code::InvalidReplicationFactor => ErrorCode::INVALID_REPLICATION_FACTOR,
        Code::InvalidAssignment => ErrorCode::INVALID_REPLICA_ASSIGNMENT,
        Code::InvalidConfig => ErrorCode::INVALID_CONFIG,
        Code::InvalidGroupId => ErrorCode::INVALID_GROUP_ID,
        Code::InternalTopic => ErrorCode::INVALID_TOPIC_EXCEPTION,
        Code::UnknownTopic | Code::UnknownPartition => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Code::LeaderNotAvailable => ErrorCode::LEADER_NOT_AVAILABLE,
        Code::ReadOnlyTopic => ErrorCode::POLICY_VIOLATION,
        Code::TopicDeletionDisabled => ErrorCode::TOPIC_DELETION_DISABLED,
        Code::TopicAlreadyExists => ErrorCode::TOPIC_ALREADY_EXISTS,
        Code::StaleBrokerEpoch => ErrorCode::STALE_BROKER_EPOCH,
        Code::FencedLeaderEpoch => ErrorCode::FENCED_LEADER_EPOCH,
        Code::UnknownBroker => ErrorCode::BROKER_ID_NOT_REGISTERED,
        Code::InvalidUpdateVersion => ErrorCode::INVALID_UPDATE_VERSION,
        Code::IneligibleReplica => ErrorCode::INELIGIBLE_REPLICA,
        Code::NoReassignmentInProgress => ErrorCode::NO_REASSIGNMENT_IN_PROGRESS,
        Code::OffsetOutOfRange => ErrorCode::OFFSET_OUT_OF_RANGE,
        Code::LimitExceeded => ErrorCode::POLICY_VIOLATION,
        Code::QuotaExceeded => ErrorCode::THROTTLING_QUOTA_EXCEEDED,
        Code::NotAuthenticated | Code::PermissionDenied => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        Code::InvalidFeatureLevel => ErrorCode::FEATURE_UPDATE_FAILED,
        Code::InvalidCredential => ErrorCode::UNACCEPTABLE_CREDENTIAL,
        Code::UnknownCredential => ErrorCode::RESOURCE_NOT_FOUND,
        Code::TokenAlreadyExists => ErrorCode::DUPLICATE_RESOURCE,
        Code::InvalidRequest
        | Code::InvalidParameter
        | Code::InvalidAcl
        | Code::InvalidQuota
        | Code::InvalidIsr
        | Code::BrokerHoldsReplicas
        | Code::BrokerRunning
        | Code::InvalidMembership
        | Code::InvalidRegistration => ErrorCode::INVALID_REQUEST,
        Code::NotController
        | Code::NotReady
        | Code::QuorumUnavailable
        | Code::Overloaded
        | Code::StorageUnavailable
        | Code::ShuttingDown
        | Code::CommitUnknown
        | Code::MembershipChangeInProgress => ErrorCode::REQUEST_TIMED_OUT,
        // Requests from Kafka clients cannot cause the other errors.
        _ => ErrorCode::UNKNOWN_SERVER_ERROR,
    }
}

/// Returns the code for a failed producer id allocation.
pub(super) fn from_producer_id_error(error: &ProducerIdError) -> ErrorCode {
    match error {
        ProducerIdError::NotRegistered => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        ProducerIdError::Refused(CallError::Problem(problem)) if problem.code == Code::LimitExceeded => {
            ErrorCode::UNKNOWN_SERVER_ERROR
        }
        ProducerIdError::Refused(_) => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_of_another_type_is_not_only_reported_as_missing() {
        let message = |error| group_message(&error, "app", "consumer");
        assert_eq!(
            message(GroupError::GroupIdNotFound),
            "group app is not a consumer group, or does not exist"
        );
        assert_eq!(message(GroupError::NonEmptyGroup), "the group has members");
    }
}
