//! `GET /api/v1/storage/logs` and `GET /api/v1/storage/snapshot`: the data that this broker can
//! contribute to a metadata recovery. They work without metadata nodes.

use std::{path::PathBuf, sync::Arc};

use axum::{
    Json,
    body::Bytes,
    extract::State,
    http::header,
    response::{IntoResponse as _, Response},
};
use http_api::{ErrorCode, Problem, paths, storage::StoredLogList};
use replica_manager::directories::{StoredLogs, stored_logs};
use runtime::{blocking, http::ProblemResponse};

use super::context::Context;

/// List the logs on this broker's disk
///
/// If the broker has not received any metadata since it started, this can take minutes.
#[utoipa::path(
    get,
    path = paths::STORAGE_LOGS,
    tag = "storage",
    operation_id = "storedLogs",
    responses(
        (status = 200, description = "The logs", body = StoredLogList),
        (status = 503, description = "The disk cannot be read", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(super) async fn logs(
    State(context): State<Arc<Context>>,
) -> Result<Json<StoredLogList>, ProblemResponse> {
    let partitions = context.partitions.clone();
    let log_dirs = partitions.services().log_dirs().all().into_iter();
    let roots: Vec<PathBuf> = log_dirs.filter(|dir| dir.error.is_none()).map(|dir| dir.path).collect();
    let found = blocking::run(move || stored_logs(&roots, &partitions)).await;
    let StoredLogs { logs, unreadable } =
        found.map_err(|error| ProblemResponse::because(ErrorCode::StorageUnavailable, error.to_string()))?;
    let link = context.link.status();
    Ok(Json(StoredLogList {
        broker_id: context.broker_id,
        quorum_id: context.link.quorum_id(),
        metadata_version: context.image.version(),
        known_version: link.known_version,
        controller_term: link.term,
        controller_id: link.controller.map(|controller| controller.id),
        logs,
        unreadable,
    }))
}

/// Get this broker's copy of the metadata
///
/// Returns the same records as a Raft snapshot, including the keys derived from passwords.
#[utoipa::path(
    get,
    path = paths::STORAGE_SNAPSHOT,
    tag = "storage",
    operation_id = "storedSnapshot",
    responses((status = 200, description = "The records", body = Vec<serde_json::Value>)),
)]
pub(super) async fn snapshot(State(context): State<Arc<Context>>) -> Response {
    let state = context.image.read(Clone::clone);
    let json = blocking::run(move || {
        let records: Vec<_> = state.records().collect();
        Bytes::from(serde_json::to_vec(&records).expect("records can be serialized as JSON"))
    })
    .await;
    ([(header::CONTENT_TYPE, "application/json")], json).into_response()
}
