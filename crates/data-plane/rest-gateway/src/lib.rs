//! The broker's REST API.
//!
//! | request | file |
//! |---|---|
//! | `POST /api/v1/storage/metadata` | `controller_changed` in the crate `broker` |
//! | `GET /api/v1/storage/status`, `GET /api/v1/storage/settings` | `status` |
//! | `GET /api/v1/storage/logs`, `GET /api/v1/storage/snapshot` | `recovery` |
//! | `GET /api/v1/storage/holds` | `holds` |
//! | `POST /api/v1/audit` | `audit` |
//! | `GET /readyz`, `GET /metrics`, `GET /openapi.json` | `health` |
//! | `/api/v1/topics/{topic}/...`: records | `records` |
//! | `/api/v1/groups...`: consumer groups | `groups` |
//! | `/api/v1/queues...`: job queues | `jobs` |
//! | `/api/v1/kv/...`: the key-value store, at the metadata nodes | `kv` |
//! | `/subjects...`, `/schemas...`, `/config...` and others: the schema registry | `schemas` |
//! | `GET /api/v1/connections` | `connections` |
//! | `GET /api/v1/logs` | `logs` |
//! | `GET /livez` | `http_server` |
//!
//! `quotas` limits clients to their quotas.
//!
//! The [`router`] contains all routes. Their OpenAPI description is generated from the handlers.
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

pub use context::Context;
pub use groups::{ListLimits, ReportedGroups, WorkerTable};
pub use kv::KvGateway;
pub use metrics::GatewayMetrics;
pub use router::router;
