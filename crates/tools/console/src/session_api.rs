//! `/api/v1/session`: the current user, login and logout.

use std::sync::Arc;

use auth::ClientSession;
use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use http_api::ErrorCode;
use http_server::{JsonBody, ProblemResponse};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Console, login::Login};

/// The browser's user, and the capabilities of this console.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SessionInfo {
    /// The user. `None` if the browser has not logged in.
    user: Option<String>,
    /// Whether the cluster refuses this browser until it logs in.
    must_log_in: bool,
    /// Whether the console refuses all changes.
    read_only: bool,
    /// Whether the console runs drills, and reads the log files of all processes.
    is_local: bool,
    version: &'static str,
}

/// The body of a login.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct LogInRequest {
    /// The name without `User:`.
    user: String,
    /// The password or an API token.
    password: String,
}

/// `GET /api/v1/session`
pub(crate) async fn describe(State(console): State<Arc<Console>>, headers: HeaderMap) -> Response {
    let session = console.sessions.find(&headers);
    let login = session.as_ref().map(|session| session.login.clone()).unwrap_or_default();
    let checked = console.verify(&login).await;
    let must_log_in = matches!(&checked, Err(problem) if problem.code == ErrorCode::NotAuthenticated);
    let info = SessionInfo {
        user: session.filter(|_| !must_log_in).map(|session| session.user),
        must_log_in,
        read_only: console.is_read_only,
        is_local: console.logs.is_some(),
        version: env!("CARGO_PKG_VERSION"),
    };
    Json(info).into_response()
}

/// `POST /api/v1/session`: checks the password and sets a cookie.
pub(crate) async fn log_in(
    State(console): State<Arc<Console>>,
    client: axum::Extension<Arc<ClientSession>>,
    JsonBody(request): JsonBody<LogInRequest>,
) -> Result<Response, ProblemResponse> {
    if !client.is_private() && !console.accepts_remote_logins {
        let detail = "the connection is not encrypted, so the console accepts no passwords; use an \
                      HTTPS proxy on its machine, or `ssh -L 8080:localhost:8080`";
        return Err(ProblemResponse::because(ErrorCode::NotAuthenticated, detail));
    }
    let login = Login::basic(&request.user, &request.password).ok_or_else(|| {
        ProblemResponse::because(ErrorCode::InvalidRequest, "`user`: the name must not contain a colon")
    })?;
    console.verify(&login).await?;
    let cookie = console.sessions.start(request.user, login);
    Ok((StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)]).into_response())
}

/// `DELETE /api/v1/session`
pub(crate) async fn log_out(State(console): State<Arc<Console>>, headers: HeaderMap) -> Response {
    if let Some(session) = console.sessions.find(&headers) {
        console.observers.end(&session.login);
        console.kafka_clients.end(&session.login);
    }
    let cookie = console.sessions.end(&headers);
    (StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)]).into_response()
}
