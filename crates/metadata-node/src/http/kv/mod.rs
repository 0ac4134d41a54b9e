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

pub(super) use backups::{__path_key_snapshot, __path_raise_revision, key_snapshot, raise_revision};
pub(super) use batch::{__path_batch, batch};
pub(super) use changes::{__path_changes, changes};
pub(super) use keys::{
    __path_add, __path_delete, __path_get, __path_list, __path_put, __path_status, add, delete, get, list,
    put, status,
};
pub(super) use quotas::{has_quotas, limit_to_quotas};
pub(super) use response_memory::MEMORY_WAIT_MAX;
pub(super) use sessions::{
    __path_end_session, __path_renew_session, __path_start_session, end_session, renew_session, start_session,
};
pub(super) use stream::{__path_stream, stream};
