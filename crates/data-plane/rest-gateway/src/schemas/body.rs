//! Reads and parses the bodies of requests to the registry. Their media type does not matter.

use std::pin::pin;

use axum::{body::Body, http::Method};
use bytes::Bytes;
use http_server::{BodyReader, body_bytes_max};
use registry::{InputPlace, RegistryCode, RegistryError, SchemaRequest};
use runtime::{budget::Reservation, connections::current_client};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::value::RawValue;

use super::request::RegistryRequest;

/// The largest `metadata` or `ruleSet`, in bytes. Their parsed form can be 100 times as large.
const TREE_BYTES_MAX: usize = 64 << 10;

/// A larger body is parsed outside of the threads that serve connections.
const LONG_WORK_BYTES: usize = 64 << 10;

/// The most characters of a parser's error in a response. It can quote a value.
const REASON_CHARS_MAX: usize = 300;

/// Some tools on Windows put this before a text in UTF-8.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Reads the body within its user's share of the memory for bodies.
pub(super) async fn read(
    request: &RegistryRequest,
    body: Body,
) -> Result<(Bytes, Reservation), RegistryError> {
    if !matches!(request.parts.method, Method::POST | Method::PUT) {
        return Ok((Bytes::new(), Reservation::default()));
    }
    let bytes_max = body_bytes_max(&request.parts.extensions);
    let mut reader = BodyReader::new(&request.context.body_memory, &request.parts);
    // Read up to the limit, because a client that is still sending can miss an early response.
    reader.length = reader.length.map(|length| length.min(bytes_max));
    let (bytes, reservation) = reader.read(body, bytes_max).await?;
    let start = if bytes.starts_with(BYTE_ORDER_MARK) { BYTE_ORDER_MARK.len() } else { 0 };
    Ok((bytes.slice(start..), reservation))
}

/// Parses the body of a registration, a lookup or a compatibility test.
pub(super) async fn parse_schema(
    request: &RegistryRequest,
    body: &[u8],
) -> Result<SchemaRequest, RegistryError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Trees<'a> {
        #[serde(borrow)]
        metadata: Option<&'a RawValue>,
        #[serde(borrow)]
        rule_set: Option<&'a RawValue>,
    }
    if !body.trim_ascii_start().starts_with(b"{") {
        return Err(RegistryError::invalid_schema("the body must be a JSON object with the field `schema`"));
    }
    let parse = || {
        if body.len() > TREE_BYTES_MAX {
            let Trees { metadata, rule_set } = serde_json::from_slice(body).map_err(|it| invalid(&it))?;
            if let Some(tree) =
                metadata.into_iter().chain(rule_set).find(|it| it.get().len() > TREE_BYTES_MAX)
            {
                let bytes = tree.get().len();
                let message =
                    format!("`metadata` or `ruleSet` has {bytes} bytes; the maximum is {TREE_BYTES_MAX}");
                return Err(RegistryError::too_large(message));
            }
        }
        parse_checked(InputPlace::Schema, body)
    };
    Ok(SchemaRequest { normalize: request.query.normalize, ..run(request, body, parse).await? })
}

/// Parses the body of a request that only administrators can send.
pub(super) async fn parse<T: DeserializeOwned>(
    request: &RegistryRequest,
    place: InputPlace,
    body: &[u8],
) -> Result<T, RegistryError> {
    run(request, body, || parse_checked(place, body)).await
}

fn parse_checked<T: DeserializeOwned>(place: InputPlace, body: &[u8]) -> Result<T, RegistryError> {
    let parsed = serde_json::from_slice(body).map_err(|it| invalid(&it))?;
    place.check_body(body).map(|()| parsed)
}

async fn run<T>(request: &RegistryRequest, body: &[u8], parse: impl FnOnce() -> T) -> T {
    if body.len() <= LONG_WORK_BYTES {
        return parse();
    }
    let thread = request.context.long_work.thread_of(&current_client().0);
    thread.run_in_steps(pin!(async { parse() })).await
}

fn invalid(error: &serde_json::Error) -> RegistryError {
    let reason: String = error.to_string().chars().take(REASON_CHARS_MAX).collect();
    if error.is_data() {
        return RegistryError::invalid_schema(format_args!("a field of the request is invalid: {reason}"));
    }
    RegistryError::new(RegistryCode::BAD_REQUEST, format!("The body is not valid JSON: {reason}"))
}
