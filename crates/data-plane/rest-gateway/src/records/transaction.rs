//! `POST /api/v1/transactions`: writes records to several topics. `read_committed` consumers
//! receive all of them or none.

use std::sync::Arc;

use access::Operation;
use auth::Permissions;
use axum::{
    Json,
    extract::{Request, State},
};
use http_api::{
    ErrorCode, Problem,
    transactions::{TopicRecords, TransactionRequest, TransactionResponse},
};
use http_server::{NoQueryParams, ProblemResponse};
use record_service::transaction::commit;
use schemas::RecordEncoder;

use super::{
    produce::{idempotency_key, unsupported_key},
    request_body,
};
use crate::context::Context;

/// Handles `WRITE_TRANSACTION`.
pub(crate) async fn write_transaction(
    State(context): State<Arc<Context>>,
    _: NoQueryParams,
    permissions: Permissions,
    request: Request,
) -> Result<Json<TransactionResponse>, ProblemResponse> {
    if idempotency_key(request.headers())?.is_some() {
        return Err(unsupported_key("a transaction").into());
    }
    request_body::process(&context, request, |body| check_and_commit(&context, &permissions, body)).await
}

async fn check_and_commit(
    context: &Context,
    permissions: &Permissions,
    TransactionRequest { mut topics }: TransactionRequest,
) -> Result<Json<TransactionResponse>, ProblemResponse> {
    if topics.iter().all(|topic| topic.records.is_empty()) {
        let problem = Problem::new(ErrorCode::InvalidRequest, "`topics` has no records; send at least one");
        return Err(problem.with("field", "topics").into());
    }
    let mut known = Vec::with_capacity(topics.len());
    let mut encoder = RecordEncoder::new(&context.records, &context.schema_cache, permissions);
    for TopicRecords { topic: name, records, key_schema, value_schema } in &mut topics {
        permissions.require_topic(Operation::Write, name)?;
        let topic = context.records.topic(name).await?;
        let encoded = encoder.encode(records, &[key_schema.take(), value_schema.take()]).await;
        encoded.map_err(|problem| problem.with("topicName", name.as_str()))?;
        encoder.validate(&topic, records).await?;
        known.push((topic, records.as_slice()));
    }
    Ok(Json(commit(&context.records, &known).await?))
}
