//! The handlers of the rows in [`http_api::routes`], and the layers that requests pass.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Request, State},
    http::Uri,
    middleware::{Next, from_fn_with_state},
    response::Response,
};
use http_api::{ErrorCode, Problem, ProcessRole, headers, routes, unknown_path_hint};
use http_server::{
    Endpoint, LongReads, ProblemResponse, assert_complete, authorize, endpoint, has_large_body, is_long_read,
    limit_reads, method_not_allowed, only_if, openapi_endpoint, path_not_found, reserve_json_bodies,
};
use runtime::Tasks;

use super::{
    audit, compaction_pause, connections, context::Context, groups, health, holds, jobs, kv, logs,
    marker_hold, quotas, records, recovery, schemas, status, would_refuse,
};

/// Creates the router with all routes. `push` receives the notifications of the controller, and
/// `livez` contains the route from `http_server`.
///
/// Inline, so that the cold caller compiles the handlers that are listed here.
#[inline]
pub fn router(
    context: Arc<Context>,
    push: Endpoint<Arc<Context>>,
    livez: Endpoint<()>,
    tasks: &Tasks,
) -> Router {
    let mut endpoints = vec![
        push,
        livez.with_state(()),
        openapi_endpoint(ProcessRole::Broker),
        endpoint(&routes::APPEND_AUDIT, audit::append),
        endpoint(&routes::STORAGE_STATUS, status::status),
        endpoint(&routes::STARTUP_SETTINGS, status::startup_settings),
        endpoint(&routes::LIST_DISKS, status::disks),
        endpoint(&routes::LIST_HOLDS, holds::report),
        endpoint(&routes::LIST_CONNECTIONS, connections::list),
        endpoint(&routes::STORED_LOGS, recovery::logs),
        endpoint(&routes::STORED_SNAPSHOT, recovery::snapshot),
        endpoint(&routes::GET_BROKER_LOGS, logs::list),
        endpoint(&routes::BROKER_WOULD_REFUSE, would_refuse::list),
        endpoint(&routes::BROKER_READYZ, health::readyz),
        endpoint(&routes::GET_EVIDENCE, health::evidence),
        endpoint(&routes::BROKER_PROBE_QUORUM, health::probe_quorum),
        endpoint(&routes::GET_CLIENT_EVIDENCE, health::client_evidence),
        endpoint(&routes::BROKER_METRICS, health::metrics_text),
        endpoint(&routes::HOLD_MARKERS, marker_hold::post),
        endpoint(&routes::PAUSE_COMPACTION, compaction_pause::post),
    ];
    endpoints.extend(http_server::log_level_endpoints(tasks));
    endpoints.extend(records::cold_routes());
    endpoints.extend(groups::cold_routes());
    endpoints.extend(jobs::cold_routes());
    with_hot_routes(endpoints, context)
}

/// Adds the routes that carry records, jobs, keys and schemas, and the layers of all routes.
fn with_hot_routes(mut endpoints: Vec<Endpoint<Arc<Context>>>, context: Arc<Context>) -> Router {
    endpoints.extend(records::hot_routes());
    endpoints.extend(groups::hot_routes());
    endpoints.extend(jobs::hot_routes());
    endpoints.extend(kv::hot_routes());
    endpoints.extend(schemas::hot_routes());
    assert_complete(routes::all().filter(|route| route.server.includes(ProcessRole::Broker)), &endpoints);
    let requests = context.request_metrics.clone();
    let authorizer = Arc::clone(&context.authorizer);
    let limited = Arc::clone(&context);
    let of_known_routes = (
        only_if(connections::is_client_traffic, from_fn_with_state(Arc::clone(&context), connections::meter)),
        from_fn_with_state(authorizer, authorize),
        only_if(
            move |_| !limited.quotas.limited_keys().is_empty(),
            from_fn_with_state(Arc::clone(&context), quotas::limit),
        ),
        only_if(is_long_read, from_fn_with_state(Arc::new(LongReads::default()), limit_reads)),
        only_if(has_large_body, from_fn_with_state(context.body_memory.clone(), reserve_json_bodies)),
    );
    let of_all_requests = (
        requests,
        only_if(
            |request| request.headers().contains_key(headers::CLUSTER_ID),
            from_fn_with_state(Arc::clone(&context), check_cluster),
        ),
    );
    http_server::router(endpoints, of_known_routes)
        .with_state(context)
        .fallback(unknown_path)
        .method_not_allowed_fallback(method_not_allowed)
        .layer(of_all_requests)
}

async fn unknown_path(uri: Uri) -> ProblemResponse {
    if http_api::schemas::paths::is_registry_path(uri.path()) {
        return path_not_found(&uri, "docs/reference/schema-registry.md lists the registry's requests");
    }
    path_not_found(&uri, &unknown_path_hint(uri.path(), ProcessRole::Broker))
}

/// Rejects requests that are meant for another cluster.
async fn check_cluster(
    State(context): State<Arc<Context>>,
    request: Request,
    next: Next,
) -> Result<Response, ProblemResponse> {
    let cluster_id = context.cluster_id.0.as_str();
    match request.headers().get(headers::CLUSTER_ID) {
        Some(requested) if requested.as_bytes() != cluster_id.as_bytes() => {
            let requested = String::from_utf8_lossy(requested.as_bytes()).into_owned();
            let detail = format!("this broker belongs to cluster `{cluster_id}`, not to `{requested}`");
            Err(Problem::new(ErrorCode::WrongCluster, detail)
                .with("clusterId", cluster_id)
                .with("value", requested)
                .into())
        }
        _ => Ok(next.run(request).await),
    }
}
