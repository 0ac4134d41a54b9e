//! The arguments that [`Schema`](crate::Schema) passes to the code of each format.

use common::schemas::{CompatibilityPolicy, Direction};

/// A schema that another one uses, under the name in its reference.
#[derive(Debug, Clone, Copy)]
pub struct ReferencedSchema<'a> {
    pub name: &'a str,
    pub text: &'a str,
}

/// The forms in which a schema can be printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TextForm {
    /// The text that the registry stores and returns.
    Stored,
    /// The text that the registry stores if a request has `normalize=true`. Avro and Protobuf need
    /// [`Schema::parse_normalized`](crate::Schema::parse_normalized).
    Normalized,
    /// For Avro, the text with all references inlined. Otherwise as `Stored`.
    Resolved,
    /// For Protobuf, a `FileDescriptorProto` in base64. Otherwise as `Stored`.
    Serialized,
    /// Indented lines for people, suitable for a difference by lines.
    Indented,
}

/// The rules of one comparison.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Comparison {
    pub(crate) direction: Direction,
    pub(crate) policy: CompatibilityPolicy,
}
