//! [`ProblemResponse`]: all non-success responses.

use axum::{
    body::Body,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use common::{NodeId, Revision};
use http_api::{ErrorCode, Problem, headers};
use metadata_core::Rejection;

use crate::{
    kv::StateError,
    raft::{LeaderAddress, LeaderHint, MembershipError, ProposeError, ReadError},
    store::StoreError,
};

pub(crate) type ApiResult<T> = Result<T, ProblemResponse>;

/// The shortest useful `Retry-After` delay, because an election takes less than a second.
const RETRY_AFTER_SECONDS: &str = "1";

/// An error response: a problem, and headers that name the controller.
#[derive(Debug)]
pub(crate) struct ProblemResponse(Box<Parts>);

#[derive(Debug)]
struct Parts {
    problem: Problem,
    headers: HeaderMap,
    /// Redirects the client to this URL (307).
    location: Option<HeaderValue>,
}

impl ProblemResponse {
    /// Creates a response from a problem. With status 429 or 503, it has a `Retry-After` header.
    pub(crate) fn new(problem: Problem) -> Self {
        let mut headers = HeaderMap::new();
        if let Some(seconds) = problem.retry_after_seconds() {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        } else if matches!(problem.status, 429 | 503) {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static(RETRY_AFTER_SECONDS));
        }
        Self(Box::new(Parts { problem, headers, location: None }))
    }

    pub(crate) fn from_code(code: ErrorCode, detail: impl Into<String>) -> Self {
        Self::new(Problem::new(code, detail))
    }

    pub(crate) fn code(&self) -> ErrorCode {
        self.0.problem.code
    }

    /// Creates the response for when node `this` is not the leader. It names the controller, if
    /// known.
    pub(crate) fn not_controller(this: NodeId, hint: &LeaderHint) -> Self {
        let Some(leader) = &hint.leader else {
            let detail = "this node is not the controller, and no controller is known: an election is in \
                          progress, or too few nodes are reachable and can vote";
            return Self::from_code(ErrorCode::NotController, detail);
        };
        if leader.id == this {
            let detail = "this node is becoming the controller or has just stepped down; retry";
            return Self::from_code(ErrorCode::NotController, detail);
        }
        let url = transport::client_url(&leader.url);
        let detail =
            format!("this node is not the controller; the controller is node {} at {url}", leader.id);
        let problem = Problem::new(ErrorCode::NotController, detail)
            .with("controllerId", leader.id.0)
            .with("controllerUrl", &*url)
            .with("controllerTerm", hint.term.0);
        let mut response = Self(Box::new(Parts { problem, headers: HeaderMap::new(), location: None }));
        response.add_leader_headers(leader);
        response
    }

    /// Creates the response for a proposal on node `this` that failed or has an unknown outcome.
    pub(crate) fn from_propose_error(this: NodeId, error: &ProposeError) -> Self {
        let detail = error.to_string();
        match error {
            ProposeError::NotController(hint) => Self::not_controller(this, hint),
            ProposeError::OutcomeUnknown { waited_ms } => commit_unknown(*waited_ms),
            ProposeError::TooLarge { bytes, bound } => Problem::new(ErrorCode::PayloadTooLarge, detail)
                .with("value", *bytes)
                .with("bound", *bound)
                .into(),
            ProposeError::Overloaded { waiting } => {
                Problem::new(ErrorCode::Overloaded, detail).with("waiting", *waiting).into()
            }
            ProposeError::Storage(_) => Self::from_code(ErrorCode::StorageUnavailable, detail),
            ProposeError::ShuttingDown => Self::from_code(ErrorCode::ShuttingDown, detail),
        }
    }

    /// Creates the response for a failed membership change or leadership transfer on node `this`.
    pub(crate) fn from_membership_error(this: NodeId, error: &MembershipError) -> Self {
        let detail = error.to_string();
        let code = match error {
            MembershipError::NotController(hint) => return Self::not_controller(this, hint),
            MembershipError::OutcomeUnknown { waited_ms } => return commit_unknown(*waited_ms),
            MembershipError::Unreachable { id, .. } => {
                return Problem::new(ErrorCode::InvalidMembership, detail)
                    .with("unreachableNode", id.0)
                    .into();
            }
            MembershipError::UnknownMember(_) => ErrorCode::UnknownNode,
            MembershipError::AlreadyMember(_)
            | MembershipError::IdUsed(_)
            | MembershipError::LastVoter(_)
            | MembershipError::NothingToReplace(_)
            | MembershipError::CannotLead { .. }
            | MembershipError::Unusable { .. } => ErrorCode::InvalidMembership,
            MembershipError::InProgress => ErrorCode::MembershipChangeInProgress,
            MembershipError::Storage(_) => ErrorCode::StorageUnavailable,
            MembershipError::ShuttingDown => ErrorCode::ShuttingDown,
        };
        Self::from_code(code, detail)
    }

    /// Redirects the client to `url` with status 307.
    #[must_use]
    pub(crate) fn redirect_to(mut self, url: &str) -> Self {
        self.0.location = HeaderValue::from_str(url).ok();
        self
    }

    /// Returns the current revision of the key if a request to the key-value store failed because
    /// it expected a different revision.
    pub(crate) fn revision_mismatch(&self) -> Option<Revision> {
        let problem = &self.0.problem;
        let revision = problem.fields.get("revision").filter(|_| problem.code == ErrorCode::RevisionMismatch);
        revision?.as_u64().map(Revision)
    }

    /// Adds the headers that name the controller.
    fn add_leader_headers(&mut self, leader: &LeaderAddress) {
        let id = HeaderValue::from(leader.id.0);
        self.0.headers.insert(HeaderName::from_static(headers::CONTROLLER_LEADER), id);
        // A URL that is not a valid header value is rejected when the member is added.
        if let Ok(url) = HeaderValue::from_str(&leader.url) {
            self.0.headers.insert(HeaderName::from_static(headers::CONTROLLER_URL), url);
        }
    }
}

impl IntoResponse for ProblemResponse {
    fn into_response(self) -> Response {
        let Parts { mut problem, headers, location } = *self.0;
        let status = match &location {
            Some(_) => StatusCode::TEMPORARY_REDIRECT,
            None => StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
        };
        problem.status = status.as_u16();
        if status == StatusCode::INTERNAL_SERVER_ERROR {
            tracing::error!(event = "http.internal_error", problem = %problem, "request failed");
        }
        let body = serde_json::to_vec(&problem).unwrap_or_default();
        let mut response = Response::new(Body::from(body));
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(headers::PROBLEM_JSON));
        if let Some(location) = location {
            response.headers_mut().insert(header::LOCATION, location);
        }
        response
    }
}

impl From<Problem> for ProblemResponse {
    fn from(problem: Problem) -> Self {
        Self::new(problem)
    }
}

impl From<Rejection> for ProblemResponse {
    fn from(rejection: Rejection) -> Self {
        Self::new(rejection.into())
    }
}

impl From<ReadError> for ProblemResponse {
    fn from(error: ReadError) -> Self {
        let detail = error.to_string();
        match error {
            ReadError::NotCurrent { hint, waited_ms } => {
                let problem = Problem::new(ErrorCode::QuorumUnavailable, detail).with("waitedMs", waited_ms);
                let mut response = Self::new(problem);
                if let Some(leader) = &hint.leader {
                    response.add_leader_headers(leader);
                }
                response
            }
            ReadError::ShuttingDown => Self::from_code(ErrorCode::ShuttingDown, detail),
            ReadError::Storage(_) => Self::from_code(ErrorCode::StorageUnavailable, detail),
        }
    }
}

impl From<StateError> for ProblemResponse {
    fn from(error: StateError) -> Self {
        let detail = error.to_string();
        match error {
            StateError::Read(error) => error.into(),
            StateError::UnknownRevision { revision, newest } => {
                let problem = Problem::new(ErrorCode::InvalidParameter, detail);
                problem.with("value", revision.0).with("bound", newest).into()
            }
        }
    }
}

impl From<StoreError> for ProblemResponse {
    fn from(error: StoreError) -> Self {
        Self::from_code(ErrorCode::StorageUnavailable, error.to_string())
    }
}

fn commit_unknown(waited_ms: u64) -> ProblemResponse {
    let detail = format!(
        "the outcome of the change is still unknown after {waited_ms} ms; repeat the request with the \
         same Idempotency-Key, or read the current state"
    );
    Problem::new(ErrorCode::CommitUnknown, detail).with("waitedMs", waited_ms).into()
}
