//! Request errors. Each one indicates whether the broker may have received the request.

use std::sync::Arc;

use kafka_wire::{ApiKey, DecodeError, EncodeError};

use crate::address::Address;

/// A request failed to get a valid response.
///
/// [`RequestError::was_not_received`] tells whether it is safe to retry the request.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RequestError {
    /// The connection failed before the first byte of the request was written.
    #[error("broker {address}: {reason}")]
    NotSent {
        address: Address,
        /// Why the connection failed.
        reason: Arc<str>,
    },
    /// The request was written at least partially, but no response arrived.
    #[error("broker {address}: {reason}; it may have received the request")]
    NoResponse {
        address: Address,
        /// Why the connection failed.
        reason: Arc<str>,
    },
    /// The response is larger than the limit.
    #[error("broker {address}: {}", describe_size(*.size_bytes, *.response_bytes_max))]
    ResponseTooLarge {
        address: Address,
        /// The size declared in the frame's length prefix.
        size_bytes: usize,
        /// [`ConnectionOptions::response_bytes_max`](super::ConnectionOptions::response_bytes_max).
        response_bytes_max: usize,
    },
    #[error("broker {address} sent an invalid response: {source}")]
    InvalidResponse { address: Address, source: DecodeError },
    #[error("broker {address} and this client support no common version of {}", .api.name())]
    Version { address: Address, api: ApiKey },
    /// The broker does not accept this process's credentials.
    #[error("broker {address} refused the login of `{user}`: {reason}")]
    Login {
        address: Address,
        /// The name of the user, without `User:`.
        user: String,
        reason: String,
    },
    /// The request sets a field that the negotiated version cannot encode.
    #[error(transparent)]
    Encode(#[from] EncodeError),
}

/// A TLS alert begins with the bytes 21 and 3 (RFC 8446, section 5.1), which look like a size.
fn describe_size(size_bytes: usize, bytes_max: usize) -> String {
    if size_bytes >> 16 == 0x1503 {
        return "the port expects TLS, but this connection is not encrypted".to_owned();
    }
    format!("the response is {size_bytes} bytes long; the maximum is {bytes_max}")
}

impl RequestError {
    /// Whether it is certain that the broker did not receive the request.
    pub fn was_not_received(&self) -> bool {
        match self {
            Self::NotSent { .. } | Self::Version { .. } | Self::Login { .. } | Self::Encode(_) => true,
            Self::NoResponse { .. } | Self::ResponseTooLarge { .. } | Self::InvalidResponse { .. } => false,
        }
    }

    /// Whether the same request may succeed on a new connection.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::NotSent { .. } | Self::NoResponse { .. } => true,
            Self::ResponseTooLarge { .. }
            | Self::InvalidResponse { .. }
            | Self::Version { .. }
            | Self::Login { .. }
            | Self::Encode(_) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tls_alert_is_not_reported_as_a_size() {
        assert!(describe_size(0x1503_0300, 1_000).contains("expects TLS"));
        assert!(describe_size(2_000, 1_000).contains("2000 bytes"));
    }
}
