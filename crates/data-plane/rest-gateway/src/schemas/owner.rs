//! Runs a request on the owner of the registry: on this broker, or forwarded once.

use std::time::Duration;

use axum::http::{Method, StatusCode};
use bytes::Bytes;
use common::BrokerId;
use coordinator_runtime::routing::{COORDINATOR_TIMEOUT, RETRY_PAUSE, check_metadata};
use futures_util::future::BoxFuture;
use http_api::headers;
use metadata_client::RetryPolicy;
use record_service::Peers;
use registry::{RegistryCode, RegistryError};
use tokio::time::{Instant, sleep};

use super::{reply::Reply, request::RegistryRequest};
use crate::forward::{read_error, relay};

/// How long the owner can take to respond. A comparison waits for those of other users.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(25);

/// Processes a request and its body on the owner.
pub(super) type OwnerHandler = for<'a> fn(&'a RegistryRequest, &'a [u8]) -> BoxFuture<'a, Reply>;

/// Retries while the registry has no owner. Also returns whether there was more than one attempt.
pub(super) async fn run(request: &RegistryRequest, body: &Bytes, handler: OwnerHandler) -> (Reply, bool) {
    // Only the broker that has forwarded a request can send it to a new owner.
    let is_forwarded = request.parts.headers.contains_key(headers::FORWARDED_BY);
    let deadline = Instant::now() + COORDINATOR_TIMEOUT;
    let mut is_repeated = false;
    loop {
        let context = &request.context;
        let owner = context.schemas.topic().coordinator_of("").filter(|id| *id != context.broker_id);
        let reply = match (check_metadata(&context.image), owner) {
            (Err(problem), _) => Err(problem.into()),
            (Ok(()), Some(owner)) if !is_forwarded => forward(request, body, owner).await,
            (Ok(()), Some(owner)) => {
                Err(RegistryError::unavailable(format!("broker {owner} owns the registry")))
            }
            (Ok(()), None) => handler(request, body).await,
        };
        let is_unavailable = reply.as_ref().is_err_and(|error| error.code == RegistryCode::UNAVAILABLE);
        if !is_unavailable || is_forwarded || Instant::now() >= deadline {
            return (reply, is_repeated);
        }
        is_repeated = true;
        sleep(RETRY_PAUSE).await;
    }
}

async fn forward(request: &RegistryRequest, body: &Bytes, owner: BrokerId) -> Reply {
    let method = &request.parts.method;
    // The response to HEAD would lack the body of an error.
    let method = if method == Method::HEAD { &Method::GET } else { method };
    let mut forwarded = Peers::request(method.clone(), request.original_path(), &request.parts.headers);
    forwarded.body = Some(body.clone()).filter(|body| !body.is_empty());
    let response = request.context.records.peers.open(owner, forwarded.timeout(RESPONSE_TIMEOUT)).await;
    let response = response.map_err(|error| {
        let reason = format!("the owner of the registry (broker {owner}) did not respond: {error}");
        // A second deletion of `latest` would delete another version.
        let mut policy = RetryPolicy::new(method, method != Method::DELETE);
        policy.record_no_response(&error);
        if policy.allows_retry() {
            RegistryError::unavailable(reason)
        } else {
            RegistryError::outcome_unknown(reason)
        }
    })?;
    if response.status == StatusCode::SERVICE_UNAVAILABLE {
        let failed = || RegistryError::unavailable(format!("the request to broker {owner} failed"));
        return Err(read_error(response).await.unwrap_or_else(failed));
    }
    let added = response.headers.get(headers::ADDED_VERSION).cloned();
    let mut relayed = relay(response);
    if let Some(added) = added {
        relayed.headers_mut().insert(headers::ADDED_VERSION, added);
    }
    Ok(relayed)
}
