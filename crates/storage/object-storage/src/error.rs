//! Object storage errors.

/// A request to the object store failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StorageError {
    /// The address is invalid, or a required option is missing.
    #[error("invalid storage address `{url}`: {reason}")]
    InvalidUrl {
        url: String,
        /// Why the address is invalid.
        reason: String,
    },
    #[error("object `{name}` does not exist")]
    NotFound { name: String },
    /// The store rejected the request, and a retry would fail too.
    #[error("the request for object `{name}` was refused: {reason}")]
    Refused {
        name: String,
        /// The store's response.
        reason: String,
    },
    /// The store did not respond or is overloaded. The request may still have taken effect.
    #[error("the request for object `{name}` failed: {reason}")]
    Unavailable {
        name: String,
        /// The last error.
        reason: String,
    },
}

impl StorageError {
    /// Whether the same request may succeed later.
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::Unavailable { .. })
    }
}
