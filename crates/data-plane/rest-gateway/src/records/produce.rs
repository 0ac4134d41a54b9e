//! `POST /api/v1/topics/{topic}/records`: writes records.

use std::sync::Arc;

use auth::Permissions;
use axum::{
    Json,
    extract::{Request, State},
    http::{HeaderMap, header},
    response::{IntoResponse as _, Response},
};
use common::{BrokerId, PartitionId, Topic};
use http_api::{
    ErrorCode, Problem, headers,
    records::{Acks, BulkProduceResponse, NewRecord, ProduceRequest, RecordOutcome, WrittenRecord},
};
use http_server::{BodyReader, NoQueryParams, PathParams, ProblemResponse};
use kafka_client::{Delivery, ProduceError, producer::estimate_size};
use record_service::{
    Admissions, RecordService,
    decoded_record::DecodedRecord,
    idempotent::{self, ProducerIdentity},
    problems::{self, DESCRIBED_PROBLEMS_MAX, ProblemLimit},
};
use uuid::Uuid;

use super::{
    bulk, request_body,
    schemas::{self, RecordEncoder},
};
use crate::context::Context;

/// Write records
///
/// With `Content-Type: application/x-ndjson`, each line is a record, and the response is a summary.
#[utoipa::path(
    post,
    path = http_api::paths::RECORDS,
    tag = "records",
    operation_id = "produce",
    params(
        ("topic" = String, Path, description = "The topic"),
        ("Idempotency-Key" = Option<String>, Header, description = "A UUID. If you repeat the request with the same key, its records are written only once."),
    ),
    request_body(content(
        (ProduceRequest = "application/json"),
        (NewRecord = "application/x-ndjson"),
    )),
    responses(
        (status = 200, description = "The result of each record, in the same order", content(
            (Vec<RecordOutcome> = "application/json"),
            (BulkProduceResponse = "application/json"),
        )),
        (status = 400, description = "Invalid records", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "The topic does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "Body or record too large", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "Nothing was written", body = Problem, content_type = "application/problem+json"),
        (status = 504, description = "Records may or may not have been written", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn produce(
    State(context): State<Arc<Context>>,
    PathParams(topic): PathParams<String>,
    _: NoQueryParams,
    permissions: Permissions,
    request: Request,
) -> Result<Response, ProblemResponse> {
    let content_type = request.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let is_lines = content_type.is_some_and(|kind| kind.starts_with("application/x-ndjson"));
    let topic = context.records.topic(&topic).await?;
    let idempotency_key = idempotency_key(request.headers())?;
    if is_lines {
        if idempotency_key.is_some() {
            return Err(unsupported_key("a bulk request").into());
        }
        let (parts, body) = request.into_parts();
        let reader = BodyReader::new(&context.body_memory, &parts);
        let response = bulk::write(&context, &topic, &permissions, reader.transfer(body)).await?;
        return Ok(Json(response).into_response());
    }
    request_body::process(&context, request, |body| {
        produce_json(&context, &permissions, &topic, idempotency_key, body)
    })
    .await
}

async fn produce_json(
    context: &Context,
    permissions: &Permissions,
    topic: &Topic,
    idempotency_key: Option<Uuid>,
    ProduceRequest { mut records, acks, key_schema, value_schema }: ProduceRequest,
) -> Result<Response, ProblemResponse> {
    if records.is_empty() {
        let problem = Problem::new(ErrorCode::InvalidRequest, "`records` is empty; send at least one record");
        return Err(problem.with("field", "records").into());
    }
    if idempotency_key.is_some() && acks != Acks::All {
        return Err(unsupported_key("a request without `acks: all`").into());
    }
    let identity = idempotency_key.map(|key| ProducerIdentity::of_request(key, topic, &records));
    let mut encoder = RecordEncoder::new(context, permissions);
    encoder.encode(&mut records, &[key_schema, value_schema]).await?;
    // These batches are not shared. Only their leaders know if they are retries, which always pass.
    if let Some(identity) = identity {
        return respond(idempotent::write(&context.records, topic, &records, identity).await);
    }
    schemas::validate(context, topic, &records, &encoder.allowance).await?;
    respond(write(&context.records, topic, &records, acks).await)
}

pub(super) fn unsupported_key(request: &str) -> Problem {
    let detail =
        format!("{request} cannot have an Idempotency-Key, because repeated records would not be detected");
    Problem::new(ErrorCode::InvalidRequest, detail).with("header", "Idempotency-Key")
}

pub(super) fn idempotency_key(request_headers: &HeaderMap) -> Result<Option<Uuid>, Problem> {
    let Some(value) = request_headers.get(headers::IDEMPOTENCY_KEY) else { return Ok(None) };
    let text = String::from_utf8_lossy(value.as_bytes());
    headers::parse_idempotency_key(&text).map(Some).ok_or_else(|| {
        let value: String = text.chars().take(100).collect();
        let detail = format!("header Idempotency-Key is `{value}`, which is not a UUID");
        Problem::new(ErrorCode::InvalidParameter, detail)
            .with("header", "Idempotency-Key")
            .with("value", value)
    })
}

/// Returns the results. If no record was written, the whole response is a problem. An unknown
/// outcome takes precedence, because other problems mean that a retry is safe.
fn respond(outcomes: Vec<RecordOutcome>) -> Result<Response, ProblemResponse> {
    let is_written = |outcome: &RecordOutcome| matches!(outcome, RecordOutcome::Written(_));
    let is_unknown = |outcome: &&RecordOutcome| matches!(outcome, RecordOutcome::Problem { problem } if problem.code == ErrorCode::CommitUnknown);
    match outcomes.iter().find(is_unknown).or_else(|| outcomes.first()) {
        Some(RecordOutcome::Problem { problem }) if !outcomes.iter().any(is_written) => {
            let listed: Vec<_> = outcomes.iter().take(DESCRIBED_PROBLEMS_MAX).collect();
            let outcomes = serde_json::to_value(listed).unwrap_or_default();
            Err((**problem).clone().with("records", outcomes).into())
        }
        _ => Ok(Json(outcomes).into_response()),
    }
}

/// Writes records. Order is preserved within each partition.
async fn write(
    gateway: &RecordService,
    topic: &Topic,
    records: &[NewRecord],
    acks: Acks,
) -> Vec<RecordOutcome> {
    let default_partition = gateway.next_partition(topic);
    let mut admissions = gateway.admissions();
    let mut pending = Vec::with_capacity(records.len());
    let mut limit = ProblemLimit::default();
    for record in records {
        let sent =
            PendingRecord::send(gateway, &mut admissions, topic, record, default_partition, acks).await;
        pending.push(sent.map_err(|problem| limit.apply(problem)));
    }
    // A new count, so that the first problem in the order of the records has a description.
    let mut limit = ProblemLimit::default();
    let mut outcomes = Vec::with_capacity(pending.len());
    for record in pending {
        outcomes.push(match record {
            Ok(record) => match record.outcome(gateway).await {
                RecordOutcome::Problem { problem } => {
                    RecordOutcome::Problem { problem: Box::new(limit.apply(*problem)) }
                }
                written @ RecordOutcome::Written(_) => written,
            },
            Err(problem) => RecordOutcome::Problem { problem: Box::new(problem) },
        });
    }
    outcomes
}

/// A record that was sent and is awaiting acknowledgement.
pub(super) struct PendingRecord {
    delivery: Delivery,
    leader: BrokerId,
    /// Timestamp that consumers will see, if it is known.
    timestamp: Option<i64>,
}

impl PendingRecord {
    /// Sends a record. `default_partition` is for records with neither a key nor a partition.
    pub(super) async fn send(
        gateway: &RecordService,
        admissions: &mut Admissions<'_>,
        topic: &Topic,
        record: &NewRecord,
        default_partition: PartitionId,
        acks: Acks,
    ) -> Result<Self, Problem> {
        let decoded = DecodedRecord::new(record, topic, gateway.wall_clock())?;
        let partition = decoded.partition.unwrap_or(default_partition);
        let leader = RecordService::leader(topic, partition)?;
        admissions.admit(leader)?;
        let headers = decoded.headers();
        let record = decoded.with_headers(&headers);
        let name = topic.topic_name.as_str();
        let memory = admissions.buffer.reserve(estimate_size(&record)).await;
        let delivery = admissions.producer(acks)?.send(name, Some(partition), &record).await;
        let delivery = delivery.map_err(|error| problems::from_produce_error(&error))?;
        delivery.hold(memory);
        Ok(Self { delivery, leader, timestamp: decoded.visible_timestamp(topic, gateway) })
    }

    /// Waits for the acknowledgement and returns the result.
    pub(super) async fn outcome(self, gateway: &RecordService) -> RecordOutcome {
        match self.delivery.acked().await {
            Ok(ack) => {
                gateway.peers.record_response(self.leader);
                RecordOutcome::Written(WrittenRecord {
                    partition: ack.partition,
                    offset: ack.offset,
                    timestamp: self.timestamp,
                })
            }
            Err(error) => {
                match &error {
                    ProduceError::NotWritten { code: None, .. } | ProduceError::Unknown { .. } => {
                        gateway.peers.record_failure(self.leader)
                    }
                    ProduceError::NotWritten { code: Some(_), .. } | ProduceError::Refused { .. } => {
                        gateway.peers.record_response(self.leader)
                    }
                    ProduceError::NoProducerId { .. }
                    | ProduceError::TooLarge { .. }
                    | ProduceError::Cluster(_) => {}
                }
                RecordOutcome::Problem { problem: Box::new(problems::from_produce_error(&error)) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_determines_the_status_of_a_failed_request() {
        let failed = |code| RecordOutcome::Problem { problem: Box::new(Problem::new(code, "")) };
        let outcomes = vec![failed(ErrorCode::LeaderNotAvailable), failed(ErrorCode::CommitUnknown)];
        assert_eq!(respond(outcomes).into_response().status(), 504);
    }

    #[test]
    fn only_the_first_problems_of_a_request_have_a_description() {
        let problem = Problem::new(ErrorCode::UnknownPartition, "no partition 9").with("partition", 9);
        let mut limit = ProblemLimit::default();
        assert!((0..DESCRIBED_PROBLEMS_MAX).all(|_| limit.apply(problem.clone()) == problem));
        assert_eq!(limit.apply(problem), Problem::new(ErrorCode::UnknownPartition, ""));
    }
}
