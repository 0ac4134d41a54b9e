//! The Kafka protocol server: a listener, its connections, and one file per API in `api/`.
//!
//! ```text
//! listener -> connection { reader -> api::start -> queue of pending responses -> writer }
//! ```
//!
//! - Each connection processes its requests in order and responds in order. Produce requests are
//!   appended as soon as they are read, so clients can pipeline them. Other requests run after all
//!   earlier requests.
//! - [`KafkaLimits`] bounds the resources that clients can use. `memory` shares memory between
//!   users, and `cost` reserves it before a handler runs.
//! - An invalid request closes the connection, as in Kafka. An ApiVersions request with an
//!   unsupported version gets a response.
//! - `quotas` delays clients that use more than their quota.
//! - Clients log in with SASL or with a certificate. `rights` defines the permissions for each API.
//! - Every broker accepts metadata changes and forwards them to the controller.

mod api;
mod connection;
mod cost;
mod errors;
mod fetch_sessions;
mod followers;
mod http_clients;
mod limits;
mod listener;
mod memory;
mod metrics;
mod quotas;
mod reader;
mod rights;
mod sasl;
mod server;
mod topic_counter;
mod writer;

pub use limits::KafkaLimits;
pub use listener::{BoundListener, bind, serve};
pub use server::{KafkaSettings, Server, Services};
