//! Reads the JSON body of a request that writes records, and reserves the cost of its records.

use std::{future::Future, time::Duration};

use axum::{
    body::Body,
    extract::{FromRequest as _, Request},
};
use http_api::{ErrorCode, Problem};
use runtime::http::{JsonBody, JsonBytesMax, ProblemResponse};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::{
    body_reader::{BodyReader, SMALL_BODY_BYTES, overloaded},
    context::Context,
};

/// Maximum size of a JSON body in bytes. Bulk requests with one record per line have no limit.
const BODY_BYTES_MAX: usize = 16 << 20;

/// The memory for a record or a header and its result, without the data.
const OBJECT_BYTES: usize = 256;

/// A request with this cost runs outside of the threads that serve connections.
const LONG_WORK_BYTES: usize = 4 << 20;

/// Maximum time allowed for receiving a body. It is limited because the body holds memory that
/// other requests cannot use.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(60);

/// Reads a body, and passes it to `handle` once its cost is reserved.
///
/// # Errors
/// The body is invalid, does not arrive in time, or needs more memory than is available.
pub(super) async fn process<T: DeserializeOwned, R, F: Future<Output = Result<R, ProblemResponse>>>(
    context: &Context,
    request: Request,
    handle: impl FnOnce(T) -> F,
) -> Result<R, ProblemResponse> {
    let (mut parts, body) = request.into_parts();
    let reader = BodyReader::new(context, &parts);
    let Ok(read) = timeout(TRANSFER_TIMEOUT, reader.read(body, BODY_BYTES_MAX)).await else {
        let detail = format!("the body did not arrive within {} s", TRANSFER_TIMEOUT.as_secs());
        return Err(ProblemResponse::because(ErrorCode::InvalidRequest, detail));
    };
    let (bytes, mut memory) = read?;
    // Counting the braces in values, too, needs no parser and never underestimates.
    let objects = bytes.iter().filter(|byte| **byte == b'{').count();
    let objects_max = context.kafka.body_memory_bytes() / OBJECT_BYTES;
    if objects > objects_max {
        let detail = format!(
            "the body has {objects} JSON objects; the maximum is {objects_max}. Send fewer records, or \
             use `application/x-ndjson`"
        );
        return Err(Problem::new(ErrorCode::PayloadTooLarge, detail).with("bound", objects_max).into());
    }
    let cost = bytes.len() + objects * OBJECT_BYTES;
    if cost > SMALL_BODY_BYTES && !reader.account.try_grow(&mut memory, cost) {
        return Err(overloaded().into());
    }
    parts.extensions.insert(JsonBytesMax(BODY_BYTES_MAX));
    let work = Box::pin(async move {
        let JsonBody(body) =
            JsonBody::from_request(Request::from_parts(parts, Body::from(bytes)), &()).await?;
        handle(body).await
    });
    if cost < LONG_WORK_BYTES {
        return work.await;
    }
    context.kafka.long_work().thread_of(&reader.owner).run(work).await
}
