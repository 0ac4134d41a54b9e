//! `GET /api/v1/storage/holds`

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::holds::{HoldQuery, HoldReport};
use http_server::QueryParams;

use crate::context::Context;

/// Handles `LIST_HOLDS`.
pub(super) async fn report(
    State(context): State<Arc<Context>>,
    QueryParams(query): QueryParams<HoldQuery>,
) -> Json<HoldReport> {
    if query.collect {
        context.records.hold_requests.collect().await;
    }
    Json(record_service::holds::local_report(&context.hold_sources).await)
}
