//! Forwards requests to the coordinator of a group or the owner of a queue: the broker that leads
//! its partition of an internal topic. This module refers to both as the coordinator.
//!
//! Every broker accepts every request. If another broker is the coordinator, the request is
//! forwarded to it once, and its response is returned.

use std::{
    future::{Future, pending},
    io,
    sync::Arc,
    time::Duration,
};

use access::WorkOwner;
use auth::ClientSession;
use axum::{
    BoxError,
    body::Body,
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header, request::Parts},
    response::Response,
};
use bytes::{Bytes, BytesMut};
use common::{BrokerId, TopicName};
use coordinator_runtime::routing::{COORDINATOR_TIMEOUT, not_available};
use futures_util::{future::BoxFuture, stream};
use group_service::requests;
use http_api::{ErrorCode, ForwardedUser, Problem, headers};
use metadata_client::{HttpError, OpenResponse, RetryPolicy};
use queues::api::catalog;
use record_service::{Peers, problems};
use serde::{Serialize, de::DeserializeOwned};
use settings::services_json::AuthorizationMode;
use tokio::time::{Instant, timeout};

use crate::context::Context;

/// Maximum size of a problem in a response, in bytes.
const PROBLEM_BYTES_MAX: usize = 64 << 10;

/// Maximum time to wait for the next chunk of a response. Metadata nodes send data at least every
/// 15 s.
const SILENCE_MAX: Duration = Duration::from_secs(40);

/// The response headers that are passed on to the client.
const RETURNED_HEADERS: [HeaderName; 3] = [header::CONTENT_TYPE, header::CACHE_CONTROL, header::RETRY_AFTER];

/// The response from this broker.
type LocalResponse<'f> = BoxFuture<'f, Result<Response, Problem>>;

/// The group or queue that a request targets.
#[derive(Debug, Clone, Copy)]
enum Resource<'a> {
    Group(&'a str),
    Queue(&'a TopicName),
}

/// A request about a group or queue, which this broker processes or forwards.
pub(crate) struct CoordinatorRequest<'a> {
    context: &'a Context,
    resource: Resource<'a>,
    method: Method,
    path: String,
    headers: &'a HeaderMap,
    session: Option<&'a Arc<ClientSession>>,
    body: Option<Box<dyn Fn() -> Bytes + Send + Sync + 'a>>,
    /// The deadline for the coordinator's response.
    deadline: Instant,
    /// Whether processing the request twice would have a different effect than processing it once.
    is_non_idempotent: bool,
}

impl<'a> CoordinatorRequest<'a> {
    /// Creates a request about a group. It is forwarded with the original request's method, path,
    /// query and user, but without a body. The coordinator is expected to respond immediately.
    pub(crate) fn for_group(context: &'a Context, group_id: &'a str, received: &'a Parts) -> Self {
        Self::as_received(context, Resource::Group(group_id), received)
    }

    /// Creates a request about a queue, like [`for_group`](Self::for_group).
    pub(crate) fn for_queue(context: &'a Context, queue: &'a TopicName, received: &'a Parts) -> Self {
        Self::as_received(context, Resource::Queue(queue), received)
    }

    fn as_received(context: &'a Context, resource: Resource<'a>, received: &'a Parts) -> Self {
        let path = received.uri.path_and_query().map_or("/", |path| path.as_str());
        Self {
            context,
            resource,
            method: received.method.clone(),
            path: path.to_owned(),
            headers: &received.headers,
            session: received.extensions.get(),
            body: None,
            deadline: Instant::now(),
            is_non_idempotent: false,
        }
    }

    /// Sets the function that builds the body each time the request is forwarded.
    pub(crate) fn with_body(mut self, body: impl Fn() -> Bytes + Send + Sync + 'a) -> Self {
        self.body = Some(Box::new(body));
        self
    }

    pub(crate) fn with_json<B: Serialize + Sync>(self, body: &'a B) -> Self {
        // Serializing the API's own types cannot fail.
        self.with_body(move || serde_json::to_vec(body).unwrap_or_default().into())
    }

    /// Gives the coordinator until `deadline` to respond.
    pub(crate) fn wait_until(mut self, deadline: Instant) -> Self {
        self.deadline = deadline;
        self
    }

    /// Sets whether the request changes a group and must not be processed twice. If its outcome is
    /// unknown, the client then receives COMMIT_UNKNOWN, and the request is not retried.
    pub(crate) fn non_idempotent(mut self, is_non_idempotent: bool) -> Self {
        self.is_non_idempotent = is_non_idempotent;
        self
    }

    /// Runs `local` if this broker is the coordinator. Otherwise, forwards the request. Retries in
    /// either case while the coordinator is not available.
    ///
    /// The future returned by `local` is boxed so that the retry loop is compiled once instead of
    /// once per handler.
    pub(crate) async fn run<'f, F>(&self, local: impl Fn() -> F + Sync) -> Result<Response, Problem>
    where
        F: Future<Output = Result<Response, Problem>> + Send + 'f,
    {
        let boxed = || -> LocalResponse<'f> { Box::pin(local()) };
        self.run_boxed(&boxed).await
    }

    async fn run_boxed<'f>(
        &self,
        local: &(dyn Fn() -> LocalResponse<'f> + Sync),
    ) -> Result<Response, Problem> {
        let context = self.context;
        let is_forwarded = self.headers.contains_key(headers::FORWARDED_BY);
        let route = match self.resource {
            Resource::Group(id) => requests::route(&context.group_service, id, is_forwarded)?,
            Resource::Queue(name) => catalog::route(&context.jobs, name, is_forwarded).await?,
        };
        let send = |coordinator: BrokerId| async move {
            if coordinator != context.broker_id {
                return self.forward(coordinator).await;
            }
            local().await.map_err(|problem| match self.resource {
                Resource::Group(id) => {
                    requests::add_load_error(&context.group_service, route.topic.partition_of(id), problem)
                }
                Resource::Queue(_) => problem,
            })
        };
        route.run(self.deadline, send).await
    }

    async fn forward(&self, coordinator: BrokerId) -> Result<Response, Problem> {
        let mut request = Peers::request(self.method.clone(), &self.path, self.headers);
        // Without authorization, the header is not set yet, but quotas and shares need the user.
        let client = self.session.filter(|session| session.node().is_none());
        let user = client.map(|session| session.to_forwarded_user().to_string());
        if let Some(user) = user.and_then(|user| HeaderValue::from_bytes(user.as_bytes()).ok()) {
            request.headers.retain(|(name, _)| name != headers::ON_BEHALF_OF);
            request.headers.push((HeaderName::from_static(headers::ON_BEHALF_OF), user));
        }
        request.body = self.body.as_ref().map(|body| body());
        let wait = self.deadline.saturating_duration_since(Instant::now());
        let request = request.timeout(COORDINATOR_TIMEOUT + wait);
        let response = self.context.records.peers.open(coordinator, request).await;
        let response = response.map_err(|error| self.no_response(coordinator, &error))?;
        if response.status != StatusCode::SERVICE_UNAVAILABLE {
            return Ok(relay(response));
        }
        let failed = || not_available(format!("the request to broker {coordinator} failed"));
        Err(read_error(response).await.unwrap_or_else(failed))
    }

    fn no_response(&self, coordinator: BrokerId, error: &HttpError) -> Problem {
        let problem = problems::no_response(ErrorCode::CoordinatorNotAvailable, coordinator, error);
        let mut policy = RetryPolicy::new(&self.method, !self.is_non_idempotent);
        policy.record_no_response(error);
        if policy.allows_retry() {
            problem
        } else {
            let id = match self.resource {
                Resource::Group(id) => id,
                Resource::Queue(name) => name.as_str(),
            };
            requests::outcome_unknown(id, &problem.detail)
        }
    }
}

/// Returns the user who has sent a request, as the owner of what it creates. `None` for a node.
pub(crate) fn work_owner(context: &Context, received: &Parts) -> Option<WorkOwner> {
    // Without authorization, brokers may have no certificates, and any client can act as any user.
    let is_trusted = context.authorizer.mode() == AuthorizationMode::Off
        && received.headers.contains_key(headers::FORWARDED_BY);
    let header = received.headers.get(headers::ON_BEHALF_OF).filter(|_| is_trusted);
    let forwarded = header.and_then(|user| ForwardedUser::parse(user.as_bytes()));
    forwarded.map(WorkOwner::from).or_else(|| received.extensions.get::<Arc<ClientSession>>()?.work_owner())
}

/// Reads the body of an error response.
pub(crate) async fn read_error<E: DeserializeOwned>(mut response: OpenResponse) -> Option<E> {
    let mut body = BytesMut::new();
    while let Some(chunk) = response.next_chunk().await.ok()? {
        if body.len().saturating_add(chunk.len()) > PROBLEM_BYTES_MAX {
            return None;
        }
        body.extend_from_slice(&chunk);
    }
    serde_json::from_slice(&body).ok()
}

/// Streams the response to the client as it is received.
pub(crate) fn relay(response: OpenResponse) -> Response {
    relay_until(response, Box::pin(pending()))
}

/// Like [`relay`], but cuts the response off when `end` completes.
pub(crate) fn relay_until(response: OpenResponse, end: BoxFuture<'static, ()>) -> Response {
    let status = response.status;
    let received = response.headers.clone();
    // An error closes the client's connection. Otherwise the client would not notice that the body
    // is incomplete.
    let chunks = stream::try_unfold((response, end), |(mut response, mut end)| async move {
        let chunk = tokio::select! {
            chunk = timeout(SILENCE_MAX, response.next_chunk()) => chunk,
            () = &mut end => return Err(BoxError::from("the response was cut off")),
        };
        Ok::<_, BoxError>(chunk.map_err(io::Error::from)??.map(|chunk| (chunk, (response, end))))
    });
    let mut relayed = Response::new(Body::from_stream(chunks));
    *relayed.status_mut() = status;
    for name in RETURNED_HEADERS {
        if let Some(value) = received.get(&name) {
            relayed.headers_mut().insert(name, value.clone());
        }
    }
    relayed
}
