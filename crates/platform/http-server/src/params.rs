//! Extractors for path and query parameters. Errors name the parameter and its value.

use axum::{
    extract::{
        FromRequestParts, Path, Query,
        path::{ErrorKind, FailedToDeserializePathParams},
        rejection::PathRejection,
    },
    http::request::Parts,
};
use http_api::{ErrorCode, Problem};
use serde::de::DeserializeOwned;

use super::ProblemResponse;

/// The maximum number of characters echoed from an invalid value.
const SHOWN_CHARS_MAX: usize = 200;

/// The path parameters, parsed as `T`.
#[derive(Debug)]
pub struct PathParams<T>(pub T);

impl<S: Send + Sync, T: DeserializeOwned + Send> FromRequestParts<S> for PathParams<T> {
    type Rejection = ProblemResponse;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ProblemResponse> {
        match Path::<T>::from_request_parts(parts, state).await {
            Ok(Path(value)) => Ok(Self(value)),
            Err(PathRejection::FailedToDeserializePathParams(error)) => Err(invalid_path(error)),
            Err(error) => Err(ProblemResponse::because(ErrorCode::Internal, error.body_text())),
        }
    }
}

fn invalid_path(error: FailedToDeserializePathParams) -> ProblemResponse {
    let problem = match error.kind() {
        ErrorKind::ParseErrorAtKey { key, value, expected_type } => {
            invalid(format!("path: `{key}` is `{value}`; it must be a {}", describe_type(expected_type)))
                .with("parameter", key.as_str())
                .with("value", value.as_str())
        }
        ErrorKind::ParseErrorAtIndex { value, expected_type, .. }
        | ErrorKind::ParseError { value, expected_type } => {
            invalid(format!("path: `{value}` is invalid; it must be a {}", describe_type(expected_type)))
                .with("value", value.as_str())
        }
        ErrorKind::DeserializeError { key, value, message } => {
            invalid(format!("path: `{key}` is `{value}`: {message}"))
                .with("parameter", key.as_str())
                .with("value", value.as_str())
        }
        ErrorKind::InvalidUtf8InPathParam { key } => {
            invalid(format!("path: `{key}` is not valid UTF-8")).with("parameter", key.as_str())
        }
        _ => invalid(error.body_text()),
    };
    problem.into()
}

/// Describes a Rust type in user-facing terms.
fn describe_type(rust_type: &str) -> String {
    match rust_type {
        "i32" => format!("whole number from {} to {}", i32::MIN, i32::MAX),
        "u64" => format!("whole number from 0 to {}", u64::MAX),
        other => other.to_owned(),
    }
}

/// The query parameters, parsed as `T`.
#[derive(Debug)]
pub struct QueryParams<T>(pub T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for QueryParams<T> {
    type Rejection = ProblemResponse;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, ProblemResponse> {
        Ok(Self(parse_query(parts)?))
    }
}

/// An extractor for routes that take no query parameters. Rejects requests that have any.
#[derive(Debug)]
pub struct NoQueryParams;

impl<S: Send + Sync> FromRequestParts<S> for NoQueryParams {
    type Rejection = ProblemResponse;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, ProblemResponse> {
        let all = parse_query::<Vec<(String, String)>>(parts)?;
        let Some((name, _)) = all.into_iter().next() else { return Ok(Self) };
        let name: String = name.chars().take(SHOWN_CHARS_MAX).collect();
        Err(invalid(format!("query: unknown parameter `{name}`; this endpoint accepts no parameters"))
            .with("parameter", name)
            .into())
    }
}

/// Parses the query of a request as `T`.
///
/// # Errors
/// Returns an error that names the parameter and its value.
pub fn parse_query<T: DeserializeOwned>(parts: &Parts) -> Result<T, Problem> {
    let rejection = match Query::try_from_uri(&parts.uri) {
        Ok(Query(value)) => return Ok(value),
        Err(rejection) => rejection.body_text(),
    };
    let error = rejection.strip_prefix("Failed to deserialize query string: ").unwrap_or(&rejection);
    // The message is "name: reason". Without a name, it applies to the whole query.
    let Some((name, reason)) = error.split_once(": ").filter(|(name, _)| !name.contains(' ')) else {
        return Err(invalid(format!("query: {error}")));
    };
    let problem = match query_value(parts, name) {
        Some(value) => invalid(format!("query: `{name}` is `{value}`: {reason}")).with("value", value),
        None => invalid(format!("query: `{name}`: {reason}")),
    };
    Err(problem.with("parameter", name))
}

fn query_value(parts: &Parts, name: &str) -> Option<String> {
    let Query(all) = Query::<Vec<(String, String)>>::try_from_uri(&parts.uri).ok()?;
    let (_, value) = all.into_iter().find(|(key, _)| key == name)?;
    Some(value.chars().take(SHOWN_CHARS_MAX).collect())
}

fn invalid(detail: impl Into<String>) -> Problem {
    Problem::new(ErrorCode::InvalidParameter, detail)
}

#[cfg(test)]
mod tests {
    use axum::http::Request;
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct TestParams {
        since: Option<u64>,
    }

    fn query(text: &str) -> Result<TestParams, Problem> {
        let (parts, ()) = Request::get(format!("/x?{text}")).body(()).unwrap().into_parts();
        parse_query(&parts)
    }

    #[test]
    fn invalid_parameters_are_reported_with_their_value() {
        assert_eq!(query("since=7").unwrap().since, Some(7));
        let problem = query("since=abc").unwrap_err();
        assert!(problem.detail.starts_with("query: `since` is `abc`: "), "{problem}");
        assert_eq!(
            (&problem.fields["parameter"], &problem.fields["value"]),
            (&"since".into(), &"abc".into())
        );
        assert_eq!(query("sinse=1").unwrap_err().fields["parameter"], "sinse");
    }
}
