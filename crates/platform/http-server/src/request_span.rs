//! The span of a REST request.

use http::{Request, StatusCode};
use http_api::{rights::Right, routes};
use runtime::spans::{self, Span, TRACEPARENT, TraceContext};

/// Starts a span for a request, if it is traced. Requests between nodes never are. If the client
/// sends no trace context, only modifying requests and record reads are traced, because consoles
/// poll all other paths.
pub(super) fn start<B>(request: &Request<B>) -> Option<Span> {
    if !spans::is_enabled() {
        return None;
    }
    let method = request.method();
    let route = routes::find(method.as_str(), request.uri().path())?;
    let parent = request.headers().get(TRACEPARENT).and_then(|value| value.to_str().ok());
    let parent = parent.and_then(TraceContext::parse);
    let is_polled = method.is_safe() && *route != routes::READ_RECORDS && *route != routes::STREAM_RECORDS;
    if route.right == Right::Node || (is_polled && parent.is_none()) {
        return None;
    }
    let mut span = spans::start_request("HTTP", parent)?;
    span.set_name(format!("{method} {}", route.path));
    span.set("http.request.method", method.as_str()).set("http.route", route.path);
    Some(span)
}

/// Ends the span once the response head is available.
pub(super) fn end(span: Option<Span>, status: StatusCode) {
    let Some(mut span) = span else { return };
    span.set_number("http.response.status_code", status.as_u16());
    if status.is_server_error() {
        span.fail(&status);
    }
}
