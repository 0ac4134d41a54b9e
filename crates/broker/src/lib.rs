//! A single broker: it follows the controller, and starts and stops the data plane.
//!
//! A request passes through these crates from left to right:
//!
//! ```text
//! kafka-server, rest-gateway -> coordinator-runtime -> replica-manager -> commit-log
//!                        all of them read the metadata of metadata-cache
//! ```
//!
//! - `controller_link`: discovery, heartbeats, metadata pulls and CONTROLLER_CHANGED.
//! - [`key_file`] identifies the broker.
//! - [`broker`]: start, wiring and controlled shutdown; `data_plane`: the parts that handle
//!   records; `audit`: the audit log.
//! - [`options`] and [`settings`]: the command line, and the settings derived from it.
//! - [`listeners`]: the Kafka listeners, from `services.json` and the command line.
//! - `embedded`: the broker of `dmq dev`, which shares its process.
//! - `monitor`: the sources of `/metrics` and `/readyz`, with `metrics` and `readiness`.
//! - `mirrors`: copies other clusters; `balancer`: balances the brokers automatically.

mod audit;
mod balancer;
pub mod broker;
mod client_rules;
mod controller_link;
mod data_plane;
mod embedded;
mod health;
pub mod key_file;
mod limits;
pub mod listeners;
mod metrics;
mod mirrors;
mod monitor;
pub mod options;
mod readiness;
mod services;
pub mod settings;

pub use broker::{Broker, run};
pub use embedded::EmbeddedBroker;
pub use options::Options;
pub use settings::Settings;
