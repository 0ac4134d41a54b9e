//! `GET /api/v1/topics/{topic}/partitions/{p}/records`: reads records of one partition.
//!
//! The partition leader serves the request. Other brokers forward it once and return the leader's
//! response.

use std::{io::Write as _, sync::Arc, time::Duration};

use auth::Permissions;
use axum::{
    body::Body,
    extract::State,
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header},
    response::{IntoResponse as _, Response},
};
use common::{BrokerId, Offset, PartitionId, Topic};
use http_api::{
    ErrorCode, Problem, headers,
    records::{PAGE_RECORDS_MAX, ReadRecordsQuery, RecordPage, WAIT_MS_MAX},
};
use http_server::{PathParams, ProblemResponse, QueryParams};
use metadata_client::http::HttpResponse;
use record_service::{
    Peers, RecordService, condition::Condition, convert, local_read::read_local, permissions::check_again,
    problems,
};
use replica_manager::{DecompressionBusy, ReservedMemory};
use runtime::clock;
use schemas::page_decoder;
use tokio::time::Instant;

use super::page_body::PageBody;
use crate::context::Context;

/// How long to retry while the leader changes.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a leader works on a forwarded read. A missing response would open a circuit breaker
/// of the other broker, although the read may only wait for its own user's memory.
const FORWARDED_TIMEOUT: Duration = Duration::from_millis(4_500);

/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Handles `READ_RECORDS`.
pub(crate) async fn read(
    State(context): State<Arc<Context>>,
    PathParams((topic, partition)): PathParams<(String, PartitionId)>,
    QueryParams(query): QueryParams<ReadRecordsQuery>,
    permissions: Permissions,
    uri: Uri,
    request_headers: HeaderMap,
) -> Result<Response, ProblemResponse> {
    let gateway = &context.records;
    let mut query = check(query)?;
    let filter = filter_of(&query)?;
    let wait_end = Instant::now() + Duration::from_millis(query.max_wait_ms);
    let mut deadline = Instant::now() + LEADER_TIMEOUT;
    let is_forwarded = request_headers.contains_key(headers::FORWARDED_BY);
    loop {
        let topic = gateway.topic(&topic).await?;
        let started = Instant::now();
        let result = match RecordService::leader(&topic, partition) {
            Ok(leader) if leader == gateway.broker_id => {
                let decoder = page_decoder(
                    &context.schema_cache,
                    &permissions,
                    topic.topic_name.as_str(),
                    query.format,
                );
                let read = tokio::select! {
                    biased;
                    read = read_local(gateway, &topic, partition, &query, &filter, decoder) => read,
                    () = tokio::time::sleep_until(wait_end + FORWARDED_TIMEOUT), if is_forwarded => {
                        Err(problems::decompression_busy(&DecompressionBusy))
                    }
                };
                read.map(|(page, memory)| respond(&page, &request_headers, memory))
            }
            Ok(leader) if !is_forwarded => {
                let uri = with_wait(&uri, query.max_wait_ms);
                forward(gateway, leader, &uri, &request_headers, query.max_wait_ms).await
            }
            // Only the broker that has forwarded the request can send it to the new leader.
            Ok(leader) => {
                let detail = format!(
                    "broker {leader} leads {}-{partition}, not broker {}",
                    topic.topic_name, gateway.broker_id
                );
                return Err(Problem::new(ErrorCode::LeaderNotAvailable, detail)
                    .with("brokerId", leader.0)
                    .into());
            }
            Err(problem) => Err(problem),
        };
        // Waiting for records does not use up the time to find a leader.
        deadline += Instant::now().min(wait_end).saturating_duration_since(started);
        let is_retried = |problem: &Problem| match problem.code {
            ErrorCode::LeaderUnreachable => has_new_leader(gateway, &topic, partition),
            code => code == ErrorCode::LeaderNotAvailable,
        };
        match result {
            Err(problem) if is_retried(&problem) && Instant::now() < deadline => {
                // The next attempt uses newer metadata, or finds that the leader is ready.
                tokio::time::sleep(RETRY_PAUSE).await;
                query.max_wait_ms = clock::as_ms(wait_end.saturating_duration_since(Instant::now()));
            }
            result => {
                check_again(&permissions, topic.topic_name.as_str())?;
                return result.map_err(ProblemResponse::from);
            }
        }
    }
}

/// Whether a partition has had an election since `before` was read from the metadata.
fn has_new_leader(gateway: &RecordService, before: &Topic, partition: PartitionId) -> bool {
    let epoch = |topic: &Topic| Some(topic.partitions.get(usize::try_from(partition.0).ok()?)?.leader_epoch);
    gateway.image.read(|state| epoch(state.topic_by_id(before.topic_id)?)) > epoch(before)
}

/// Replaces the parameter `maxWaitMs`.
fn with_wait(uri: &Uri, max_wait_ms: u64) -> Uri {
    let wait = format!("maxWaitMs={max_wait_ms}");
    let pairs = uri.query().unwrap_or_default().split('&');
    let pairs: Vec<&str> =
        pairs.map(|pair| if pair.starts_with("maxWaitMs=") { &wait } else { pair }).collect();
    format!("{}?{}", uri.path(), pairs.join("&")).parse().unwrap_or_else(|_| uri.clone())
}

fn check(query: ReadRecordsQuery) -> Result<ReadRecordsQuery, Problem> {
    let out_of_range = |name: &str, value: u64, max: u64| {
        let detail = format!("query: `{name}` is {value}; the maximum is {max}");
        Problem::new(ErrorCode::InvalidParameter, detail)
            .with("parameter", name)
            .with("value", value)
            .with("bound", max)
    };
    let as_u64 = |value: usize| u64::try_from(value).unwrap_or(u64::MAX);
    match query.max_records {
        Some(records) if records > PAGE_RECORDS_MAX => {
            Err(out_of_range("maxRecords", as_u64(records), as_u64(PAGE_RECORDS_MAX)))
        }
        _ if query.max_wait_ms > WAIT_MS_MAX => {
            Err(out_of_range("maxWaitMs", query.max_wait_ms, WAIT_MS_MAX))
        }
        _ => Ok(query),
    }
}

fn filter_of(query: &ReadRecordsQuery) -> Result<convert::RecordFilter, Problem> {
    let condition = query.condition.as_deref().map(Condition::parse).transpose().map_err(|reason| {
        let detail = format!("query: `where` {reason}; an example is `value.total>100`");
        Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "where")
    })?;
    Ok(convert::RecordFilter { key: query.key.clone(), contains: query.contains.clone(), condition })
}

/// Returns the page as one JSON object or with one record per line.
fn respond(page: &RecordPage, headers: &HeaderMap, memory: Option<ReservedMemory>) -> Response {
    const LINES: &str = "application/x-ndjson";
    let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let mut text = PageBody::new(memory);
    // Serializing the API's own types cannot fail.
    if !accept.is_some_and(|accept| accept.contains(LINES)) {
        let _ = serde_json::to_writer(&mut text, page);
        let headers = [(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))];
        return (headers, text).into_response();
    }
    for record in &page.records {
        let _ = serde_json::to_writer(&mut text, record);
        let _ = text.write_all(b"\n");
    }
    let number = |offset: Offset| HeaderValue::from(offset.0);
    let headers = [
        (header::CONTENT_TYPE, HeaderValue::from_static(LINES)),
        (HeaderName::from_static(headers::NEXT_OFFSET), number(page.next_offset)),
        (HeaderName::from_static(headers::HIGH_WATERMARK), number(page.high_watermark)),
    ];
    (headers, text).into_response()
}

/// Forwards the request to the leader and returns its response.
pub(super) async fn forward(
    gateway: &RecordService,
    leader: BrokerId,
    uri: &Uri,
    request_headers: &HeaderMap,
    max_wait_ms: u64,
) -> Result<Response, Problem> {
    let path = uri.path_and_query().map_or("/", |it| it.as_str());
    let mut request = Peers::request(Method::GET, path, request_headers)
        .timeout(LEADER_TIMEOUT + Duration::from_millis(max_wait_ms));
    request.headers.extend(request_headers.get(header::ACCEPT).map(|value| (header::ACCEPT, value.clone())));
    match gateway.peers.send(leader, request).await {
        Ok(HttpResponse { status: StatusCode::SERVICE_UNAVAILABLE, body, .. })
            if serde_json::from_slice::<Problem>(&body)
                .is_ok_and(|it| it.code == ErrorCode::LeaderNotAvailable) =>
        {
            Err(Problem::new(
                ErrorCode::LeaderNotAvailable,
                format!("broker {leader} is no longer the leader"),
            ))
        }
        Ok(reply) => {
            let mut response = Response::new(Body::from(reply.body));
            *response.status_mut() = reply.status;
            for name in [header::CONTENT_TYPE.as_str(), headers::NEXT_OFFSET, headers::HIGH_WATERMARK] {
                if let (Ok(name), Some(value)) = (HeaderName::try_from(name), reply.headers.get(name)) {
                    response.headers_mut().insert(name, value.clone());
                }
            }
            Ok(response)
        }
        Err(error) => Err(problems::no_response(ErrorCode::LeaderUnreachable, leader, &error)),
    }
}
