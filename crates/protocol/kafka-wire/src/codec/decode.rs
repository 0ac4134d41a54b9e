//! [`Decoder`]: decodes a message from bytes while limiting its memory use.

use bytes::Bytes;

use super::{DecodeError, DecodeProblem, Struct, Wire};

/// The memory that a decoded message may use per byte of input.
pub const MEMORY_PER_INPUT_BYTE: usize = 4;

/// A fixed memory allowance on top of the per-byte budget. Every allocation is checked in advance,
/// so no message can exceed the limit.
///
/// Valid messages stay far below the limit, because decoded structures are at most a few times
/// larger than their encoding. Only messages with hundreds of thousands of empty elements reach it.
pub const MEMORY_ALLOWANCE_BYTES: usize = 1 << 20;

/// The maximum length of a string in bytes, in plain and in flexible versions.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// A string exists in the request, the response, an error message and their encodings.
const COST_PER_STRING_BYTE: usize = 6;

/// The cost of a tagged field, and of an array element of one byte.
const SMALL_ITEM_COST: usize = 32;

/// Limits the cost of a message: an estimate of the memory that processing it needs.
#[derive(Debug, Clone, Copy)]
pub struct CostLimit {
    /// The cost of an array element without its strings, in bytes.
    pub item_bytes: usize,
    pub bytes_max: usize,
}

impl CostLimit {
    /// Accepts any cost.
    pub const NONE: Self = Self { item_bytes: 0, bytes_max: usize::MAX };
}

/// Reads a message.
///
/// A declared length never causes an allocation on its own. An array's element count is checked
/// against the remaining input, since each element takes at least one byte, and against the
/// remaining memory budget. Nesting depth is bounded because Kafka's schemas are not recursive.
#[derive(Debug)]
pub struct Decoder<'a> {
    /// The whole body. Byte fields are slices of it.
    body: &'a Bytes,
    /// The part of `body` that has not been read.
    rest: &'a [u8],
    /// The memory that can still be allocated, in bytes.
    memory: usize,
    pub(crate) cost_limit: CostLimit,
    /// The cost of the fields that have been read, in bytes.
    pub(crate) cost: usize,
    /// The length of the longest string in the enclosing structures. It adds to the cost of each
    /// element, because a name is often copied for each partition.
    outer_name_bytes: usize,
    message: &'static str,
    version: i16,
    flexible: bool,
}

impl<'a> Decoder<'a> {
    /// Creates a decoder at the start of `body`. `message` is the message name to use in errors.
    pub fn new(body: &'a Bytes, message: &'static str, version: i16, flexible: bool) -> Self {
        // Set aside room for an error, which also allocates.
        let allowance = MEMORY_ALLOWANCE_BYTES - size_of::<DecodeProblem>();
        let memory = body.len().saturating_mul(MEMORY_PER_INPUT_BYTE).saturating_add(allowance);
        Self {
            body,
            rest: body,
            memory,
            cost_limit: CostLimit::NONE,
            cost: 0,
            outer_name_bytes: 0,
            message,
            version,
            flexible,
        }
    }

    /// Returns the version of the message.
    pub fn version(&self) -> i16 {
        self.version
    }

    /// Reads the next field.
    ///
    /// # Errors
    /// Returns an error that names the field and the reason.
    #[inline]
    pub fn read<T: Wire>(&mut self, field: &'static str) -> Result<T, DecodeError> {
        T::read(self, field)
    }

    /// Reads a field that is nullable in other versions, but not in this one.
    ///
    /// # Errors
    /// Also returns an error if the field is null.
    pub fn read_some<T>(&mut self, field: &'static str) -> Result<Option<T>, DecodeError>
    where
        Option<T>: Wire,
    {
        match Option::<T>::read(self, field)? {
            None => Err(self.error(field, DecodeProblem::Null)),
            some => Ok(some),
        }
    }

    /// Reads the tagged fields at the end of a structure. Plain versions have none. `known` reads
    /// the field for a tag and returns whether it recognized the tag. Unknown fields are skipped.
    ///
    /// # Errors
    /// Returns the errors of the fields, and an error if a known field has bytes left over.
    pub fn tags(
        &mut self,
        mut known: impl FnMut(u32, &mut Self) -> Result<bool, DecodeError>,
    ) -> Result<(), DecodeError> {
        if !self.flexible {
            return Ok(());
        }
        let count = self.varint(TAGS)?;
        for _ in 0..count {
            self.add_cost(SMALL_ITEM_COST, TAGS)?;
            let tag = self.varint(TAGS)?;
            let size = self.varint(TAGS)? as usize;
            let value = self.take(size, TAGS)?;
            let after = std::mem::replace(&mut self.rest, value);
            if known(tag, self)? {
                self.finish(TAGS)?;
            }
            self.rest = after;
        }
        Ok(())
    }

    /// Reads a nullable tagged structure: 0 for null, or a nonzero marker followed by the
    /// structure.
    ///
    /// # Errors
    /// Returns the errors of the structure.
    pub fn read_nullable_tag<T: Struct>(&mut self, field: &'static str) -> Result<Option<T>, DecodeError> {
        match self.varint(field)? {
            0 => Ok(None),
            _ => T::decode(self).map(Some),
        }
    }

    /// Skips the tagged fields of a structure without known tags.
    ///
    /// # Errors
    /// Returns an error if they are truncated.
    pub fn skip_tags(&mut self) -> Result<(), DecodeError> {
        self.tags(|_, _| Ok(false))
    }

    /// Checks that all bytes have been read.
    pub(crate) fn finish(&self, field: &'static str) -> Result<(), DecodeError> {
        match self.rest.len() {
            0 => Ok(()),
            left => Err(self.error(field, DecodeProblem::Trailing { left })),
        }
    }

    /// Returns the bytes that have not been read, as a slice of the body.
    pub(crate) fn into_rest(self) -> Bytes {
        self.body.slice_ref(self.rest)
    }

    #[cold]
    pub(crate) fn error(&self, field: &'static str, problem: DecodeProblem) -> DecodeError {
        DecodeError { message: self.message, version: self.version, field, problem: Box::new(problem) }
    }

    /// Reads `N` bytes, for values with a fixed size.
    #[inline]
    pub(crate) fn array<const N: usize>(&mut self, field: &'static str) -> Result<[u8; N], DecodeError> {
        match self.rest.split_first_chunk::<N>() {
            Some((value, rest)) => {
                self.rest = rest;
                Ok(*value)
            }
            None => Err(self.error(field, DecodeProblem::Truncated { needed: N, left: self.rest.len() })),
        }
    }

    /// Reads `count` bytes.
    fn take(&mut self, count: usize, field: &'static str) -> Result<&'a [u8], DecodeError> {
        match self.rest.split_at_checked(count) {
            Some((value, rest)) => {
                self.rest = rest;
                Ok(value)
            }
            None => Err(self.error(field, DecodeProblem::Truncated { needed: count, left: self.rest.len() })),
        }
    }

    /// Reads an unsigned varint (KIP-482).
    fn varint(&mut self, field: &'static str) -> Result<u32, DecodeError> {
        let mut value = 0_u64;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.array(field)?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return u32::try_from(value).map_err(|_| self.error(field, DecodeProblem::Varint));
            }
        }
        Err(self.error(field, DecodeProblem::Varint))
    }

    /// Reads a length, or `None` for null. Plain versions encode it as an `i32`; flexible versions
    /// encode the length plus one as a varint.
    fn length(&mut self, field: &'static str) -> Result<Option<usize>, DecodeError> {
        if self.flexible {
            return Ok((self.varint(field)? as usize).checked_sub(1));
        }
        let length = i32::from_be_bytes(self.array(field)?);
        self.plain_length(i64::from(length), i64::from(i32::MAX), field)
    }

    /// Like [`Self::length`], but for strings. Plain versions use an `i16`, and flexible versions
    /// are limited to the same maximum.
    fn string_length(&mut self, field: &'static str) -> Result<Option<usize>, DecodeError> {
        const MAX: i64 = STRING_BYTES_MAX as i64;
        let length = if self.flexible {
            i64::from(self.varint(field)?) - 1
        } else {
            i64::from(i16::from_be_bytes(self.array(field)?))
        };
        self.plain_length(length, MAX, field)
    }

    fn plain_length(&self, length: i64, max: i64, field: &'static str) -> Result<Option<usize>, DecodeError> {
        match length {
            -1 => Ok(None),
            0.. if length <= max => Ok(usize::try_from(length).ok()),
            _ => Err(self.error(field, DecodeProblem::Length { length, max })),
        }
    }

    /// Reads a string or null.
    pub(crate) fn string(&mut self, field: &'static str) -> Result<Option<String>, DecodeError> {
        let Some(length) = self.string_length(field)? else { return Ok(None) };
        let bytes = self.take(length, field)?;
        let text = std::str::from_utf8(bytes)
            .map_err(|error| self.error(field, DecodeProblem::Utf8 { at: error.valid_up_to() }))?;
        self.add_cost(length * COST_PER_STRING_BYTE, field)?;
        self.outer_name_bytes = self.outer_name_bytes.max(length);
        self.charge(length, field)?;
        Ok(Some(text.to_owned()))
    }

    /// Reads bytes or null. The result is a slice of the body, not a copy.
    pub(crate) fn bytes(&mut self, field: &'static str) -> Result<Option<Bytes>, DecodeError> {
        let Some(length) = self.length(field)? else { return Ok(None) };
        let bytes = self.take(length, field)?;
        Ok(Some(self.body.slice_ref(bytes)))
    }

    /// Reads an array or null.
    pub(crate) fn vec<T: Wire>(&mut self, field: &'static str) -> Result<Option<Vec<T>>, DecodeError> {
        let Some(count) = self.array_length(size_of::<T>(), field)? else { return Ok(None) };
        let mut elements = Vec::with_capacity(count);
        let outer_name_bytes = self.outer_name_bytes;
        for _ in 0..count {
            elements.push(T::read(self, field)?);
            self.outer_name_bytes = outer_name_bytes;
        }
        Ok(Some(elements))
    }

    /// Reads the length of an array, or `None` for null, and reserves memory for the elements.
    fn array_length(
        &mut self,
        element_bytes: usize,
        field: &'static str,
    ) -> Result<Option<usize>, DecodeError> {
        let Some(count) = self.length(field)? else { return Ok(None) };
        let left = self.rest.len();
        if count > left {
            return Err(self.error(field, DecodeProblem::Count { count, left }));
        }
        let item_bytes = self.cost_limit.item_bytes.saturating_add(2 * self.outer_name_bytes);
        // Single bytes are codes, which get no entry in the response.
        let item_bytes = if element_bytes == 1 { SMALL_ITEM_COST } else { item_bytes };
        self.add_cost(count.saturating_mul(item_bytes), field)?;
        self.charge(count.saturating_mul(element_bytes), field)?;
        Ok(Some(count))
    }

    fn add_cost(&mut self, bytes: usize, field: &'static str) -> Result<(), DecodeError> {
        self.cost = self.cost.saturating_add(bytes);
        let max = self.cost_limit.bytes_max;
        if self.cost > max { Err(self.error(field, DecodeProblem::Cost { max })) } else { Ok(()) }
    }

    /// Charges an upcoming allocation against the memory budget.
    fn charge(&mut self, needed: usize, field: &'static str) -> Result<(), DecodeError> {
        match self.memory.checked_sub(needed) {
            Some(left) => {
                self.memory = left;
                Ok(())
            }
            None => Err(self.error(field, DecodeProblem::Memory { needed, left: self.memory })),
        }
    }
}

/// The field name used in errors about a structure's trailing tagged fields.
const TAGS: &str = "tagged fields";
