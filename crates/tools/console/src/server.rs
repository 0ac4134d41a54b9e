//! The handler of each route, and the headers that restrict the pages.

use std::sync::Arc;

use auth::ClientSession;
use axum::{
    Extension, Router,
    extract::{Request, State},
    handler::Handler as _,
    http::{HeaderName, HeaderValue, Method, StatusCode, Uri, header},
    middleware::{self, Next},
    response::{IntoResponse as _, Response},
};
use http_api::{
    ErrorCode,
    route::{Route, Server},
};
use http_server::{ProblemResponse, assert_complete, endpoint, method_not_allowed, path_not_found};
use runtime::{budget::PoolCollector, metrics};

use crate::{
    Console, assets, audit, drills, elections,
    explanations::{self, Subject},
    forward, gate, lists, live,
    login::Caller,
    logs, mirrors, moves, overview_api, permissions, routes, session_api, settings_api, tiers, timeline,
    topic_details, transactions,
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

pub(crate) fn router(console: Arc<Console>, pools: Arc<PoolCollector>) -> Router {
    let encode = move || async move {
        let mut scrape = metrics::scrape_process();
        pools.write_metrics(&mut scrape);
        ([(header::CONTENT_TYPE, metrics::CONTENT_TYPE)], scrape.finish())
    };
    let endpoints = vec![
        endpoint(&routes::PAGE, page),
        endpoint(&routes::ASSET, assets::get).with_state(Arc::clone(&console.assets)),
        endpoint(&routes::METRICS, encode),
        endpoint(&routes::SESSION, session_api::describe),
        endpoint(&routes::LOG_IN, session_api::log_in),
        endpoint(&routes::LOG_OUT, session_api::log_out),
        endpoint(&routes::OVERVIEW, overview_api::get),
        endpoint(&routes::LIVE, live::stream),
        endpoint(&routes::SERIES, overview_api::series),
        endpoint(&routes::TOPICS, lists::topics),
        endpoint(&routes::GROUPS, lists::groups),
        endpoint(&routes::PARTITIONS, topic_details::partitions),
        endpoint(&routes::REPLICAS, lists::replicas),
        endpoint(&routes::FIND, lists::find),
        endpoint(&routes::ELECTIONS, elections::get),
        endpoint(&routes::TIMELINE, timeline::get),
        endpoint(&routes::LOGS, logs::list),
        endpoint(&routes::AUDIT, audit::list),
        endpoint(&routes::PERMISSIONS, permissions::list),
        endpoint(&routes::PLAN_GRANT, permissions::plan),
        endpoint(&routes::EXPLAIN_ACCESS, permissions::why),
        endpoint(&routes::SETTINGS, settings_api::get),
        endpoint(&routes::SETTING_NAMES, settings_api::names),
        endpoint(&routes::DRILLS, drills::list).with_state(Arc::clone(&console.drills)),
        endpoint(&routes::START_DRILL, drills::start).with_state(Arc::clone(&console.drills)),
        endpoint(&routes::STOP_DRILL, drills::stop).with_state(Arc::clone(&console.drills)),
        endpoint(&routes::MOVES, moves::list),
        endpoint(&routes::START_MOVES, moves::start),
        endpoint(&routes::CANCEL_MOVES, moves::cancel),
        endpoint(&routes::TRANSACTIONS, transactions::list),
        endpoint(&routes::ABORT_TRANSACTION, transactions::abort),
        endpoint(&routes::MIRRORS, mirrors::list),
        endpoint(&routes::CHANGE_MIRROR, mirrors::change),
        endpoint(&routes::DELETE_MIRROR, mirrors::delete),
        endpoint(&routes::TIERS, tiers::list),
    ];
    assert_complete(routes::own_routes(), &endpoints);
    let gate = middleware::from_fn_with_state(Arc::clone(&console), gate::enforce);
    http_server::router(endpoints, gate.clone())
        .fallback(serve_other.layer(gate).layer(middleware::from_fn(find_route)))
        .method_not_allowed_fallback(method_not_allowed)
        .with_state(Arc::clone(&console))
        .layer(middleware::from_fn_with_state(console, ignore_exposed_logins))
        .layer(middleware::from_fn(restrict_pages))
}

/// Attaches the row of a forwarded request or of a page, and refuses all other requests.
async fn find_route(mut request: Request, next: Next) -> Result<Response, ProblemResponse> {
    let path = request.uri().path();
    let first_segment = path.trim_start_matches('/').split('/').next().unwrap_or_default();
    let route: &'static Route = if path.starts_with("/api/") {
        forward::resolve(&mut request)?
    } else if PAGES.contains(&first_segment) && matches!(*request.method(), Method::GET | Method::HEAD) {
        &routes::PAGE
    } else {
        return Ok(path_not_found(request.uri(), START_PAGE).into_response());
    };
    request.extensions_mut().insert(route);
    Ok(next.run(request).await)
}

/// Serves a row that [`find_route`] has attached.
async fn serve_other(
    State(console): State<Arc<Console>>,
    Extension(route): Extension<&'static Route>,
    uri: Uri,
    request: Request,
) -> Result<Response, ProblemResponse> {
    if route.server == Server::Console {
        return Ok(page(State(console), uri).await);
    }
    let Caller { login, .. } = Caller::of(request.extensions())?;
    let subject = Subject::of(request.method(), &uri);
    Ok(match subject {
        Some(subject) => explanations::get(&console, route, &login, subject, request).await?,
        None => forward::forward(&console, route, &login, request).await?,
    })
}

async fn page(State(console): State<Arc<Console>>, uri: Uri) -> Response {
    let is_live = uri.query().is_none();
    let list = PRELOADED_LISTS.into_iter().find(|(list, _)| is_live && *list == uri.path());
    let mut response = console.assets.page().await;
    if let Some((_, link)) = list {
        response.headers_mut().insert(header::LINK, HeaderValue::from_static(link));
    }
    response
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
