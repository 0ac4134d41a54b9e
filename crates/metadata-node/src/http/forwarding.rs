//! Forwards requests with the header `X-Forward-To` to another metadata node.
//!
//! A client behind a load balancer or a forwarded port cannot connect to the controller's URL. This
//! node authenticates the client and names the user. The other node trusts the name because of this
//! node's certificate, and checks the user's permissions.

use std::{sync::Arc, time::Duration};

use auth::{ClientSession, Permissions};
use axum::{
    BoxError, Extension,
    body::Body,
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, Method, header},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use common::PrincipalName;
use futures_util::{StreamExt as _, stream};
use http_api::{ErrorCode, headers, routes};
use http_server::{AuditNote, body_bytes_max, read_body};
use metadata_client::{ForwardClient, ForwardRequest};
use runtime::budget::KeyedSemaphore;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

use super::{
    api::Api,
    problem_response::{ApiResult, ProblemResponse},
};

/// The maximum number of forwarded requests in progress. Each needs a connection.
const REQUESTS_MAX: usize = 32;

/// The share of one user, if permissions are checked. All anonymous clients count as one user.
const REQUESTS_PER_USER_MAX: u16 = 8;

/// How long a request waits for another request of its user to end.
const USER_PLACE_TIMEOUT: Duration = Duration::from_secs(1);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest wait for a response. Clients usually end the wait earlier by disconnecting.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(300);

const LOGIN_ENDED: &str = "the password or token was changed, was deleted or expired";

/// The header `Via` of forwarded requests (RFC 9110, 7.6.3).
const VIA: &str = "1.1 dmq";

/// The request headers that the other node receives. Logins and proofs are valid only here.
const PASSED_HEADERS: [&str; 6] = [
    "accept",
    "content-type",
    "user-agent",
    headers::CLUSTER_ID,
    headers::FORWARD_TO,
    headers::IDEMPOTENCY_KEY,
];

/// The state of [`forward`].
pub(super) struct Forwarder {
    api: Arc<Api>,
    client: ForwardClient,
    places: Arc<Semaphore>,
    user_places: KeyedSemaphore<PrincipalName>,
}

pub(super) fn is_requested(request: &Request) -> bool {
    request.headers().contains_key(headers::FORWARD_TO)
}

/// Middleware that returns the response of the named node. Only that node adds the header to its
/// responses, so clients can tell them from the errors of this node.
pub(super) async fn forward(
    State(forwarder): State<Arc<Forwarder>>,
    Extension(session): Extension<Arc<ClientSession>>,
    Extension(permissions): Extension<Permissions>,
    note: AuditNote,
    request: Request,
    next: Next,
) -> Response {
    let Some(target) = request.headers().get(headers::FORWARD_TO).cloned() else {
        return next.run(request).await;
    };
    let members = forwarder.api.consensus.status().members;
    let member = members.into_iter().find(|member| member.url.as_bytes() == target.as_bytes());
    if member.as_ref().is_some_and(|member| member.node_id == forwarder.api.node_id) {
        let mut response = next.run(request).await;
        response.headers_mut().insert(headers::FORWARD_TO, target);
        return response;
    }
    // The node that executes the request writes the audit entry.
    note.omit_if(true);
    let result = match member {
        Some(member) => forwarder.send(&member.url, &session, permissions, request).await,
        None => Err(not_delivered("header X-Forward-To is not the URL of a member of the quorum")),
    };
    result.unwrap_or_else(ProblemResponse::into_response)
}

impl Forwarder {
    pub(super) fn new(api: Arc<Api>) -> Arc<Self> {
        let client = ForwardClient::new(CONNECT_TIMEOUT, None);
        let user_places = KeyedSemaphore::new(REQUESTS_PER_USER_MAX);
        Arc::new(Self { api, client, places: Arc::new(Semaphore::new(REQUESTS_MAX)), user_places })
    }

    async fn take_user_place(&self, user: &PrincipalName) -> ApiResult<OwnedSemaphorePermit> {
        timeout(USER_PLACE_TIMEOUT, self.user_places.acquire(user.clone(), 1)).await.map_err(|_| {
            let detail = format!(
                "this node is forwarding {REQUESTS_PER_USER_MAX} requests of {user}, the maximum; retry"
            );
            ProblemResponse::from_code(ErrorCode::Overloaded, detail)
        })
    }

    /// Checks a password or token against the newest metadata, because the other node cannot. A
    /// node that was removed or lags would otherwise accept revoked ones for the whole cluster.
    async fn confirm_login(&self, permissions: &Permissions) -> ApiResult<()> {
        let consensus = &self.api.consensus;
        if consensus.leader().leader.is_none() || consensus.linearizable().await.is_err() {
            return Err(not_delivered("this node cannot confirm the login without a controller"));
        }
        if !permissions.are_current() {
            return Err(ProblemResponse::from_code(ErrorCode::NotAuthenticated, LOGIN_ENDED));
        }
        Ok(())
    }

    async fn send(
        &self,
        node: &str,
        session: &ClientSession,
        permissions: Permissions,
        request: Request,
    ) -> ApiResult<Response> {
        let (parts, body) = request.into_parts();
        // Nodes that disagree about the owner of a URL would otherwise form a loop.
        if parts.headers.get_all(header::VIA).iter().any(|via| via == VIA) {
            return Err(not_delivered("the request was already forwarded"));
        }
        let user_place = if permissions.is_unlimited() {
            None
        } else {
            Some(self.take_user_place(session.principal().name()).await?)
        };
        let body = read_body(body, body_bytes_max(&parts.extensions)).await?;
        // Operators need the status of the other nodes most during an election.
        if session.login().is_some()
            && ![routes::GET_RAFT_STATUS.path, routes::READYZ.path].contains(&parts.uri.path())
        {
            self.confirm_login(&permissions).await?;
        }
        let place = Arc::clone(&self.places).try_acquire_owned().map_err(|_| {
            let detail = format!("this node is forwarding {REQUESTS_MAX} requests, the maximum; retry");
            ProblemResponse::from_code(ErrorCode::Overloaded, detail)
        })?;
        let url = format!("{node}{}", parts.uri.path_and_query().map_or("/", |path| path.as_str()));
        let headers = passed_headers(&parts.headers, session)?;
        let sending = self.client.send(ForwardRequest::new(parts.method.clone(), url, headers, body));
        let detail = match timeout(RESPONSE_TIMEOUT, sending).await {
            Ok(Ok(mut response)) => {
                response.headers_mut().remove(header::CONNECTION);
                response.headers_mut().remove(header::TRANSFER_ENCODING);
                // The places are in use until the client has received the body.
                let end = async move {
                    let _places = (place, user_place);
                    permissions.login_end().await;
                };
                return Ok(response.map(|body| relay_until(Body::new(body), end)));
            }
            Ok(Err(error)) if error.was_not_received() => return Err(not_delivered(error.to_string())),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response from {node} within {} s", RESPONSE_TIMEOUT.as_secs()),
        };
        let code = if parts.method == Method::GET { ErrorCode::NotReady } else { ErrorCode::CommitUnknown };
        Err(ProblemResponse::from_code(code, detail))
    }
}

/// Cuts off the body with an error at `end`, so that the client notices that it is incomplete.
fn relay_until(body: Body, end: impl Future<Output = ()> + Send + 'static) -> Body {
    let start = (body.into_data_stream(), Box::pin(end));
    Body::from_stream(stream::try_unfold(start, |(mut chunks, mut end)| async move {
        let chunk = tokio::select! {
            biased;
            () = &mut end => return Err(BoxError::from(LOGIN_ENDED)),
            chunk = chunks.next() => chunk.transpose()?,
        };
        Ok(chunk.map(|chunk| (chunk, (chunks, end))))
    }))
}

fn passed_headers(received: &HeaderMap, session: &ClientSession) -> ApiResult<HeaderMap> {
    let mut passed = HeaderMap::new();
    for name in PASSED_HEADERS {
        if let Some(value) = received.get(name) {
            passed.insert(name, value.clone());
        }
    }
    // HTTP removes white space at the end of a value, which would name another user.
    let user = Some(session.to_forwarded_user().to_string()).filter(|user| user.trim_end() == user);
    let user = user.and_then(|user| HeaderValue::from_bytes(user.as_bytes()).ok());
    let user = user.ok_or_else(|| not_delivered("the name of the user cannot be forwarded"))?;
    passed.insert(headers::ON_BEHALF_OF, user);
    passed.insert(header::VIA, HeaderValue::from_static(VIA));
    Ok(passed)
}

fn not_delivered(detail: impl Into<String>) -> ProblemResponse {
    ProblemResponse::from_code(ErrorCode::NotReady, detail)
}
