//! The row of an API, and the three ways to run its handler. Each of them checks the permission.

use std::{future::ready, sync::Arc};

use futures_util::FutureExt;
use kafka_wire::Request;
use runtime::{
    budget::{Owner, Reservation},
    cpu,
};
use tokio::{sync::OwnedSemaphorePermit, time::Instant};

use crate::{
    admission::{DecodedRequest, RequestBody, StartedRequest},
    api::shared::RequestContext,
    cost::Cost,
    memory::ConnectionMemory,
    rights::{Guard, Verdict, allowed},
    rules::{Audit, Permission, Schedule},
    writer::{PendingOutcome, RequestOutcome},
};

/// The row of an API. Nothing has a default, so an API does not compile without all of its rules.
pub(crate) trait Api: Request<Response: Send> + Send + 'static {
    const PERMISSION: Permission;
    const COST: Cost<Self>;
    const AUDIT: Audit;
    const SCHEDULE: Schedule;

    /// Passes the permission check and the handler to one of the `run_` methods of `body`.
    ///
    /// Make it `#[inline]` unless the API carries a steady load. The cold crate `broker` then
    /// compiles the handler.
    fn decode(body: RequestBody<'_>) -> DecodedRequest;
}

/// Removes the resources for which the client lacks the permission.
type Authorize<R> = fn(R, &Guard<'_>) -> Verdict<R>;

/// Returns the response if the client may not send the request at all.
type Refuse<R> = fn(&R, &Guard<'_>) -> Option<<R as Request>::Response>;

impl RequestBody<'_> {
    /// Runs a request after the earlier requests on the connection.
    pub(crate) fn run_in_turn<R: Api, F>(
        self,
        authorize: Authorize<R>,
        handle: fn(Arc<RequestContext>, R) -> F,
    ) -> DecodedRequest
    where
        F: Future<Output = R::Response> + Send + 'static,
    {
        self.decode(&R::COST, move |mut context, request: R| {
            let early_memory = (R::SCHEDULE == Schedule::WithGroup)
                .then(|| [std::mem::take(&mut context.memory), context.take_processing_memory()]);
            let connection = early_memory.is_some().then(|| Arc::clone(&context.client.memory));
            let context = Arc::new(context);
            let outcome = async move {
                cpu::take_turn().await;
                drop(early_memory);
                if const { !R::COST.is_repeatable } {
                    return context.respond(run_checked(&context, request, authorize, handle).await);
                }
                let mut memory = Reservation::default();
                loop {
                    let has_unknown_size = (R::COST.has_unknown_size)(&request);
                    let turn = if has_unknown_size { description_turn(&context).await } else { None };
                    let attempt = run_checked(&context, request.clone(), authorize, handle);
                    let bytes = match context.try_respond(attempt.await, memory) {
                        Ok(outcome) => return outcome,
                        Err(bytes) => bytes,
                    };
                    drop(turn);
                    // The state can grow during the wait.
                    memory = context.accounts.responses.reserve(bytes + bytes / 8).await;
                }
            };
            StartedRequest::InTurn(match connection {
                Some(connection) => end_at_shortage(outcome.boxed(), connection).boxed(),
                None => outcome.boxed(),
            })
        })
    }

    /// Starts a request as soon as it is read. The handler checks each topic.
    pub(crate) fn run_pipelined<R: Api, F>(
        self,
        refuse: Refuse<R>,
        start: fn(RequestContext, R) -> F,
    ) -> DecodedRequest
    where
        F: Future<Output = PendingOutcome> + Send + 'static,
    {
        self.decode(&R::COST, move |context, request| match check_whole(&context, &request, refuse) {
            Some(outcome) => StartedRequest::InTurn(ready(outcome).boxed()),
            None => StartedRequest::Pipelined(start(context, request).boxed()),
        })
    }

    /// Runs a fetch in its turn. The handler checks each topic and reserves memory for records.
    pub(crate) fn run_fetch<R: Api, F>(
        self,
        refuse: Refuse<R>,
        handle: fn(RequestContext, R) -> F,
    ) -> DecodedRequest
    where
        F: Future<Output = RequestOutcome> + Send + 'static,
    {
        self.decode(&R::COST, move |context, request| {
            let outcome = async move {
                if let Some(outcome) = check_whole(&context, &request, refuse) {
                    return outcome;
                }
                handle(context, request).await
            };
            StartedRequest::InTurn(outcome.boxed())
        })
    }
}

/// Returns the refusal of a request whose handler encodes its own response.
fn check_whole<R: Api>(context: &RequestContext, request: &R, refuse: Refuse<R>) -> Option<RequestOutcome> {
    const {
        let needs_turn = R::COST.is_repeatable
            || matches!(R::AUDIT, Audit::Dispatcher)
            || matches!(R::SCHEDULE, Schedule::AfterCatchUp | Schedule::WithGroup);
        assert!(!needs_turn, "only `run_in_turn` applies the rules of this API");
    }
    if context.permissions().is_unlimited() {
        return None;
    }
    refuse(request, &Guard { context }).map(|response| context.respond(response))
}

/// Runs a handler for the parts of a request that the client's permissions allow.
async fn run_checked<R: Api, F: Future<Output = R::Response>>(
    context: &Arc<RequestContext>,
    request: R,
    authorize: Authorize<R>,
    handle: fn(Arc<RequestContext>, R) -> F,
) -> R::Response {
    if R::SCHEDULE == Schedule::AfterCatchUp {
        context.catch_up().await;
    }
    let guard = Guard { context };
    let verdict =
        if context.permissions().is_unlimited() { allowed(request) } else { authorize(request, &guard) };
    let (request, finish) = match verdict {
        Verdict::Allowed(request, finish) => (request, finish),
        Verdict::Refused(response) => return response,
    };
    if matches!(R::AUDIT, Audit::Dispatcher) {
        context.server.authorizer().record_change(&context.client.session, R::KEY.name(), false);
    }
    let mut response = handle(Arc::clone(context), request).await;
    finish(&mut response, &guard);
    response
}

/// Waits until the client's owner can build another response of unknown size. Nodes do not wait.
async fn description_turn(context: &RequestContext) -> Option<OwnedSemaphorePermit> {
    let owner = Some(context.client.session.owner()).filter(|owner| *owner != Owner::Cluster)?;
    // The writer polls a request once before it sends earlier responses, which can take long.
    tokio::task::yield_now().await;
    Some(context.server.memory.descriptions.acquire(owner, 1).await)
}

/// Closes the connection if the requests behind a long wait hold memory that others need.
async fn end_at_shortage(outcome: PendingOutcome, memory: Arc<ConnectionMemory>) -> RequestOutcome {
    tokio::select! {
        biased;
        outcome = outcome => outcome,
        () = memory.release_requested(Instant::now()) => {
            RequestOutcome::Close("requests that wait for a rebalance hold memory that others need".to_owned())
        }
    }
}
