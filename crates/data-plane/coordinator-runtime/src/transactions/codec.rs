//! Converts the records of `__transaction_state` between Kafka's binary format and the
//! `coordinator` crate's types.

use bytes::Bytes;
use common::{TopicId, TopicName, pool::Owner, topic_name::InvalidTopicName};
use coordinator::{
    ProducerId,
    transactions::{
        PostponedMarkers, ProducerIdentity, TransactionRecord, TransactionStatus, TransactionTopic,
        TransactionValue, Verdict,
    },
};
use kafka_wire::{
    DecodeError, EncodeError,
    codec::DecodeProblem,
    coordinator_record::{CoordinatorRecordKey, CoordinatorRecordValue, record_type},
    transaction_records::{
        TransactionLogKey, TransactionLogValue,
        transaction_log::{PartitionsSchema, PostponedMarkersSchema},
    },
};
use thiserror::Error;

use crate::state_machine::{EncodedRecord, ReplayError};

/// The version in which values are written. Version 0 cannot store all of the producer ids.
const VALUE_VERSION: i16 = 1;

/// The sentinel for an absent producer id.
const NO_ID: i64 = -1;

/// The sentinel for an absent epoch.
const NO_EPOCH: i16 = -1;

/// The sentinel for an absent timestamp.
const NO_TIME: i64 = -1;

/// The reason why a record cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(super) enum RecordError {
    /// The record type is unknown. A newer broker may have written it.
    #[error("record type {0:?} is unknown")]
    Type(Option<i16>),
    /// The record is malformed, or its version is newer than this broker supports.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// The state of the transaction is unknown. The record cannot be skipped, because the
    /// transaction may be open.
    #[error("transaction state {0} is unknown")]
    Status(i8),
    #[error(transparent)]
    Topic(#[from] InvalidTopicName),
}

impl From<RecordError> for ReplayError {
    fn from(error: RecordError) -> Self {
        let is_from_newer_broker = match &error {
            RecordError::Type(number) => number.is_some(),
            RecordError::Malformed(error) => matches!(*error.problem, DecodeProblem::Version { .. }),
            RecordError::Status(_) | RecordError::Topic(_) => false,
        };
        let text = error.to_string();
        if is_from_newer_broker { Self::FromNewerBroker(text) } else { Self::Malformed(text) }
    }
}

/// Encodes a record.
///
/// # Errors
/// Returns an error if a string is longer than the format allows.
pub(super) fn encode(record: TransactionRecord) -> Result<EncodedRecord, EncodeError> {
    let key = TransactionLogKey { transactional_id: record.transactional_id.as_str().to_owned() };
    let value = record.value.map(|value| into_wire(value).to_bytes(VALUE_VERSION)).transpose()?;
    Ok((key.to_bytes()?, value))
}

pub(super) fn decode(key: &[u8], value: Option<&[u8]>) -> Result<TransactionRecord, RecordError> {
    let number = record_type(key);
    if number != Some(TransactionLogKey::TYPE) {
        return Err(RecordError::Type(number));
    }
    let key = TransactionLogKey::from_bytes(&Bytes::copy_from_slice(key))?;
    let value = value.map(|value| TransactionLogValue::from_bytes(&Bytes::copy_from_slice(value)));
    let value = value.transpose()?.map(from_wire).transpose()?;
    Ok(TransactionRecord { transactional_id: key.transactional_id.into(), value })
}

fn into_wire(value: TransactionValue) -> TransactionLogValue {
    let topic = |TransactionTopic { topic, topic_id, partitions }: TransactionTopic| PartitionsSchema {
        topic: topic.as_str().to_owned(),
        topic_id: topic_id.0,
        partition_ids: partitions,
    };
    let postponed = value.postponed.into_iter().map(|markers| PostponedMarkersSchema {
        topic: markers.topic.as_str().to_owned(),
        topic_id: markers.topic_id.0,
        partition_ids: markers.partitions.into_iter().collect(),
        producer_id: markers.producer.id.0,
        producer_epoch: markers.producer.epoch,
        committed: markers.verdict == Verdict::Commit,
        transaction_version: markers.transaction_version,
    });
    let has_partitions = value.status != TransactionStatus::Empty;
    TransactionLogValue {
        producer_id: value.producer.id.0,
        previous_producer_id: value.previous_producer_id.map_or(NO_ID, |id| id.0),
        next_producer_id: value.next.map_or(NO_ID, |next| next.id.0),
        producer_epoch: value.producer.epoch,
        next_producer_epoch: value.next.map_or(NO_EPOCH, |next| next.epoch),
        transaction_timeout_ms: value.timeout_ms,
        transaction_status: value.status.number(),
        transaction_partitions: has_partitions.then(|| value.topics.into_iter().map(topic).collect()),
        transaction_last_update_timestamp_ms: value.last_update_timestamp_ms,
        transaction_start_timestamp_ms: value.start_timestamp_ms.unwrap_or(NO_TIME),
        client_transaction_version: value.client_transaction_version,
        owner: value.owner.to_string(),
        evicted_until_ms: value.evicted_until_ms.unwrap_or(NO_TIME),
        postponed_markers: postponed.collect(),
    }
}

fn from_wire(value: TransactionLogValue) -> Result<TransactionValue, RecordError> {
    let id = |id: i64| (id != NO_ID).then_some(ProducerId(id));
    let topics = value.transaction_partitions.unwrap_or_default().into_iter();
    let topics = topics.map(|PartitionsSchema { topic, topic_id, partition_ids: partitions }| {
        TopicName::new(&topic).map(|topic| TransactionTopic {
            topic,
            topic_id: TopicId(topic_id),
            partitions,
        })
    });
    let postponed = value.postponed_markers.into_iter().map(|markers| {
        TopicName::new(&markers.topic).map(|topic| PostponedMarkers {
            topic,
            topic_id: TopicId(markers.topic_id),
            partitions: markers.partition_ids.into_iter().collect(),
            producer: ProducerIdentity { id: ProducerId(markers.producer_id), epoch: markers.producer_epoch },
            verdict: if markers.committed { Verdict::Commit } else { Verdict::Abort },
            transaction_version: markers.transaction_version,
        })
    });
    let status = value.transaction_status;
    Ok(TransactionValue {
        status: TransactionStatus::from_number(status).ok_or(RecordError::Status(status))?,
        producer: ProducerIdentity { id: ProducerId(value.producer_id), epoch: value.producer_epoch },
        previous_producer_id: id(value.previous_producer_id),
        // Kafka omits the epoch if it is 0.
        next: id(value.next_producer_id)
            .map(|id| ProducerIdentity { id, epoch: value.next_producer_epoch.max(0) }),
        timeout_ms: value.transaction_timeout_ms,
        topics: topics.collect::<Result<_, _>>()?,
        last_update_timestamp_ms: value.transaction_last_update_timestamp_ms,
        start_timestamp_ms: Some(value.transaction_start_timestamp_ms).filter(|ms| *ms != NO_TIME),
        client_transaction_version: value.client_transaction_version,
        owner: value.owner.parse().unwrap_or(Owner::Cluster),
        evicted_until_ms: Some(value.evicted_until_ms).filter(|ms| *ms != NO_TIME),
        postponed: postponed.collect::<Result<_, _>>()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(status: TransactionStatus, topics: Vec<TransactionTopic>) -> TransactionRecord {
        let value = TransactionValue {
            status,
            producer: ProducerIdentity { id: ProducerId(7), epoch: i16::MAX },
            previous_producer_id: Some(ProducerId(7)),
            next: Some(ProducerIdentity { id: ProducerId(8), epoch: 0 }),
            timeout_ms: 60_000,
            topics,
            last_update_timestamp_ms: 5,
            start_timestamp_ms: (status != TransactionStatus::Empty).then_some(4),
            client_transaction_version: 2,
            owner: "User:a".parse().unwrap(),
            evicted_until_ms: Some(3),
            postponed: vec![PostponedMarkers {
                topic: TopicName::new("bills").unwrap(),
                topic_id: TopicId(uuid::Uuid::from_u128(2)),
                partitions: [1, 2].into(),
                producer: ProducerIdentity { id: ProducerId(6), epoch: 3 },
                verdict: Verdict::Commit,
                transaction_version: 2,
            }],
        };
        TransactionRecord { transactional_id: "id".into(), value: Some(value) }
    }

    #[test]
    fn encoded_records_can_be_decoded() {
        let topic = TransactionTopic {
            topic: TopicName::new("orders").unwrap(),
            topic_id: TopicId(uuid::Uuid::from_u128(1)),
            partitions: vec![0, 3],
        };
        let tombstone = TransactionRecord { transactional_id: "id".into(), value: None };
        let records = [
            record(TransactionStatus::PrepareCommit, vec![topic]),
            record(TransactionStatus::Empty, Vec::new()),
            tombstone,
        ];
        for record in records {
            let (key, value) = encode(record.clone()).unwrap();
            assert_eq!(decode(&key, value.as_deref()), Ok(record));
        }
    }

    #[test]
    fn records_of_newer_brokers_are_distinguished_from_damaged_ones() {
        let is_newer = |key: &[u8], value: Option<&[u8]>| {
            matches!(decode(key, value).unwrap_err().into(), ReplayError::FromNewerBroker(_))
        };
        let (key, _) = encode(record(TransactionStatus::Empty, Vec::new())).unwrap();
        assert!(is_newer(&[0, 99, 1], None) && is_newer(&key, Some(&[0, 77])));
        assert!(!is_newer(&[0], None) && !is_newer(&key, Some(&[0, 1, 1])));
        let value = TransactionLogValue { transaction_status: 6, ..TransactionLogValue::default() };
        assert!(!is_newer(&key, Some(&value.to_bytes(0).unwrap())), "an open transaction is not skipped");
    }
}
