//! Errors while reading and writing messages.

use std::fmt;

/// The bytes are not a valid message. Kafka closes the connection in this case.
///
/// The problem is boxed to keep the results of the many small reads small.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message} v{version}, field {field}: {problem}")]
pub struct DecodeError {
    /// The message name, as in Kafka's schema.
    pub message: &'static str,
    /// The version in which the message was read.
    pub version: i16,
    /// The field name, as in Kafka's schema.
    pub field: &'static str,
    pub problem: Box<DecodeProblem>,
}

/// The reason why a field is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeProblem {
    /// The message does not have this version.
    #[error("version is outside the range {min} to {max}")]
    Version {
        /// The lowest known version.
        min: i16,
        /// The highest known version.
        max: i16,
    },
    /// The message ends within the field.
    #[error("{needed} bytes needed, {left} left")]
    Truncated {
        /// The size of the field.
        needed: usize,
        /// The remaining bytes.
        left: usize,
    },
    /// An array declares more elements than there are bytes left. Each element takes at least one
    /// byte.
    #[error("array of {count} elements, but only {left} bytes left")]
    Count {
        /// The number of elements.
        count: usize,
        /// The remaining bytes.
        left: usize,
    },
    /// The message would need too much memory for its size. See [`super::MEMORY_PER_INPUT_BYTE`].
    #[error("{needed} bytes of memory needed, but this message may use only {left} more")]
    Memory {
        /// The memory needed for this field.
        needed: usize,
        /// The memory that the message can still use.
        left: usize,
    },
    /// Processing the message would exceed its [`super::CostLimit`].
    #[error("its items and names need more than {max} bytes of memory")]
    Cost {
        /// The limit in bytes.
        max: usize,
    },
    /// The length is below -1 or above the maximum.
    #[error("length {length} is outside the range 0 to {max}")]
    Length { length: i64, max: i64 },
    /// The field is null, but not nullable in this version.
    #[error("null is not allowed")]
    Null,
    /// A varint has more than 5 bytes or 32 bits.
    #[error("varint is longer than 32 bits")]
    Varint,
    /// A string is not valid UTF-8.
    #[error("byte {at} is not UTF-8")]
    Utf8 {
        /// The position in the string.
        at: usize,
    },
    /// The marker means neither null nor present.
    #[error("presence marker is {marker}, not -1 or 1")]
    Presence { marker: i8 },
    /// Bytes remain after the end of the message or of a tagged field.
    #[error("{left} bytes left over")]
    Trailing {
        /// The remaining bytes.
        left: usize,
    },
}

/// The version cannot represent a value. This is a programming error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodeError {
    /// The message name, as in Kafka's schema.
    pub message: &'static str,
    /// The version in which the message was to be written.
    pub version: i16,
    /// The field name, as in Kafka's schema.
    pub field: &'static str,
    pub problem: &'static str,
}

impl fmt::Display for EncodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} v{}, field {}: {}", self.message, self.version, self.field, self.problem)
    }
}

impl std::error::Error for EncodeError {}
