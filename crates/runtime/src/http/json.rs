//! [`JsonBody`]: a strict JSON body. Errors name the field, its value and the allowed values.

use access::{remove_secrets, secret::SECRET_KEY};
use axum::{
    body::Bytes,
    extract::{FromRequest, Request},
    http::{HeaderMap, header},
};
use http_api::{ErrorCode, Problem};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use serde_path_to_error::{Path, Segment};

use super::{HttpLimits, ProblemResponse};

/// The maximum number of characters echoed from an invalid value.
const SHOWN_CHARS_MAX: usize = 200;

/// The largest body whose invalid value is echoed. A tree of its values can need 100 times as much
/// memory as the body, and nothing has reserved it.
const ECHOED_BODY_BYTES_MAX: usize = 16 << 10;

/// The fields whose values are never echoed in a response.
const SECRET_FIELDS: [&str; 2] = ["password", SECRET_KEY];

/// The maximum size of JSON bodies, in bytes. To override it for specific routes, add it as an
/// `axum::Extension` layer. The default comes from [`HttpLimits`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JsonBytesMax(pub usize);

impl Default for JsonBytesMax {
    fn default() -> Self {
        Self(HttpLimits::default().body_bytes_max)
    }
}

/// The request body, parsed as `T`.
#[derive(Debug)]
pub struct JsonBody<T>(pub T);

/// Like [`JsonBody`], but the body can be empty or `null`.
#[derive(Debug)]
pub struct OptionalJsonBody<T>(pub Option<T>);

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for JsonBody<T> {
    type Rejection = ProblemResponse;

    async fn from_request(request: Request, state: &S) -> Result<Self, ProblemResponse> {
        match OptionalJsonBody::from_request(request, state).await?.0 {
            Some(body) => Ok(Self(body)),
            None => Err(ProblemResponse::because(
                ErrorCode::InvalidRequest,
                "the body is empty or `null`; it must be a JSON object",
            )),
        }
    }
}

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for OptionalJsonBody<T> {
    type Rejection = ProblemResponse;

    async fn from_request(request: Request, _state: &S) -> Result<Self, ProblemResponse> {
        let (parts, body) = request.into_parts();
        let JsonBytesMax(bytes_max) = parts.extensions.get().copied().unwrap_or_default();
        let bytes = read(body, bytes_max).await?;
        if bytes.is_empty() {
            return Ok(Self(None));
        }
        // Reject arrays explicitly, since serde would accept one as a positional list of fields.
        if bytes.trim_ascii_start().starts_with(b"[") {
            let detail = "the body is an array; it must be a JSON object";
            return Err(ProblemResponse::because(ErrorCode::InvalidRequest, detail));
        }
        match serde_json::from_slice(&bytes) {
            Ok(body) => Ok(Self(body)),
            Err(_) => Err(explain::<T>(&bytes, &parts.headers)),
        }
    }
}

async fn read(body: axum::body::Body, bytes_max: usize) -> Result<Bytes, ProblemResponse> {
    match Limited::new(body, bytes_max).collect().await {
        Ok(collected) => Ok(collected.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => {
            let detail = format!("the body is larger than {bytes_max} bytes");
            Err(Problem::new(ErrorCode::PayloadTooLarge, detail).with("bound", bytes_max).into())
        }
        // The client disconnected or sent invalid chunks.
        Err(error) => Err(ProblemResponse::because(
            ErrorCode::InvalidRequest,
            format!("the body could not be read: {error}"),
        )),
    }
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
        serde_json::from_slice::<Value>(bytes).map(Some)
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

    use super::*;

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
