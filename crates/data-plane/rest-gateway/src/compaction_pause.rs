//! `POST /api/v1/compaction/pause`: pauses compaction while a backup copies compacted topics.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use http_api::backups::{PAUSE_MS_MAX, PauseCompactionRequest, PauseCompactionResponse};
use http_server::{JsonBody, NoQueryParams};

use super::context::Context;

/// Handles `PAUSE_COMPACTION`.
pub(super) async fn post(
    State(context): State<Arc<Context>>,
    _: NoQueryParams,
    JsonBody(request): JsonBody<PauseCompactionRequest>,
) -> Json<PauseCompactionResponse> {
    let limit = Duration::from_millis(request.limit_ms.min(PAUSE_MS_MAX));
    let expired = context.partitions.cleaner().compaction_pauses().set(request.id, limit);
    Json(PauseCompactionResponse { expired })
}
