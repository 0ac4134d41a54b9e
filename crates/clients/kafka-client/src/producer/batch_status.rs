//! The meaning of the error codes in Produce responses.

use kafka_wire::ErrorCode;

/// How to proceed with a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BatchStatus {
    /// The batch was written.
    Written,
    /// Send the batch again.
    Retry {
        /// Whether the broker may have written it.
        maybe_written: bool,
        /// Whether another broker may be the leader now.
        leader_changed: bool,
    },
    /// The broker expects a different sequence number.
    OutOfOrder,
    /// The broker rejected the batch.
    Rejected {
        /// Whether the broker may have written it.
        maybe_written: bool,
    },
}

impl BatchStatus {
    /// Interprets the error code of a batch.
    ///
    /// Kafka's storage error does not indicate whether the batch was appended before the disk
    /// failed. Our brokers set `nothing_appended` if it definitely was not, for example because the
    /// disk is full.
    pub(super) fn from_code(code: ErrorCode, nothing_appended: bool) -> Self {
        match code {
            ErrorCode::KAFKA_STORAGE_ERROR if nothing_appended => {
                Self::Retry { maybe_written: false, leader_changed: true }
            }
            // A duplicate means that an earlier attempt wrote the batch.
            ErrorCode::NONE | ErrorCode::DUPLICATE_SEQUENCE_NUMBER => Self::Written,
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
            | ErrorCode::UNKNOWN_PRODUCER_ID
            | ErrorCode::INVALID_PRODUCER_EPOCH => Self::OutOfOrder,
            // The broker detects these errors before it appends anything.
            ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::CORRUPT_MESSAGE
            | ErrorCode::CONCURRENT_TRANSACTIONS => {
                Self::Retry { maybe_written: false, leader_changed: false }
            }
            ErrorCode::UNKNOWN_TOPIC_ID | ErrorCode::INCONSISTENT_TOPIC_ID => {
                Self::Retry { maybe_written: false, leader_changed: true }
            }
            // A former leader also returns these codes for requests that were waiting for
            // replication, whose batches it has already appended.
            ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::LEADER_NOT_AVAILABLE
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::FENCED_LEADER_EPOCH
            | ErrorCode::REPLICA_NOT_AVAILABLE
            | ErrorCode::BROKER_NOT_AVAILABLE
            | ErrorCode::KAFKA_STORAGE_ERROR => Self::Retry { maybe_written: true, leader_changed: true },
            code if code.is_retriable() => Self::Retry { maybe_written: true, leader_changed: false },
            code => Self::Rejected { maybe_written: code == ErrorCode::UNKNOWN_SERVER_ERROR },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ambiguous_error_means_that_the_batch_may_be_written() {
        let maybe_written = |code| {
            matches!(
                BatchStatus::from_code(code, false),
                BatchStatus::Retry { maybe_written: true, .. }
                    | BatchStatus::Rejected { maybe_written: true }
            )
        };
        for code in [
            ErrorCode::REQUEST_TIMED_OUT,
            ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
            ErrorCode::NOT_LEADER_OR_FOLLOWER,
            ErrorCode::UNKNOWN_SERVER_ERROR,
            ErrorCode::KAFKA_STORAGE_ERROR,
        ] {
            assert!(maybe_written(code), "{code}");
        }
        for code in [ErrorCode::NOT_ENOUGH_REPLICAS, ErrorCode::MESSAGE_TOO_LARGE, ErrorCode::INVALID_RECORD]
        {
            assert!(!maybe_written(code), "{code}");
        }
        let full = BatchStatus::from_code(ErrorCode::KAFKA_STORAGE_ERROR, true);
        assert_eq!(full, BatchStatus::Retry { maybe_written: false, leader_changed: true });
    }

    #[test]
    fn only_success_and_duplicates_count_as_written() {
        let written: Vec<ErrorCode> = ErrorCode::all()
            .filter(|code| BatchStatus::from_code(*code, false) == BatchStatus::Written)
            .collect();
        assert_eq!(written, [ErrorCode::NONE, ErrorCode::DUPLICATE_SEQUENCE_NUMBER]);
    }
}
