//! Decodes a request within its limits, reserves its cost and starts it.

use std::sync::Mutex;

use bytes::Bytes;
use futures_util::{FutureExt, future::BoxFuture};
use kafka_wire::{
    Request,
    codec::{CostLimit, DecodeProblem},
};
use runtime::budget::{Class, OwnerThread, Reservation};

use crate::{
    api::shared::RequestContext,
    cost::{Cost, LONG_WORK_BYTES},
    memory::UNRESERVED_BYTES,
    rules::Schedule,
    writer::PendingOutcome,
};

/// A connection yields to others before it starts a request with this cost.
const YIELD_BYTES: usize = 128 << 10;

/// The part of a row that starts a request.
#[derive(Clone, Copy)]
pub(crate) struct Handler {
    pub(crate) schedule: Schedule,
    pub(crate) decode: fn(RequestBody<'_>) -> DecodedRequest,
}

/// The encoded body of a request, and the maximum of its cost.
#[derive(Clone, Copy)]
pub(crate) struct RequestBody<'a> {
    context: &'a RequestContext,
    bytes: &'a Bytes,
    cost_max: usize,
}

/// The result of decoding a request.
pub(crate) enum DecodedRequest {
    Valid {
        cost: usize,
        start: Box<dyn FnOnce(RequestContext) -> StartedRequest + Send>,
    },
    TooExpensive,
    /// The connection is closed for this reason.
    Invalid(String),
}

/// A request whose handler has been called.
pub(crate) enum StartedRequest {
    /// The request runs after the earlier requests of its connection.
    InTurn(PendingOutcome),
    /// The first step runs before the connection reads its next request.
    Pipelined(BoxFuture<'static, PendingOutcome>),
}

impl RequestBody<'_> {
    /// Decodes a request and merges its repeated items. `start` receives it once it has memory.
    pub(crate) fn decode<R: Request + Send + 'static>(
        self,
        rule: &Cost<R>,
        start: impl FnOnce(RequestContext, R) -> StartedRequest + Send + 'static,
    ) -> DecodedRequest {
        let limit = CostLimit { item_bytes: rule.item_bytes, bytes_max: self.cost_max };
        let (mut request, cost) = match R::from_body_within(self.bytes, self.context.version(), limit) {
            Ok(decoded) => decoded,
            Err(error) if matches!(*error.problem, DecodeProblem::Cost { .. }) => {
                return DecodedRequest::TooExpensive;
            }
            Err(error) => return DecodedRequest::Invalid(error.to_string()),
        };
        (rule.merge_repeats)(&mut request);
        let cost = cost.saturating_add((rule.extra_bytes)(&request));
        if cost > self.cost_max {
            return DecodedRequest::TooExpensive;
        }
        let cost =
            cost.saturating_add((rule.state_bytes)(&request, self.context)).min(cost_max(self.context));
        DecodedRequest::Valid { cost, start: Box::new(move |context| start(context, request)) }
    }
}

/// Starts a request once its cost is reserved. An error closes the connection.
pub(crate) async fn admit(
    mut context: RequestContext,
    handler: Handler,
    bytes: &Bytes,
) -> Result<PendingOutcome, String> {
    let decode = handler.decode;
    let mut memory = Reservation::default();
    let (cost, start) = loop {
        let body = RequestBody { context: &context, bytes, cost_max: LONG_WORK_BYTES };
        let mut decoded = decode(body);
        if matches!(decoded, DecodedRequest::TooExpensive) && cost_max(&context) > body.cost_max {
            let decode_all = || decode(RequestBody { cost_max: cost_max(&context), ..body });
            decoded = context.long_work_thread().run_unreserved(decode_all).boxed().await;
        }
        let (cost, start) = match decoded {
            DecodedRequest::Valid { cost, start } => (cost, start),
            DecodedRequest::TooExpensive => return Err(too_expensive(&context)),
            DecodedRequest::Invalid(reason) => return Err(reason),
        };
        let account = &context.accounts.processing;
        if (cost <= UNRESERVED_BYTES && !context.is_pipelined) || account.try_grow(&mut memory, cost) {
            break (cost, start);
        }
        // Only the encoded request has memory in which it can wait.
        drop((start, memory));
        memory = account.reserve(cost).await;
    };
    context.processing_memory = Mutex::new(memory);
    if cost >= YIELD_BYTES {
        tokio::task::yield_now().await;
    }
    let is_long = cost >= LONG_WORK_BYTES && handler.schedule != Schedule::WithGroup;
    let thread = is_long.then(|| context.long_work_thread());
    context.is_long_work = thread.is_some();
    let pending = match (start(context), &thread) {
        (StartedRequest::InTurn(pending), _) => pending,
        (StartedRequest::Pipelined(first_step), None) => first_step.await,
        (StartedRequest::Pipelined(first_step), Some(thread)) => thread.run(first_step).await,
    };
    Ok(match thread {
        Some(thread) => async move { thread.run(pending).await }.boxed(),
        None => pending,
    })
}

fn cost_max(context: &RequestContext) -> usize {
    match context.accounts.class {
        Class::Guest => LONG_WORK_BYTES,
        _ => context.server.limits.processing_bytes_max,
    }
}

fn too_expensive(context: &RequestContext) -> String {
    let remedy = match context.accounts.class {
        Class::Guest => "log in as a user with permissions",
        _ => "raise `queued.max.request.bytes`",
    };
    format!(
        "the items and names of a {} request need more than {} bytes of memory; send fewer in one \
         request, or {remedy}",
        context.header.key.name(),
        cost_max(context),
    )
}

impl RequestContext {
    pub(crate) fn long_work_thread(&self) -> OwnerThread {
        self.server.memory.long_work.thread_of(&self.accounts.owner)
    }
}
