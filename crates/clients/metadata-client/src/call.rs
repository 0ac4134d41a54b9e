//! [`Call`]: a single call of the metadata REST API, without retries. [`crate::MetadataClient`]
//! adds retries.

use std::{fmt::Display, time::Duration};

use ::http::{HeaderName, HeaderValue, Method, StatusCode};
use bytes::Bytes;
use common::{BrokerProof, NodeId};
use http_api::{ErrorCode, ForwardedUser, Problem, headers, route::Route};
use serde::{Serialize, de::DeserializeOwned};
use thiserror::Error;
use uuid::Uuid;

use crate::http::{HttpClient, HttpError, HttpRequest, HttpResponse, to_json};

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static(headers::IDEMPOTENCY_KEY);

/// The nodes that can handle a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// Only the controller: writes, registrations, heartbeats.
    Leader,
    /// Any metadata node. It responds from its applied state.
    AnyNode,
}

/// A call with a response of type `T`.
#[derive(Debug, Clone)]
pub struct Call<T> {
    pub method: Method,
    /// The path and the query.
    pub path: String,
    /// The body, as JSON.
    pub body: Option<Bytes>,
    /// Makes retries safe: the cluster executes a call only once per key.
    pub idempotency_key: Option<Uuid>,
    /// Proves which broker sends the call. Only metadata nodes may receive it.
    pub broker_proof: Option<BrokerProof>,
    /// The user on whose behalf a broker sends the call.
    pub on_behalf_of: Option<ForwardedUser>,
    /// The nodes that can handle the call.
    pub target: Target,
    /// The timeout for each attempt. If `None`, the client's default applies.
    pub timeout: Option<Duration>,
    /// Parses the response body. The parsers of [`api`](crate::api) are compiled in this crate and
    /// not in each crate that uses them.
    parse: fn(&[u8]) -> serde_json::Result<T>,
}

/// The controller's location, as reported by another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderHint {
    /// The id of the node, if the response contains it.
    pub id: Option<NodeId>,
    /// The base URL, without a trailing slash.
    pub url: String,
}

/// No node reported a controller, or nodes reported different ones for the same term.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("no controller found: {}", .failures.join("; "))]
pub struct DiscoveryError {
    /// The error from each node.
    pub failures: Vec<String>,
    /// The response of a node that refused the login.
    pub refused_login: Option<Box<Problem>>,
}

/// The reason why a call failed.
#[derive(Debug, Clone, PartialEq, Error)]
pub enum CallError {
    /// The server did not respond.
    #[error(transparent)]
    NoResponse(#[from] HttpError),
    /// No node knows a controller.
    #[error(transparent)]
    NoLeader(#[from] DiscoveryError),
    #[error("{url} is not the controller{}", match .leader { Some(leader) => format!("; the controller is {}", leader.url), None => "; no controller is known".to_owned() })]
    NotController {
        url: String,
        /// The controller that the node knows, if any.
        leader: Option<LeaderHint>,
    },
    /// A write may have taken effect, but could not be retried safely or before the deadline.
    #[error("outcome unknown: {detail}")]
    OutcomeUnknown {
        /// The last error.
        detail: String,
    },
    /// The server rejected the call.
    #[error("{0}")]
    Problem(Box<Problem>),
    /// The response does not conform to this API.
    #[error("{url} returned an invalid response with status {status}: {detail}")]
    InvalidResponse {
        url: String,
        status: u16,
        /// The reason why the response is invalid.
        detail: String,
    },
}

impl<T: DeserializeOwned> Call<T> {
    /// Creates a call of a route, with `values` in its path. A write gets a new idempotency key.
    pub fn to(route: &Route, values: &[&(dyn Display + Sync)]) -> Self {
        match method(route) {
            Method::GET => Self::read(route.path_with(values)),
            method => Self::write(method, route.path_with(values)),
        }
    }

    /// Like [`Call::to`], for a write without an idempotency key.
    pub fn without_key(route: &Route, values: &[&(dyn Display + Sync)]) -> Self {
        Self::leader(method(route), route.path_with(values))
    }

    /// Creates a read that any node can handle.
    pub fn read(path: impl Into<String>) -> Self {
        Self::new(Method::GET, path, Target::AnyNode)
    }

    /// Creates a call that only the controller can handle.
    pub fn leader(method: Method, path: impl Into<String>) -> Self {
        Self::new(method, path, Target::Leader)
    }

    /// Creates a write: a call to the controller with a new idempotency key.
    pub fn write(method: Method, path: impl Into<String>) -> Self {
        let mut call = Self::new(method, path, Target::Leader);
        call.idempotency_key = Some(Uuid::new_v4());
        call
    }

    fn new(method: Method, path: impl Into<String>, target: Target) -> Self {
        Self {
            method,
            path: path.into(),
            body: None,
            idempotency_key: None,
            broker_proof: None,
            on_behalf_of: None,
            target,
            timeout: None,
            parse: parse_json,
        }
    }
}

impl Call<Vec<u8>> {
    /// Creates a read whose response is not JSON.
    pub fn read_bytes(path: impl Into<String>) -> Self {
        Self::read(path).parsed_by(|body| Ok(body.to_vec()))
    }
}

impl<T> Call<T> {
    /// Adds query parameters.
    #[must_use]
    pub fn query(mut self, query: &impl Serialize) -> Self {
        let query = serde_urlencoded::to_string(query).expect("query types are flat structs of plain values");
        if !query.is_empty() {
            self.path = format!("{}?{query}", self.path);
        }
        self
    }

    /// Sets the body, as JSON.
    #[must_use]
    pub fn json(mut self, body: &impl Serialize) -> Self {
        self.body = Some(to_json(body));
        self
    }

    /// Sets the timeout of each attempt.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Sets the idempotency key. Calls with the same key are the same request.
    #[must_use]
    pub fn idempotency_key(mut self, key: Uuid) -> Self {
        self.idempotency_key = Some(key);
        self
    }

    /// Adds a proof that the call comes from a broker.
    #[must_use]
    pub fn sent_by(mut self, proof: BrokerProof) -> Self {
        self.broker_proof = Some(proof);
        self
    }

    /// Names the user for whom a broker sends the call. Requires [`Call::sent_by`].
    #[must_use]
    pub fn on_behalf_of(mut self, user: ForwardedUser) -> Self {
        self.on_behalf_of = Some(user);
        self
    }

    /// Whether executing the call twice has the same effect as executing it once.
    pub fn is_repeatable(&self) -> bool {
        self.idempotency_key.is_some() || self.method == Method::GET
    }

    /// Sends the call once, to the node with this base URL.
    pub async fn send(&self, http: &HttpClient, base_url: &str) -> Result<T, CallError> {
        let timeout = self.timeout.unwrap_or_else(|| http.options().request_timeout);
        self.send_within(http, base_url, timeout).await
    }

    /// Like [`Call::send`], with `timeout` in place of the call's own timeout.
    pub async fn send_within(
        &self,
        http: &HttpClient,
        base_url: &str,
        timeout: Duration,
    ) -> Result<T, CallError> {
        self.parse(&self.untyped().send_untyped(http, base_url, timeout).await?)
    }

    /// Like [`Call::send_within`], but returns the size of the response and a function that
    /// parses it. The caller can thus parse a large response on another thread.
    pub async fn send_unparsed(
        self,
        http: &HttpClient,
        base_url: &str,
        timeout: Duration,
    ) -> Result<(usize, impl FnOnce() -> Result<T, CallError> + use<T>), CallError> {
        let response = self.untyped().send_untyped(http, base_url, timeout).await?;
        Ok((response.body.len(), move || self.parse(&response)))
    }

    /// Replaces the parser of the response.
    pub(crate) fn parsed_by(self, parse: fn(&[u8]) -> serde_json::Result<T>) -> Self {
        Self { parse, ..self }
    }

    pub(crate) fn parse(&self, response: &CallResponse) -> Result<T, CallError> {
        (self.parse)(&response.body).map_err(|error| invalid(&response.url, response.status, &error))
    }

    /// Returns the same call without its response type, for sending.
    pub(crate) fn untyped(&self) -> UntypedCall {
        Call {
            method: self.method.clone(),
            path: self.path.clone(),
            body: self.body.clone(),
            idempotency_key: self.idempotency_key,
            broker_proof: self.broker_proof,
            on_behalf_of: self.on_behalf_of.clone(),
            target: self.target,
            timeout: self.timeout,
            parse: parse_json,
        }
    }
}

fn method(route: &Route) -> Method {
    route.method.parse().expect("routes have standard methods")
}

fn parse_json<T: DeserializeOwned>(json: &[u8]) -> serde_json::Result<T> {
    // A 204 response has no body, so substitute `null`, the JSON form of `()`.
    serde_json::from_slice(if json.is_empty() { b"null" } else { json })
}

/// A call without the type of its response. This way, the code that sends and retries calls is
/// compiled once instead of once per type.
pub(crate) type UntypedCall = Call<()>;

/// A successful response whose body has not been parsed.
#[derive(Debug)]
pub(crate) struct CallResponse {
    pub(crate) url: String,
    status: u16,
    body: Bytes,
}

impl UntypedCall {
    /// See [`Call::send_within`].
    pub(crate) async fn send_untyped(
        &self,
        http: &HttpClient,
        base_url: &str,
        timeout: Duration,
    ) -> Result<CallResponse, CallError> {
        let mut request = HttpRequest::new(self.method.clone(), format!("{base_url}{}", self.path));
        request.body.clone_from(&self.body);
        request.timeout = Some(timeout);
        if let Some(key) = self.idempotency_key {
            let value = HeaderValue::from_str(&key.to_string()).expect("a uuid is visible ASCII");
            request.headers.push((IDEMPOTENCY_KEY, value));
        }
        if let Some(proof) = &self.broker_proof {
            let mut value = HeaderValue::from_str(&proof.to_string()).expect("a proof is visible ASCII");
            value.set_sensitive(true);
            request.headers.push((HeaderName::from_static(headers::BROKER_PROOF), value));
        }
        if let Some(user) = &self.on_behalf_of {
            let value = HeaderValue::from_bytes(user.to_string().as_bytes());
            let value = value.expect("the name of a principal has no control characters");
            request.headers.push((HeaderName::from_static(headers::ON_BEHALF_OF), value));
        }
        interpret(base_url, http.send(request).await?)
    }
}

fn invalid(url: &str, status: u16, error: &serde_json::Error) -> CallError {
    CallError::InvalidResponse { url: url.to_owned(), status, detail: error.to_string() }
}

/// Separates successful responses from errors.
pub(crate) fn interpret(url: &str, response: HttpResponse) -> Result<CallResponse, CallError> {
    let status = response.status.as_u16();
    if response.status.is_success() {
        return Ok(CallResponse { url: url.to_owned(), status, body: response.body });
    }
    if response.status == StatusCode::TEMPORARY_REDIRECT {
        let leader = response.header("location").and_then(origin).map(|url| LeaderHint { id: None, url });
        return Err(CallError::NotController { url: url.to_owned(), leader });
    }
    let problem: Problem = response.json().map_err(|error| invalid(url, status, &error))?;
    Err(match problem.code {
        ErrorCode::NotController => {
            let id = response.header(headers::CONTROLLER_LEADER).and_then(|id| id.parse().ok());
            let leader =
                response.header(headers::CONTROLLER_URL).and_then(origin).map(|url| LeaderHint { id, url });
            CallError::NotController { url: url.to_owned(), leader }
        }
        // The caller needs the result of each dead letter, and the next page.
        ErrorCode::RedriveIncomplete => {
            return Ok(CallResponse { url: url.to_owned(), status, body: response.body });
        }
        ErrorCode::CommitUnknown => CallError::OutcomeUnknown { detail: problem.detail },
        _ => CallError::Problem(Box::new(problem)),
    })
}

impl CallError {
    /// Returns the error code of the API, if the error comes from the API.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Problem(problem) => Some(problem.code),
            Self::NotController { .. } => Some(ErrorCode::NotController),
            Self::OutcomeUnknown { .. } => Some(ErrorCode::CommitUnknown),
            Self::NoResponse(_) | Self::NoLeader(_) | Self::InvalidResponse { .. } => None,
        }
    }
}

/// Extracts the base URL from an absolute URL. As in the metadata, the scheme is always `http://`,
/// even if connections are encrypted.
pub fn origin(url: &str) -> Option<String> {
    let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"))?;
    let authority = rest.split(['/', '?', '#']).next().filter(|authority| !authority.is_empty())?;
    Some(format!("http://{authority}"))
}
