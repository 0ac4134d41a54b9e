//! `POST /api/v1/transactions/hold`: delays transaction markers while a backup reads its offsets.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use http_api::backups::{HOLD_MS_MAX, HoldMarkersRequest, HoldMarkersResponse};
use http_server::{JsonBody, NoQueryParams};

use super::context::Context;

/// Handles `HOLD_MARKERS`.
pub(super) async fn post(
    State(context): State<Arc<Context>>,
    _: NoQueryParams,
    JsonBody(request): JsonBody<HoldMarkersRequest>,
) -> Json<HoldMarkersResponse> {
    let limit = Duration::from_millis(request.limit_ms.min(HOLD_MS_MAX));
    let (complete, ()) =
        tokio::join!(context.transactions.hold_markers(limit), context.records.delivery_hold.begin(limit));
    Json(HoldMarkersResponse { complete })
}
