//! Applies the row of a request before its handler runs: the login, read-only mode and the memory.
//!
//! The console has no ACLs. The cluster checks the rest of the row's permission when the handler
//! reads or writes with the [`Caller`]'s login, and records changes and refusals in the audit log.

use std::{sync::Arc, time::Duration};

use auth::ClientSession;
use axum::{
    extract::{Request, State},
    http::{StatusCode, request::Parts},
    middleware::Next,
    response::Response,
};
use http_api::{
    ErrorCode, Problem,
    rights::Right,
    route::{Audit, Route, Server},
};
use http_server::{ProblemResponse, route_of};
use runtime::{
    budget::{Class, Reservation},
    connections::{current_client, record_request},
};
use tokio::time::timeout;

use crate::{
    Console,
    login::{Caller, Login},
    routes::START_MOVES,
};

/// The memory that a listing reserves for its result. Responses of the cluster count separately.
const LISTING_BYTES: usize = 4 << 20;

/// How long a listing waits for that memory.
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);

/// Middleware for the console's own rows, and for those that it forwards.
pub(crate) async fn enforce(
    State(console): State<Arc<Console>>,
    request: Request,
    next: Next,
) -> Result<Response, ProblemResponse> {
    let (mut parts, body) = request.into_parts();
    let route = route_of(&parts.extensions)
        .ok_or_else(|| Problem::new(ErrorCode::Internal, "the request has no route"))?;
    // The connection may have served another user before.
    record_client(&console, &parts, &Login::default());
    if route.right == Right::Anyone {
        return Ok(next.run(Request::from_parts(parts, body)).await);
    }
    // Only the body tells whether a move is a dry run, so its handler checks the mode.
    if route.audit != Audit::Read && *route != START_MOVES {
        console.check_change()?;
    }
    let login = console.sessions.login(&parts.method, &parts.headers)?;
    require_login(&console, route, &parts, &login).await?;
    let user = record_client(&console, &parts, &login);
    parts.extensions.insert(Caller { login: login.clone(), user });
    let _memory = reserve(&console, route).await?;
    let response = next.run(Request::from_parts(parts, body)).await;
    if response.status() == StatusCode::UNAUTHORIZED {
        console.login_attempts.end(&login, false);
    }
    Ok(response)
}

async fn require_login(
    console: &Console,
    route: &Route,
    parts: &Parts,
    login: &Login,
) -> Result<(), Problem> {
    // The cluster decides about forwarded requests, and its ACLs can allow anonymous ones.
    let is_forwarded = route.server != Server::Console;
    if console.login_attempts.is_accepted(login) || (is_forwarded && login.is_anonymous()) {
        return Ok(());
    }
    let Err(problem) = console.verify(login).await else { return Ok(()) };
    // The pages must show an outage of the metadata nodes, but not to strangers.
    let has_session = console.sessions.find(&parts.headers).is_some_and(|session| session.login == *login);
    let is_outage = problem.code != ErrorCode::NotAuthenticated;
    if is_outage && (is_forwarded || has_session || !console.is_secured) { Ok(()) } else { Err(problem) }
}

/// Charges the request to its verified user, or else to its network. Returns the user's name.
fn record_client(console: &Console, parts: &Parts, login: &Login) -> Option<String> {
    let is_accepted = console.login_attempts.is_accepted(login);
    // An open cluster accepts any name, so there a name proves nothing.
    if console.is_secured && is_accepted && !login.is_anonymous() {
        record_request(&login.owner(), Class::Ordinary);
        return login.user();
    }
    let class = if is_accepted || !console.is_secured { Class::Ordinary } else { Class::Guest };
    record_request(&parts.extensions.get::<Arc<ClientSession>>()?.owner(), class);
    None
}

/// Waits for the memory of a listing. Forwarded responses are streamed, and need none.
async fn reserve(console: &Console, route: &Route) -> Result<Reservation, Problem> {
    let bytes = if route.server == Server::Console && route.cost.is_listing() { LISTING_BYTES } else { 0 };
    let (owner, class) = current_client();
    let account = console.work.account(owner, class);
    timeout(LISTING_TIMEOUT, account.reserve(bytes)).await.map_err(|_| {
        Problem::new(ErrorCode::Overloaded, "too many other requests are in progress; retry later")
    })
}
