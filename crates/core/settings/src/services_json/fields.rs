//! The declaration of a field of `services.json`: name, allowed values, default and description.

use std::ops::RangeInclusive;

/// The maximum id of a node or broker. Kafka's protocol stores it in 32 bits.
pub(super) const ID_MAX: u64 = i32::MAX as u64;

/// The maximum number of metadata nodes. Each write waits for a majority of them.
pub(super) const METADATA_NODES_MAX: usize = 9;

/// The maximum number of brokers in one file.
pub(super) const BROKERS_MAX: usize = 1000;

/// The upper bound for any timing: one hour.
pub(super) const TIMING_MS_MAX: u64 = 3_600_000;

/// The values that a field accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FieldKind {
    /// A whole number in this range, and its unit.
    Integer(RangeInclusive<u64>, &'static str),
    /// Two whole numbers in this range, and their unit. The first number must be the smaller one,
    /// unless both are 0.
    IntegerPair(RangeInclusive<u64>, &'static str),
    /// A name of letters, digits, `.`, `_` and `-`, up to this number of characters.
    Name(usize),
    /// Any text up to this number of bytes, without control characters.
    Text(usize),
    /// One of these words.
    Choice(&'static [&'static str]),
    /// A host name or an IP address.
    Host,
    /// `http://host:port`.
    Url,
    /// `https://host/path`, with or without a port and a path.
    HttpsUrl,
    /// `sqlite:<path>` or `postgres://...`. May contain `${VAR}`.
    Database,
    /// The path of a directory.
    Directory,
    /// A nested section.
    Section(&'static Section),
    /// A list of sections, with its minimum and maximum length.
    List(&'static Section, usize, usize),
}

/// Whether a field is required, and its default if it is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    /// The file must contain the field.
    Required,
    /// The default, as JSON.
    Default(&'static str),
    /// A description of a default that depends on other fields.
    Derived(&'static str),
}

/// A field of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Field {
    /// The name in the file.
    pub(super) name: &'static str,
    /// The allowed values.
    pub(super) kind: FieldKind,
    /// Whether the field is required.
    pub(super) presence: Presence,
    /// One or two sentences for users.
    pub(super) description: &'static str,
}

/// An object in the file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Section {
    /// The section's path, as shown in the documentation.
    pub(super) title: &'static str,
    /// One sentence for users.
    pub(super) description: &'static str,
    /// The fields, in documentation order.
    pub(super) fields: &'static [Field],
}

impl Section {
    /// Returns the field called `name`.
    pub(super) fn field(&self, name: &str) -> Option<&'static Field> {
        self.fields.iter().find(|field| field.name == name)
    }
}

pub(super) const PORT: RangeInclusive<u64> = 1..=65_535;
pub(super) const ID: RangeInclusive<u64> = 1..=ID_MAX;

pub(super) const fn field(
    name: &'static str,
    kind: FieldKind,
    presence: Presence,
    description: &'static str,
) -> Field {
    Field { name, kind, presence, description }
}
