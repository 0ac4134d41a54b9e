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
