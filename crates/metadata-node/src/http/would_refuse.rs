//! The requests that would be refused in `enforce` mode.

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::{paths, would_refuse::WouldRefuse};

use super::api::Api;

/// List requests to this node that would be refused
///
/// The list covers the last 24 hours. It is empty unless `security.authorization` is `report`.
/// Brokers have their own lists at the same path.
#[utoipa::path(
    get, operation_id = "wouldRefuse", path = paths::WOULD_REFUSE, tag = "access",
    responses((status = 200, body = WouldRefuse))
)]
pub(super) async fn list(State(api): State<Arc<Api>>) -> Json<WouldRefuse> {
    Json(api.authorizer.would_refuse())
}
