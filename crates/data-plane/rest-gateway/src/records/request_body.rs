//! Reads the JSON body of a request that writes records or jobs, and reserves their cost.

use std::{future::Future, time::Duration};

use axum::{extract::Request, http::request::Parts};
use bytes::Bytes;
use http_api::{ErrorCode, Problem};
use http_server::{BodyReader, JsonBody, ProblemResponse, body_bytes_max};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::context::Context;

/// The memory for a record, a header or a job and its result, without the data.
const OBJECT_BYTES: usize = 256;

/// A request with this cost runs outside of the threads that serve connections.
const LONG_WORK_BYTES: usize = 4 << 20;

/// Maximum time allowed for receiving a body. It is limited because the body holds memory that
/// other requests cannot use.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(60);

/// Reads a body, and passes its parsed form to `handle` once its cost is reserved.
///
/// # Errors
/// The body is invalid, does not arrive in time, or needs more memory than is available.
pub(super) async fn process<T: DeserializeOwned, R, F: Future<Output = Result<R, ProblemResponse>>>(
    context: &Context,
    request: Request,
    handle: impl FnOnce(T) -> F,
) -> Result<R, ProblemResponse> {
    let parse = |parts: Parts, bytes: Bytes| async move {
        let JsonBody(body) = JsonBody::parse(&bytes, &parts.headers)?;
        drop(bytes);
        handle(body).await
    };
    process_bytes(context, request, usize::MAX, parse).await
}

/// Like [`process`], for a handler that parses the body itself into at most `items_max` items.
///
/// # Errors
/// Returns the same errors as [`process`].
pub(crate) async fn process_bytes<R, F: Future<Output = Result<R, ProblemResponse>>>(
    context: &Context,
    request: Request,
    items_max: usize,
    handle: impl FnOnce(Parts, Bytes) -> F,
) -> Result<R, ProblemResponse> {
    let (parts, body) = request.into_parts();
    let reader = BodyReader::new(&context.body_memory, &parts);
    let Ok(read) = timeout(TRANSFER_TIMEOUT, reader.read(body, body_bytes_max(&parts.extensions))).await
    else {
        let detail = format!("the body did not arrive within {} s", TRANSFER_TIMEOUT.as_secs());
        return Err(ProblemResponse::because(ErrorCode::InvalidRequest, detail));
    };
    let (bytes, mut memory) = read?;
    let cost = cost(&bytes, items_max, context.body_memory_bytes)?;
    if cost > BodyReader::SMALL_BYTES && !reader.account.try_grow(&mut memory, cost) {
        return Err(BodyReader::overloaded().into());
    }
    let work = Box::pin(handle(parts, bytes));
    if cost < LONG_WORK_BYTES {
        return work.await;
    }
    context.long_work.thread_of(&reader.owner).run(work).await
}

/// Returns the memory that a body and its items need, in bytes.
fn cost(body: &[u8], items_max: usize, pool_bytes: usize) -> Result<usize, Problem> {
    // Counting the brackets in values, too, needs no parser and never underestimates. Arrays count
    // because serde also accepts a record as an array of its fields.
    let objects = body.iter().filter(|byte| matches!(**byte, b'{' | b'[')).count().min(items_max);
    let objects_max = pool_bytes / OBJECT_BYTES;
    if objects > objects_max {
        let detail = format!(
            "the body has {objects} JSON objects and arrays; the maximum is {objects_max}. Send fewer in \
             one request, or send records as `application/x-ndjson`"
        );
        return Err(Problem::new(ErrorCode::PayloadTooLarge, detail).with("bound", objects_max));
    }
    Ok(body.len() + objects * OBJECT_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_cost_as_much_as_objects() {
        let pool_bytes = 4 * OBJECT_BYTES;
        for record in ["{}", "[]"] {
            let body = |count| format!(r#"{{"records":[{}]}}"#, vec![record; count].join(",")).into_bytes();
            assert_eq!(cost(&body(2), usize::MAX, pool_bytes), Ok(body(2).len() + pool_bytes));
            assert_eq!(cost(&body(3), usize::MAX, pool_bytes).unwrap_err().code, ErrorCode::PayloadTooLarge);
            assert_eq!(cost(&body(3), 1, pool_bytes), Ok(body(3).len() + OBJECT_BYTES));
        }
    }
}
