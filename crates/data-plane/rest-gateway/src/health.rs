//! `GET /readyz`, `GET /metrics`, `GET /api/v1/evidence`, `GET /openapi.json`.

use std::sync::Arc;

use access::{ResourceType, binding::CLUSTER_NAME};
use auth::Permissions;
use axum::{
    Json,
    extract::{RawQuery, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use http_api::{
    Readiness,
    evidence::{BrokerReport, ClientReport, SilentNodes},
};
use record_service::connections::local_report;
use runtime::metrics;

use super::context::Context;

/// Handles `BROKER_READYZ`.
pub(super) async fn readyz(
    State(context): State<Arc<Context>>,
    permissions: Permissions,
    RawQuery(query): RawQuery,
) -> Response {
    let verbose = has_flag(query.as_deref(), "verbose");
    let mut readiness = Readiness::of(context.monitor.checks(&context).await);
    if !verbose {
        readiness.checks.retain(|check| check.degraded);
        if !permissions.sees(ResourceType::Cluster, CLUSTER_NAME) {
            readiness.hide_details();
        }
    }
    let status = if readiness.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, [(header::CACHE_CONTROL, "no-store")], Json(readiness)).into_response()
}

/// Handles `GET_EVIDENCE`.
pub(super) async fn evidence(State(context): State<Arc<Context>>) -> Json<BrokerReport> {
    Json(context.monitor.report(&context).await)
}

/// Handles `BROKER_PROBE_QUORUM`.
pub(super) async fn probe_quorum(State(context): State<Arc<Context>>) -> Json<SilentNodes> {
    Json(context.monitor.probe_quorum().await)
}

/// Handles `GET_CLIENT_EVIDENCE`.
pub(super) async fn client_evidence(State(context): State<Arc<Context>>) -> Json<ClientReport> {
    Json(local_report(context.broker_id, &context.activity))
}

/// Handles `BROKER_METRICS`.
pub(super) async fn metrics_text(State(context): State<Arc<Context>>, RawQuery(query): RawQuery) -> Response {
    if !has_flag(query.as_deref(), "local") {
        context.monitor.refresh(&context).await;
    }
    ([(header::CONTENT_TYPE, metrics::CONTENT_TYPE)], context.monitor.metrics(&context).await).into_response()
}

/// Whether a query contains `name` or `name=true`.
fn has_flag(query: Option<&str>, name: &str) -> bool {
    query.unwrap_or_default().split('&').any(|part| matches!(part.strip_prefix(name), Some("" | "=true")))
}
