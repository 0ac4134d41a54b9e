//! The key-value store: `/api/v1/kv/...`. The broker forwards these requests to a metadata node,
//! together with the name of the user.

use std::{sync::Arc, time::Duration};

use auth::{ClientSession, Permissions};
use axum::{
    extract::{Request, State},
    http::{HeaderName, HeaderValue, Method, request::Parts},
    response::Response,
};
use bytes::Bytes;
use http_api::{ErrorCode, Problem, headers, kv::WAIT_MS_MAX, routes};
use http_server::{BodyReader, Endpoint, ProblemResponse, body_bytes_max, endpoint};
use metadata_client::HttpRequest;
use serde::Deserialize;
use uuid::Uuid;

use crate::{context::Context, forward::relay_until};

/// Maximum size of a forwarded body in bytes: enough for a full batch, including whitespace.
const BODY_BYTES_MAX: usize = 1 << 20;

/// The client's request headers that are forwarded to the metadata node.
const FORWARDED_HEADERS: [HeaderName; 2] =
    [HeaderName::from_static(headers::IDEMPOTENCY_KEY), HeaderName::from_static(headers::LAST_EVENT_ID)];

/// The parts of a request body that determine how long the response can take.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct WaitTime {
    #[serde(default)]
    max_wait_ms: u64,
}

/// Returns all routes of the key-value store.
pub(crate) fn hot_routes() -> Vec<Endpoint<Arc<Context>>> {
    let rows = routes::all().filter(|route| route.path.starts_with("/api/v1/kv/"));
    rows.map(|route| endpoint(route, forward)).collect()
}

/// Forwards a request to a metadata node, which processes it on the user's behalf. The node cannot
/// see the user's login, so this broker cuts off the response when the login is no longer valid.
async fn forward(
    State(context): State<Arc<Context>>,
    permissions: Permissions,
    request: Request,
) -> Result<Response, ProblemResponse> {
    let (parts, body) = request.into_parts();
    let bytes_max = body_bytes_max(&parts.extensions).min(BODY_BYTES_MAX);
    let (body, _memory) = BodyReader::new(&context.body_memory, &parts).read(body, bytes_max).await?;
    let wait = Duration::from_millis(wait_ms(&parts, &body).min(WAIT_MS_MAX));
    let request = prepare(&context, &parts, body)?;
    let response = tokio::select! {
        response = context.kv.send(request, wait) => response?,
        _ = context.records.shutdown.requested(), if !wait.is_zero() => {
            return Err(interrupted_wait(&parts.method).into());
        }
    };
    let is_stream = parts.uri.path() == routes::STREAM_KEYS.path;
    let context = Arc::clone(&context);
    let end = async move {
        tokio::select! {
            () = permissions.login_end() => {}
            _ = context.records.shutdown.requested(), if is_stream => {}
        }
    };
    Ok(relay_until(response, Box::pin(end)))
}

/// Returns the response to a request that would delay the shutdown.
fn interrupted_wait(method: &Method) -> Problem {
    if method.is_safe() {
        return Problem::new(ErrorCode::ShuttingDown, "this broker is shutting down; retry at another one");
    }
    let detail = "this broker is shutting down; retry at another one with the same Idempotency-Key";
    Problem::new(ErrorCode::CommitUnknown, detail)
}

/// Returns the time for which the client wants to wait, in ms.
fn wait_ms(parts: &Parts, body: &Bytes) -> u64 {
    let query = parts.uri.query().unwrap_or_default();
    let parameter = query.split('&').find_map(|pair| pair.strip_prefix("maxWaitMs=")?.parse().ok());
    // Ignore a malformed body here; the metadata node reports the error.
    let in_body = || serde_json::from_slice::<WaitTime>(body).unwrap_or_default().max_wait_ms;
    parameter.unwrap_or_else(in_body)
}

/// Creates the request to the metadata node. Its URL has no host yet.
fn prepare(context: &Context, parts: &Parts, body: Bytes) -> Result<HttpRequest, Problem> {
    let session = parts.extensions.get::<Arc<ClientSession>>();
    let session = session
        .ok_or_else(|| Problem::new(ErrorCode::Internal, "no client session is attached to the request"))?;
    let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
    let mut request = HttpRequest::new(parts.method.clone(), path);
    request.body = Some(body).filter(|body| !body.is_empty());
    request.headers = own_headers(context, session)?;
    let kept = FORWARDED_HEADERS.into_iter();
    let kept = kept.filter_map(|name| Some((name.clone(), parts.headers.get(&name)?.clone())));
    request.headers.extend(kept);
    let is_read = matches!(parts.method, Method::GET | Method::HEAD);
    if !is_read && !parts.headers.contains_key(headers::IDEMPOTENCY_KEY) {
        let key = text_header(&Uuid::new_v4().to_string())?;
        request.headers.push((HeaderName::from_static(headers::IDEMPOTENCY_KEY), key));
    }
    Ok(request)
}

/// Returns the headers that identify this broker and the user that it acts for.
fn own_headers(
    context: &Context,
    session: &ClientSession,
) -> Result<Vec<(HeaderName, HeaderValue)>, Problem> {
    let mut proof = text_header(&context.link.controller_proof().to_string())?;
    proof.set_sensitive(true);
    let user = HeaderValue::from_bytes(session.to_forwarded_user().to_string().as_bytes());
    let user = user.map_err(|error| Problem::new(ErrorCode::Internal, error.to_string()))?;
    Ok(vec![
        (HeaderName::from_static(headers::BROKER_PROOF), proof),
        (HeaderName::from_static(headers::ON_BEHALF_OF), user),
    ])
}

fn text_header(text: &str) -> Result<HeaderValue, Problem> {
    HeaderValue::from_str(text).map_err(|error| Problem::new(ErrorCode::Internal, error.to_string()))
}
