//! Adapts the requests and responses below the schema registry's paths to Confluent's conventions.
//!
//! This happens outside of the router, because it changes paths before they are matched, and must
//! also see the errors of the host check and of the response memory.

use axum::{
    body::{Body, to_bytes},
    response::{IntoResponse, Response},
};
use http::{HeaderMap, HeaderValue, Request, StatusCode, Uri, header};
use http_api::{
    Problem, headers,
    schemas::{REGISTRY_JSON, paths},
};
use registry::RegistryError;

/// The largest problem that is converted, in bytes.
const PROBLEM_BYTES_MAX: usize = 1 << 20;

/// An extension of a request whose path had a prefix `/contexts/NAME` or surplus slashes.
#[derive(Debug, Clone)]
pub struct RegistryTarget {
    /// The context in the prefix, still percent-encoded.
    pub context: Option<String>,
    /// The URI that the client has sent.
    pub original: Uri,
}

/// An error response of the registry.
#[derive(Debug)]
pub struct RegistryErrorResponse(pub RegistryError);

impl<E: Into<RegistryError>> From<E> for RegistryErrorResponse {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for RegistryErrorResponse {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.0.code.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, Body::from(serde_json::to_vec(&self.0).unwrap_or_default())).into_response()
    }
}

/// Gives a request to the registry the path of its route. Returns the media type of the response,
/// or `None` for all other requests.
pub(super) fn adapt_request<B>(request: &mut Request<B>) -> Option<&'static str> {
    let original = request.uri();
    if !paths::is_registry_path(original.path()) {
        return None;
    }
    let (context, path) = split_context(original.path());
    if path.len() + 1 != original.path().len() {
        let query = original.query().map(|query| format!("?{query}")).unwrap_or_default();
        if let Ok(uri) = format!("/{path}{query}").parse() {
            let target = RegistryTarget { context: context.map(str::to_owned), original: original.clone() };
            request.extensions_mut().insert(target);
            *request.uri_mut() = uri;
        }
    }
    Some(media_type(request.headers()))
}

/// Returns the context in the prefix, and the rest of the path without slashes at its ends.
fn split_context(path: &str) -> (Option<&str>, &str) {
    let path = path.trim_start_matches('/');
    let prefixed = path.strip_prefix("contexts/").and_then(|rest| rest.split_once('/'));
    match prefixed.filter(|(_, rest)| paths::is_registry_path(rest)) {
        Some((context, rest)) => (Some(context), rest.trim_matches('/')),
        None => (None, path.trim_end_matches('/')),
    }
}

/// Returns the most specific of the registry's types that the client accepts.
fn media_type(headers: &HeaderMap) -> &'static str {
    let accepts = |wanted: &&str| {
        let lists = headers.get_all(header::ACCEPT).into_iter().filter_map(|value| value.to_str().ok());
        lists.flat_map(|list| list.split([',', ';'])).any(|listed| listed.trim().eq_ignore_ascii_case(wanted))
    };
    match [REGISTRY_JSON, "*/*", "application/vnd.schemaregistry+json", "application/json"]
        .into_iter()
        .find(accepts)
    {
        None | Some("*/*") => REGISTRY_JSON,
        Some(accepted) => accepted,
    }
}

/// Sets the media type of a response, and converts a problem to the registry's form.
pub(super) async fn adapt_response(response: Response, media_type: &'static str) -> Response {
    let (mut head, body) = response.into_parts();
    let replaced = head.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
    if replaced.is_none_or(|it| it != headers::PROBLEM_JSON) {
        return Response::from_parts(head, body);
    }
    let json = to_bytes(body, PROBLEM_BYTES_MAX).await.unwrap_or_default();
    let error = serde_json::from_slice::<Problem>(&json).map_or_else(
        |_| RegistryError::unavailable("the response of another broker is incomplete"),
        Into::into,
    );
    let (converted, body) = RegistryErrorResponse(error).into_response().into_parts();
    head.status = converted.status;
    head.headers.remove(header::CONTENT_LENGTH);
    Response::from_parts(head, body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_and_surplus_slashes_are_removed_before_routing() {
        let cases = [
            ("/", "/", None),
            ("//subjects/a%2Fb/?deleted=true", "/subjects/a%2Fb?deleted=true", None),
            ("/subjects//versions", "/subjects//versions", None),
            ("/contexts/", "/contexts", None),
            ("/contexts/.eu", "/contexts/.eu", None),
            ("/contexts/.eu/", "/", Some(".eu")),
            ("/contexts/.eu//config/", "/config", Some(".eu")),
            ("/contexts/.eu/metrics", "/contexts/.eu/metrics", None),
        ];
        for (sent, routed, context) in cases {
            let mut request = Request::get(sent).body(()).unwrap();
            assert_eq!(adapt_request(&mut request), Some(REGISTRY_JSON));
            assert_eq!(request.uri(), routed);
            let target = request.extensions().get::<RegistryTarget>();
            assert_eq!(target.and_then(|target| target.context.as_deref()), context, "{sent}");
        }
        assert_eq!(adapt_request(&mut Request::get("/api/v1/groups/").body(()).unwrap()), None);
    }
}
