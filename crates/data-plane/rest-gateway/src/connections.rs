//! `GET /api/v1/connections`: the Kafka clients that are connected to the cluster, and the
//! usage of REST clients.

use std::sync::Arc;

use auth::Permissions;
use axum::{
    Json,
    body::HttpBody as _,
    extract::{Request, State},
    http::HeaderMap,
    middleware::Next,
    response::Response,
};
use common::PrincipalName;
use http_api::{ErrorCode, Problem, connections::ConnectedClients, diagnosis::Resource, headers};
use http_server::{NoQueryParams, ProblemResponse, Requester, route_of};
use record_service::{connections::list_clients, usage::Usage};
use tokio::time::Instant;

use crate::context::Context;

/// Handles `LIST_CONNECTIONS`.
pub(super) async fn list(
    State(context): State<Arc<Context>>,
    _: NoQueryParams,
    permissions: Permissions,
    request_headers: HeaderMap,
) -> Result<Json<ConnectedClients>, ProblemResponse> {
    let is_forwarded = request_headers.contains_key(headers::FORWARDED_BY);
    let mut clients = list_clients(&context.records, &context.activity, &context.quotas, is_forwarded).await;
    let is_visible = |it: &Resource| permissions.sees(it.resource_type, &it.name);
    for client in &mut clients.usage {
        client.refusals.retain(|refusal| refusal.resource.as_ref().is_none_or(is_visible));
    }
    Ok(Json(clients))
}

/// Whether a request counts against quotas, and no other broker has counted it.
pub(super) fn is_client_traffic(request: &Request) -> bool {
    route_of(request.extensions()).is_some_and(|route| !route.cost.quotas.is_empty())
        && !request.headers().contains_key(headers::FORWARDED_BY)
}

/// A middleware that records requests in the table of clients. Bodies of unknown size do not count.
pub(super) async fn meter(State(context): State<Arc<Context>>, mut request: Request, next: Next) -> Response {
    let requester = Requester::default();
    request.extensions_mut().insert(requester.clone());
    let (route, bytes_in) = (route_of(request.extensions()), request.body().size_hint().lower());
    let response = next.run(request).await;
    let unknown = || (PrincipalName::anonymous(), None);
    let (user, resource) = requester.0.get().cloned().unwrap_or_else(unknown);
    let meter = context.activity.usage.meter(&user, "(REST)");
    let bytes_out = response.body().size_hint().lower();
    meter.add(Instant::now(), Usage { requests: 1, bytes_in, bytes_out, ..Usage::default() });
    let problem = response.extensions().get::<Box<Problem>>();
    if let Some((route, problem)) = route.zip(problem).filter(|(_, problem)| is_refusal(problem)) {
        // Without a resource, the permission to read the detail cannot be checked.
        let detail = if resource.is_some() { &problem.detail } else { "" };
        meter.refuse(&route.to_string(), &problem.code.to_string(), resource, detail);
    }
    response
}

/// Clients expect the other errors while they wait for a key, a lock or a new leader.
fn is_refusal(problem: &Problem) -> bool {
    matches!(problem.code, ErrorCode::UnknownTopic | ErrorCode::UnknownQueue)
        || ((400..500).contains(&problem.status) && ![404, 409, 412].contains(&problem.status))
}
