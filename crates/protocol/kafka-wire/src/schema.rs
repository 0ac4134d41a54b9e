//! A table of all APIs, for code that handles them uniformly: headers, tests, fuzz targets.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::{
    codec::{DecodeError, EncodeError},
    frame::Frame,
    message::{Message, Request},
    messages::{ApiKey, SCHEMAS},
};

/// An API with its request and response.
#[derive(Debug)]
pub struct Schema {
    pub key: ApiKey,
    /// The name in Kafka's schemas.
    pub name: &'static str,
    /// The versions that can be read and written.
    pub versions: RangeInclusive<i16>,
    /// The first flexible version.
    pub flexible_since: i16,
    pub request: BodyCodec,
    pub response: BodyCodec,
}

/// Functions for a message body whose type is not known at compile time.
#[derive(Debug)]
pub struct BodyCodec {
    /// The name in Kafka's schema.
    pub name: &'static str,
    /// Reads a body and reports errors.
    pub check: fn(&Bytes, i16) -> Result<(), DecodeError>,
    /// Decodes a body and re-encodes it in the same version.
    pub rewrite: fn(&Bytes, i16) -> Result<RewriteResult, DecodeError>,
}

/// The re-encoded body, or the encoding error.
pub type RewriteResult = Result<Frame, EncodeError>;

impl Schema {
    /// Creates the table entry for a request type.
    pub(crate) const fn of<R: Request>(name: &'static str) -> Self {
        Self {
            key: R::KEY,
            name,
            versions: R::VERSIONS,
            flexible_since: R::FLEXIBLE_SINCE,
            request: BodyCodec::of::<R>(),
            response: BodyCodec::of::<R::Response>(),
        }
    }

    /// Returns the API with this number, if it is known.
    pub fn find(api_key: i16) -> Option<&'static Self> {
        let index = SCHEMAS.binary_search_by_key(&api_key, |schema| schema.key as i16).ok()?;
        SCHEMAS.get(index)
    }
}

impl ApiKey {
    /// Returns this API's table entry.
    pub fn schema(self) -> &'static Schema {
        Schema::find(self as i16).expect("the table has an entry for every key")
    }

    /// Returns the name in Kafka's schemas.
    pub fn name(self) -> &'static str {
        self.schema().name
    }

    /// Whether a version of the API is flexible (KIP-482).
    pub fn is_flexible(self, version: i16) -> bool {
        version >= self.schema().flexible_since
    }
}

impl BodyCodec {
    const fn of<M: Message>() -> Self {
        Self { name: M::NAME, check: check::<M>, rewrite: rewrite::<M> }
    }
}

fn check<M: Message>(body: &Bytes, version: i16) -> Result<(), DecodeError> {
    M::from_body(body, version).map(drop)
}

fn rewrite<M: Message>(body: &Bytes, version: i16) -> Result<RewriteResult, DecodeError> {
    let message = M::from_body(body, version)?;
    Ok(message.write_body(Vec::new(), version).map(|(bytes, inserts)| Frame::of_parts(bytes, inserts)))
}
