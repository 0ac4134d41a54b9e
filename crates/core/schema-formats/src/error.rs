//! Why a schema or a payload is refused.

use std::fmt;

use thiserror::Error;

/// A schema that cannot be parsed or exceeds a limit. The text names the place and the reason.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct InvalidSchema(pub String);

/// A payload or a JSON value that does not match its schema.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub struct InvalidPayload {
    /// The place of the fault, such as `Order.lines[2].price`. Empty for the whole payload.
    pub path: String,
    pub reason: String,
}

impl InvalidPayload {
    /// Returns an error about the whole payload.
    pub(crate) fn whole(reason: impl Into<String>) -> Self {
        Self { path: String::new(), reason: reason.into() }
    }
}

impl fmt::Display for InvalidPayload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.path.as_str() {
            "" => f.write_str(&self.reason),
            path => write!(f, "{path}: {}", self.reason),
        }
    }
}

impl InvalidSchema {
    pub(crate) fn exceeds_memory(bytes_max: usize) -> Self {
        Self(format!(
            "the schema and its references need more than {bytes_max} bytes of memory; use a smaller \
             schema, or raise the memory limit of the brokers"
        ))
    }
}
