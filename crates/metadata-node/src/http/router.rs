//! The handlers of the rows in [`http_api::routes`], and the layers that requests pass.

use std::{
    convert::Infallible,
    future::ready,
    sync::Arc,
    task::{Context, Poll},
};

use axum::{
    Router,
    extract::Request,
    http::Uri,
    middleware::from_fn_with_state,
    response::{IntoResponse, Response},
};
use common::ClusterId;
use futures_util::future::BoxFuture;
use http_api::{ErrorCode, Problem, ProcessRole, headers, route::Server, routes, unknown_path_hint};
use http_server::{
    LongReads, assert_complete, authorize, endpoint, has_large_body, is_long_read, limit_reads,
    method_not_allowed, only_if, openapi_endpoint, path_not_found,
};
use tokio::time::Instant;
use tower::{Layer, Service};

use super::{
    acls,
    api::Api,
    broker_configs, brokers, cluster, controller, deleted_topics, diff, elections, features,
    forwarding::{self, Forwarder},
    group_configs, health, heartbeat, history, internal_topics, isr, kv,
    large_bodies::{self, LargeBodies},
    leader_epochs, lineage, logs, members,
    problem_response::ProblemResponse,
    problems, producer_ids, quotas, raft, raft_rpc, reassignments, snapshot, suspicions, tiers, topics,
    users, would_refuse,
};
use crate::metrics::{Metrics, RouteMetrics};

/// Creates the router of a metadata node, without `/livez`, which the runtime serves.
pub(crate) fn router(api: Arc<Api>, mut cold_routes: ColdRoutes) -> Router {
    cold_routes.operations.extend(http_server::log_level_endpoints(&api.tasks));
    let cluster_id = api.consensus.read(|state| state.cluster_id().clone());
    let endpoints = endpoints(cold_routes, &api.metrics, cluster_id);
    let mut between_nodes = raft_rpc::endpoints(&api.consensus, api.pools.raft_bodies.clone());
    between_nodes.push(raft_rpc::kv_endpoint(api.kv.clone(), api.pools.raft_bodies.clone()));
    let public = routes::all().filter(|route| matches!(route.server, Server::MetadataNode | Server::Both));
    assert_complete(public.filter(|route| **route != routes::LIVEZ), &endpoints);
    assert_complete(routes::all().filter(|route| route.server == Server::Raft), &between_nodes);
    let large = LargeBodies::of_clients(&api);
    let authorized = from_fn_with_state(Arc::clone(&api.authorizer), authorize);
    let forwarder = Forwarder::new(Arc::clone(&api));
    let limited = Arc::clone(&api);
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
    );
    http_server::router(endpoints, layers)
        .with_state(api)
        .merge(http_server::router(between_nodes, authorized))
        .fallback(async |uri: Uri| {
            path_not_found(&uri, &unknown_path_hint(uri.path(), ProcessRole::MetadataNode))
        })
        .method_not_allowed_fallback(method_not_allowed)
}

type Endpoint = http_server::Endpoint<Arc<Api>>;

/// The routes that no steady load depends on, such as those for administration.
pub(crate) struct ColdRoutes {
    operations: Vec<Endpoint>,
    /// These have no [`RequestGuard`].
    probes: Vec<Endpoint>,
}

impl ColdRoutes {
    /// Inline, so that the cold crate that starts a node compiles these handlers.
    #[inline]
    pub(crate) fn new() -> Self {
        let mut operations = vec![
            endpoint(&routes::LIST_DELETED_TOPICS, deleted_topics::list),
            endpoint(&routes::RESTORE_TOPIC, deleted_topics::restore),
            endpoint(&routes::PURGE_TOPIC, deleted_topics::purge),
            endpoint(&routes::REGISTER_BROKER, brokers::register),
            endpoint(&routes::LIST_BROKERS, brokers::list),
            endpoint(&routes::GET_BROKER, brokers::get),
            endpoint(&routes::REMOVE_BROKER, brokers::remove),
            endpoint(&routes::GET_CLUSTER_BROKER_CONFIGS, broker_configs::get_cluster_configs),
            endpoint(&routes::ALTER_CLUSTER_BROKER_CONFIGS, broker_configs::alter_cluster_configs),
            endpoint(&routes::GET_BROKER_CONFIGS, broker_configs::get_broker_configs),
            endpoint(&routes::ALTER_BROKER_CONFIGS, broker_configs::alter_broker_configs),
            endpoint(&routes::LIST_GROUP_CONFIGS, group_configs::list),
            endpoint(&routes::GET_GROUP_CONFIGS, group_configs::get),
            endpoint(&routes::ALTER_GROUP_CONFIGS, group_configs::alter),
            endpoint(&routes::LIST_ACLS, acls::list),
            endpoint(&routes::ALTER_ACLS, acls::alter),
            endpoint(&routes::LIST_USERS, users::list),
            endpoint(&routes::GET_USER, users::get),
            endpoint(&routes::DELETE_USER, users::remove),
            endpoint(&routes::SET_USER_PASSWORD, users::set_password),
            endpoint(&routes::SET_USER_CREDENTIAL, users::set_credential),
            endpoint(&routes::DELETE_USER_CREDENTIAL, users::delete_credential),
            endpoint(&routes::CREATE_TOKEN, users::create_token),
            endpoint(&routes::DELETE_TOKEN, users::delete_token),
            endpoint(&routes::ADD_ROLE, users::add_role),
            endpoint(&routes::REMOVE_ROLE, users::remove_role),
            endpoint(&routes::LIST_QUOTAS, quotas::list),
            endpoint(&routes::ALTER_QUOTAS, quotas::alter),
            endpoint(&routes::WOULD_REFUSE, would_refuse::list),
            endpoint(&routes::SUSPECT_BROKER, suspicions::post),
            endpoint(&routes::ELECT_LEADERS, elections::post),
            endpoint(&routes::RAISE_LEADER_EPOCHS, leader_epochs::post),
            endpoint(&routes::PUBLISH_TIER, tiers::post),
            endpoint(&routes::GET_SNAPSHOT, snapshot::get),
            endpoint(&routes::REASSIGN_PARTITIONS, reassignments::post),
            endpoint(&routes::LIST_REASSIGNMENTS, reassignments::list),
            endpoint(&routes::ALLOCATE_PRODUCER_IDS, producer_ids::allocate),
            endpoint(&routes::CREATE_INTERNAL_TOPIC, internal_topics::create),
            endpoint(&routes::GET_FEATURE_LEVEL, features::get),
            endpoint(&routes::SET_FEATURE_LEVEL, features::set),
            endpoint(&routes::GET_HISTORY, history::get),
            endpoint(&routes::GET_DIFF, diff::get),
            endpoint(&routes::GET_LOGS, logs::get),
            endpoint(&routes::GET_RAFT_STATUS, raft::status),
            endpoint(&routes::GET_RAFT_LOG, raft::log),
            endpoint(&routes::GET_RAFT_EVENTS, raft::events),
            endpoint(&routes::GET_RAFT_TERMS, raft::terms),
            endpoint(&routes::LIST_MEMBERS, members::list),
            endpoint(&routes::ADD_MEMBER, members::add),
            endpoint(&routes::REMOVE_MEMBER, members::remove),
            endpoint(&routes::REPLACE_MEMBER, members::replace),
            endpoint(&routes::TRANSFER_LEADER, members::transfer),
        ];
        operations.extend(kv::cold_routes());
        let probes = vec![
            endpoint(&routes::READYZ, health::readyz),
            endpoint(&routes::LIST_PROBLEMS, problems::list),
            endpoint(&routes::PROBE_QUORUM, problems::probe_quorum),
            endpoint(&routes::METRICS, health::metrics),
            openapi_endpoint(ProcessRole::MetadataNode),
        ];
        Self { operations, probes }
    }
}

/// Adds the routes that carry a steady load, and guards all operations.
fn endpoints(cold: ColdRoutes, metrics: &Metrics, cluster_id: ClusterId) -> Vec<Endpoint> {
    let mut operations = vec![
        endpoint(&routes::GET_CONTROLLER, controller::get),
        endpoint(&routes::GET_CLUSTER, cluster::get),
        endpoint(&routes::CREATE_TOPIC, topics::create),
        endpoint(&routes::LIST_TOPICS, topics::list),
        endpoint(&routes::GET_TOPIC, topics::get),
        endpoint(&routes::ALTER_TOPIC, topics::alter),
        endpoint(&routes::DELETE_TOPIC, topics::delete),
        endpoint(&routes::GET_PARTITION_LEADER, topics::leader),
        endpoint(&routes::HEARTBEAT, heartbeat::post),
        endpoint(&routes::ALTER_ISR, isr::alter),
    ];
    operations.extend(kv::hot_routes());
    operations.extend(cold.operations);
    let cluster_id = Arc::new(cluster_id);
    let guarded = operations.into_iter().map(|operation| {
        let metrics = metrics.route(operation.route().path);
        operation.layer(RequestGuard { cluster_id: Arc::clone(&cluster_id), metrics })
    });
    guarded.chain(cold.probes).collect()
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
