//! The broker's REST API.
//!
//! The [`router`] attaches a handler to each of the broker's rows in [`http_api::routes`].
//! Every response has a 2xx status or is a problem. Only `/readyz` and requests that depend on
//! other brokers return 5xx statuses.

mod audit;
mod compaction_pause;
mod connections;
mod context;
mod forward;
mod groups;
mod health;
mod holds;
mod jobs;
mod kv;
mod kv_gateway;
mod logs;
mod marker_hold;
mod metrics;
mod quotas;
mod records;
mod recovery;
mod router;
mod schemas;
mod status;
mod would_refuse;

pub use context::{Context, Monitor};
pub use kv_gateway::KvGateway;
pub use metrics::RequestMetrics;
pub use router::router;
