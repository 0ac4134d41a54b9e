//! ListTransactions (66), versions 0 to 2: lists the transactional ids that this broker
//! coordinates. Clients send it to every broker.

use std::{collections::BTreeSet, sync::Arc};

use common::{CollectTree, pool::Class};
use coordinator::{
    ProducerId, compile_regular_expression,
    transactions::{ListTransactions, ListedTransaction, TransactionStatus},
};
use kafka_wire::messages::{
    ListTransactionsRequest, ListTransactionsResponse, list_transactions::TransactionState,
};

use super::prelude::*;
use crate::{
    cost::{LONG_WORK_BYTES, repeats::distinct},
    errors,
};

/// Kafka transaction states that this broker never uses. They are still valid in a filter.
const UNUSED_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

/// Each coordinator copies the producer ids, and compares each with each transaction. The handler
/// applies longer filters itself.
const COORDINATOR_FILTERS_MAX: usize = 100;

impl Api for ListTransactionsRequest {
    const PERMISSION: Permission = Permission::new(
        Need::Listing(&Need::TransactionalId(Operation::Describe)),
        "Describe on the transactional ids; others are omitted",
    );
    const COST: Cost<Self> = Cost { merge_repeats, state_bytes: |_, _| LONG_WORK_BYTES, ..Cost::DESCRIPTION };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: ListTransactionsRequest) -> ListTransactionsResponse {
    let statuses: Vec<_> =
        request.state_filters.iter().filter_map(|name| TransactionStatus::parse(name)).collect();
    let matches_none = statuses.is_empty() && !request.state_filters.is_empty();
    let is_unknown =
        |name: &String| TransactionStatus::parse(name).is_none() && !UNUSED_STATES.contains(&name.as_str());
    let unknown_state_filters = request.state_filters.into_iter().filter(is_unknown).collect();
    let response = ListTransactionsResponse { unknown_state_filters, ..ListTransactionsResponse::default() };
    // A client without any permission would see none of the ids.
    if matches_none || context.requester().class == Class::Guest {
        return response;
    }
    // The pattern is applied here, on the client's thread for long work, to keep coordinators free.
    let pattern = request.transactional_id_pattern.filter(|pattern| !pattern.is_empty());
    let Ok(pattern) = pattern.as_deref().map(compile_regular_expression).transpose() else {
        return ListTransactionsResponse { error_code: ErrorCode::INVALID_REGULAR_EXPRESSION, ..response };
    };
    let producer_ids: BTreeSet<i64> = request.producer_id_filters.into_iter().collect_tree();
    let is_long_filter = producer_ids.len() > COORDINATOR_FILTERS_MAX;
    let list = ListTransactions {
        statuses,
        producer_ids: producer_ids.iter().copied().filter(|_| !is_long_filter).map(ProducerId).collect(),
        duration_ms: Some(request.duration_filter).filter(|duration_ms| *duration_ms >= 0),
    };
    match list_all(&context, &list).await {
        Ok(mut transaction_states) => {
            transaction_states.retain(|it| !is_long_filter || producer_ids.contains(&it.producer_id));
            if let Some(pattern) = pattern {
                transaction_states.retain(|TransactionState { transactional_id: id, .. }| {
                    context.permissions().sees(ResourceType::TransactionalId, id) && pattern.is_match(id)
                });
            }
            ListTransactionsResponse { transaction_states, ..response }
        }
        Err(error_code) => ListTransactionsResponse { error_code, ..response },
    }
}

async fn list_all(
    context: &RequestContext,
    request: &ListTransactions,
) -> Result<Vec<TransactionState>, ErrorCode> {
    let replies = context.server.transactions.call_all(&context.client.session.owner(), request).await;
    let mut states = Vec::new();
    for reply in replies.map_err(errors::from_coordinator_error)? {
        let listed = reply.map_err(|error| errors::from_transaction_error(&error))?;
        states.extend(listed.into_iter().map(state));
    }
    Ok(states)
}

fn state(listed: ListedTransaction) -> TransactionState {
    TransactionState {
        transactional_id: listed.transactional_id.as_str().to_owned(),
        producer_id: listed.producer_id.0,
        transaction_state: listed.status.as_str().to_owned(),
    }
}

fn authorize(request: ListTransactionsRequest, _: &Guard<'_>) -> Verdict<ListTransactionsRequest> {
    Verdict::Allowed(
        request,
        Box::new(|response, guard| {
            response.transaction_states.retain(|state| {
                guard.permissions().sees(ResourceType::TransactionalId, &state.transactional_id)
            });
        }),
    )
}

fn merge_repeats(request: &mut ListTransactionsRequest) {
    distinct(&mut request.state_filters);
}
