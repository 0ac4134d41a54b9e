//! The routes with their descriptions. One table defines both the router and the OpenAPI document,
//! so they always match.

use std::{
    convert::Infallible,
    future::ready,
    sync::Arc,
    task::{Context, Poll},
};

use axum::{
    Extension, Router,
    extract::Request,
    http::Uri,
    middleware::from_fn_with_state,
    response::{IntoResponse, Response},
};
use common::ClusterId;
use futures_util::future::BoxFuture;
use http_api::{ErrorCode, Livez, Problem, ProcessRole, headers, paths, unknown_path_hint};
use http_server::{
    JsonBytesMax, LongReads, RouteTable, authorize, has_large_body, is_long_read, limit_reads,
    method_not_allowed, only_if, path_not_found, resource,
};
use tokio::time::Instant;
use tower::{Layer, Service};
use utoipa::OpenApi;

use super::{
    acls,
    api::Api,
    broker_configs, brokers, cluster, controller, deleted_topics, diff, elections, features,
    forwarding::{self, Forwarder},
    group_configs, health, heartbeat, history, internal_topics, isr, kv,
    large_bodies::{self, LargeBodies},
    leader_epochs, lineage, logs, members,
    problem_response::ProblemResponse,
    producer_ids, quotas, raft, raft_rpc, reassignments, snapshot, suspicions, tiers, topics, users,
    would_refuse,
};
use crate::metrics::{Metrics, RouteMetrics};

/// The maximum size of JSON bodies from users and brokers. A full batch of ISR changes is about 2
/// MB.
pub(super) const BODY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The OpenAPI document without its paths.
#[derive(OpenApi)]
#[openapi(
    paths(livez, openapi),
    info(
        title = "DistributedMQ metadata node",
        description = "The control plane. All nodes serve reads from their applied state. Only the \
                       controller accepts writes, registrations and heartbeats: other nodes respond with 503 \
                       and name it in `X-Controller-Leader` and `X-Controller-Url`, or with 307 if you set \
                       `?redirect=true`. The response to a write is sent after a majority has committed it \
                       and the controller has applied it. Set `Idempotency-Key: <uuid>` to repeat a write \
                       safely. The RPCs between nodes are not part of this API."
    ),
    components(schemas(Livez)),
    tags(
        (name = "cluster", description = "Controller, full metadata, history"),
        (name = "topics", description = "Topics and their partitions"),
        (name = "brokers", description = "Registration, heartbeats, and requests from brokers to the \
                                          controller"),
        (name = "groups", description = "Settings of consumer groups; brokers serve everything else about \
                                         groups"),
        (name = "access", description = "ACLs, users and quotas"),
        (name = "key-value store", description = "Settings, counters, locks and leader election; brokers \
                                                  forward these requests"),
        (name = "raft", description = "The Raft quorum"),
        (name = "health", description = "Probes and metrics"),
    )
)]
struct Document;

/// Check whether the process is alive
///
/// With `?watch=true`, the response ends only when the process ends.
#[utoipa::path(
    get, operation_id = "getLivez", path = paths::LIVEZ, tag = "health",
    params(("watch" = Option<bool>, Query, description = "Keep the response open until the process ends")),
    responses((status = 200, body = Livez))
)]
#[expect(dead_code, reason = "only describes a route that is served elsewhere")]
async fn livez() {}

/// Get this OpenAPI document
#[utoipa::path(
    get, operation_id = "getOpenapi", path = paths::OPENAPI, tag = "health",
    responses((status = 200, description = "OpenAPI 3.1", content_type = "application/json"))
)]
#[expect(dead_code, reason = "only describes a route that is served elsewhere")]
async fn openapi() {}

/// Creates the router of a metadata node, without `/livez`, which the runtime serves.
pub(crate) fn router(api: Arc<Api>, cold_routes: ColdRoutes) -> Router {
    let cluster_id = api.consensus.read(|state| state.cluster_id().clone());
    let router = table(cold_routes, &api.metrics, cluster_id).into_router();
    let between_nodes = raft_rpc::router(api.consensus.clone(), api.pools.raft_bodies.clone())
        .merge(raft_rpc::kv_router(api.kv.clone(), api.pools.raft_bodies.clone()));
    let large = LargeBodies::of_clients(&api, BODY_BYTES_MAX);
    let authorized = from_fn_with_state(Arc::clone(&api.authorizer), authorize);
    let forwarder = Forwarder::new(Arc::clone(&api));
    let limited = Arc::clone(&api);
    // Adding each layer separately would make axum allocate more per request.
    let layers = (
        only_if(lineage::is_claimed, from_fn_with_state(Arc::clone(&api), lineage::check)),
        authorized.clone(),
        only_if(
            move |request| kv::has_quotas(&limited, request),
            from_fn_with_state(Arc::clone(&api), kv::limit_to_quotas),
        ),
        only_if(has_large_body, from_fn_with_state(large, large_bodies::limit)),
        only_if(is_long_read, from_fn_with_state(Arc::new(LongReads::default()), limit_reads)),
        only_if(forwarding::is_requested, from_fn_with_state(forwarder, forwarding::forward)),
        Extension(JsonBytesMax(BODY_BYTES_MAX)),
    );
    router
        .with_state(api)
        .layer(layers)
        .merge(between_nodes.layer(authorized))
        .fallback(async |uri: Uri| {
            path_not_found(&uri, &unknown_path_hint(uri.path(), ProcessRole::MetadataNode))
        })
        .method_not_allowed_fallback(method_not_allowed)
}

#[cfg(test)]
pub(crate) fn document() -> utoipa::openapi::OpenApi {
    table(ColdRoutes::new(), &Metrics::default(), ClusterId(String::new())).document()
}

type Resource = http_server::Resource<Arc<Api>>;

/// The routes that no steady load depends on, such as those for administration.
pub(crate) struct ColdRoutes {
    operations: Vec<Resource>,
    /// These have no [`RequestGuard`].
    probes: Vec<Resource>,
}

impl ColdRoutes {
    /// Inline, so that the cold crate that starts a node compiles these handlers.
    #[inline]
    pub(crate) fn new() -> Self {
        let operations = vec![
            resource!(deleted_topics::list),
            resource!(deleted_topics::restore, deleted_topics::purge),
            resource!(brokers::register, brokers::list),
            resource!(brokers::get, brokers::remove),
            resource!(broker_configs::get_cluster_configs, broker_configs::alter_cluster_configs),
            resource!(broker_configs::get_broker_configs, broker_configs::alter_broker_configs),
            resource!(group_configs::list),
            resource!(group_configs::get, group_configs::alter),
            resource!(acls::list, acls::alter),
            resource!(users::list),
            resource!(users::get, users::remove),
            resource!(users::set_password),
            resource!(users::set_credential),
            resource!(users::delete_credential),
            resource!(users::create_token),
            resource!(users::delete_token),
            resource!(users::add_role, users::remove_role),
            resource!(quotas::list, quotas::alter),
            resource!(would_refuse::list),
            resource!(suspicions::post),
            resource!(elections::post),
            resource!(leader_epochs::post),
            resource!(tiers::post),
            resource!(snapshot::get),
            resource!(reassignments::post, reassignments::list),
            resource!(producer_ids::allocate),
            resource!(internal_topics::create),
            resource!(features::get, features::set),
            resource!(history::get),
            resource!(diff::get),
            resource!(logs::get),
            resource!(raft::status),
            resource!(raft::log),
            resource!(raft::events),
            resource!(raft::terms),
            resource!(members::list, members::add),
            resource!(members::remove),
            resource!(members::replace),
            resource!(members::transfer),
            resource!(kv::start_session),
            resource!(kv::renew_session, kv::end_session),
            resource!(kv::status),
            resource!(kv::key_snapshot),
            resource!(kv::raise_revision),
        ];
        Self { operations, probes: vec![resource!(health::readyz), resource!(health::metrics)] }
    }
}

/// The table of all routes and their descriptions.
fn table(cold: ColdRoutes, metrics: &Metrics, cluster_id: ClusterId) -> RouteTable<Arc<Api>> {
    let mut operations = vec![
        resource!(controller::get),
        resource!(cluster::get),
        resource!(topics::create, topics::list),
        resource!(topics::get, topics::alter, topics::delete),
        resource!(topics::leader),
        resource!(heartbeat::post),
        resource!(isr::alter),
        resource!(kv::get, kv::put, kv::add, kv::delete),
        resource!(kv::list),
        resource!(kv::batch),
        resource!(kv::changes),
        resource!(kv::stream),
    ];
    operations.extend(cold.operations);
    let cluster_id = Arc::new(cluster_id);
    for Resource { path, handlers, .. } in &mut operations {
        let guard = RequestGuard { cluster_id: Arc::clone(&cluster_id), metrics: metrics.route(path) };
        *handlers = std::mem::take(handlers).layer(guard);
        // The document and the metrics write the parameter as `{key}`, but the router needs a
        // different pattern to match keys with slashes.
        if path == paths::KV_KEY {
            paths::KV_KEY_ROUTE.clone_into(path);
        }
    }
    RouteTable::new(Document::openapi).with(operations).with(cold.probes)
}

/// Wraps every operation: it refuses requests that are meant for another cluster (KAFKA-13528) and
/// measures all others.
#[derive(Clone)]
struct RequestGuard {
    cluster_id: Arc<ClusterId>,
    metrics: Arc<RouteMetrics>,
}

#[derive(Clone)]
struct GuardedService<S> {
    inner: S,
    guard: RequestGuard,
}

impl<S> Layer<S> for RequestGuard {
    type Service = GuardedService<S>;

    fn layer(&self, inner: S) -> Self::Service {
        GuardedService { inner, guard: self.clone() }
    }
}

impl<S> Service<Request> for GuardedService<S>
where
    S: Service<Request, Response = Response, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response, Infallible>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        if let Some(response) = self.guard.check_cluster(&request) {
            return Box::pin(ready(Ok(response.into_response())));
        }
        let metrics = Arc::clone(&self.guard.metrics);
        let start = Instant::now();
        let response = self.inner.call(request);
        Box::pin(async move {
            let response = response.await?;
            metrics.observe(response.status(), start.elapsed());
            Ok(response)
        })
    }
}

impl RequestGuard {
    /// Returns an error response if the request is meant for another cluster.
    fn check_cluster(&self, request: &Request) -> Option<ProblemResponse> {
        let meant_for = request.headers().get(headers::CLUSTER_ID)?;
        let ClusterId(own) = self.cluster_id.as_ref();
        if meant_for.as_bytes() == own.as_bytes() {
            return None;
        }
        let other = String::from_utf8_lossy(meant_for.as_bytes());
        let detail = format!("the request is meant for cluster `{other}`; this node belongs to `{own}`");
        Some(
            Problem::new(ErrorCode::WrongCluster, detail)
                .with("value", other)
                .with("clusterId", own.as_str())
                .into(),
        )
    }
}
