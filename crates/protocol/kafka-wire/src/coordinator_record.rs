//! The common interface of the records of `__consumer_offsets`, `__transaction_state` and
//! `__share_group_state`. They have Kafka's format, so Kafka's tools can read them.
//!
//! A key consists of its record type number followed by its fields. A value consists of its version
//! followed by its fields. Keys have a single version, because compaction compares them byte for
//! byte. A record without a value is a tombstone for its key.

use std::{fmt, ops::RangeInclusive};

use bytes::Bytes;

use crate::codec::{DecodeError, DecodeProblem, Decoder, EncodeError, Encoder, Struct};

const KEY_VERSION: i16 = 0;

/// The key of a coordinator record type.
pub trait CoordinatorRecordKey: Struct + Default + Clone + PartialEq + fmt::Debug {
    /// The number of the record type.
    const TYPE: i16;
    /// The name in Kafka's schema.
    const NAME: &'static str;
    /// The type of the value.
    type Value: CoordinatorRecordValue;

    /// Reads a key, including the number of its record type.
    ///
    /// # Errors
    /// Returns an error if `key` has another type or is invalid.
    fn from_bytes(key: &Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(key, Self::NAME, KEY_VERSION, false);
        if decoder.read::<i16>("type")? != Self::TYPE {
            return Err(decoder.error("type", DecodeProblem::Version { min: Self::TYPE, max: Self::TYPE }));
        }
        let fields = Self::decode(&mut decoder)?;
        decoder.finish("end of key")?;
        Ok(fields)
    }

    /// Returns the key as bytes.
    ///
    /// # Errors
    /// Returns an error if a string is too long.
    fn to_bytes(&self) -> Result<Vec<u8>, EncodeError> {
        let mut encoder = Encoder::new(Self::TYPE.to_be_bytes().to_vec(), Self::NAME, KEY_VERSION, false);
        self.encode(&mut encoder)?;
        Ok(encoder.finish().0)
    }
}

/// The value of a coordinator record type.
pub trait CoordinatorRecordValue: Struct + Default + Clone + PartialEq + fmt::Debug {
    /// The name in Kafka's schema.
    const NAME: &'static str;
    /// The versions that can be read and written.
    const VERSIONS: RangeInclusive<i16>;
    /// The first flexible version. Higher than all versions if there is none.
    const FLEXIBLE_SINCE: i16;

    /// Decodes a value, using the version stored in it.
    ///
    /// # Errors
    /// Returns an error if the version is unknown or the value is invalid.
    fn from_bytes(value: &Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(value, Self::NAME, *Self::VERSIONS.end(), false);
        let version: i16 = decoder.read("version")?;
        if !Self::VERSIONS.contains(&version) {
            let (min, max) = Self::VERSIONS.into_inner();
            return Err(decoder.error("version", DecodeProblem::Version { min, max }));
        }
        let body = decoder.into_rest();
        let mut decoder = Decoder::new(&body, Self::NAME, version, version >= Self::FLEXIBLE_SINCE);
        let fields = Self::decode(&mut decoder)?;
        decoder.finish("end of value")?;
        Ok(fields)
    }

    /// Returns the value as bytes, in `version`.
    ///
    /// # Errors
    /// Returns an error if `version` cannot represent the value.
    fn to_bytes(&self, version: i16) -> Result<Vec<u8>, EncodeError> {
        let bytes = version.to_be_bytes().to_vec();
        let mut encoder = Encoder::new(bytes, Self::NAME, version, version >= Self::FLEXIBLE_SINCE);
        if !Self::VERSIONS.contains(&version) {
            return Err(encoder.error("version", "the value does not support this version"));
        }
        self.encode(&mut encoder)?;
        Ok(encoder.finish().0)
    }
}

/// Returns a key's record type number, or `None` if the key is too short.
pub fn record_type(key: &[u8]) -> Option<i16> {
    key.first_chunk().map(|number| i16::from_be_bytes(*number))
}
