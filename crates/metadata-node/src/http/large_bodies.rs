//! Limits for the memory and the transfer time of large request bodies.
//!
//! Handlers read the whole body before they check its contents. Without a fair share for each
//! sender, a client that sends slowly could fill the memory of a node, or block all other bodies.

use std::{sync::Arc, time::Duration};

use auth::ClientSession;
use axum::{
    body::{Body, HttpBody},
    extract::{FromRequestParts as _, Request, State},
    http::request::Parts,
    middleware::Next,
    response::{IntoResponse, Response},
};
use common::{
    ProcessSecret,
    pool::{Class, Owner},
};
use futures_util::{StreamExt, stream::try_unfold};
use http_api::ErrorCode;
use http_server::body_bytes_max;
use runtime::budget::{Budget, LongWork};
use tokio::time::{Instant, timeout, timeout_at};

use super::{api::Api, author::Author, kv::MEMORY_WAIT_MAX, problem_response::ProblemResponse};
use crate::raft::{Consensus, net::PROOF_HEADER};

/// Maximum size of a small body in bytes. Small bodies are not limited, so heartbeats and votes
/// never wait.
const SMALL_BYTES_MAX: usize = 32 * 1024;
/// A body of this size in bytes is processed outside of the threads that serve connections.
const LONG_WORK_BYTES: usize = 256 * 1024;
/// Maximum transfer time of a large body. Requests wait up to twice as long for memory.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

/// The memory that large bodies share.
#[derive(Clone)]
pub(super) struct LargeBodies {
    senders: Senders,
    memory: Budget,
    threads: Arc<LongWork>,
}

/// The senders that some routes expect.
#[derive(Clone)]
enum Senders {
    /// Clients, and brokers that forward their requests.
    Clients(Arc<Api>),
    /// The other members of the quorum. Requests with their proof never wait for memory.
    Members(Consensus),
}

impl LargeBodies {
    /// Creates the limits of the REST API.
    pub(super) fn of_clients(api: &Arc<Api>) -> Self {
        Self {
            senders: Senders::Clients(Arc::clone(api)),
            memory: api.pools.bodies.clone(),
            threads: Arc::default(),
        }
    }

    /// Creates the limits of the RPCs between nodes.
    pub(super) fn of_members(consensus: Consensus, memory: Budget) -> Self {
        Self { senders: Senders::Members(consensus), memory, threads: Arc::default() }
    }

    fn is_from_member(&self, request: &Request) -> bool {
        let Senders::Members(consensus) = &self.senders else { return false };
        let proof = request.headers().get(PROOF_HEADER).and_then(|proof| proof.to_str().ok()?.parse().ok());
        proof.is_some_and(|proof: ProcessSecret| consensus.is_proof_of_member(&proof))
    }

    /// Returns the party that is charged for a request, its class, and how long it can wait.
    async fn sender(&self, parts: &mut Parts) -> Result<(Owner, Class, Duration), ProblemResponse> {
        let Senders::Clients(api) = &self.senders else {
            let owner = parts.extensions.get::<Arc<ClientSession>>().map(|session| session.owner());
            return Ok((owner.unwrap_or_default(), Class::Ordinary, 2 * TRANSFER_TIMEOUT));
        };
        let author = Author::from_request_parts(parts, api).await?;
        let Author::User(session) = &author else {
            return Ok((Owner::Cluster, Class::Administrator, 2 * TRANSFER_TIMEOUT));
        };
        let wait_max = if session.via().is_some() { MEMORY_WAIT_MAX } else { 2 * TRANSFER_TIMEOUT };
        Ok((author.owner(), author.class(&api.authorizer.permissions(session)), wait_max))
    }
}

/// Middleware that delays requests with large bodies until their sender has memory.
pub(super) async fn limit(State(large): State<LargeBodies>, request: Request, next: Next) -> Response {
    let content_length = request.body().size_hint().exact().and_then(|bytes| usize::try_from(bytes).ok());
    let bytes = content_length.unwrap_or(usize::MAX).min(body_bytes_max(request.extensions()));
    if bytes <= SMALL_BYTES_MAX || large.is_from_member(&request) {
        return next.run(request).await;
    }
    let (mut parts, body) = request.into_parts();
    let (owner, class, wait_max) = match large.sender(&mut parts).await {
        Ok(sender) => sender,
        Err(problem) => return problem.into_response(),
    };
    let account = large.memory.account(owner.clone(), class);
    let Ok(_memory) = timeout(wait_max, account.reserve(bytes)).await else {
        let detail = format!("the share of {owner} in the memory for large bodies is full; retry later");
        return ProblemResponse::from_code(ErrorCode::Overloaded, detail).into_response();
    };
    let request = Request::from_parts(parts, body);
    let deadline = Instant::now() + TRANSFER_TIMEOUT;
    let response = Box::pin(next.run(request.map(|body| with_deadline(body, deadline))));
    if bytes < LONG_WORK_BYTES || owner == Owner::Cluster {
        return response.await;
    }
    large.threads.thread_of(&owner).run_in_steps(response).await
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

    use axum::{body::Bytes, http::StatusCode};
    use common::ListenerName;
    use futures_util::{FutureExt as _, future::join_all, stream};
    use tower::ServiceExt;

    use super::*;
    use crate::http::tests::harness::TestNode;

    #[tokio::test(start_paused = true)]
    async fn slow_bodies_delay_only_their_sender_and_release_their_memory() {
        let node = TestNode::leading().await;
        let send = async |peer: &str, body: Body| {
            let mut request = Request::put("/api/v1/kv/keys/a").body(body).unwrap();
            let session = ClientSession::anonymous(ListenerName::REST, peer.parse().unwrap());
            request.extensions_mut().insert(Arc::new(session));
            node.router.clone().oneshot(request).await.unwrap().status()
        };
        let incomplete = || {
            let start = stream::iter([Ok::<_, axum::Error>(Bytes::from_static(b"{"))]);
            Body::from_stream(start.chain(stream::once(pending())))
        };
        let complete = |bytes: usize| Body::from(format!("{:bytes$}", r#"{"value": 1}"#));
        // Each of these bodies reserves the maximum size. The last ones wait for the first ones.
        let mut slow = Box::pin(join_all((0..16).map(|_| send("10.0.0.1:1", incomplete()))));
        assert!((&mut slow).now_or_never().is_none());
        let started = Instant::now();
        assert_eq!(send("10.0.0.1:2", complete(SMALL_BYTES_MAX)).await, StatusCode::OK);
        assert_eq!(send("10.0.0.2:1", complete(60_000)).await, StatusCode::OK);
        assert!(Instant::now() < started + TRANSFER_TIMEOUT);
        assert_eq!(slow.await, [StatusCode::BAD_REQUEST; 16]);
    }
}
