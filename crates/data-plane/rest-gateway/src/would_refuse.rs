//! `GET /api/v1/access/would-refuse`: the requests that would be refused in `enforce` mode.

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::would_refuse::WouldRefuse;

use super::context::Context;

/// Handles `BROKER_WOULD_REFUSE`.
pub(super) async fn list(State(context): State<Arc<Context>>) -> Json<WouldRefuse> {
    Json(context.authorizer.would_refuse())
}
