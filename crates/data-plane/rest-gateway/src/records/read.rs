//! `GET /api/v1/topics/{topic}/partitions/{p}/records`: reads records of one partition.
//!
//! The partition leader serves the request. Other brokers forward it once and return the leader's
//! response.

use std::{io::Write as _, sync::Arc, time::Duration};

use access::{Operation, ResourceType};
use axum::{
    body::Body,
    extract::State,
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header},
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use common::{BrokerId, Offset, PartitionId, Topic};
use http_api::{
    ErrorCode, Problem, headers,
    records::{
        Isolation, PAGE_RECORDS, PAGE_RECORDS_MAX, ReadRecordsQuery, RecordPage, StartOffset, WAIT_MS_MAX,
    },
};
use metadata_client::{HttpError, http::HttpResponse};
use record_batch::Batch;
use replica_manager::partition::{
    DecompressionBusy, DecompressionJob, OffsetLookup, OffsetSpec, Partition, PartitionError, PartitionEvent,
    PartitionOffsets, ReadRecords, Reader, ReservedMemory,
};
use runtime::{
    Permissions, blocking,
    budget::{Owner, Turn},
    clock,
    connections::current_client,
    http::{PathParams, ProblemResponse, QueryParams},
};
use tokio::{sync::Notify, time::Instant};

use super::{condition::Condition, convert, gateway::RecordGateway, page_body::PageBody, problems};
use crate::{context::Context, forward::invalid_url};

/// Maximum size of the batches that are read for one page, in bytes.
pub(super) const READ_BYTES_MAX: usize = 1 << 20;

/// Uncompressed batches up to this size, in bytes, are converted on the current thread.
const SMALL_BYTES: usize = 64 << 10;

/// Maximum memory that a page uses per byte of its batches. A control character takes six bytes in
/// JSON, and the text is copied once.
const GROWTH_MAX: usize = 12;

/// How long to retry while the leader changes.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a leader works on a forwarded read. A missing response would open a circuit breaker
/// of the other broker, although the read may only wait for its own user's memory.
const FORWARDED_TIMEOUT: Duration = Duration::from_millis(4_500);

/// How long a read waits for the earlier reads of its client.
const READ_TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Read records
///
/// If no new records are available, the request waits up to `maxWaitMs`. With
/// `Accept: application/x-ndjson`, the response has one record per line. The headers
/// `X-Next-Offset` and `X-High-Watermark` contain the offsets.
#[utoipa::path(
    get,
    path = http_api::paths::PARTITION_RECORDS,
    tag = "records",
    operation_id = "readRecords",
    params(
        ("topic" = String, Path, description = "The topic"),
        ("partition" = i32, Path, description = "The partition"),
        ReadRecordsQuery,
    ),
    responses(
        (status = 200, description = "The records and the next offset", body = RecordPage),
        (status = 404, description = "The topic or partition does not exist, or the partition has no leader", body = Problem, content_type = "application/problem+json"),
        (status = 416, description = "The offset does not exist; the response contains the valid range", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The leader does not respond", body = Problem, content_type = "application/problem+json"),
    ),
)]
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
        if request_headers.get(EXPECTED_TOPIC_ID).is_some_and(|id| *id != topic.topic_id.to_string()) {
            return Err(replaced_topic(topic.topic_name.as_str()).into());
        }
        let started = Instant::now();
        let result = match RecordGateway::leader(&topic, partition) {
            Ok(leader) if leader == gateway.broker_id => {
                let read = tokio::select! {
                    biased;
                    read = read_local(gateway, &topic, partition, &query, &filter) => read,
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
                let detail = format!("broker {leader} leads the partition, not broker {}", gateway.broker_id);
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
fn has_new_leader(gateway: &RecordGateway, before: &Topic, partition: PartitionId) -> bool {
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

/// Checks Read after the records were read. While a request waits, a topic or its records can
/// arrive together with a DENY. Mode `report` does not count the request a second time.
pub(super) fn check_again(permissions: &Permissions, topic: &str) -> Result<(), Problem> {
    if permissions.with_gate(|gate| gate.sees(Operation::Read, ResourceType::Topic, topic)) {
        return Ok(());
    }
    permissions.require_topic(Operation::Read, topic)
}

/// The header with which a broker names the topic id to which its offset belongs. After a deletion,
/// the name can refer to another topic.
pub(crate) const EXPECTED_TOPIC_ID: header::HeaderName = header::HeaderName::from_static("x-topic-id");

pub(crate) fn replaced_topic(name: &str) -> Problem {
    Problem::new(ErrorCode::LeaderNotAvailable, format!("topic `{name}` has been deleted or replaced; retry"))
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

/// Reads a partition that this broker leads. Also returns the memory that the page uses.
async fn read_local(
    gateway: &RecordGateway,
    topic: &Topic,
    partition: PartitionId,
    query: &ReadRecordsQuery,
    filter: &convert::RecordFilter,
) -> Result<(RecordPage, Option<ReservedMemory>), Problem> {
    let name = topic.topic_name.as_str();
    let problem = |error: PartitionError| problems::from_partition_error(&error, name, partition);
    let replica = gateway.partitions.get_by_id(topic.topic_id, partition);
    let replica = replica.ok_or_else(|| problem(PartitionError::Unknown))?;
    let isolation = match query.isolation {
        Isolation::ReadUncommitted => replica::Isolation::ReadUncommitted,
        Isolation::ReadCommitted => replica::Isolation::ReadCommitted,
    };
    let from = start_offset(&replica, query.offset, isolation).await.map_err(problem)?;
    let mut request = convert::PageRequest {
        partition,
        from,
        records_max: query.max_records.unwrap_or(PAGE_RECORDS),
        format: query.format,
        filter: filter.clone(),
        aborted: Vec::new(),
    };
    let deadline = Instant::now() + Duration::from_millis(query.max_wait_ms);
    let (notify, (owner, _)) = (Arc::new(Notify::new()), current_client());
    // The watch starts before the first read, so no record is missed.
    let _watch = replica.watch(PartitionEvent::Committed, &notify);
    loop {
        let turn = if filter.is_set() { Some(search_turn(gateway, &replica, &owner).await?) } else { None };
        let reading = tokio::time::timeout(READ_TURN_TIMEOUT, gateway.reads.take(&owner)).await;
        let reading = reading.map_err(|_| problems::decompression_busy(&DecompressionBusy))?;
        let (offsets, mut read) = read_batches(&replica, isolation, request.from).await.map_err(problem)?;
        request.aborted = read.aborted.take().unwrap_or_default();
        let pieces = read.take_batches();
        let has_batches = !pieces.is_empty();
        if turn.is_some() {
            gateway.searches.charge(pieces.iter().map(Bytes::len).sum());
        }
        let (page, memory);
        (page, request, memory) = convert_on_thread(&replica, pieces, request)
            .await
            .map_err(|busy| problems::decompression_busy(&busy))?;
        // Other reads continue while this one waits for new records.
        drop((turn, reading));
        let page = page.map_err(|unreadable| problems::unreadable_record(&unreadable, name, partition))?;
        request.from = page.next;
        // A search returns after each part of the log, so that the client can report progress.
        let is_searched = has_batches && request.filter.is_set();
        let is_complete =
            !page.records.is_empty() || (has_batches && request.records_max == 0) || is_searched;
        if !is_complete && has_batches {
            // These records are invisible to consumers, for example because their transaction was
            // aborted. Visible records may follow, so keep reading.
            continue;
        }
        if is_complete || tokio::time::timeout_at(deadline, notify.notified()).await.is_err() {
            let page = RecordPage {
                records: page.records,
                high_watermark: offsets.high_watermark,
                last_stable_offset: offsets.last_stable,
                log_start_offset: offsets.log_start,
                next_offset: page.next,
            };
            return Ok((page, memory));
        }
    }
}

/// Waits until the current client may search. It first needs room for another page, so that it does
/// not wait for that while it holds a turn that other users need.
async fn search_turn(gateway: &RecordGateway, replica: &Partition, owner: &Owner) -> Result<Turn, Problem> {
    let deadline = Instant::now() + READ_TURN_TIMEOUT;
    while replica.services().decompression().waits_for_client() {
        if Instant::now() >= deadline {
            return Err(problems::decompression_busy(&DecompressionBusy));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    gateway.searches.wait_for_turn(owner).await
}

/// The converted page, the request for the next one, and the memory that the page uses.
type ConversionResult =
    (Result<convert::ConvertedPage, convert::UnreadableRecord>, convert::PageRequest, Option<ReservedMemory>);

/// Converts batches to JSON. Large or compressed batches are converted on another thread.
pub(super) async fn convert_on_thread(
    replica: &Partition,
    pieces: Vec<Bytes>,
    request: convert::PageRequest,
) -> Result<ConversionResult, DecompressionBusy> {
    let batches = pieces.iter().flat_map(|piece| Batch::all(piece)).flatten();
    let decompression_memory_bytes =
        batches.map(|batch| batch.decompression_memory_bytes()).max().unwrap_or(0);
    let bytes = pieces.iter().map(Bytes::len).sum::<usize>();
    let Some(job) = conversion_job(bytes, decompression_memory_bytes) else {
        return Ok((convert::convert_page(&pieces, &request), request, None));
    };
    let convert = move || (convert::convert_page(&pieces, &request), request);
    let ((page, request), memory) = replica.services().decompression().run(job, convert).await?;
    Ok((page, request, Some(memory)))
}

/// Returns the job that converts `bytes` of batches to JSON. `None` if the work is small enough for
/// the current thread.
pub(super) fn conversion_job(
    bytes: usize,
    decompression_memory_bytes: usize,
) -> Option<DecompressionJob<'static>> {
    let is_compressed = decompression_memory_bytes > 0;
    let page_bytes = if is_compressed { convert::PAGE_MEMORY_BYTES } else { GROWTH_MAX * bytes };
    let memory_bytes = decompression_memory_bytes + page_bytes.min(convert::PAGE_MEMORY_BYTES);
    (is_compressed || bytes > SMALL_BYTES).then_some(DecompressionJob::Read { memory_bytes })
}

async fn read_batches(
    replica: &Arc<Partition>,
    isolation: replica::Isolation,
    from: Offset,
) -> Result<(PartitionOffsets, ReadRecords), PartitionError> {
    let reader = Reader { isolation, leader_epoch: None, last_fetched_epoch: None, from_follower: false };
    let planned = replica.plan_loaded_read(reader, from, READ_BYTES_MAX).await?;
    let offsets = planned.offsets.clone();
    if planned.is_ready() {
        return Ok((offsets, planned.read()?));
    }
    Ok((offsets, blocking::run(move || planned.read()).await?))
}

async fn start_offset(
    replica: &Arc<Partition>,
    offset: StartOffset,
    isolation: replica::Isolation,
) -> Result<Offset, PartitionError> {
    let spec = match offset {
        StartOffset::At(offset) => return Ok(offset),
        StartOffset::Earliest => OffsetSpec::Earliest,
        StartOffset::Latest => OffsetSpec::Latest,
        StartOffset::Since(timestamp_ms) => OffsetSpec::Since(timestamp_ms),
    };
    let found = match replica.offset(spec, isolation, None)? {
        OffsetLookup::Known(offset, _) => return Ok(offset),
        search => {
            if let OffsetSpec::Since(timestamp_ms) = spec
                && let Some(found) = replica.find_copied(timestamp_ms).await?
            {
                return Ok(found.offset);
            }
            let job = DecompressionJob::Read { memory_bytes: convert::PAGE_MEMORY_BYTES };
            replica.services().decompression().run(job, move || search.find()).await
        }
    };
    let found = found.map_err(|busy| PartitionError::Storage(busy.to_string()))?.0?;
    match found {
        Some(found) => Ok(found.offset),
        // No record is that recent yet, so start after the last one.
        None => match replica.offset(OffsetSpec::Latest, isolation, None)? {
            OffsetLookup::Known(offset, _) => Ok(offset),
            OffsetLookup::Search(_) => Err(PartitionError::OffsetNotAvailable),
        },
    }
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
    gateway: &RecordGateway,
    leader: BrokerId,
    uri: &Uri,
    request_headers: &HeaderMap,
    max_wait_ms: u64,
) -> Result<Response, Problem> {
    let unreachable =
        |detail: String| Problem::new(ErrorCode::LeaderUnreachable, detail).with("brokerId", leader.0);
    let path = uri.path_and_query().map_or("/", |it| it.as_str());
    let request = gateway.request_to(leader, Method::GET, path);
    let unregistered = || unreachable(format!("the leader (broker {leader}) is not registered"));
    let mut request =
        request.ok_or_else(unregistered)?.timeout(LEADER_TIMEOUT + Duration::from_millis(max_wait_ms));
    gateway.admit(leader)?;
    // The leader charges its memory to the user.
    for name in [header::ACCEPT, EXPECTED_TOPIC_ID, HeaderName::from_static(headers::ON_BEHALF_OF)] {
        request.headers.extend(request_headers.get(&name).map(|value| (name.clone(), value.clone())));
    }
    match gateway.send(leader, request).await {
        Ok(HttpResponse { status: StatusCode::NOT_FOUND, body, .. })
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
        Err(HttpError::InvalidUrl { detail, .. }) => Err(invalid_url(leader, &detail)),
        Err(error) => {
            Err(unreachable(format!("cannot fetch records from the leader (broker {leader}): {error}")))
        }
    }
}
