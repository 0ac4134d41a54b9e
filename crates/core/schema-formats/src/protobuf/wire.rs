//! Protobuf's binary encoding, read without a schema.

use prost::encoding::{decode_varint, encode_varint};

use crate::{InvalidPayload, NESTING_MAX, steps::OutOfSteps};

const FIELD_NUMBER_MAX: u64 = (1 << 29) - 1;
const START_GROUP: u64 = 3;
const END_GROUP: u64 = 4;

/// Why a payload or a JSON value is refused. The path grows while the calls return.
#[derive(Debug)]
pub(super) struct Fault(Box<InvalidPayload>);

impl Fault {
    #[cold]
    pub(super) fn new(reason: impl Into<String>) -> Self {
        Self(Box::new(InvalidPayload::whole(reason)))
    }

    pub(super) fn in_field(mut self, name: &str) -> Self {
        self.0.path.insert_str(0, &format!(".{name}"));
        self
    }

    pub(super) fn in_item(mut self, key: impl std::fmt::Display) -> Self {
        self.0.path.insert_str(0, &format!("[{}]", excerpt(&key.to_string())));
        self
    }

    pub(super) fn in_root(mut self, message_name: &str) -> InvalidPayload {
        self.0.path.insert_str(0, message_name);
        *self.0
    }
}

impl From<OutOfSteps> for Fault {
    fn from(_: OutOfSteps) -> Self {
        Self::new("the record needs more work than its size allows")
    }
}

/// Shortens a text from a client for an error message.
pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(60) {
        Some((end, _)) => format!("{}...", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}

/// Fails if a message with `depth` messages around it is too deep.
#[inline]
pub(super) fn check_depth(depth: usize) -> Result<(), Fault> {
    if depth < NESTING_MAX {
        return Ok(());
    }
    Err(Fault::new(format!("messages are nested more than {NESTING_MAX} levels deep")))
}

/// The ways to encode a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WireType {
    Varint,
    Fixed64,
    Delimited,
    Group,
    Fixed32,
}

impl WireType {
    pub(super) fn is_number(self) -> bool {
        !matches!(self, Self::Delimited | Self::Group)
    }

    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::Varint => "a varint",
            Self::Fixed64 => "a 64-bit value",
            Self::Delimited => "a length-delimited value",
            Self::Group => "a group",
            Self::Fixed32 => "a 32-bit value",
        }
    }
}

/// An encoded value. A number has `bits`, and any other value has `bytes`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Value<'a> {
    pub(super) wire_type: WireType,
    pub(super) bits: u64,
    pub(super) bytes: &'a [u8],
}

impl<'a> Value<'a> {
    pub(super) fn number(wire_type: WireType, bits: u64) -> Self {
        Self { wire_type, bits, bytes: &[] }
    }

    pub(super) fn delimited(bytes: &'a [u8]) -> Self {
        Self { wire_type: WireType::Delimited, bits: 0, bytes }
    }

    /// Whether this is the default of a scalar.
    pub(super) fn is_zero(&self) -> bool {
        self.bits == 0 && self.bytes.is_empty()
    }

    /// The steps for reading the value. The end of a group is found by reading all of its fields.
    #[inline]
    pub(super) fn steps(&self) -> u64 {
        let bytes_per_step = if self.wire_type == WireType::Group { 8 } else { 256 };
        1 + self.bytes.len() as u64 / bytes_per_step
    }

    pub(super) fn write_field(&self, number: u32, out: &mut Vec<u8>) {
        let tag = u64::from(number) << 3;
        let code = match self.wire_type {
            WireType::Varint => 0,
            WireType::Fixed64 => 1,
            WireType::Delimited => 2,
            WireType::Group => START_GROUP,
            WireType::Fixed32 => 5,
        };
        encode_varint(tag | code, out);
        self.write(out);
        if self.wire_type == WireType::Group {
            encode_varint(tag | END_GROUP, out);
        }
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        match self.wire_type {
            WireType::Varint => encode_varint(self.bits, out),
            WireType::Fixed64 => out.extend(self.bits.to_le_bytes()),
            WireType::Fixed32 => out.extend((self.bits as u32).to_le_bytes()),
            WireType::Delimited => encode_varint(self.bytes.len() as u64, out),
            WireType::Group => {}
        }
        out.extend_from_slice(self.bytes);
    }
}

/// The rest of a message, or of a packed list.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    /// Reads the number and the wire type of the next field. `None` is the end of the message.
    #[inline]
    pub(super) fn tag(&mut self) -> Result<Option<(u32, WireType)>, Fault> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let tag = self.varint()?;
        split_tag(tag).map(Some)
    }

    #[inline]
    pub(super) fn value(&mut self, number: u32, wire_type: WireType) -> Result<Value<'a>, Fault> {
        match wire_type {
            WireType::Group => Ok(Value { wire_type, bits: 0, bytes: self.group(number, 0)? }),
            WireType::Delimited => {
                let length = self.varint()?;
                self.take(length).map(Value::delimited)
            }
            WireType::Varint => Ok(Value::number(wire_type, self.varint()?)),
            WireType::Fixed64 => Ok(Value::number(wire_type, little_endian(self.take(8)?))),
            WireType::Fixed32 => Ok(Value::number(wire_type, little_endian(self.take(4)?))),
        }
    }

    pub(super) fn field(&mut self) -> Result<Option<(u32, Value<'a>)>, Fault> {
        let Some((number, wire_type)) = self.tag()? else { return Ok(None) };
        Ok(Some((number, self.value(number, wire_type)?)))
    }

    /// Reads the next number of a packed list.
    #[inline]
    pub(super) fn item(&mut self, wire_type: WireType) -> Result<Option<Value<'a>>, Fault> {
        if self.0.is_empty() { Ok(None) } else { self.value(0, wire_type).map(Some) }
    }

    #[inline]
    fn varint(&mut self) -> Result<u64, Fault> {
        decode_varint(&mut self.0).map_err(|_| Fault::new("a varint is incomplete or longer than 64 bits"))
    }

    #[inline]
    fn take(&mut self, length: u64) -> Result<&'a [u8], Fault> {
        let split = usize::try_from(length).ok().and_then(|length| self.0.split_at_checked(length));
        let Some((taken, rest)) = split else {
            return Err(Fault::new(format!(
                "the value needs {length} bytes, but only {} remain",
                self.0.len()
            )));
        };
        self.0 = rest;
        Ok(taken)
    }

    fn group(&mut self, number: u32, depth: usize) -> Result<&'a [u8], Fault> {
        check_depth(depth)?;
        let start = self.0;
        while !self.0.is_empty() {
            let length = start.len() - self.0.len();
            let tag = self.varint()?;
            if tag == u64::from(number) << 3 | END_GROUP {
                return Ok(start.get(..length).unwrap_or_default());
            }
            match split_tag(tag)? {
                (inner, WireType::Group) => self.group(inner, depth + 1).map(drop)?,
                (inner, wire_type) => self.value(inner, wire_type).map(drop)?,
            }
        }
        Err(Fault::new(format!("the group with number {number} has no end")))
    }
}

#[inline]
fn split_tag(tag: u64) -> Result<(u32, WireType), Fault> {
    let number = tag >> 3;
    if !(1..=FIELD_NUMBER_MAX).contains(&number) {
        return Err(Fault::new(format!("field number {number} is not between 1 and {FIELD_NUMBER_MAX}")));
    }
    let wire_type = match tag & 7 {
        0 => WireType::Varint,
        1 => WireType::Fixed64,
        2 => WireType::Delimited,
        START_GROUP => WireType::Group,
        5 => WireType::Fixed32,
        other => return Err(Fault::new(format!("field number {number} has the invalid wire type {other}"))),
    };
    Ok((number as u32, wire_type))
}

#[inline]
fn little_endian(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |bits, byte| bits << 8 | u64::from(*byte))
}
