//! The limits of an HTTP listener.

use std::time::Duration;

use runtime::memory::MemoryShare;

/// The memory that a connection counts as: its buffers, and a small body or response.
pub(super) const CONNECTION_BYTES: usize = 64 << 10;

/// The limits of an HTTP listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HttpLimits {
    /// Maximum number of open connections. A further one replaces an idle one.
    pub connections_max: usize,
    /// Maximum size of a connection's buffer, and therefore of a request head, in bytes.
    pub buffer_bytes_max: usize,
    /// Maximum total size of large responses that are not sent yet, in bytes.
    pub unsent_bytes_max: usize,
    /// Maximum size of a request body, in bytes. Larger bodies receive a 413. A route can override
    /// it with `axum::extract::DefaultBodyLimit`.
    pub body_bytes_max: usize,
    /// Maximum time to receive a request head, measured from its first byte. Also limits how long a
    /// new connection may take to send its first byte.
    pub header_timeout: Duration,
    /// Maximum time without progress while a request body is received.
    pub body_stall_timeout: Duration,
    /// Maximum time without progress while sending a response. Slow clients are served as long as
    /// they keep reading.
    pub response_stall_timeout: Duration,
    /// Maximum idle time between requests. It exceeds the idle timeout of common clients (90 s), so
    /// that the client closes the connection first. Otherwise, a client could reuse a connection
    /// that the server has just closed and see an error.
    pub idle_timeout: Duration,
}

impl HttpLimits {
    /// Returns the default limits, reduced to this number of file descriptors and these shares.
    pub fn within(files: usize, connections: MemoryShare, responses: MemoryShare) -> Self {
        let limits = Self::default();
        let connections_max = limits.connections_max.min(files).min(connections.count(CONNECTION_BYTES));
        let buffer_bytes = connections.bytes() / connections_max.max(1) / 2;
        Self {
            connections_max,
            buffer_bytes_max: buffer_bytes.clamp(CONNECTION_BYTES, limits.buffer_bytes_max),
            unsent_bytes_max: responses.bytes(),
            ..limits
        }
    }
}

impl Default for HttpLimits {
    fn default() -> Self {
        Self {
            connections_max: 10_000,
            buffer_bytes_max: 256 << 10,
            unsent_bytes_max: 1 << 30,
            body_bytes_max: 1024 * 1024,
            header_timeout: Duration::from_secs(10),
            body_stall_timeout: Duration::from_secs(20),
            response_stall_timeout: Duration::from_secs(60),
            idle_timeout: Duration::from_secs(180),
        }
    }
}
