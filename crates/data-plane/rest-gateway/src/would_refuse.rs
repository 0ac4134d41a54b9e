//! `GET /api/v1/access/would-refuse`: the requests that would be refused in `enforce` mode.

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::would_refuse::WouldRefuse;

use super::context::Context;

/// List requests to this broker that would be refused
///
/// The list covers the last 24 hours. It is empty unless `security.authorization` is `report`.
#[utoipa::path(
    get,
    path = http_api::paths::WOULD_REFUSE,
    tag = "access",
    operation_id = "wouldRefuse",
    responses((status = 200, description = "The missing permissions", body = WouldRefuse)),
)]
pub(super) async fn list(State(context): State<Arc<Context>>) -> Json<WouldRefuse> {
    Json(context.authorizer.would_refuse())
}
