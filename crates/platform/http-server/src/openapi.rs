//! `GET /openapi.json`.

use std::sync::{Arc, LazyLock};

use axum::{body::Bytes, http::header};
use http_api::{ProcessRole, openapi, route::JSON, routes};
use runtime::blocking;

use super::endpoint::{Endpoint, endpoint};

/// Serves the OpenAPI document of a process. It is built for the first request, because most
/// processes never serve it, and it would delay their start.
pub fn openapi_endpoint<S: Clone + Send + Sync + 'static>(role: ProcessRole) -> Endpoint<S> {
    let json = Arc::new(LazyLock::new(move || Bytes::from(openapi::document(role).to_string())));
    endpoint(&routes::OPENAPI, || async move {
        let json = blocking::run(move || Bytes::clone(&json)).await;
        ([(header::CONTENT_TYPE, JSON)], json)
    })
}
