//! The responses of the registry.

use axum::{body::Body, response::Response};
use registry::RegistryError;
use serde::Serialize;

pub(super) type Reply = Result<Response, RegistryError>;

/// Returns a response without a media type, which `http_server` chooses.
pub(super) fn json(value: &impl Serialize) -> Response {
    // Serializing the API's own types cannot fail.
    Response::new(Body::from(serde_json::to_vec(value).unwrap_or_default()))
}
