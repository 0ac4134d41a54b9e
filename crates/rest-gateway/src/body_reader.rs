//! [`BodyReader`]: reads request bodies within a shared memory limit.

use std::{sync::Arc, time::Duration};

use axum::body::{Body, HttpBody as _};
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt as _;
use http_api::{ErrorCode, Problem};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

/// Bodies below this size do not reserve memory.
const SMALL_BODY_BYTES: usize = 16 << 10;

/// Maximum time allowed for receiving a body.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(300);

/// Reads request bodies of one kind.
#[derive(Debug)]
pub(crate) struct BodyReader {
    memory: Arc<Semaphore>,
}

impl BodyReader {
    /// Creates a reader. `memory_max` limits the total size of large bodies held in memory, in
    /// bytes.
    pub(crate) fn new(memory_max: usize) -> Self {
        Self { memory: Arc::new(Semaphore::new(memory_max)) }
    }

    /// Reads a body. Memory is reserved as the body arrives and released when the permit is
    /// dropped.
    pub(crate) async fn read(
        &self,
        body: Body,
        bytes_max: usize,
    ) -> Result<(Bytes, Option<OwnedSemaphorePermit>), Problem> {
        let too_large = || {
            let detail = format!("the body is larger than {bytes_max} bytes");
            Problem::new(ErrorCode::PayloadTooLarge, detail).with("bound", bytes_max)
        };
        let length = body.size_hint().exact().and_then(|length| usize::try_from(length).ok());
        if length.is_some_and(|length| length > bytes_max) {
            return Err(too_large());
        }
        let incomplete = |detail: String| Problem::new(ErrorCode::InvalidRequest, detail);
        let read = async {
            let (mut stream, mut bytes) = (body.into_data_stream(), BytesMut::new());
            let mut permit: Option<OwnedSemaphorePermit> = None;
            while let Some(chunk) = stream.next().await {
                let chunk =
                    chunk.map_err(|error| incomplete(format!("the body could not be read: {error}")))?;
                let size = bytes.len().saturating_add(chunk.len());
                if size > bytes_max {
                    return Err(too_large());
                }
                if size > SMALL_BODY_BYTES {
                    let more = self.reserve(chunk.len())?;
                    match &mut permit {
                        Some(permit) => permit.merge(more),
                        None => permit = Some(more),
                    }
                }
                bytes.extend_from_slice(&chunk);
            }
            Ok((bytes.freeze(), permit))
        };
        let seconds = TRANSFER_TIMEOUT.as_secs();
        let late = |_| incomplete(format!("the body did not arrive within {seconds} s"));
        timeout(TRANSFER_TIMEOUT, read).await.map_err(late)?
    }

    fn reserve(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Problem> {
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
        Arc::clone(&self.memory).try_acquire_many_owned(permits).map_err(|_| {
            let detail = "too many other requests with large bodies are in progress; retry later";
            Problem::new(ErrorCode::Overloaded, detail)
        })
    }
}
