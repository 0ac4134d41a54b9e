//! Path segments, query parameters and the idempotency key of a request.

use axum::http::request::Parts;
use http_api::{ErrorCode, Problem, headers};
use metadata_core::RequestId;

pub(crate) use http_server::{NoQueryParams, PathParams, QueryParams, parse_query};

use super::problem_response::ProblemResponse;

pub(crate) fn idempotency_key(parts: &Parts) -> Result<Option<RequestId>, ProblemResponse> {
    let Some(value) = parts.headers.get(headers::IDEMPOTENCY_KEY) else {
        return Ok(None);
    };
    let text = String::from_utf8_lossy(value.as_bytes());
    headers::parse_idempotency_key(&text).map(Some).ok_or_else(|| {
        let shown: String = text.chars().take(100).collect();
        let detail = format!("header Idempotency-Key is `{shown}`; it must be a UUID");
        Problem::new(ErrorCode::InvalidParameter, detail)
            .with("header", "Idempotency-Key")
            .with("value", shown)
            .into()
    })
}
