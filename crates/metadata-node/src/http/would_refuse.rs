//! The requests that would be refused in `enforce` mode.

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::would_refuse::WouldRefuse;

use super::api::Api;

/// Handles `WOULD_REFUSE`.
pub(super) async fn list(State(api): State<Arc<Api>>) -> Json<WouldRefuse> {
    Json(api.authorizer.would_refuse())
}
