//! `POST /api/v1/transactions`: writes records to several topics. `read_committed` consumers
//! receive all of them or none.

use std::sync::Arc;

use access::Operation;
use auth::Permissions;
use axum::{
    Json,
    extract::{Request, State},
};
use common::Topic;
use http_api::{
    ErrorCode, Problem,
    records::{NewRecord, WrittenRecord},
    transactions::{TopicRecords, TransactionRequest, TransactionResponse, WrittenTopicRecords},
};
use http_server::{NoQueryParams, ProblemResponse};
use kafka_client::{Delivery, TransactionError, TransactionFailure, TransactionalProducer};
use record_service::{RecordService, decoded_record::DecodedRecord, problems};
use runtime::connections::current_client;

use super::{
    produce::{idempotency_key, unsupported_key},
    request_body,
    schemas::{self, RecordEncoder},
};
use crate::context::Context;

/// Write records to several topics in a transaction
///
/// Readers with `isolation=readCommitted` get all records or none.
#[utoipa::path(
    post,
    path = http_api::paths::TRANSACTIONS,
    tag = "records",
    operation_id = "writeTransaction",
    request_body = TransactionRequest,
    responses(
        (status = 200, description = "The transaction is committed", body = TransactionResponse),
        (status = 400, description = "Invalid records", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "A topic does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "Body or record too large", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The transaction is aborted", body = Problem, content_type = "application/problem+json"),
        (status = 504, description = "The transaction may or may not be committed", body = Problem, content_type = "application/problem+json"),
    ),
)]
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
    let mut encoder = RecordEncoder::new(context, permissions);
    for TopicRecords { topic: name, records, key_schema, value_schema } in &mut topics {
        permissions.require_topic(Operation::Write, name)?;
        let topic = context.records.topic(name).await?;
        let encoded = encoder.encode(records, &[key_schema.take(), value_schema.take()]).await;
        encoded.map_err(|problem| problem.with("topicName", name.as_str()))?;
        schemas::validate(context, &topic, records, &encoder.allowance).await?;
        known.push((topic, records.as_slice()));
    }
    Ok(Json(commit(&context.records, &known).await?))
}

/// Writes the records and commits. After an error other than COMMIT_UNKNOWN, no record is visible.
async fn commit(
    gateway: &RecordService,
    topics: &[(Arc<Topic>, &[NewRecord])],
) -> Result<TransactionResponse, Problem> {
    let mut reserved = gateway.transactional_producers.reserve(&current_client().0).await?;
    let mut producer = reserved.take(&gateway.cluster()?).await.map_err(|error| not_committed(&error))?;
    let written = match send(gateway, &mut producer, topics).await {
        Ok(written) => written,
        Err(problem) => {
            if producer.abort().await.is_ok() {
                reserved.put_back(producer);
            }
            return Err(problem);
        }
    };
    match producer.commit().await {
        Ok(()) => reserved.put_back(producer),
        Err(error @ TransactionError::Abortable(_)) => {
            if producer.abort().await.is_ok() {
                reserved.put_back(producer);
            }
            return Err(not_committed(&error));
        }
        Err(error) => return Err(Problem::new(ErrorCode::CommitUnknown, error.to_string())),
    }
    let topics = topics.iter().zip(written).map(|((topic, _), records)| WrittenTopicRecords {
        topic: topic.topic_name.to_string(),
        records: records.iter().map(PendingRecord::written).collect(),
    });
    Ok(TransactionResponse { topics: topics.collect() })
}

/// A record in an open transaction.
struct PendingRecord {
    delivery: Delivery,
    /// Timestamp that consumers will see, if it is known.
    timestamp: Option<i64>,
}

impl PendingRecord {
    /// Returns the record's position. It is known after the commit, which waits for all records.
    fn written(&self) -> WrittenRecord {
        let ack = self.delivery.try_acked().and_then(Result::ok);
        WrittenRecord {
            partition: ack.map(|ack| ack.partition).unwrap_or_default(),
            offset: ack.and_then(|ack| ack.offset),
            timestamp: self.timestamp,
        }
    }
}

/// Begins a transaction and sends the records of each topic.
async fn send(
    gateway: &RecordService,
    producer: &mut TransactionalProducer,
    topics: &[(Arc<Topic>, &[NewRecord])],
) -> Result<Vec<Vec<PendingRecord>>, Problem> {
    producer.begin().await.map_err(|error| not_committed(&error))?;
    let mut sent = Vec::with_capacity(topics.len());
    for (topic, records) in topics {
        let default_partition = gateway.next_partition(topic);
        let mut pending = Vec::with_capacity(records.len());
        for record in *records {
            let decoded = DecodedRecord::new(record, topic, gateway.wall_clock())?;
            let partition = decoded.partition.unwrap_or(default_partition);
            RecordService::check_partition(topic, partition)?;
            let headers = decoded.headers();
            let record = decoded.with_headers(&headers);
            let delivery = producer.send(topic.topic_name.as_str(), Some(partition), &record).await;
            let delivery = delivery.map_err(|error| not_committed(&error))?;
            pending.push(PendingRecord { delivery, timestamp: decoded.visible_timestamp(topic, gateway) });
        }
        sent.push(pending);
    }
    Ok(sent)
}

/// Returns the problem for a transaction that will never commit. None of its records become
/// visible, even those whose outcome is unknown.
fn not_committed(error: &TransactionError) -> Problem {
    let problem = match error {
        TransactionError::Abortable(TransactionFailure::Record(error)) => problems::from_produce_error(error),
        TransactionError::Abortable(TransactionFailure::Coordinator(cause))
        | TransactionError::Fenced(cause)
        | TransactionError::Unavailable(cause)
        | TransactionError::Fatal(cause) => problems::from_cluster_error(cause),
        TransactionError::Abortable(TransactionFailure::OffsetsCancelled)
        | TransactionError::InvalidState { .. } => Problem::new(ErrorCode::Internal, error.to_string()),
    };
    match problem.code {
        ErrorCode::CommitUnknown => {
            Problem { fields: problem.fields, ..Problem::new(ErrorCode::LeaderUnreachable, problem.detail) }
        }
        _ => problem,
    }
}
