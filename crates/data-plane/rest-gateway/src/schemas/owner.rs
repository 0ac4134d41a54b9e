//! Runs a request on the owner of the registry: on this broker, or forwarded once.

use std::time::Duration;

use axum::http::{Method, StatusCode};
use bytes::Bytes;
use common::BrokerId;
use futures_util::future::BoxFuture;
use http_api::{
    headers,
    schemas::{RegistryCode, RegistryError, routes},
};
use metadata_client::RetryPolicy;
use record_service::Peers;
use tokio::time::{Instant, sleep};

use super::{Reply, by_id, changes, reads, request::RegistryRequest};
use crate::forward::{COORDINATOR_TIMEOUT, RETRY_PAUSE, check_metadata, read_error, relay};

/// How long the owner can take to respond. A comparison waits for those of other users.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(25);

/// Retries while the registry has no owner. Also returns whether there was more than one attempt.
pub(super) async fn run(request: &RegistryRequest, body: &Bytes) -> (Reply, bool) {
    // Only the broker that has forwarded a request can send it to a new owner.
    let is_forwarded = request.parts.headers.contains_key(headers::FORWARDED_BY);
    let deadline = Instant::now() + COORDINATOR_TIMEOUT;
    let mut is_repeated = false;
    loop {
        let context = &request.context;
        let owner = context.schemas.topic().coordinator_of("").filter(|id| *id != context.broker_id);
        let reply = match (check_metadata(context), owner) {
            (Err(problem), _) => Err(problem.into()),
            (Ok(()), Some(owner)) if !is_forwarded => forward(request, body, owner).await,
            (Ok(()), Some(owner)) => {
                Err(RegistryError::unavailable(format!("broker {owner} owns the registry")))
            }
            (Ok(()), None) => run_here(request, body).await,
        };
        let is_unavailable = reply.as_ref().is_err_and(|error| error.code == RegistryCode::UNAVAILABLE);
        if !is_unavailable || is_forwarded || Instant::now() >= deadline {
            return (reply, is_repeated);
        }
        is_repeated = true;
        sleep(RETRY_PAUSE).await;
    }
}

fn run_here<'a>(request: &'a RegistryRequest, body: &'a [u8]) -> BoxFuture<'a, Reply> {
    use routes::{
        COMPATIBILITY, CONFIG, CONTEXT, CONTEXTS, GUID_DETAILS, GUID_IDS, ID_DETAILS, ID_SUBJECTS,
        ID_VERSIONS, IMPORT, METADATA, MIRROR, MODE, REFERENCED_BY, SCHEMAS, SCOPE_CONFIG, SCOPE_MODE,
        SUBJECT, SUBJECTS, VERSION, VERSION_COMPATIBILITY, VERSION_TEXT, VERSIONS,
    };
    match (request.parts.method.as_str(), request.route()) {
        ("POST", VERSIONS) => Box::pin(changes::register(request, body)),
        ("POST", SUBJECT) => Box::pin(reads::look_up(request, body)),
        ("DELETE", SUBJECT | VERSION) => Box::pin(changes::delete(request)),
        (_, VERSION | VERSION_TEXT | METADATA) => Box::pin(reads::version(request)),
        (_, VERSIONS) => Box::pin(reads::versions(request)),
        (_, REFERENCED_BY) => Box::pin(reads::referenced_by(request)),
        (_, COMPATIBILITY | VERSION_COMPATIBILITY) => Box::pin(reads::check_compatibility(request, body)),
        (_, SUBJECTS) => Box::pin(reads::subjects(request)),
        (_, SCHEMAS) => Box::pin(reads::schemas(request)),
        (_, CONTEXTS) => Box::pin(reads::contexts(request)),
        (_, ID_SUBJECTS | ID_VERSIONS | GUID_IDS) => Box::pin(by_id::uses(request)),
        (_, ID_DETAILS | GUID_DETAILS) => Box::pin(by_id::details(request)),
        (_, CONFIG | SCOPE_CONFIG) => Box::pin(changes::config(request, body)),
        (_, MODE | SCOPE_MODE) => Box::pin(changes::mode(request, body)),
        (_, CONTEXT) => Box::pin(changes::delete_context(request)),
        (_, IMPORT) => Box::pin(changes::import(request, body)),
        (_, MIRROR) => Box::pin(changes::mirror(request, body)),
        _ => Box::pin(async { Err(RegistryError::new(RegistryCode::INTERNAL, "the route has no handler")) }),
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
