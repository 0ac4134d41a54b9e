//! The routes of the REST API.

use std::sync::Arc;

use axum::{
    Extension, Router,
    extract::{Request, State},
    http::Uri,
    middleware::{Next, from_fn_with_state},
    response::Response,
    routing::any,
};
use http_api::{ErrorCode, Problem, ProcessRole, headers, paths, unknown_path_hint};
use http_server::{
    JsonBytesMax, LongReads, ProblemResponse, Resource, RouteTable, authorize, has_large_body, is_long_read,
    limit_reads, method_not_allowed, only_if, path_not_found, reserve_json_bodies, resource,
};
use utoipa::OpenApi;

use super::{
    audit, compaction_pause, connections, context::Context, groups, health, holds, jobs, kv, logs,
    marker_hold, quotas, records, recovery, schemas, status, would_refuse,
};

/// Default maximum size of a JSON body in bytes. Notifications from the controller are a few
/// hundred bytes long.
const BODY_BYTES_MAX: usize = 64 * 1024;

/// Paths of the key-value store. The OpenAPI document of the metadata nodes describes them.
const KV_ROUTES: [&str; 8] = [
    paths::KV_KEYS,
    paths::KV_KEY_ROUTE,
    paths::KV_BATCH,
    paths::KV_CHANGES,
    paths::KV_STREAM,
    paths::KV_SESSIONS,
    paths::KV_SESSION,
    paths::KV_STATUS,
];

#[derive(OpenApi)]
#[openapi(info(
    title = "DistributedMQ broker",
    description = "The REST API of a broker. Errors are `application/problem+json` with a stable `code`. The \
                   broker also serves the key-value store, which the document of the metadata nodes describes, \
                   and a schema registry with Confluent's API.",
    license(name = "Apache-2.0", identifier = "Apache-2.0"),
))]
struct Description;

/// Creates the router with all routes. `push` receives the notifications of the controller, and
/// `livez` contains the route from `http_server`.
///
/// Inline, so that the cold caller compiles the handlers that are listed here.
#[inline]
pub fn router(context: Arc<Context>, push: Resource<Arc<Context>>, livez: Router) -> Router {
    let routes = RouteTable::new(Description::openapi).with(jobs::cold_routes()).with(vec![
        push,
        resource!(audit::append),
        resource!(status::status),
        resource!(status::startup_settings),
        resource!(holds::report),
        resource!(connections::list),
        resource!(recovery::logs),
        resource!(recovery::snapshot),
        resource!(logs::list),
        resource!(would_refuse::list),
        resource!(health::readyz),
        resource!(health::metrics_text),
        resource!(records::trace),
        resource!(records::writers),
        resource!(records::write_transaction),
        resource!(marker_hold::post),
        resource!(compaction_pause::post),
        resource!(groups::list),
        resource!(groups::describe, groups::delete),
        resource!(groups::reset),
        resource!(groups::partitions),
        resource!(groups::list_dead),
        resource!(groups::redrive),
        resource!(groups::list_blocked),
        resource!(groups::list_finished),
        resource!(groups::list_share_states),
    ]);
    with_hot_routes(routes, context, livez)
}

/// Adds the routes that carry records, jobs, keys and schemas, and the layers of all routes.
fn with_hot_routes(routes: RouteTable<Arc<Context>>, context: Arc<Context>, livez: Router) -> Router {
    let routes = routes.with(jobs::hot_routes()).with(vec![
        resource!(records::read),
        resource!(records::stream),
        resource!(records::produce),
        resource!(records::import),
        resource!(groups::poll),
        resource!(groups::ack),
    ]);
    let routes =
        KV_ROUTES.into_iter().fold(routes.into_router(), |routes, path| routes.route(path, any(kv::forward)));
    let routes = schemas::add_routes(routes);
    let requests = context.gateway_metrics.requests.clone();
    let authorizer = Arc::clone(&context.authorizer);
    let limited = Arc::clone(&context);
    // Adding each layer separately would make axum allocate more per request.
    let of_known_routes = (
        from_fn_with_state(authorizer, authorize),
        only_if(
            move |_| !limited.quotas.limited_keys().is_empty(),
            from_fn_with_state(Arc::clone(&context), quotas::limit),
        ),
        only_if(is_long_read, from_fn_with_state(Arc::new(LongReads::default()), limit_reads)),
        only_if(has_large_body, from_fn_with_state(context.body_memory.clone(), reserve_json_bodies)),
    );
    let of_all_requests = (
        Extension(JsonBytesMax(BODY_BYTES_MAX)),
        requests,
        only_if(
            |request| request.headers().contains_key(headers::CLUSTER_ID),
            from_fn_with_state(Arc::clone(&context), check_cluster),
        ),
    );
    routes
        .with_state(context)
        .merge(livez)
        .layer(of_known_routes)
        // Added after the layer, because unknown paths and methods need no permission.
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
