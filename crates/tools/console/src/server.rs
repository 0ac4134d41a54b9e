//! The routes of the console, and the headers that restrict its pages.

use std::sync::Arc;

use auth::ClientSession;
use axum::{
    Extension, Router,
    extract::{Request, State},
    http::{HeaderName, HeaderValue, Method, StatusCode, header},
    middleware::{self, Next},
    response::{IntoResponse as _, Response},
    routing::{delete, get, patch, post},
};
use http_api::{ErrorCode, paths};
use http_server::{JsonBytesMax, ProblemResponse, method_not_allowed, path_not_found};
use runtime::{
    budget::Class,
    connections::record_request,
    metrics::{self, Metrics},
};

use crate::{
    Console, assets, audit, drills, elections,
    explanations::{self, Subject},
    forward, lists, live,
    login::Login,
    logs, mirrors, moves, overview_api, permissions, session_api, settings_api, tiers, timeline,
    transactions,
};

/// The first segments of the paths that show a page.
const PAGES: &[&str] = &[
    "",
    "topics",
    "groups",
    "schemas",
    "clients",
    "jobs",
    "keys",
    "transactions",
    "brokers",
    "quorum",
    "settings",
    "moves",
    "mirrors",
    "tiers",
    "users",
    "permissions",
    "quotas",
    "audit",
    "timeline",
    "deleted-topics",
    "report",
    "logs",
    "drills",
];

/// The initial requests made by pages that show a list. Browsers preload them while they load the
/// script.
const PRELOADED_LISTS: [(&str, &str); 2] = [
    (
        "/topics",
        "</api/v1/lists/topics?sort=recordsIn&descending=true&offset=0&limit=100>; \
         rel=preload; as=fetch; crossorigin",
    ),
    (
        "/groups",
        "</api/v1/lists/groups?sort=lag&descending=true&offset=0&limit=100>; \
         rel=preload; as=fetch; crossorigin",
    ),
];

/// Pages load only their own files and call only the console. `trusted-types` prevents scripts from
/// inserting markup, except for the templates of `view.js`, which contain no data.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types view";

const CROSS_ORIGIN_OPENER_POLICY: HeaderName = HeaderName::from_static("cross-origin-opener-policy");
const CROSS_ORIGIN_RESOURCE_POLICY: HeaderName = HeaderName::from_static("cross-origin-resource-policy");

/// The hint for clients that request an unknown path.
const START_PAGE: &str = "the console's start page is `/`";

/// The maximum size of a body that the console itself parses, in bytes. A login needs the most.
const BODY_BYTES_MAX: usize = 64 << 10;

pub(crate) fn router(console: Arc<Console>, pools: Metrics) -> Router {
    let encode = move || async move { ([(header::CONTENT_TYPE, metrics::CONTENT_TYPE)], pools.encode()) };
    Router::new()
        .route(paths::METRICS, get(encode))
        .route(
            "/api/v1/session",
            get(session_api::describe).post(session_api::log_in).delete(session_api::log_out),
        )
        .route("/api/v1/overview", get(overview_api::get))
        .route("/api/v1/series", get(overview_api::series))
        .route(paths::RAFT_EVENTS, get(elections::get))
        .route("/api/v1/live", get(live::stream))
        .route("/api/v1/lists/topics", get(lists::topics))
        .route("/api/v1/lists/groups", get(lists::groups))
        .route("/api/v1/lists/partitions", get(crate::topic_details::partitions))
        .route("/api/v1/lists/replicas", get(lists::replicas))
        .route("/api/v1/lists/audit", get(audit::list))
        .route("/api/v1/permissions", get(permissions::list))
        .route("/api/v1/permissions/plan", get(permissions::plan))
        .route("/api/v1/permissions/why", get(permissions::why))
        .route("/api/v1/timeline", get(timeline::get))
        .route("/api/v1/settings", get(settings_api::get))
        .route("/api/v1/settings/names", get(settings_api::names))
        .route("/api/v1/find", get(lists::find))
        .route("/api/v1/drills", get(drills::list).post(drills::start))
        .route("/api/v1/drills/{id}", delete(drills::stop))
        .route("/api/v1/moves", get(moves::list).post(moves::start).delete(moves::cancel))
        .route("/api/v1/transactional-ids", get(transactions::list))
        .route("/api/v1/transactional-ids/{id}/abort", post(transactions::abort))
        .route("/api/v1/mirrors", get(mirrors::list))
        .route("/api/v1/mirrors/{name}", patch(mirrors::change).delete(mirrors::delete))
        .route("/api/v1/tiers", get(tiers::list))
        .route("/api/v1/logs", get(logs::list))
        .route("/assets/{hash}/{name}", get(assets::get))
        .fallback(serve_other)
        .method_not_allowed_fallback(method_not_allowed)
        .with_state(Arc::clone(&console))
        .layer(Extension(JsonBytesMax(BODY_BYTES_MAX)))
        .layer(middleware::from_fn_with_state(Arc::clone(&console), identify))
        .layer(middleware::from_fn_with_state(console, ignore_exposed_logins))
        .layer(middleware::from_fn(restrict_pages))
}

/// Forwards API requests to the cluster, and returns the HTML page for all other paths.
async fn serve_other(State(console): State<Arc<Console>>, request: Request) -> Response {
    let path = request.uri().path();
    if path.starts_with("/api/") {
        let subject = Subject::of(request.method(), request.uri());
        let forwarded = match subject {
            Some(subject) => explanations::get(&console, subject, request).await,
            None => forward::forward(&console, request).await,
        };
        return forwarded.unwrap_or_else(|problem| ProblemResponse::from(problem).into_response());
    }
    let page = path.trim_start_matches('/').split('/').next().unwrap_or_default();
    if PAGES.contains(&page) && matches!(*request.method(), Method::GET | Method::HEAD) {
        let is_live = request.uri().query().is_none();
        let list = PRELOADED_LISTS.into_iter().find(|(list, _)| is_live && *list == path);
        let mut response = console.assets.page().await;
        if let Some((_, link)) = list {
            response.headers_mut().insert(header::LINK, HeaderValue::from_static(link));
        }
        return response;
    }
    path_not_found(request.uri(), START_PAGE).into_response()
}

/// Records the client that pays for a request: its verified user, or else its network.
async fn identify(State(console): State<Arc<Console>>, request: Request, next: Next) -> Response {
    let user = match Login::of(request.headers()) {
        Some(login) => console.login_attempts.is_accepted(&login).then(|| login.owner()),
        None => console.sessions.find(request.headers()).map(|session| session.owner),
    };
    let network = || request.extensions().get::<Arc<ClientSession>>().map(|client| client.owner());
    if let Some(owner) = user.or_else(network) {
        record_request(&owner, Class::Ordinary);
    }
    next.run(request).await
}

/// Ignores credentials that arrived over an insecure connection. The cluster's processes apply the
/// same rule, but they see only their connection to the console.
async fn ignore_exposed_logins(
    State(console): State<Arc<Console>>,
    mut request: Request,
    next: Next,
) -> Response {
    let is_exposed = !console.accepts_remote_logins && remove_exposed_login(&mut request);
    let response = next.run(request).await;
    // Report this only on 401: in a cluster without users, the header was meant for a proxy.
    if is_exposed && response.status() == StatusCode::UNAUTHORIZED {
        let detail = "a login requires an encrypted connection; use an HTTPS proxy on the console's \
                      machine, and change the password, which was sent unencrypted";
        return ProblemResponse::because(ErrorCode::NotAuthenticated, detail).into_response();
    }
    response
}

/// Removes credentials that arrived over an insecure connection. Returns whether there were any.
fn remove_exposed_login(request: &mut Request) -> bool {
    let client = request.extensions().get::<Arc<ClientSession>>();
    let is_private = client.is_some_and(|client| client.is_private());
    !is_private && request.headers_mut().remove(header::AUTHORIZATION).is_some()
}

async fn restrict_pages(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (CROSS_ORIGIN_OPENER_POLICY, "same-origin"),
        (CROSS_ORIGIN_RESOURCE_POLICY, "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    // Disable caching, because responses can contain records.
    if !headers.contains_key(header::CACHE_CONTROL) {
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    }
    response
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use common::ListenerName;

    use super::*;

    #[test]
    fn only_private_connections_can_have_a_login() {
        for (peer, is_exposed) in [("127.0.0.1:5000", false), ("[::1]:5000", false), ("10.0.0.7:5000", true)]
        {
            let mut request = Request::new(Body::empty());
            request.headers_mut().insert(header::AUTHORIZATION, HeaderValue::from_static("Basic YTpi"));
            let client = ClientSession::anonymous(ListenerName::REST, peer.parse().unwrap());
            request.extensions_mut().insert(Arc::new(client));
            assert_eq!(remove_exposed_login(&mut request), is_exposed, "{peer}");
            assert_eq!(request.headers().contains_key(header::AUTHORIZATION), !is_exposed, "{peer}");
        }
    }
}
