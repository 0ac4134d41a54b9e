//! Kafka's codes for the errors of a partition. Clients decide by the code whether to retry.

use commit_log::{ProducerError, RejectedBatch};
use kafka_wire::ErrorCode;
use record_batch::{BatchError, InvalidBatch};

use super::PartitionError;

impl PartitionError {
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Unknown => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            Self::NotLeader => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            Self::FencedLeaderEpoch { .. } => ErrorCode::FENCED_LEADER_EPOCH,
            Self::UnknownLeaderEpoch { .. } => ErrorCode::UNKNOWN_LEADER_EPOCH,
            Self::StaleBrokerEpoch => ErrorCode::STALE_BROKER_EPOCH,
            Self::OffsetOutOfRange { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
            Self::ReadOnly | Self::NotReadOnly | Self::OnlyCompacted => ErrorCode::POLICY_VIOLATION,
            Self::DeletionDisabled => ErrorCode::TOPIC_DELETION_DISABLED,
            Self::OffsetNotAvailable => ErrorCode::OFFSET_NOT_AVAILABLE,
            Self::NotEnoughReplicas { .. } => ErrorCode::NOT_ENOUGH_REPLICAS,
            Self::NotEnoughReplicasAfterAppend => ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
            Self::TimedOut => ErrorCode::REQUEST_TIMED_OUT,
            Self::Refused(refused) => from_refused_batch(refused),
            Self::InvalidRecords(_) => ErrorCode::INVALID_RECORD,
            Self::Storage(_) | Self::NothingAppended(_) => ErrorCode::KAFKA_STORAGE_ERROR,
        }
    }
}

fn from_refused_batch(refused: &RejectedBatch) -> ErrorCode {
    match refused {
        RejectedBatch::Invalid(invalid) => match invalid {
            InvalidBatch::Corrupt(BatchError::UnsupportedMagic(_)) => {
                ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT
            }
            InvalidBatch::Corrupt(BatchError::UnknownCodec(_)) => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
            InvalidBatch::TooLarge { .. } | InvalidBatch::DecompressedTooLarge { .. } => {
                ErrorCode::MESSAGE_TOO_LARGE
            }
            // The CRC of these batches matches. Clients would retry CORRUPT_MESSAGE in vain.
            InvalidBatch::Corrupt(BatchError::InvalidRecord { .. } | BatchError::Decompress { .. })
            | InvalidBatch::Malformed(_)
            | InvalidBatch::WrongMaxTimestamp { .. }
            | InvalidBatch::NullKeys(_)
            | InvalidBatch::HeaderName { .. }
            | InvalidBatch::DecompressedRecordTooLarge { .. } => ErrorCode::INVALID_RECORD,
            InvalidBatch::Corrupt(_) => ErrorCode::CORRUPT_MESSAGE,
            InvalidBatch::Timestamp { .. } => ErrorCode::INVALID_TIMESTAMP,
        },
        RejectedBatch::Producer(refused) => from_producer_error(*refused),
        RejectedBatch::OldEpoch { .. } => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

fn from_producer_error(refused: ProducerError) -> ErrorCode {
    match refused {
        ProducerError::Fenced { .. } | ProducerError::LateMarker { .. } => ErrorCode::INVALID_PRODUCER_EPOCH,
        ProducerError::OutOfOrder { .. } | ProducerError::SequenceTaken { .. } => {
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
        }
        ProducerError::OutsideTransaction { .. } => ErrorCode::INVALID_TXN_STATE,
        ProducerError::CoordinatorFenced { .. } => ErrorCode::TRANSACTION_COORDINATOR_FENCED,
        // All clients retry the batch after this code.
        ProducerError::Unverified { .. }
        | ProducerError::TransactionEnding { .. }
        | ProducerError::MayOvertake { .. }
        | ProducerError::EarlierBatchRefused { .. } => ErrorCode::NOT_ENOUGH_REPLICAS,
    }
}
