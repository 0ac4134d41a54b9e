//! Responses for unknown paths and methods.

use axum::http::{Method, Uri};
use http_api::{ErrorCode, Problem, unknown_method_hint};

use super::ProblemResponse;

/// The maximum number of path characters echoed in a response.
const SHOWN_CHARS_MAX: usize = 200;

/// Returns the response for an unknown path. `hint` suggests what to try instead.
pub fn path_not_found(uri: &Uri, hint: &str) -> ProblemResponse {
    let path = shorten(uri);
    Problem::new(ErrorCode::NotFound, format!("there is nothing at `{path}`; {hint}"))
        .with("path", path)
        .into()
}

/// Returns the response for a method that the path does not support. axum adds the `Allow` header.
pub async fn method_not_allowed(method: Method, uri: Uri) -> ProblemResponse {
    let path = shorten(&uri);
    let hint = unknown_method_hint(method.as_str(), uri.path());
    let detail = format!("`{path}` does not support {method}; {hint}");
    Problem::new(ErrorCode::MethodNotAllowed, detail)
        .with("path", path)
        .with("method", method.as_str())
        .into()
}

fn shorten(uri: &Uri) -> String {
    uri.path().chars().take(SHOWN_CHARS_MAX).collect()
}
