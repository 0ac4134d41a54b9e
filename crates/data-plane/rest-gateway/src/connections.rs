//! `GET /api/v1/connections`: the Kafka clients that are connected to the cluster.

use std::sync::Arc;

use axum::{Json, extract::State, http::HeaderMap};
use http_api::{connections::ConnectedClients, headers};
use http_server::{NoQueryParams, ProblemResponse};
use record_service::connections::list_clients;

use crate::context::Context;

/// Handles `LIST_CONNECTIONS`.
pub(super) async fn list(
    State(context): State<Arc<Context>>,
    _: NoQueryParams,
    request_headers: HeaderMap,
) -> Result<Json<ConnectedClients>, ProblemResponse> {
    let is_forwarded = request_headers.contains_key(headers::FORWARDED_BY);
    Ok(Json(list_clients(&context.records, &context.activity, &context.quotas, is_forwarded).await))
}
