//! The problems that many operations have in common, for the OpenAPI document.

use http_api::Problem;
use utoipa::IntoResponses;

/// Problems that any read can return.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "read by the derive macro only")]
pub(super) enum ReadProblems {
    /// A parameter is invalid
    #[response(status = 400, content_type = "application/problem+json")]
    Invalid(#[to_schema] Problem),
    /// No quorum confirmed a linearizable read, or this node has just started
    #[response(status = 503, content_type = "application/problem+json")]
    Unavailable(#[to_schema] Problem),
}

/// Problems that any write can return.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "read by the derive macro only")]
pub(super) enum WriteProblems {
    /// With `?redirect=true`: `Location` is the URL of the same request at the controller
    #[response(status = 307, content_type = "application/problem+json")]
    Redirect(#[to_schema] Problem),
    /// A parameter, a header or the body is invalid
    #[response(status = 400, content_type = "application/problem+json")]
    Invalid(#[to_schema] Problem),
    /// The body is too large
    #[response(status = 413, content_type = "application/problem+json")]
    TooLarge(#[to_schema] Problem),
    /// The `Content-Type` of the body is not JSON
    #[response(status = 415, content_type = "application/problem+json")]
    MediaType(#[to_schema] Problem),
    /// The idempotency key was used for another request, or the cluster would exceed a limit
    #[response(status = 422, content_type = "application/problem+json")]
    Refused(#[to_schema] Problem),
    /// This node is not the controller; `X-Controller-Leader` and `X-Controller-Url` name it, if it
    /// is known
    #[response(status = 503, content_type = "application/problem+json")]
    NotController(#[to_schema] Problem),
    /// It is unknown whether the write takes effect; repeat it with the same `Idempotency-Key`
    #[response(status = 504, content_type = "application/problem+json")]
    CommitUnknown(#[to_schema] Problem),
}

/// Problems that key-value writes can return in addition to [`ReadProblems`].
#[derive(IntoResponses)]
#[expect(dead_code, reason = "read by the derive macro only")]
pub(super) enum KvWriteProblems {
    /// The session does not exist, or has ended
    #[response(status = 404, content_type = "application/problem+json")]
    UnknownSession(#[to_schema] Problem),
    /// The key has a different revision or value, or is not an integer
    #[response(status = 409, content_type = "application/problem+json")]
    Mismatch(#[to_schema] Problem),
    /// An earlier attempt of the batch took effect, but its results have been dropped
    #[response(status = 410, content_type = "application/problem+json")]
    ResultGone(#[to_schema] Problem),
    /// The value or the body is too large
    #[response(status = 413, content_type = "application/problem+json")]
    TooLarge(#[to_schema] Problem),
    /// The `Content-Type` of the body is not JSON
    #[response(status = 415, content_type = "application/problem+json")]
    MediaType(#[to_schema] Problem),
    /// The idempotency key was used for another request, or a limit would be exceeded
    #[response(status = 422, content_type = "application/problem+json")]
    Refused(#[to_schema] Problem),
    /// It is unknown whether the write takes effect; repeat it with the same `Idempotency-Key`
    #[response(status = 504, content_type = "application/problem+json")]
    CommitUnknown(#[to_schema] Problem),
    /// The store is full; deletions are still possible
    #[response(status = 507, content_type = "application/problem+json")]
    Full(#[to_schema] Problem),
}
