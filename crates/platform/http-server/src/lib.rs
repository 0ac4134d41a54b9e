//! Serves an axum router over HTTP/1.1, in the same way for all processes.
//!
//! - [`HttpServer`]: accepts connections within [`HttpLimits`] and closes them at shutdown.
//! - [`Endpoint`], [`router`]: serve the rows of [`http_api::routes`].
//! - [`authorize`]: identifies users and checks their permissions.
//! - [`limit_reads`]: keeps listings away from the threads that serve connections.
//! - [`only_if`]: lets most requests bypass a middleware.
//! - [`KnownHosts`]: rejects requests from web pages of other sites.
//! - [`JsonBody`], [`PathParams`], [`QueryParams`], [`NoQueryParams`]: strict extractors. Their
//!   errors name the field, its value and the allowed values.
//! - [`BodyReader`], [`reserve_json_bodies`]: read bodies within a share of the memory.
//! - [`PeerName`]: the node that sends a request, from its certificate.
//! - [`ProblemResponse`]: an error response.
//! - [`livez`]: `GET /livez`. With `?watch=true`, peers detect the end of this process immediately.

mod audit;
mod authorize;
mod body;
mod body_reader;
mod conditional;
mod connection;
mod endpoint;
mod fallback;
mod hosts;
mod json;
mod kafka_clients;
mod limits;
mod listener;
mod livez;
mod log_level;
mod long_reads;
mod openapi;
mod params;
mod peer_name;
mod quotas;
mod refusal;
mod request_span;
mod responses;
mod schema_registry;

pub use audit::AuditNote;
pub use authorize::{Requester, authorize, refuse};
pub use body_reader::{BodyReader, BodyTransfer, read_body};
pub use conditional::{ConditionalLayer, ConditionalService, only_if};
pub use endpoint::{Endpoint, assert_complete, body_bytes_max, endpoint, route_of, router};
pub use fallback::{method_not_allowed, path_not_found};
pub use hosts::{HostPattern, KnownHosts};
pub use json::{JsonBody, OptionalJsonBody, has_large_body, reserve_json_bodies};
pub use limits::HttpLimits;
pub use listener::{HttpServer, serve};
pub use livez::{livez, livez_endpoint};
pub use log_level::log_level_endpoints;
pub use long_reads::{LongReads, is_long_read, limit_reads};
pub use openapi::openapi_endpoint;
pub use params::{NoQueryParams, PathParams, QueryParams, parse_query};
pub use peer_name::PeerName;
pub use quotas::run_within_quotas;
pub use refusal::ProblemResponse;
pub use responses::FrameBytes;
pub use schema_registry::{RegistryErrorResponse, RegistryTarget};

#[cfg(test)]
mod tests;
