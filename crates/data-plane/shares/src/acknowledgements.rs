//! Converts the acknowledgements of a request and waits until they are stored.

use common::Offset;
use kafka_wire::ErrorCode;
use share::{AcknowledgeError, AcknowledgeKind, AcknowledgedRange, Owner};
use tokio::sync::oneshot;

use crate::{GroupPartition, ShareReader, group_partition::StoreResult};

/// An acknowledgement batch in a request: the first offset, the last offset, and the
/// acknowledgement types.
pub type RequestedBatch = (i64, i64, Vec<i8>);

/// The result of acknowledgements for a partition.
#[derive(Debug)]
pub enum PendingAcknowledgement {
    /// The result is known.
    Complete(ErrorCode),
    /// The acknowledgements are being stored.
    Storing(oneshot::Receiver<StoreResult>),
}

impl PendingAcknowledgement {
    /// Applies acknowledgements.
    pub fn start(
        partition: &GroupPartition,
        reader: &ShareReader,
        owner: &Owner,
        batches: Vec<RequestedBatch>,
        is_renewal: bool,
    ) -> Self {
        let Some(ranges) = ranges(batches) else { return Self::Complete(ErrorCode::INVALID_REQUEST) };
        if let Err(code) = check_renewals(&ranges, is_renewal, || partition.settings().allows_renewal) {
            return Self::Complete(code);
        }
        match partition.acknowledge(reader, owner, &ranges) {
            Ok(None) => Self::Complete(ErrorCode::NONE),
            Ok(Some(stored)) => Self::Storing(stored),
            Err(AcknowledgeError::NotHeld(_)) => Self::Complete(ErrorCode::INVALID_RECORD_STATE),
            Err(AcknowledgeError::Order | AcknowledgeError::BeyondWindow { .. }) => {
                Self::Complete(ErrorCode::INVALID_REQUEST)
            }
        }
    }

    pub async fn result(self) -> ErrorCode {
        match self {
            Self::Complete(code) => code,
            Self::Storing(stored) => match stored.await {
                Ok(Ok(())) => ErrorCode::NONE,
                // Another broker leads the partition, or the offsets were reset. The client looks
                // for the leader.
                Ok(Err(ErrorCode::FENCED_LEADER_EPOCH | ErrorCode::FENCED_STATE_EPOCH)) | Err(_) => {
                    ErrorCode::NOT_LEADER_OR_FOLLOWER
                }
                Ok(Err(code)) => code,
            },
        }
    }
}

/// If there are renewals, checks that both the request (`IsRenewAck`) and the group allow them. The
/// error codes are those of Kafka's `KafkaApis` and `SharePartition`.
fn check_renewals(
    ranges: &[AcknowledgedRange],
    is_renewal: bool,
    group_allows: impl FnOnce() -> bool,
) -> Result<(), ErrorCode> {
    if !ranges.iter().any(|range| range.kind == AcknowledgeKind::Renew) {
        return Ok(());
    }
    if !is_renewal {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    if group_allows() { Ok(()) } else { Err(ErrorCode::INVALID_RECORD_STATE) }
}

/// Converts batches to ranges that each have a single kind. Returns `None` if a batch is malformed.
fn ranges(batches: Vec<RequestedBatch>) -> Option<Vec<AcknowledgedRange>> {
    let mut ranges: Vec<AcknowledgedRange> = Vec::with_capacity(batches.len());
    for (first, last, kinds) in batches {
        if first < 0 || last < first {
            return None;
        }
        if let [kind] = kinds.as_slice() {
            let kind = AcknowledgeKind::from_number(*kind)?;
            ranges.push(AcknowledgedRange { first: Offset(first), last: Offset(last), kind });
            continue;
        }
        if i64::try_from(kinds.len()).ok()? != last.checked_sub(first)?.checked_add(1)? {
            return None;
        }
        for (offset, kind) in (first..=last).zip(kinds) {
            let offset = Offset(offset);
            let kind = AcknowledgeKind::from_number(kind)?;
            match ranges.last_mut() {
                Some(before) if before.kind == kind && before.last + 1 == offset => before.last = offset,
                _ => ranges.push(AcknowledgedRange { first: offset, last: offset, kind }),
            }
        }
    }
    Some(ranges)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_kinds_become_one_range() {
        let converted = ranges(vec![(0, 9, vec![1]), (10, 13, vec![1, 2, 2, 3])]).unwrap();
        let converted: Vec<_> = converted.iter().map(|it| (it.first.0, it.last.0, it.kind)).collect();
        let accept = AcknowledgeKind::Accept;
        let release = AcknowledgeKind::Release;
        let reject = AcknowledgeKind::Reject;
        assert_eq!(converted, [(0, 10, accept), (11, 12, release), (13, 13, reject)]);
    }

    #[test]
    fn a_refused_renewal_has_the_error_code_of_kafka() {
        let check = |kind: i8, is_renewal, group_allows| {
            let ranges = ranges(vec![(0, 9, vec![1]), (10, 10, vec![kind])]).unwrap();
            check_renewals(&ranges, is_renewal, || group_allows)
        };
        assert_eq!(check(4, true, true), Ok(()));
        assert_eq!(check(4, false, true), Err(ErrorCode::INVALID_REQUEST));
        assert_eq!(check(4, true, false), Err(ErrorCode::INVALID_RECORD_STATE));
        assert_eq!(check(2, false, false), Ok(()));
    }

    #[test]
    fn malformed_batches_are_rejected() {
        for batch in [
            (5, 4, vec![1]),
            (-1, 4, vec![1]),
            (0, 4, vec![]),
            (0, 4, vec![1, 1]),
            (0, 0, vec![5]),
            (0, i64::MAX, vec![1, 1]),
        ] {
            assert_eq!(ranges(vec![batch]), None);
        }
    }
}
