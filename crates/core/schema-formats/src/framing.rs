//! Confluent's wire formats, in which a record names its schema.
//!
//! | form | bytes |
//! |---|---|
//! | id | `00`, 4 bytes big endian |
//! | GUID | `01`, 16 bytes |
//!
//! Protobuf adds the indexes of its message. All this is a prefix of the key or value, or the value
//! of a header.

use common::{SchemaGuid, SchemaId, schemas::SchemaKey};
use thiserror::Error;
use uuid::Uuid;

use crate::{InvalidPayload, NESTING_MAX};

/// The header that names the schema of the key. If a record has several, the last one counts.
pub const KEY_SCHEMA_HEADER: &str = "__key_schema_id";

/// The header that names the schema of the value. If a record has several, the last one counts.
pub const VALUE_SCHEMA_HEADER: &str = "__value_schema_id";

const MAGIC_ID: u8 = 0;
const MAGIC_GUID: u8 = 1;

/// Bytes that do not name a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidFraming {
    #[error("it begins with byte 0x{0:02x} instead of a schema id; use a serializer with a schema registry")]
    UnknownMagic(u8),
    #[error("it has {0} bytes, which is too short for a schema id; use a serializer with a schema registry")]
    TooShort(usize),
}

/// A key or a value together with the id of its schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Framed<'a> {
    pub schema: SchemaKey,
    /// The bytes after the id, if the id is in a header.
    header_rest: Option<&'a [u8]>,
    rest: &'a [u8],
}

impl<'a> Framed<'a> {
    /// Reads the id from `header`, or without one from the start of `data`.
    #[inline]
    pub fn of(header: Option<&'a [u8]>, data: &'a [u8]) -> Result<Self, InvalidFraming> {
        let (schema, rest) = split_id(header.unwrap_or(data))?;
        Ok(match header {
            Some(_) => Self { schema, header_rest: Some(rest), rest: data },
            None => Self { schema, header_rest: None, rest },
        })
    }

    /// Returns the payload of a format without message indexes.
    pub fn payload(&self) -> &'a [u8] {
        self.rest
    }

    /// Returns the message indexes and the payload of Protobuf. No indexes mean the first message.
    pub(crate) fn indexed_payload(&self) -> Result<(Vec<usize>, &'a [u8]), InvalidPayload> {
        let mut bytes = self.header_rest.unwrap_or(self.rest);
        let indexes = read_indexes(&mut bytes).ok_or_else(|| {
            InvalidPayload::whole("the Protobuf message indexes after the schema id are missing or invalid")
        })?;
        Ok((indexes, if self.header_rest.is_some() { self.rest } else { bytes }))
    }
}

#[inline]
fn split_id(bytes: &[u8]) -> Result<(SchemaKey, &[u8]), InvalidFraming> {
    let split = match bytes.split_first() {
        Some((&MAGIC_ID, rest)) => rest
            .split_first_chunk()
            .map(|(id, rest)| (SchemaKey::Id(SchemaId(i32::from_be_bytes(*id))), rest)),
        Some((&MAGIC_GUID, rest)) => rest
            .split_first_chunk()
            .map(|(guid, rest)| (SchemaKey::Guid(SchemaGuid(Uuid::from_bytes(*guid))), rest)),
        Some((&other, _)) => return Err(InvalidFraming::UnknownMagic(other)),
        None => None,
    };
    split.ok_or(InvalidFraming::TooShort(bytes.len()))
}

fn read_indexes(bytes: &mut &[u8]) -> Option<Vec<usize>> {
    let count = read_index(bytes).filter(|count| *count <= NESTING_MAX)?;
    (0..count).map(|_| read_index(bytes)).collect()
}

/// Reads a zigzag varint that is not negative.
fn read_index(bytes: &mut &[u8]) -> Option<usize> {
    let zigzag = prost::encoding::decode_varint(bytes).ok().filter(|zigzag| zigzag % 2 == 0)?;
    usize::try_from(zigzag / 2).ok()
}

/// Returns the prefix for a schema. Only Protobuf has `indexes`.
pub(crate) fn prefix(id: SchemaId, indexes: Option<&[usize]>) -> Vec<u8> {
    let mut bytes = vec![MAGIC_ID];
    bytes.extend(id.0.to_be_bytes());
    match indexes {
        None => {}
        Some([] | [0]) => bytes.push(0),
        Some(indexes) => {
            for number in std::iter::once(&indexes.len()).chain(indexes) {
                prost::encoding::encode_varint(*number as u64 * 2, &mut bytes);
            }
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_has_the_id_and_zigzag_indexes() {
        let mut bytes = prefix(SchemaId(7), Some(&[0, 1]));
        assert_eq!(bytes, [0, 0, 0, 0, 7, 4, 0, 2]);
        bytes.push(9);
        let framed = Framed::of(None, &bytes).unwrap();
        assert_eq!(framed.schema, SchemaKey::Id(SchemaId(7)));
        assert_eq!(framed.indexed_payload().unwrap(), (vec![0, 1], [9].as_slice()));
        assert_eq!(prefix(SchemaId(7), Some(&[0])), [0, 0, 0, 0, 7, 0]);
    }

    #[test]
    fn a_header_wins_over_a_prefix() {
        let header = [[MAGIC_GUID].as_slice(), &[5; 16], &[0]].concat();
        let data = [0, 0, 0, 0, 7];
        let framed = Framed::of(Some(&header), &data).unwrap();
        assert_eq!(framed.schema, SchemaKey::Guid(SchemaGuid(Uuid::from_bytes([5; 16]))));
        assert_eq!(framed.indexed_payload().unwrap(), (vec![], data.as_slice()));
    }

    #[test]
    fn invalid_framing_is_refused() {
        assert_eq!(Framed::of(None, b"{}"), Err(InvalidFraming::UnknownMagic(b'{')));
        assert_eq!(Framed::of(None, &[0, 0, 0]), Err(InvalidFraming::TooShort(3)));
        assert_eq!(Framed::of(None, &[]), Err(InvalidFraming::TooShort(0)));
        for indexes in [&[][..], &[1], &[2], &[0xfe, 0xff, 0xff, 0x7f]] {
            let bytes = [&[0, 0, 0, 0, 1], indexes].concat();
            assert!(Framed::of(None, &bytes).unwrap().indexed_payload().is_err(), "{indexes:?}");
        }
    }
}
