//! `GET /api/v1/storage/holds`

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::{
    holds::{HoldQuery, HoldReport},
    paths,
};
use http_server::QueryParams;

use crate::context::Context;

/// List the records that retention and compaction must keep
///
/// The response covers the share groups and delay topics whose state is on this broker.
#[utoipa::path(
    get,
    path = paths::STORAGE_HOLDS,
    tag = "storage",
    operation_id = "listHolds",
    params(HoldQuery),
    responses((status = 200, body = HoldReport)),
)]
pub(super) async fn report(
    State(context): State<Arc<Context>>,
    QueryParams(query): QueryParams<HoldQuery>,
) -> Json<HoldReport> {
    if query.collect {
        context.jobs.hold_requests.collect().await;
    }
    Json(queues::holds::local_report(&context.jobs).await)
}
