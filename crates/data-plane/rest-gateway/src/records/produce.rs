//! `POST /api/v1/topics/{topic}/records`: writes records.

use std::sync::Arc;

use auth::Permissions;
use axum::{
    Json,
    extract::{Request, State},
    http::{HeaderMap, header},
    response::{IntoResponse as _, Response},
};
use common::Topic;
use http_api::{
    ErrorCode, Problem, headers,
    records::{Acks, ProduceRequest, RecordOutcome},
};
use http_server::{BodyReader, NoQueryParams, PathParams, ProblemResponse};
use record_service::{
    idempotent::{self, ProducerIdentity},
    problems::DESCRIBED_PROBLEMS_MAX,
    produce::write_records,
};
use schemas::RecordEncoder;
use uuid::Uuid;

use super::{bulk, request_body};
use crate::context::Context;

/// Handles `PRODUCE`.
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
    let mut encoder = RecordEncoder::new(&context.records, &context.schema_cache, permissions);
    encoder.encode(&mut records, &[key_schema, value_schema]).await?;
    // These batches are not shared. Only their leaders know if they are retries, which always pass.
    if let Some(identity) = identity {
        return respond(idempotent::write(&context.records, topic, &records, identity).await);
    }
    encoder.validate(topic, &records).await?;
    respond(write_records(&context.records, topic, &records, acks).await)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_determines_the_status_of_a_failed_request() {
        let failed = |code| RecordOutcome::Problem { problem: Box::new(Problem::new(code, "")) };
        let outcomes = vec![failed(ErrorCode::LeaderNotAvailable), failed(ErrorCode::CommitUnknown)];
        assert_eq!(respond(outcomes).into_response().status(), 504);
    }
}
