//! `GET /openapi.json`

use axum::{Router, body::Bytes, http::header, routing::get};
use http_api::paths;
use utoipa_axum::router::OpenApiRouter;

/// Returns a router for `routes` that also serves their OpenAPI document.
pub fn with_document<S: Clone + Send + Sync + 'static>(routes: OpenApiRouter<S>) -> Router<S> {
    let (router, document) = routes.split_for_parts();
    let json = Bytes::from(document.to_json().expect("the document can be serialized as JSON"));
    router.route(paths::OPENAPI, get(([(header::CONTENT_TYPE, "application/json")], json)))
}
