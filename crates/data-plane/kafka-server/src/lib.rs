//! The Kafka protocol server: a listener, its connections, and one file per API in `api/`.
//!
//! ```text
//! listener -> connection { reader -> dispatch -> queue of pending responses -> writer }
//! ```
//!
//! - Each connection processes its requests in order and responds in order. Produce requests are
//!   appended as soon as they are read, so clients can pipeline them. Other requests run after all
//!   earlier requests.
//! - [`KafkaLimits`] bounds the resources that clients can use. `memory` shares memory between
//!   users, and `admission` reserves it before a handler runs.
//! - An invalid request closes the connection, as in Kafka. An ApiVersions request with an
//!   unsupported version gets a response.
//! - `quotas` delays clients that use more than their quota.
//! - Clients log in with SASL or with a certificate. The row of each API has its permission.
//! - Every broker accepts metadata changes and forwards them to the controller.

mod admission;
mod api;
mod connection;
mod cost;
mod dispatch;
mod errors;
mod fetch_sessions;
mod follower_stream;
mod followers;
mod http_clients;
mod limits;
mod listener;
mod memory;
mod metrics;
mod quotas;
mod reader;
mod rights;
mod row;
mod rules;
mod sasl;
mod server;
mod topic_counter;
mod usage;
mod writer;

pub use api::api_rules;
pub use limits::KafkaLimits;
pub use listener::{BoundListener, bind, serve};
pub use rules::{ApiRules, Need, Permission};
pub use server::{KafkaSettings, Server, Services};
