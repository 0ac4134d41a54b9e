//! DescribeTransactions (65), version 0: describes transactional ids that this broker coordinates.

use std::sync::Arc;

use coordinator::transactions::{DescribeTransaction, TransactionDescription};
use futures_util::future::join_all;
use kafka_wire::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse,
    describe_transactions::{TopicData, TransactionState},
};

use super::prelude::*;
use crate::cost::{CALL_BYTES, repeats::distinct};

impl Api for DescribeTransactionsRequest {
    const PERMISSION: Permission = Permission::new(
        Need::TransactionalId(Operation::Describe),
        "Describe on the transactional ids; topics without Describe are omitted",
    );
    const COST: Cost<Self> = Cost { item_bytes: CALL_BYTES / 2, merge_repeats, ..Cost::DESCRIPTION };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let states = request.transactional_ids.into_iter().map(|id| describe(&context, id));
    DescribeTransactionsResponse {
        transaction_states: join_all(states).await,
        ..DescribeTransactionsResponse::default()
    }
}

async fn describe(context: &RequestContext, transactional_id: String) -> TransactionState {
    let request = DescribeTransaction { transactional_id: transactional_id.as_str().into() };
    match context.call_transaction_coordinator(&transactional_id, request).await {
        Ok(description) => state(transactional_id, description),
        Err(error_code) => TransactionState { error_code, transactional_id, ..TransactionState::default() },
    }
}

fn state(transactional_id: String, description: TransactionDescription) -> TransactionState {
    let topics = description.topics.into_iter();
    let topics =
        topics.map(|topic| TopicData { topic: topic.topic.to_string(), partitions: topic.partitions });
    TransactionState {
        error_code: ErrorCode::NONE,
        transactional_id,
        transaction_state: description.status.as_str().to_owned(),
        transaction_timeout_ms: description.timeout_ms,
        transaction_start_time_ms: description.start_timestamp_ms.unwrap_or(-1),
        producer_id: description.producer.id.0,
        producer_epoch: description.producer.epoch,
        topics: topics.collect(),
    }
}

fn authorize(
    mut request: DescribeTransactionsRequest,
    guard: &Guard<'_>,
) -> Verdict<DescribeTransactionsRequest> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.transactional_ids.into_iter().partition(|id| guard.transactional_id(Operation::Describe, id));
    request.transactional_ids = allowed;
    let refused = |transactional_id| TransactionState {
        error_code: ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        transactional_id,
        ..TransactionState::default()
    };
    let refused: Vec<_> = denied.into_iter().map(refused).collect();
    Verdict::Allowed(
        request,
        Box::new(|response, guard| {
            for state in &mut response.transaction_states {
                state.topics.retain(|topic| guard.sees_topic(&topic.topic));
            }
            response.transaction_states.extend(refused);
        }),
    )
}

fn merge_repeats(request: &mut DescribeTransactionsRequest) {
    distinct(&mut request.transactional_ids);
}
