//! A connection to one broker. Requests are pipelined and responses arrive in the same order. Each
//! request has a timeout; requests in flight and response sizes are limited.
//!
//! `handle` encodes requests and decodes responses; `driver` is the task that reads and writes the
//! socket.

mod driver;
mod error;
mod handle;
mod options;
mod pool;
mod shared_connection;
mod write_buffer;

pub use error::RequestError;
pub use handle::{Connection, PendingResponse, PendingWrite};
pub use options::{ConnectionOptions, FailureDetector};
pub use pool::BrokerConnections;
pub(crate) use shared_connection::SharedConnection;

#[cfg(test)]
mod tests;
