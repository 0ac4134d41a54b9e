//! Converts the records of `__consumer_offsets` between Kafka's binary format (ADR 0004) and the
//! `coordinator` crate's types.

mod consumer;
mod decode;
mod encode;
mod offsets_and_classic;
mod share;
mod streams;

#[cfg(test)]
mod tests;

use bytes::Bytes;
use common::topic_name::InvalidTopicName;
use kafka_wire::{
    DecodeError, EncodeError,
    codec::DecodeProblem,
    coordinator_record::{CoordinatorRecordKey, CoordinatorRecordValue as _},
};
use thiserror::Error;

pub(super) use self::{decode::decode, encode::encode};
use crate::state_machine::EncodedRecord;

/// The reason why a record cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(super) enum RecordError {
    /// The record type is unknown. A newer broker may have written it.
    #[error("record type {0} is unknown")]
    Unknown(i16),
    /// The record is malformed, or its version is newer than this broker supports.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    #[error("the record has no key")]
    NoKey,
    #[error(transparent)]
    Topic(#[from] InvalidTopicName),
}

impl RecordError {
    /// Whether a newer broker may have written the record.
    pub(super) fn is_from_newer_broker(&self) -> bool {
        match self {
            Self::Unknown(_) => true,
            Self::Malformed(error) => matches!(*error.problem, DecodeProblem::Version { .. }),
            Self::NoKey | Self::Topic(_) => false,
        }
    }
}

/// A value that has a representation in Kafka's record format.
trait Value: Sized {
    type Key: CoordinatorRecordKey;

    /// The version in which the value is written.
    fn version(&self) -> i16 {
        0
    }

    /// Converts the value to Kafka's format.
    fn into_wire(self) -> WireValue<Self>;

    /// Converts the value from Kafka's format.
    fn from_wire(value: WireValue<Self>) -> Self;
}

/// The representation of a value in Kafka.
type WireValue<V> = <<V as Value>::Key as CoordinatorRecordKey>::Value;

fn read<V: Value>(key: &Bytes, value: Option<&Bytes>) -> Result<(V::Key, Option<V>), DecodeError> {
    let value = value.map(WireValue::<V>::from_bytes).transpose()?;
    Ok((V::Key::from_bytes(key)?, value.map(V::from_wire)))
}

fn pair<V: Value>(key: V::Key, value: Option<V>) -> Result<EncodedRecord, EncodeError> {
    let value = value.map(|value| {
        let version = value.version();
        value.into_wire().to_bytes(version)
    });
    Ok((key.to_bytes()?, value.transpose()?))
}
