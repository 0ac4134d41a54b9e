//! Limits for the memory and the transfer time of large request bodies.
//!
//! Handlers read the whole body before they know the sender. Without a common limit, clients that
//! send slowly could fill the memory of a node.

use std::{sync::Arc, time::Duration};

use axum::{
    body::{Body, HttpBody},
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse, Response},
};
use common::ProcessSecret;
use futures_util::{StreamExt, stream::try_unfold};
use http_api::ErrorCode;
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout, timeout_at},
};

use super::problem_response::ProblemResponse;
use crate::raft::{Consensus, net::PROOF_HEADER};

/// Maximum size of a small body in bytes. Small bodies are not limited, so heartbeats and votes
/// never wait.
const SMALL_BYTES_MAX: usize = 32 * 1024;
/// Total size of all large bodies in memory, in bytes.
const TOTAL_BYTES_MAX: usize = 64 << 20;
/// Maximum transfer time of a large body. Requests wait up to twice as long for memory.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

/// The memory that large bodies share.
#[derive(Clone)]
pub(super) struct LargeBodies {
    memory: Arc<Semaphore>,
    /// Maximum size of a body that the handlers read, in bytes.
    bytes_max: usize,
    transfer_timeout: Duration,
    /// Verifies the proofs of other quorum members, whose requests never wait for memory. `None` if
    /// members do not use these routes.
    consensus: Option<Consensus>,
}

impl LargeBodies {
    pub(super) fn new(bytes_max: usize, consensus: Option<Consensus>) -> Self {
        let memory = Arc::new(Semaphore::new(TOTAL_BYTES_MAX));
        Self { memory, bytes_max, transfer_timeout: TRANSFER_TIMEOUT, consensus }
    }

    fn is_from_member(&self, request: &Request) -> bool {
        let Some(consensus) = &self.consensus else { return false };
        let proof = request.headers().get(PROOF_HEADER).and_then(|proof| proof.to_str().ok()?.parse().ok());
        proof.is_some_and(|proof: ProcessSecret| consensus.is_proof_of_member(&proof))
    }
}

/// Middleware that delays requests with large bodies until memory is available.
pub(super) async fn limit(State(large): State<LargeBodies>, request: Request, next: Next) -> Response {
    let content_length = request.body().size_hint().exact().and_then(|bytes| usize::try_from(bytes).ok());
    let bytes = content_length.unwrap_or(usize::MAX).min(large.bytes_max);
    if bytes <= SMALL_BYTES_MAX || large.is_from_member(&request) {
        return next.run(request).await;
    }
    let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
    let Ok(Ok(_permit)) = timeout(2 * large.transfer_timeout, large.memory.acquire_many(permits)).await
    else {
        let detail = "too many other requests with large bodies are being read; retry later";
        return ProblemResponse::from_code(ErrorCode::Overloaded, detail).into_response();
    };
    let deadline = Instant::now() + large.transfer_timeout;
    next.run(request.map(|body| with_deadline(body, deadline))).await
}

/// Returns a body that fails if it has not arrived by `deadline`.
fn with_deadline(body: Body, deadline: Instant) -> Body {
    let late = || axum::Error::new("the body did not arrive in time");
    Body::from_stream(try_unfold(body.into_data_stream(), move |mut data| async move {
        let next = timeout_at(deadline, data.next()).await.map_err(|_| late())?;
        Ok::<_, axum::Error>(next.transpose()?.map(|bytes| (bytes, data)))
    }))
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use axum::{Router, body::Bytes, http::StatusCode, middleware::from_fn_with_state, routing::post};
    use futures_util::stream;
    use tower::ServiceExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_bodies_release_their_memory_for_others() {
        let large = LargeBodies {
            memory: Arc::new(Semaphore::new(2 * SMALL_BYTES_MAX)),
            transfer_timeout: Duration::from_millis(200),
            ..LargeBodies::new(2 * SMALL_BYTES_MAX, None)
        };
        let read = post(async |body: Bytes| body.len().to_string());
        let router = Router::new().route("/", read).layer(from_fn_with_state(large, limit));
        let send = async |body: Body| {
            let request = Request::post("/").body(body).unwrap();
            router.clone().oneshot(request).await.unwrap().status()
        };
        let incomplete = || {
            let start = stream::iter([Ok::<_, axum::Error>(Bytes::from_static(b"{"))]);
            Body::from_stream(start.chain(stream::once(pending())))
        };
        let complete = |bytes: usize| Body::from(vec![b' '; bytes]);
        // The last body gets the memory that the first one releases after its timeout.
        let (slow, small, other) = tokio::join!(
            send(incomplete()),
            send(complete(SMALL_BYTES_MAX)),
            send(complete(SMALL_BYTES_MAX + 1))
        );
        assert_eq!((slow, small, other), (StatusCode::BAD_REQUEST, StatusCode::OK, StatusCode::OK));
    }
}
