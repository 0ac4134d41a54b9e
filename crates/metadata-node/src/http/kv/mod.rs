//! The key-value store: `/api/v1/kv/...`.
//!
//! | request | file |
//! |---|---|
//! | `/keys/{key}`, `GET /keys`, `GET /status` | `keys` |
//! | `POST /batch` | `batch` |
//! | `/sessions`, `/sessions/{session}` | `sessions` |
//! | `GET /changes`, `GET /stream` | `changes`, `stream` |
//! | `/api/v1/metadata/key-snapshot`, `/api/v1/metadata/key-revision` | `backups` |
//!
//! Every node serves these requests. Unlike the requests of the metadata API, writes to a follower
//! are forwarded to the controller. [`client`] identifies the user, even if a broker forwarded the
//! request.

mod audit;
mod backups;
mod batch;
mod changes;
mod client;
mod keys;
mod quotas;
mod response_memory;
mod sessions;
mod stream;

use std::sync::Arc;

use http_api::routes;
use http_server::{Endpoint, endpoint};

pub(super) use quotas::{has_quotas, limit_to_quotas};
pub(super) use response_memory::MEMORY_WAIT_MAX;

use super::api::Api;

/// Returns the routes that carry a steady load.
pub(super) fn hot_routes() -> Vec<Endpoint<Arc<Api>>> {
    vec![
        endpoint(&routes::GET_KEY, keys::get),
        endpoint(&routes::PUT_KEY, keys::put),
        endpoint(&routes::ADD_TO_KEY, keys::add),
        endpoint(&routes::DELETE_KEY, keys::delete),
        endpoint(&routes::LIST_KEYS, keys::list),
        endpoint(&routes::CHANGE_KEYS, batch::batch),
        endpoint(&routes::LIST_KEY_CHANGES, changes::changes),
        endpoint(&routes::STREAM_KEYS, stream::stream),
    ]
}

/// Returns the other routes. Inline, so that the cold crate that starts a node compiles them.
#[inline]
pub(super) fn cold_routes() -> Vec<Endpoint<Arc<Api>>> {
    vec![
        endpoint(&routes::START_SESSION, sessions::start_session),
        endpoint(&routes::RENEW_SESSION, sessions::renew_session),
        endpoint(&routes::END_SESSION, sessions::end_session),
        endpoint(&routes::GET_KV_STATUS, keys::status),
        endpoint(&routes::GET_KEY_SNAPSHOT, backups::key_snapshot),
        endpoint(&routes::RAISE_KEY_REVISION, backups::raise_revision),
    ]
}
