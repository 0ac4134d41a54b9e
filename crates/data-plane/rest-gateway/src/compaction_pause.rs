//! `POST /api/v1/compaction/pause`: pauses compaction while a backup copies compacted topics.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use http_api::{
    Problem,
    backups::{PAUSE_MS_MAX, PauseCompactionRequest, PauseCompactionResponse},
};
use http_server::{JsonBody, NoQueryParams};

use super::context::Context;

/// Pause log compaction
///
/// The broker starts no new compaction until the pause ends. A compaction that is already running
/// continues.
#[utoipa::path(
    post,
    path = http_api::paths::COMPACTION_PAUSE,
    tag = "records",
    operation_id = "pauseCompaction",
    request_body = PauseCompactionRequest,
    responses(
        (status = 200, description = "The pause has begun or ended", body = PauseCompactionResponse),
        (status = 400, description = "Invalid request", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(super) async fn post(
    State(context): State<Arc<Context>>,
    _: NoQueryParams,
    JsonBody(request): JsonBody<PauseCompactionRequest>,
) -> Json<PauseCompactionResponse> {
    let limit = Duration::from_millis(request.limit_ms.min(PAUSE_MS_MAX));
    let expired = context.partitions.cleaner().compaction_pauses().set(request.id, limit);
    Json(PauseCompactionResponse { expired })
}
