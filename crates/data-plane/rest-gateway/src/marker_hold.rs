//! `POST /api/v1/transactions/hold`: delays transaction markers while a backup reads its offsets.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use http_api::{
    Problem,
    backups::{HOLD_MS_MAX, HoldMarkersRequest, HoldMarkersResponse},
};
use http_server::{JsonBody, NoQueryParams};

use super::context::Context;

/// Hold back transaction markers
///
/// The response is sent once the markers of earlier transactions have been written. Producers do
/// not notice the delay unless they begin another transaction. Delay topics and redrives pause.
#[utoipa::path(
    post,
    path = http_api::paths::MARKER_HOLD,
    tag = "records",
    operation_id = "holdMarkers",
    request_body = HoldMarkersRequest,
    responses(
        (status = 200, description = "The delay has begun", body = HoldMarkersResponse),
        (status = 400, description = "Invalid request", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(super) async fn post(
    State(context): State<Arc<Context>>,
    _: NoQueryParams,
    JsonBody(request): JsonBody<HoldMarkersRequest>,
) -> Json<HoldMarkersResponse> {
    let limit = Duration::from_millis(request.limit_ms.min(HOLD_MS_MAX));
    let (complete, ()) =
        tokio::join!(context.transactions.hold_markers(limit), context.jobs.delivery_hold.begin(limit));
    Json(HoldMarkersResponse { complete })
}
