//! [`Encoder`]: writes a message. Large records are not copied; see [`Encoder::finish`].

use super::{EncodeError, Struct, Wire};
use crate::{ErrorCode, records::Records};

/// Records up to this size are copied into the message, which is cheaper than writing a separate
/// piece to the socket.
const COPIED_RECORDS_BYTES_MAX: usize = 1024;

/// The maximum length of a string in bytes, in plain and in flexible versions.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// Writes a message.
#[derive(Debug)]
pub struct Encoder {
    bytes: Vec<u8>,
    inserts: Vec<Insert>,
    message: &'static str,
    version: i16,
    flexible: bool,
    final_error: Option<ErrorCode>,
}

/// Records to be spliced into a message at position `at`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Insert {
    /// The byte position in the encoded message, not counting inserted records.
    pub at: usize,
    pub records: Records,
}

/// The number of tagged fields written to a structure so far, and the position of that count.
#[derive(Debug)]
pub struct TagCount {
    at: usize,
    count: u8,
}

impl Encoder {
    /// Creates an encoder that appends to `bytes`. `message` is the message name to use in errors.
    pub fn new(bytes: Vec<u8>, message: &'static str, version: i16, flexible: bool) -> Self {
        Self { bytes, inserts: Vec::new(), message, version, flexible, final_error: None }
    }

    /// Returns the version of the message.
    pub fn version(&self) -> i16 {
        self.version
    }

    /// Returns the first error code in the message after which a retry cannot succeed.
    pub(crate) fn final_error(&self) -> Option<ErrorCode> {
        self.final_error
    }

    pub(super) fn note_error(&mut self, code: ErrorCode) {
        if !code.is_none() && self.final_error.is_none() && !code.is_retriable() {
            self.final_error = Some(code);
        }
    }

    /// Returns the bytes, and the records to insert into them, in order.
    pub fn finish(self) -> (Vec<u8>, Vec<Insert>) {
        (self.bytes, self.inserts)
    }

    /// Writes the next field.
    ///
    /// # Errors
    /// Returns an error if the version cannot represent the value.
    #[inline]
    pub fn write<T: Wire>(&mut self, field: &'static str, value: &T) -> Result<(), EncodeError> {
        value.write(self, field)
    }

    /// Writes a field that is nullable in other versions, but not in this one.
    ///
    /// # Errors
    /// Also returns an error if the field is null.
    pub fn write_some<T>(&mut self, field: &'static str, value: &Option<T>) -> Result<(), EncodeError>
    where
        Option<T>: Wire,
    {
        if value.is_none() {
            return Err(self.error(field, "null is not allowed"));
        }
        value.write(self, field)
    }

    /// Handles a field that does not exist in this version. `default` is true if the field has its
    /// default value.
    ///
    /// # Errors
    /// Returns an error if `default` is false, because omitting the value would change the meaning.
    /// Fields that Kafka marks as ignorable are omitted without this check.
    pub fn absent(&self, field: &'static str, default: bool) -> Result<(), EncodeError> {
        if default { Ok(()) } else { Err(self.error(field, "this field does not exist in this version")) }
    }

    /// Starts the tagged fields at the end of a structure.
    pub fn begin_tags(&mut self) -> TagCount {
        let tags = TagCount { at: self.bytes.len(), count: 0 };
        if self.flexible {
            self.bytes.push(0);
        }
        tags
    }

    /// Writes a tagged field, unless it has its default value. Omitting defaults matters because
    /// some clients, such as librdkafka before 2.2, cannot skip tagged fields.
    ///
    /// # Errors
    /// Returns an error if the version cannot represent the value.
    pub fn tag<T: Wire>(
        &mut self,
        tags: &mut TagCount,
        tag: u32,
        field: &'static str,
        value: &T,
        is_default: bool,
    ) -> Result<(), EncodeError> {
        if is_default {
            return Ok(());
        }
        self.tagged(tags, tag, field, |encoder| value.write(encoder, field))
    }

    /// Like [`Encoder::tag`], for a structure that can be null: 0 for null, or 1 and the structure.
    ///
    /// # Errors
    /// Returns an error if the version cannot represent the value.
    pub fn nullable_tag<T: Struct>(
        &mut self,
        tags: &mut TagCount,
        tag: u32,
        field: &'static str,
        value: &Option<T>,
        is_default: bool,
    ) -> Result<(), EncodeError> {
        if is_default {
            return Ok(());
        }
        self.tagged(tags, tag, field, |encoder| {
            encoder.varint(u32::from(value.is_some()));
            value.as_ref().map_or(Ok(()), |value| value.encode(encoder))
        })
    }

    fn tagged(
        &mut self,
        tags: &mut TagCount,
        tag: u32,
        field: &'static str,
        write: impl FnOnce(&mut Self) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        assert!(self.flexible && tags.count < 0x7f, "only flexible versions have tags, and only a few");
        tags.count += 1;
        self.varint(tag);
        // The size must precede the value but is known only afterwards, so write it after the value
        // and then swap the two.
        let start = self.bytes.len();
        write(self)?;
        let end = self.bytes.len();
        self.varint(u32::try_from(end - start).map_err(|_| self.error(field, TOO_LONG))?);
        let size_bytes = self.bytes.len() - end;
        if let Some(value_and_size) = self.bytes.get_mut(start..) {
            value_and_size.rotate_right(size_bytes);
        }
        Ok(())
    }

    /// Ends the tagged fields of a structure.
    pub fn end_tags(&mut self, tags: TagCount) {
        if let Some(count) = self.bytes.get_mut(tags.at).filter(|_| self.flexible) {
            *count = tags.count;
        }
    }

    /// Ends a structure without tagged fields.
    pub fn no_tags(&mut self) {
        if self.flexible {
            self.bytes.push(0);
        }
    }

    #[cold]
    pub(crate) fn error(&self, field: &'static str, problem: &'static str) -> EncodeError {
        EncodeError { message: self.message, version: self.version, field, problem }
    }

    #[inline]
    pub(crate) fn array<const N: usize>(&mut self, value: [u8; N]) {
        self.bytes.extend_from_slice(&value);
    }

    fn varint(&mut self, mut value: u32) {
        while value >= 0x80 {
            self.bytes.push(value.to_be_bytes()[3] | 0x80);
            value >>= 7;
        }
        self.bytes.push(value.to_be_bytes()[3]);
    }

    fn length(&mut self, length: Option<usize>, field: &'static str) -> Result<(), EncodeError> {
        let length = match length {
            None => -1,
            Some(length) => i32::try_from(length).map_err(|_| self.error(field, TOO_LONG))?,
        };
        if self.flexible {
            self.varint(length.wrapping_add(1).cast_unsigned());
        } else {
            self.array(length.to_be_bytes());
        }
        Ok(())
    }

    pub(crate) fn string(&mut self, text: Option<&str>, field: &'static str) -> Result<(), EncodeError> {
        let length = match text {
            None => -1,
            Some(text) if text.len() > STRING_BYTES_MAX => return self.long_string(text, field),
            Some(text) => text.len() as i16,
        };
        if self.flexible {
            self.varint((i32::from(length) + 1).cast_unsigned());
        } else {
            self.array(length.to_be_bytes());
        }
        self.bytes.extend_from_slice(text.unwrap_or_default().as_bytes());
        Ok(())
    }

    /// Cuts an error message, which can quote a name of the maximum length. Refuses other strings.
    #[cold]
    fn long_string(&mut self, text: &str, field: &'static str) -> Result<(), EncodeError> {
        if field != "ErrorMessage" {
            return Err(self.error(field, TOO_LONG));
        }
        self.string(text.get(..text.floor_char_boundary(STRING_BYTES_MAX)), field)
    }

    pub(crate) fn bytes(&mut self, bytes: Option<&[u8]>, field: &'static str) -> Result<(), EncodeError> {
        self.length(bytes.map(<[u8]>::len), field)?;
        self.bytes.extend_from_slice(bytes.unwrap_or_default());
        Ok(())
    }

    pub(crate) fn vec<T: Wire>(
        &mut self,
        elements: Option<&[T]>,
        field: &'static str,
    ) -> Result<(), EncodeError> {
        self.length(elements.map(<[T]>::len), field)?;
        for element in elements.unwrap_or_default() {
            element.write(self, field)?;
        }
        Ok(())
    }

    /// Writes the length of `records` and marks their position. Short records are copied.
    pub(crate) fn records(&mut self, records: &Records, field: &'static str) -> Result<(), EncodeError> {
        let length = records.len();
        self.length(Some(length), field)?;
        match records {
            _ if length == 0 => {}
            Records::Bytes(bytes) if length <= COPIED_RECORDS_BYTES_MAX => {
                self.bytes.extend_from_slice(bytes)
            }
            Records::Pieces(pieces) if length <= COPIED_RECORDS_BYTES_MAX => {
                pieces.iter().for_each(|piece| self.bytes.extend_from_slice(piece));
            }
            records => self.inserts.push(Insert { at: self.bytes.len(), records: records.clone() }),
        }
        Ok(())
    }
}

const TOO_LONG: &str = "the value is longer than the protocol allows";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_error_messages_are_cut_to_the_maximum_length() {
        let long = "\u{e9}".repeat(STRING_BYTES_MAX);
        let mut encoder = Encoder::new(Vec::new(), "Test", 0, false);
        assert!(encoder.write("Name", &long).is_err());
        encoder.write("ErrorMessage", &long).unwrap();
        assert_eq!(encoder.finish().0.len(), size_of::<i16>() + STRING_BYTES_MAX - 1);
    }
}
