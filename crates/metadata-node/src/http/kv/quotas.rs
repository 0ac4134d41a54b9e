//! The quotas of clients that send their requests directly to a metadata node. Brokers charge the
//! requests that they forward.

use std::sync::Arc;

use auth::Permissions;
use axum::{
    extract::{FromRequestParts as _, Request, State},
    http::request::Parts,
    middleware::Next,
    response::Response,
};
use common::pool::Class;
use http_api::{kv::MIRROR_KEYS, routes};
use http_server::{route_of, run_within_quotas};
use metadata_core::kv::limits::RESTORE_KEYS;
use serde::Deserialize;

use crate::http::{api::Api, author::Author, params::parse_query};

/// A middleware that limits the requests to the key-value store to the quotas of their user.
pub(crate) async fn limit_to_quotas(State(api): State<Arc<Api>>, request: Request, next: Next) -> Response {
    let Some(route) = route_of(request.extensions()) else { return next.run(request).await };
    let (mut parts, body) = request.into_parts();
    // The handler reports an invalid author.
    let author = Author::from_request_parts(&mut parts, &api).await.ok();
    let author = author.filter(|_| !is_mirror_or_restore(&parts));
    let request = Request::from_parts(parts, body);
    let Some(Author::User(session)) = author else { return next.run(request).await };
    let charge = move |key, units| api.quotas().charge(key, &session, "", units);
    run_within_quotas(route, charge, request, next).await
}

/// Whether a request needs [`limit_to_quotas`].
pub(crate) fn has_quotas(api: &Api, request: &Request) -> bool {
    route_of(request.extensions()).is_some_and(|route| !route.cost.quotas.is_empty())
        && !api.quotas().limited_keys().is_empty()
}

/// The parameters that show which keys a request is about.
#[derive(Default, Deserialize)]
struct KeyScope {
    prefix: Option<String>,
    owner: Option<String>,
}

/// Whether an administrator reads or writes the state of mirrors or restores, or restores keys. A
/// restore begins with the quotas of its backup, and brokers without certificates run their mirrors
/// as anonymous clients.
fn is_mirror_or_restore(parts: &Parts) -> bool {
    let KeyScope { prefix, owner } = parse_query(parts).unwrap_or_default();
    let key = parts.uri.path().strip_prefix(routes::LIST_KEYS.path).and_then(|rest| rest.strip_prefix('/'));
    let is_internal = |key: &str| key.starts_with(MIRROR_KEYS) || key.starts_with(RESTORE_KEYS);
    let is_administrator = |it: &Permissions| it.is_unlimited() || it.budget_class() == Class::Administrator;
    (owner.is_some() || key.or(prefix.as_deref()).is_some_and(is_internal))
        && parts.extensions.get::<Permissions>().is_some_and(is_administrator)
}
