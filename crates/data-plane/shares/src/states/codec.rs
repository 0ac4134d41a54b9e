//! Converts the records of `__share_group_state` between Kafka's binary format and the `share`
//! crate's types.
//!
//! Each record is a snapshot of a state, so compaction keeps exactly the current states.

use bytes::Bytes;
use common::{LeaderEpoch, Offset, TopicId, pool::Owner};
use coordinator_runtime::{EncodedRecord, ReplayError};
use kafka_wire::{
    DecodeError, EncodeError,
    codec::DecodeProblem,
    coordinator_record::{CoordinatorRecordKey, CoordinatorRecordValue, record_type},
    share_state_records::{ShareSnapshotKey, ShareSnapshotValue, share_snapshot},
};
use share::{DeliveryState, ShareState, StateBatch, StateKey, StateRecord};

const VALUE_VERSION: i16 = 0;

/// The sentinel for an absent epoch.
const NO_EPOCH: i32 = -1;

/// The sentinel for an absent offset.
const NO_OFFSET: i64 = -1;

/// Encodes a record with the given write timestamp, in ms since 1970.
///
/// # Errors
/// Returns an error if the group id is longer than the format allows.
pub(super) fn encode((key, state): StateRecord, unix_ms: i64) -> Result<EncodedRecord, EncodeError> {
    let key = ShareSnapshotKey {
        group_id: key.group_id.to_string(),
        topic_id: key.topic_id.0,
        partition: key.partition,
    };
    let value = state.map(|state| into_wire(state, unix_ms).to_bytes(VALUE_VERSION)).transpose()?;
    Ok((key.to_bytes()?, value))
}

/// Decodes a record.
pub(super) fn decode(key: &[u8], value: Option<&[u8]>) -> Result<StateRecord, ReplayError> {
    match record_type(key) {
        Some(ShareSnapshotKey::TYPE) => {}
        Some(number) => {
            return Err(ReplayError::FromNewerBroker(format!("record type {number} is unknown")));
        }
        None => return Err(ReplayError::Malformed("the record has no key".to_owned())),
    }
    let key = ShareSnapshotKey::from_bytes(&Bytes::copy_from_slice(key)).map_err(into_replay_error)?;
    let value = value.map(|value| ShareSnapshotValue::from_bytes(&Bytes::copy_from_slice(value)));
    let value = value.transpose().map_err(into_replay_error)?;
    let key =
        StateKey { group_id: key.group_id.into(), topic_id: TopicId(key.topic_id), partition: key.partition };
    Ok((key, value.map(from_wire)))
}

fn into_replay_error(error: DecodeError) -> ReplayError {
    let text = error.to_string();
    match *error.problem {
        DecodeProblem::Version { .. } => ReplayError::FromNewerBroker(text),
        _ => ReplayError::Malformed(text),
    }
}

fn into_wire(state: ShareState, unix_ms: i64) -> ShareSnapshotValue {
    let batch = |batch: StateBatch| share_snapshot::StateBatch {
        first_offset: batch.first.0,
        last_offset: batch.last.0,
        delivery_state: batch.state.number(),
        delivery_count: batch.delivery_count,
    };
    // Only the time of the last change is known.
    ShareSnapshotValue {
        state_epoch: state.state_epoch,
        leader_epoch: state.leader_epoch.map_or(NO_EPOCH, |epoch| epoch.0),
        start_offset: state.start.map_or(NO_OFFSET, |offset| offset.0),
        write_timestamp: unix_ms,
        owner_digest: state.charged_to.to_digest(),
        state_batches: state.batches.into_iter().map(batch).collect(),
        leader_data: state.leader_data.into(),
        ..ShareSnapshotValue::default()
    }
}

fn from_wire(value: ShareSnapshotValue) -> ShareState {
    let batch = |batch: share_snapshot::StateBatch| StateBatch {
        first: Offset(batch.first_offset),
        last: Offset(batch.last_offset),
        state: DeliveryState::from_number(batch.delivery_state),
        delivery_count: batch.delivery_count,
    };
    ShareState {
        state_epoch: value.state_epoch,
        charged_to: Owner::from_digest(value.owner_digest),
        leader_epoch: (value.leader_epoch >= 0).then_some(LeaderEpoch(value.leader_epoch)),
        start: (value.start_offset >= 0).then_some(Offset(value.start_offset)),
        batches: value.state_batches.into_iter().map(batch).collect(),
        leader_data: value.leader_data.to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn encoded_records_can_be_decoded() {
        let key = StateKey { group_id: "a:b".into(), topic_id: TopicId(Uuid::from_u128(7)), partition: 3 };
        let batch = StateBatch {
            first: Offset(4),
            last: Offset(9),
            state: DeliveryState::Archived,
            delivery_count: 5,
        };
        let known = ShareState {
            state_epoch: 2,
            charged_to: Owner::Digest(7),
            leader_epoch: Some(LeaderEpoch(0)),
            start: Some(Offset(0)),
            batches: vec![batch],
            leader_data: b"{}".to_vec(),
        };
        let initial = ShareState {
            state_epoch: 0,
            charged_to: Default::default(),
            leader_epoch: None,
            start: None,
            batches: Vec::new(),
            leader_data: Vec::new(),
        };
        for state in [Some(known), Some(initial), None] {
            let (encoded_key, value) = encode((key.clone(), state.clone()), 1).unwrap();
            assert_eq!(decode(&encoded_key, value.as_deref()).unwrap(), (key.clone(), state));
        }
    }

    #[test]
    fn records_of_newer_brokers_are_distinguished_from_damaged_ones() {
        assert!(matches!(decode(&[0, 9, 1], None), Err(ReplayError::FromNewerBroker(_))));
        assert!(matches!(decode(&[0, 0, 1], None), Err(ReplayError::Malformed(_))));
        assert!(matches!(decode(&[], None), Err(ReplayError::Malformed(_))));
    }
}
