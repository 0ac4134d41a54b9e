//! [`JsonBody`]: a strict JSON body. Errors name the field, its value and the allowed values.

use std::sync::{Arc, OnceLock};

use access::{remove_secrets, secret::SECRET_KEY};
use axum::{
    body::{Body, Bytes, HttpBody as _},
    extract::{FromRequest, Request, State},
    http::{HeaderMap, header, request::Parts},
    middleware::Next,
    response::Response,
};
use common::JsonTree;
use http_api::{ErrorCode, Problem};
use runtime::budget::{Budget, Reservation};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use serde_path_to_error::{Path, Segment};

use super::{BodyReader, ProblemResponse, endpoint::body_bytes_max, read_body};

/// The maximum number of characters echoed from an invalid value.
const SHOWN_CHARS_MAX: usize = 200;

/// The largest body whose invalid value is echoed. A tree of its values can need 100 times as much
/// memory as the body, and nothing has reserved it.
const ECHOED_BODY_BYTES_MAX: usize = 16 << 10;

/// The fields whose values are never echoed in a response.
const SECRET_FIELDS: [&str; 2] = ["password", SECRET_KEY];

/// The request body, parsed as `T`.
#[derive(Debug)]
pub struct JsonBody<T>(pub T);

/// Like [`JsonBody`], but the body can be empty or `null`.
#[derive(Debug)]
pub struct OptionalJsonBody<T>(pub Option<T>);

/// The pool for the JSON body of a request, and the reservation once the body is read.
#[derive(Clone)]
struct JsonMemory {
    budget: Budget,
    reservation: Arc<OnceLock<Reservation>>,
}

/// Whether the body can exceed [`BodyReader::SMALL_BYTES`].
pub fn has_large_body(request: &Request) -> bool {
    request.body().size_hint().upper().is_none_or(|it| it > BodyReader::SMALL_BYTES as u64)
}

/// Middleware that makes the JSON extractors of all routes reserve large bodies in `budget`. A
/// reservation lasts until the response begins, because the handler keeps the parsed body.
pub async fn reserve_json_bodies(State(budget): State<Budget>, mut request: Request, next: Next) -> Response {
    let memory = has_large_body(&request).then(|| JsonMemory { budget, reservation: Arc::default() });
    if let Some(memory) = &memory {
        request.extensions_mut().insert(memory.clone());
    }
    next.run(request).await
}

impl<T: DeserializeOwned> JsonBody<T> {
    /// Parses a body that has already been read.
    ///
    /// # Errors
    /// The body is empty or invalid.
    pub fn parse(bytes: &[u8], headers: &HeaderMap) -> Result<Self, ProblemResponse> {
        parse(bytes, headers)?.map(Self).ok_or_else(|| {
            let detail = "the body is empty or `null`; it must be a JSON object";
            ProblemResponse::because(ErrorCode::InvalidRequest, detail)
        })
    }
}

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for JsonBody<T> {
    type Rejection = ProblemResponse;

    async fn from_request(request: Request, _state: &S) -> Result<Self, ProblemResponse> {
        let (parts, body) = request.into_parts();
        Self::parse(&read(&parts, body).await?, &parts.headers)
    }
}

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for OptionalJsonBody<T> {
    type Rejection = ProblemResponse;

    async fn from_request(request: Request, _state: &S) -> Result<Self, ProblemResponse> {
        let (parts, body) = request.into_parts();
        parse(&read(&parts, body).await?, &parts.headers).map(Self)
    }
}

async fn read(parts: &Parts, body: Body) -> Result<Bytes, Problem> {
    let bytes_max = body_bytes_max(&parts.extensions);
    let Some(memory) = parts.extensions.get::<JsonMemory>() else { return read_body(body, bytes_max).await };
    let mut reader = BodyReader::new(&memory.budget, parts);
    // Read up to the limit, because a client that is still sending can miss an early response.
    reader.length = reader.length.map(|length| length.min(bytes_max));
    // Boxed, so that the futures of all handlers stay small.
    let (bytes, reservation) = Box::pin(reader.read(body, bytes_max)).await?;
    memory.reservation.get_or_init(|| reservation);
    Ok(bytes)
}

fn parse<T: DeserializeOwned>(bytes: &[u8], headers: &HeaderMap) -> Result<Option<T>, ProblemResponse> {
    if bytes.is_empty() {
        return Ok(None);
    }
    // Reject arrays explicitly, since serde would accept one as a positional list of fields.
    if bytes.trim_ascii_start().starts_with(b"[") {
        let detail = "the body is an array; it must be a JSON object";
        return Err(ProblemResponse::because(ErrorCode::InvalidRequest, detail));
    }
    serde_json::from_slice(bytes).map_err(|_| explain::<T>(bytes, headers))
}

/// Parses an invalid body again, with a slower parser that locates the error.
fn explain<T: DeserializeOwned>(bytes: &[u8], headers: &HeaderMap) -> ProblemResponse {
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let parsed = serde_path_to_error::deserialize::<_, T>(&mut deserializer);
    explain_error(bytes, headers, parsed.err())
}

/// Kept separate from [`explain`], so that it is compiled once rather than per request type.
fn explain_error(
    bytes: &[u8],
    headers: &HeaderMap,
    error: Option<serde_path_to_error::Error<serde_json::Error>>,
) -> ProblemResponse {
    let parsed = if bytes.len() <= ECHOED_BODY_BYTES_MAX {
        serde_json::from_slice::<JsonTree>(bytes).map(|tree| Some(tree.0))
    } else {
        serde_json::from_slice::<IgnoredAny>(bytes).map(|_| None)
    };
    let whole = match parsed {
        Ok(whole) => whole,
        Err(error) => return invalid_json(&error, headers),
    };
    let Some(error) = error else {
        return ProblemResponse::because(
            ErrorCode::InvalidRequest,
            "the body continues after the JSON value",
        );
    };
    if !bytes.trim_ascii_start().starts_with(b"{") {
        let detail = "the body must be a JSON object";
        return ProblemResponse::because(ErrorCode::InvalidRequest, detail);
    }
    let field = error.path().to_string();
    if is_secret(error.path()) {
        let detail = format!("`{field}`: the value has the wrong type or format");
        return Problem::new(ErrorCode::InvalidRequest, detail).with("field", field).into();
    }
    let reason = without_position(&error.inner().to_string());
    if field == "." {
        return ProblemResponse::because(ErrorCode::InvalidRequest, reason);
    }
    let mut problem = Problem::new(ErrorCode::InvalidRequest, format!("`{field}`: {reason}"));
    if let Some(value) = whole.as_ref().and_then(|whole| value_at(whole, error.path())) {
        let mut value = value.clone();
        remove_secrets(&mut value);
        problem = problem.with("value", shorten(&value));
    }
    problem.with("field", field).into()
}

/// Whether a path leads to a password or a key.
fn is_secret(path: &Path) -> bool {
    path.iter().any(|segment| match segment {
        Segment::Map { key } => SECRET_FIELDS.contains(&key.as_str()),
        Segment::Seq { .. } | Segment::Enum { .. } | Segment::Unknown => false,
    })
}

/// Builds the error for a body that is not valid JSON. The error mentions a non-JSON content type,
/// unless it is the one that `curl -d` sets by default.
fn invalid_json(error: &serde_json::Error, headers: &HeaderMap) -> ProblemResponse {
    let media_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or("");
    let essence = media_type.split(';').next().unwrap_or("").trim().to_ascii_lowercase();
    let may_be_json =
        essence.is_empty() || essence == "application/x-www-form-urlencoded" || essence.ends_with("json");
    if may_be_json {
        let detail = format!("the body is not valid JSON: {error}");
        return Problem::new(ErrorCode::InvalidRequest, detail)
            .with("line", error.line())
            .with("column", error.column())
            .into();
    }
    let detail = format!("the content type is `{essence}`; it must be `application/json`");
    Problem::new(ErrorCode::UnsupportedMediaType, detail).with("value", essence).into()
}

/// Removes the position that serde_json appends to its messages. The name of the field is
/// sufficient.
fn without_position(message: &str) -> String {
    message.rsplit_once(" at line ").map_or(message, |(reason, _)| reason).to_owned()
}

fn value_at<'a>(whole: &'a Value, path: &Path) -> Option<&'a Value> {
    path.iter().try_fold(whole, |value, segment| match segment {
        Segment::Seq { index } => value.get(index),
        Segment::Map { key } => value.get(key),
        Segment::Enum { variant } => value.get(variant),
        Segment::Unknown => None,
    })
}

/// Truncates a long value to a prefix of its JSON text. Short values are returned unchanged.
fn shorten(value: &Value) -> Value {
    let text = value.to_string();
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        None => value.clone(),
        Some((end, _)) => Value::String(format!("{}...", text.get(..end).unwrap_or_default())),
    }
}

#[cfg(test)]
mod tests {
    use http_api::users::{SetCredentialRequest, SetPasswordRequest};
    use http_body_util::BodyExt as _;

    use super::*;

    #[tokio::test]
    async fn a_large_body_holds_memory_until_its_handler_returns() {
        use axum::{Router, middleware::from_fn_with_state};
        use futures_util::FutureExt as _;
        use http_api::routes::CHANGE_KEYS;
        use runtime::budget::{Class, Owner};
        use tower::Service as _;

        const BYTES: usize = 1 << 20;
        let budget = Budget::new("test", 16 * BYTES);
        let account = budget.account(Owner::Cluster, Class::Ordinary);
        let whole_offer = account.offer(usize::MAX);
        let waits = async |_: JsonBody<Value>| std::future::pending::<()>().await;
        let mut router: Router = crate::router(
            vec![crate::endpoint(&CHANGE_KEYS, waits)],
            from_fn_with_state(budget, reserve_json_bodies),
        );
        let body = Body::from(" ".repeat(BYTES - 2) + "{}");
        let mut call = Box::pin(router.call(Request::post(CHANGE_KEYS.path).body(body).unwrap()));
        assert!((&mut call).now_or_never().is_none());
        assert_eq!(account.offer(usize::MAX), whole_offer - BYTES / 4);
        drop(call);
        assert_eq!(account.offer(usize::MAX), whole_offer);
    }

    /// Returns the response for an invalid body.
    async fn response<T: DeserializeOwned>(body: &str) -> String {
        let response =
            axum::response::IntoResponse::into_response(explain::<T>(body.as_bytes(), &HeaderMap::new()));
        let bytes = response.into_body().collect().await.unwrap().to_bytes();
        String::from_utf8(bytes.to_vec()).unwrap()
    }

    #[tokio::test]
    async fn the_error_of_a_large_body_names_the_field_without_its_value() {
        let body = |items: usize| format!(r#"{{"name": [{}0]}}"#, "0,".repeat(items));
        for (items, has_value) in [(1, true), (ECHOED_BODY_BYTES_MAX, false)] {
            let problem = response::<http_api::users::CreateTokenRequest>(&body(items)).await;
            let problem: Value = serde_json::from_str(&problem).unwrap();
            assert_eq!(problem["field"], "name");
            assert_eq!(problem.get("value").is_some(), has_value, "{problem}");
        }
    }

    #[tokio::test]
    async fn errors_do_not_repeat_secrets() {
        for body in [r#"{"password": ["hunter2"]}"#, r#"{"password": {"a": "hunter2"}}"#, r#""hunter2""#] {
            let response = response::<SetPasswordRequest>(body).await;
            assert!(!response.contains("hunter2"), "{response}");
        }
        for secret in [r#"{"salt": "hunter2"}"#, r#""hunter2""#, r#"{"salt": "", "storedKey": ["hunter2"]}"#]
        {
            for mechanism in ["SCRAM-SHA-256", "other"] {
                let credential = format!(r#"{{"secret": {secret}, "mechanism": "{mechanism}"}}"#);
                let body = format!(r#"{{"credential": {credential}}}"#);
                let response = response::<SetCredentialRequest>(&body).await;
                assert!(!response.contains("hunter2") && response.contains("credential"), "{response}");
            }
        }
    }
}
