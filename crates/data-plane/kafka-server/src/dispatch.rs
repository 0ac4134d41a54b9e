//! Reads the header of a request, and starts it within its span and its quota.

use std::sync::{Arc, Mutex, OnceLock, atomic::AtomicBool};

use auth::quotas::measure;
use bytes::Bytes;
use futures_util::FutureExt;
use kafka_wire::{ApiKey, encode_response, header::IncomingRequest};
use runtime::{
    cpu,
    spans::{self, Span},
};
use tokio::time::Instant;

use crate::{
    Server,
    admission::{Handler, admit},
    api::{
        api_versions,
        shared::{Client, RequestContext, join_pieces},
    },
    quotas::{RequestQuota, TimeCharge},
    reader::Request,
    rules::Schedule,
    writer::{PendingOutcome, RequestOutcome},
};

/// Finds the handler of an API. A direct call would compile all handlers in this crate.
pub(crate) type Handlers = fn(ApiKey) -> Handler;

/// Starts processing a request. The connection awaits outcomes in request order. An error closes
/// the connection.
pub(crate) async fn start(
    server: &Arc<Server>,
    handlers: Handlers,
    client: &Arc<Client>,
    request: Request,
    quota: RequestQuota,
) -> Result<PendingOutcome, String> {
    let arrived = Instant::now();
    let incoming = IncomingRequest::read(&request.bytes).map_err(|error| error.to_string())?;
    let (header, body) = match incoming {
        IncomingRequest::Request { header, body } => (header, body),
        IncomingRequest::UnsupportedApiVersions { correlation_id } => {
            let response = api_versions::unsupported();
            let frame = encode_response(correlation_id, 0, &response).map_err(|error| error.to_string())?;
            server.metrics.request(ApiKey::ApiVersions.name(), arrived.elapsed());
            return Ok(std::future::ready(RequestOutcome::Response(join_pieces(&frame, Vec::new()))).boxed());
        }
    };
    let handler = handlers(header.key);
    if handler.schedule != Schedule::Prompt {
        cpu::forfeit_credit();
    }
    let context = RequestContext {
        server: Arc::clone(server),
        client: Arc::clone(client),
        header,
        memory: request.memory,
        processing_memory: Mutex::default(),
        accounts: request.accounts,
        permissions: (!client.permissions.is_unlimited()).then(|| client.permissions.for_request()),
        body_bytes: body.len(),
        request_bytes: request.bytes.len(),
        is_pipelined: request.is_pipelined,
        is_long_work: false,
        has_stale_metadata: AtomicBool::new(false),
        closing_reason: OnceLock::new(),
        error: OnceLock::new(),
        arrived,
        quota,
    };
    context.client.connection.note_request(context.client_id(), arrived);
    match request_span(&context) {
        Some(span) => Box::pin(start_traced(context, handler, body, span)).await,
        None => start_charged(context, handler, body).await,
    }
}

/// Starts a tracing span for a request. Requests from other brokers get none, unless they write
/// records on behalf of REST API clients.
fn request_span(context: &RequestContext) -> Option<Span> {
    if !spans::is_enabled() {
        return None;
    }
    let key = context.header.key;
    let client_id = context.client_id();
    if key != ApiKey::Produce && context.is_from_broker() {
        return None;
    }
    let mut span = spans::start_request(key.name(), None)?;
    span.set("messaging.system", "kafka").set("messaging.client.id", client_id);
    span.set("client.address", context.client.session.address().to_string());
    Some(span)
}

/// Like [`start_charged`], but also keeps the request's span open until the response is ready.
async fn start_traced(
    context: RequestContext,
    handler: Handler,
    body: Bytes,
    mut span: Span,
) -> Result<PendingOutcome, String> {
    let parent = Some(span.context());
    let pending = match spans::within(parent, start_charged(context, handler, body)).await {
        Ok(pending) => pending,
        Err(reason) => {
            span.fail(&reason);
            return Err(reason);
        }
    };
    let outcome = async move {
        let outcome = spans::within(parent, pending).await;
        if let RequestOutcome::Close(reason) = &outcome {
            span.fail(reason);
        }
        drop(span);
        outcome
    };
    Ok(outcome.boxed())
}

/// Like [`admit`], but also charges the processing time to the client if a request quota
/// applies.
async fn start_charged(
    context: RequestContext,
    handler: Handler,
    body: Bytes,
) -> Result<PendingOutcome, String> {
    match context.time_charge() {
        Some(charge) => Box::pin(start_timed(context, handler, body, charge)).await,
        None => admit(context, handler, &body).await,
    }
}

/// Like [`admit`], but also charges the processing time to the client.
async fn start_timed(
    context: RequestContext,
    handler: Handler,
    body: Bytes,
    charge: TimeCharge,
) -> Result<PendingOutcome, String> {
    let (pending, started) = measure(admit(context, handler, &body)).await;
    let pending = pending?;
    let outcome = async move {
        let (outcome, finished) = measure(pending).await;
        charge.charge(started + finished);
        outcome
    };
    Ok(outcome.boxed())
}
