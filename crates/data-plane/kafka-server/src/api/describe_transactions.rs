//! DescribeTransactions (65), version 0: describes transactional ids that this broker coordinates.

use std::sync::Arc;

use coordinator::transactions::{DescribeTransaction, TransactionDescription};
use futures_util::future::join_all;
use kafka_wire::{
    ErrorCode,
    messages::{
        DescribeTransactionsRequest, DescribeTransactionsResponse,
        describe_transactions::{TopicData, TransactionState},
    },
};

use super::shared::RequestContext;

pub(super) async fn handle(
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
