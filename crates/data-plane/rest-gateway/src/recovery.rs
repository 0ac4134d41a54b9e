//! `GET /api/v1/storage/logs` and `GET /api/v1/storage/snapshot`: the data that this broker can
//! contribute to a metadata recovery. They work without metadata nodes.

use std::{io, path::PathBuf, sync::Arc};

use axum::{
    Json,
    extract::State,
    http::header,
    response::{IntoResponse as _, Response},
};
use data_dirs::refusal_file;
use http_api::{ErrorCode, storage::StoredLogList};
use http_server::ProblemResponse;
use metadata_cache::image_file::StoredImage;
use replica_manager::directories::{StoredLogs, stored_logs};
use runtime::blocking;

use super::context::Context;

/// Handles `STORED_LOGS`.
pub(super) async fn logs(
    State(context): State<Arc<Context>>,
) -> Result<Json<StoredLogList>, ProblemResponse> {
    let partitions = context.partitions.clone();
    let roots = data_dirs(&context);
    let found = blocking::run(move || stored_logs(&roots, &partitions)).await;
    let StoredLogs { logs, mut unreadable } =
        found.map_err(|error| ProblemResponse::because(ErrorCode::StorageUnavailable, error.to_string()))?;
    let link = context.link.status();
    let position = context.image.position();
    let log_dirs = context.partitions.log_dirs().all().into_iter();
    unreadable.extend(
        log_dirs.filter_map(|dir| Some(format!("{} is not available: {}", dir.path.display(), dir.error?))),
    );
    let missing = context.directories.status().missing_dirs.into_iter();
    unreadable
        .extend(missing.map(|id| format!("data directory {id} is missing; its disk may not be mounted")));
    let roots = data_dirs(&context);
    let refused = blocking::run(move || refusal_file::is_refused(&roots, position.version)).await;
    Ok(Json(StoredLogList {
        broker_id: context.broker_id,
        directory_id: Some(context.directory_id),
        quorum_id: context.link.quorum_id(),
        metadata_version: position.version,
        metadata_changed_at: position.time_ms,
        metadata_timeline: position.timeline,
        known_version: link.known_version,
        controller_term: link.term,
        controller_id: link.controller.as_ref().map(|controller| controller.id),
        controller_url: link.controller.map(|controller| controller.url),
        refused,
        logs,
        unreadable,
    }))
}

/// Handles `STORED_SNAPSHOT`.
pub(super) async fn snapshot(State(context): State<Arc<Context>>) -> Result<Response, ProblemResponse> {
    let json = blocking::run(move || match context.image.snapshot() {
        Some((state, _)) => Ok(serde_json::to_vec(&state.records().collect::<Vec<_>>())?),
        None => {
            let stored = context.link.quorum_id().and_then(|id| StoredImage::load(&data_dirs(&context), id));
            stored.ok_or_else(|| io::Error::other("this broker has no copy of the metadata"))?.to_json()
        }
    });
    let json = json
        .await
        .map_err(|error| ProblemResponse::because(ErrorCode::StorageUnavailable, error.to_string()))?;
    Ok(([(header::CONTENT_TYPE, "application/json")], json).into_response())
}

fn data_dirs(context: &Context) -> Vec<PathBuf> {
    let log_dirs = context.partitions.log_dirs().all().into_iter();
    log_dirs.filter(|dir| dir.error.is_none()).map(|dir| dir.path).collect()
}
