//! The common interface of all generated messages.

use std::{fmt, ops::RangeInclusive};

use bytes::Bytes;

use crate::{
    codec::{CostLimit, DecodeError, DecodeProblem, Decoder, EncodeError, Encoder, Insert, Struct},
    messages::ApiKey,
};

/// The body of a request or response.
pub trait Message: Struct + Default + Clone + PartialEq + fmt::Debug {
    /// The API of the message.
    const KEY: ApiKey;
    /// The name in Kafka's schema.
    const NAME: &'static str;
    /// The versions that can be read and written. [`crate::registry`] lists the subset that the
    /// broker supports.
    const VERSIONS: RangeInclusive<i16>;
    /// The first flexible version (KIP-482). Higher than all versions if there is none.
    const FLEXIBLE_SINCE: i16;

    /// Reads a message from its body. Ignores additional bytes at the end, as Kafka does:
    /// librdkafka 2.16 appends three zero bytes when it requests the metadata of all topics.
    ///
    /// # Errors
    /// Returns an error if `body` is not a valid message of this type and `version`, or if it would
    /// need too much memory for its size. Kafka then closes the connection.
    fn from_body(body: &Bytes, version: i16) -> Result<Self, DecodeError> {
        Self::from_body_within(body, version, CostLimit::NONE).map(|(message, _)| message)
    }

    /// Like [`Self::from_body`], but also returns the cost of the message in bytes.
    ///
    /// # Errors
    /// Also returns [`DecodeProblem::Cost`], as soon as the cost exceeds `limit`.
    fn from_body_within(body: &Bytes, version: i16, limit: CostLimit) -> Result<(Self, usize), DecodeError> {
        let mut decoder = Decoder::new(body, Self::NAME, version, version >= Self::FLEXIBLE_SINCE);
        if !Self::VERSIONS.contains(&version) {
            let (min, max) = Self::VERSIONS.into_inner();
            return Err(decoder.error("ApiVersion", DecodeProblem::Version { min, max }));
        }
        decoder.cost_limit = limit;
        Ok((Self::decode(&mut decoder)?, decoder.cost))
    }

    /// Appends the body to `bytes`. Records are not copied; they are returned as inserts.
    ///
    /// # Errors
    /// Returns an error if `version` cannot represent a value of the message.
    fn write_body(&self, bytes: Vec<u8>, version: i16) -> Result<(Vec<u8>, Vec<Insert>), EncodeError> {
        encode_body(self, bytes, version).map(Encoder::finish)
    }
}

pub(crate) fn encode_body<M: Message>(
    body: &M,
    bytes: Vec<u8>,
    version: i16,
) -> Result<Encoder, EncodeError> {
    let mut encoder = Encoder::new(bytes, M::NAME, version, version >= M::FLEXIBLE_SINCE);
    if !M::VERSIONS.contains(&version) {
        return Err(encoder.error("ApiVersion", "the message does not support this version"));
    }
    body.encode(&mut encoder)?;
    Ok(encoder)
}

/// The body of a request.
pub trait Request: Message {
    /// The type of the response.
    type Response: Response;
}

/// The body of a response.
pub trait Response: Message {
    /// Sets the time for which the client must not send requests, if the response has this field.
    fn set_throttle_time_ms(&mut self, _throttle_time_ms: i32) {}
}
