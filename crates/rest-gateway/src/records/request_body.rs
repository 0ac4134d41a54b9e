//! Reads the JSON body of a request that writes records. All such bodies share a memory limit.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    body::Body,
    extract::{FromRequest as _, Request},
};
use futures_util::StreamExt as _;
use http_api::ErrorCode;
use runtime::{
    http::{JsonBody, JsonBytesMax, ProblemResponse},
    lock::abort_if_poisoned,
};
use serde::de::DeserializeOwned;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

/// Maximum size of a JSON body in bytes. Bulk requests with one record per line have no limit.
const BODY_BYTES_MAX: usize = 16 << 20;

/// Maximum time allowed for receiving a body. It is limited because the body holds memory that
/// other requests cannot use.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(60);

/// The memory of a request body. It is released when all clones are dropped.
#[derive(Debug, Clone, Default)]
pub(super) struct BodyMemory(Arc<Mutex<BodyMemoryState>>);

#[derive(Debug, Default)]
struct BodyMemoryState {
    permit: Option<OwnedSemaphorePermit>,
    /// Whether a memory reservation failed for part of the body.
    is_exhausted: bool,
}

impl BodyMemory {
    /// Reserves memory for bytes that have arrived. Returns `false` if it is not available.
    fn reserve(&self, budget: &Arc<Semaphore>, bytes: usize) -> bool {
        let mut state = abort_if_poisoned(self.0.lock());
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
        match (Arc::clone(budget).try_acquire_many_owned(permits), &mut state.permit) {
            (Ok(more), Some(permit)) => permit.merge(more),
            (Ok(more), permit) => *permit = Some(more),
            (Err(_), _) => state.is_exhausted = true,
        }
        !state.is_exhausted
    }

    fn is_exhausted(&self) -> bool {
        abort_if_poisoned(self.0.lock()).is_exhausted
    }
}

/// Reads a body. Its memory is reserved from `budget` as it arrives. The announced length alone
/// reserves nothing.
///
/// # Errors
/// The body is invalid, does not arrive in time, or needs more memory than is available.
pub(super) async fn read<T: DeserializeOwned + Send>(
    budget: &Arc<Semaphore>,
    mut request: Request,
) -> Result<(T, BodyMemory), ProblemResponse> {
    let memory = BodyMemory::default();
    let (arriving, budget) = (memory.clone(), Arc::clone(budget));
    request.extensions_mut().insert(JsonBytesMax(BODY_BYTES_MAX));
    let request = request.map(|body| {
        Body::from_stream(body.into_data_stream().map(move |bytes| {
            let bytes = bytes?;
            let is_reserved = arriving.reserve(&budget, bytes.len());
            if is_reserved {
                Ok(bytes)
            } else {
                Err(axum::Error::new("no memory is available for the request body"))
            }
        }))
    });
    let Ok(body) = timeout(TRANSFER_TIMEOUT, JsonBody::from_request(request, &())).await else {
        let detail = format!("the body did not arrive within {} s", TRANSFER_TIMEOUT.as_secs());
        return Err(ProblemResponse::because(ErrorCode::InvalidRequest, detail));
    };
    match body {
        Ok(JsonBody(body)) => Ok((body, memory)),
        Err(_) if memory.is_exhausted() => {
            let detail = "too many other records are being written; retry later";
            Err(ProblemResponse::because(ErrorCode::Overloaded, detail))
        }
        Err(problem) => Err(problem),
    }
}

#[cfg(test)]
mod tests {
    use std::{future::pending, pin::pin};

    use axum::{body::Bytes, response::IntoResponse as _};
    use futures_util::{FutureExt as _, stream};
    use serde_json::Value;

    use super::*;

    #[tokio::test]
    async fn memory_is_reserved_as_the_body_arrives() {
        let budget = Arc::new(Semaphore::new(20));
        let start = stream::iter([Ok::<_, axum::Error>(Bytes::from_static(b"{"))]);
        let slow = Body::from_stream(start.chain(stream::once(pending())));
        let slow = Request::post("/").header("content-length", 16 << 20).body(slow).unwrap();
        let mut slow = pin!(read::<Value>(&budget, slow));
        assert!(slow.as_mut().now_or_never().is_none());
        assert_eq!(budget.available_permits(), 19);

        let (value, memory) = read::<Value>(&budget, Request::new(Body::from("{\"a\": 1}"))).await.unwrap();
        assert_eq!((&value["a"], budget.available_permits()), (&1.into(), 11));
        let large = read::<Value>(&budget, Request::new(Body::from("{\"a\": 1234567890}"))).await;
        assert_eq!(large.unwrap_err().into_response().status(), 503);
        drop(memory);
        assert_eq!(budget.available_permits(), 19);
    }
}
