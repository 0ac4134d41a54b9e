//! Produce (0), versions 3 to 13: appends record batches.
//!
//! Records are appended when the request is read, in the order of the requests. Only the wait for
//! the acknowledgement is deferred until earlier requests have completed. This makes pipelining
//! fast and preserves the order that idempotent producers need.
//!
//! - Requests with acks=0 get no response. An error closes the connection, because the client would
//!   not notice it otherwise.
//! - Large batches are prepared on other threads if they must be decompressed, as compacted topics
//!   and `compression.type` require.
//! - A topic can validate records against the schema registry; see [`schemas`].
//! - The first batch of a transaction in a partition waits for the transaction coordinator; see
//!   [`transactional`].
//! - Batches for internal topics are rejected, as in Kafka: only coordinators write to them.
//! - Only brokers can use the ids of single-request producers. Their epochs decide whose ids a
//!   replica evicts.
//! - A client that contacted the wrong broker gets the current leader (KIP-951).

mod new_partitions;
mod schemas;
mod target;
mod transactional;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use access::{Allowed, operations::Write, quota::QuotaKey};
use bytes::Bytes;
use commit_log::{RejectedBatch, TransactionGuard, detach_batch};
use futures_util::FutureExt;
use kafka_wire::messages::{
    ProduceRequest, ProduceResponse,
    produce::{
        BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceData,
        PartitionProduceResponse, TopicProduceResponse,
    },
};
use record_batch::{BatchHeader, Compression, InvalidBatch, ProducerId};
use replica::Acks;
use replica_manager::{
    ClientBatch, LeadershipCheck, Partition, PartitionError, PendingAck, ProducedBatch, SchemaCheck,
    TopicRef, ValidationAllowance,
};
use runtime::{
    cpu,
    spans::{self, Span},
};
use tokio::{
    sync::oneshot::error::TryRecvError,
    time::{Instant, timeout_at},
};

use self::{
    target::{AllowedTopic, AppendError, find_partition},
    transactional::BeginResult,
};
use super::{
    prelude::*,
    shared::topics::{Node, needs_new_leader},
};
use crate::{
    rights::NamedTopic,
    writer::{PendingOutcome, RequestOutcome},
};

/// First version that identifies topics by id.
const TOPIC_IDS_SINCE: i16 = 13;

/// First version that returns the current leader (KIP-951).
const LEADERS_SINCE: i16 = 10;

/// The maximum number of invalid records that a response lists. An error is larger than a record.
const RECORD_ERRORS_MAX: usize = 1_000;

/// A partition whose acknowledgement is pending, with its position in the response.
struct PendingPartition {
    topic_index: usize,
    partition_index: usize,
    partition: Arc<Partition>,
    ack: PendingAck,
}

impl Api for ProduceRequest {
    const PERMISSION: Permission = Permission::new(
        Need::Topic(Operation::Write),
        "Write on the topics; with a transactional id, also Write on it",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Prompt;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        // The functions that access records need the result of `check_topics`.
        body.run_pipelined(|_, _| None, start)
    }
}

async fn start(mut context: RequestContext, request: ProduceRequest) -> PendingOutcome {
    context.charge(QuotaKey::ProducerByteRate, context.body_bytes as f64);
    let acks = match request.acks {
        0 => Some(Acks::None),
        1 => Some(Acks::Leader),
        -1 => Some(Acks::All),
        _ => None,
    };
    let deadline = context.arrived + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let (response, pending) = append_all(&context, &request, acks).await;
    // The records are in the log now, so the request no longer uses memory.
    drop(request);
    context.memory.shrink_to(0);
    finish(context, response, pending, deadline, acks).boxed()
}

/// Appends the batches of a request. Returns the response for all partitions, and the pending
/// acknowledgements.
async fn append_all(
    context: &RequestContext,
    request: &ProduceRequest,
    acks: Option<Acks>,
) -> (ProduceResponse, Vec<PendingPartition>) {
    let topics = writable_topics(context, request).await;
    let mut begun = match request.transactional_id.as_deref() {
        // Boxed, so that non-transactional requests do not reserve memory for this future.
        Some(id) => Box::pin(transactional::begin(context, request, id, &topics)).await,
        None => BTreeMap::new(),
    };
    let mut response = ProduceResponse::default();
    let mut pending = Vec::new();
    let mut record_errors = 0;
    let allowance = &ValidationAllowance::default();
    for (topic_index, (topic, allowed)) in request.topic_data.iter().zip(&topics).enumerate() {
        let mut partition_responses = Vec::with_capacity(topic.partition_data.len());
        for data in &topic.partition_data {
            let begun = begun.remove(&(topic_index, partition_responses.len()));
            let appended = match (allowed, acks) {
                (Err(code), _) => Err((*code, None)),
                (Ok(topic), Some(acks)) => append(context, topic, data, begun, acks, allowance).await,
                (Ok(_), None) => Err((ErrorCode::INVALID_REQUIRED_ACKS, None)),
            };
            let (mut response, ack) = match appended {
                Ok(appended) => appended,
                Err((code, error)) => (failed_partition(data.index, code, error.as_ref()), None),
            };
            record_errors += response.record_errors.len();
            if record_errors > RECORD_ERRORS_MAX {
                response.record_errors = Vec::new();
            }
            if let Some((partition, ack)) = ack {
                let partition_index = partition_responses.len();
                pending.push(PendingPartition { topic_index, partition_index, partition, ack });
            }
            partition_responses.push(response);
        }
        response.responses.push(TopicProduceResponse {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partition_responses,
        });
    }
    (response, pending)
}

/// Checks the permission for each topic, and waits for [`new_partitions`]. A denied topic causes no
/// wait, whose duration would show whether it exists.
async fn writable_topics<'a>(
    context: &RequestContext,
    request: &'a ProduceRequest,
) -> Vec<Result<AllowedTopic<'a>, ErrorCode>> {
    let by_id = context.version() >= TOPIC_IDS_SINCE;
    let topics = request.topic_data.iter().map(|data| TopicRef::new(by_id, &data.name, data.topic_id));
    let mut checked = check_write_permission(context, request.transactional_id.as_deref(), topics);
    for (data, result) in request.topic_data.iter().zip(&mut checked) {
        let topic = TopicRef::new(by_id, &data.name, data.topic_id);
        let lacks_name = result.as_ref().is_err_and(|code| *code == ErrorCode::UNKNOWN_TOPIC_ID);
        if result.is_ok() || lacks_name {
            new_partitions::wait_until_known(context, topic, data).await;
        }
        if lacks_name {
            *result = context.check_topic(topic);
        }
    }
    checked
}

/// Waits for the acknowledgements and returns the response.
async fn finish(
    context: RequestContext,
    mut response: ProduceResponse,
    pending: Vec<PendingPartition>,
    deadline: Instant,
    acks: Option<Acks>,
) -> RequestOutcome {
    let span = if pending.is_empty() { None } else { spans::start_part("wait for replicas") };
    let has_waited = !pending.is_empty();
    for PendingPartition { topic_index, partition_index, partition, mut ack } in pending {
        // Most acknowledgements arrive together with the first one, and need no timer.
        let result = match ack.try_recv() {
            Err(TryRecvError::Empty) => timeout_at(deadline, ack).await.map(Result::ok),
            ready => Ok(ready.ok()),
        };
        let error = match result {
            Ok(Some(Ok(()))) => continue,
            Ok(Some(Err(error))) => error,
            // The partition was removed while the request waited.
            Ok(None) => PartitionError::Unknown,
            Err(_) => partition.ack_timeout_error(),
        };
        let topic = response.responses.get_mut(topic_index);
        let response = topic.and_then(|topic| topic.partition_responses.get_mut(partition_index));
        if let Some(response) = response {
            *response = failed_partition(response.index, error.code(), Some(&error));
        }
    }
    drop(span);
    if has_waited {
        context.server.activity.write_times.add(context.arrived);
    }
    let partitions = || response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let failures = partitions().filter(|partition| !partition.error_code.is_none()).count();
    context.server.metrics.produce_requests.inc_by(partitions().count() as u64);
    context.server.metrics.failed_produce.inc_by(failures as u64);
    if failures > 0 {
        note_error(&context, &response);
    }
    if acks == Some(Acks::None) {
        context.server.metrics.request(context.header.key.name(), context.arrived.elapsed());
        context.record_usage(0, partitions().map(|it| it.error_code).find(|code| !code.is_none()));
        return match partitions().find(|partition| !partition.error_code.is_none()) {
            Some(failed) => {
                RequestOutcome::Close(format!("a request with acks=0 failed: {}", failed.error_code))
            }
            None => RequestOutcome::NoResponse,
        };
    }
    if failures > 0 && context.version() >= LEADERS_SINCE {
        add_leaders(&context, &mut response);
    }
    context.respond(response)
}

/// Names the first topic that has refused a batch, other than for a change of its leader.
fn note_error(context: &RequestContext, response: &ProduceResponse) {
    for topic in &response.responses {
        let mut failed = topic.partition_responses.iter().filter(|it| !it.error_code.is_none());
        let Some(partition) = failed.find(|it| !needs_new_leader(it.error_code)) else { continue };
        let requested = TopicRef::new(context.version() >= TOPIC_IDS_SINCE, &topic.name, topic.topic_id);
        let name =
            context.server.image.read(|state| requested.find(state).map(|it| it.topic_name.to_string()));
        let message = partition.error_message.as_deref().unwrap_or_default();
        return context.note_error(partition.error_code, name.as_deref().unwrap_or(&topic.name), message);
    }
}

type AppendResult = (PartitionProduceResponse, Option<(Arc<Partition>, PendingAck)>);

/// Appends a batch to a partition. `begun` applies only to transactional batches.
async fn append(
    context: &RequestContext,
    topic: &AllowedTopic<'_>,
    data: &PartitionProduceData,
    begun: Option<BeginResult>,
    acks: Acks,
    allowance: &ValidationAllowance,
) -> Result<AppendResult, AppendError> {
    let index = data.index;
    let records = &data.records;
    let has_begun = begun.is_some();
    let (partition, guard) = match begun {
        Some(begun) => begun?,
        None => (find_partition(context, topic.resource().topic, index).await?, None),
    };
    let batch = records.bytes().cloned().unwrap_or_default();
    if batch.is_empty() {
        return Err((ErrorCode::INVALID_RECORD, None));
    }
    // As in Kafka, transactional batches need a transactional id.
    if !has_begun && BatchHeader::parse(&batch).is_ok_and(|header| header.attributes.is_transactional()) {
        return Err((ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, None));
    }
    if !context.is_from_broker() && has_request_producer(&batch) {
        let invalid = InvalidBatch::Malformed("its producer id is reserved for brokers; use InitProducerId");
        return Err((
            ErrorCode::INVALID_RECORD,
            Some(PartitionError::Refused(RejectedBatch::Invalid(invalid))),
        ));
    }
    let batch = detach_batch(batch, context.request_bytes);
    let size_bytes = batch.len() as u64;
    let mut span = spans::start_part("append");
    let produced = produce(context, &partition, batch, acks, guard.as_ref(), allowance).await;
    if let Some(span) = &mut span {
        describe_append(span, &partition, size_bytes, &produced);
    }
    drop(span);
    let produced = produced.map_err(|error| (error.code(), Some(error)))?;
    let appended = produced.appended;
    if !appended.duplicate {
        cpu::credit_records(size_bytes as usize);
        let records = appended.last_offset - appended.base_offset + 1;
        let topic = partition.name().topic.as_str();
        context.server.metrics.messages_in.add(topic, records.unsigned_abs());
        context.server.metrics.bytes_in.add(topic, size_bytes);
        let writer = context.client.writer(context.client_id());
        context.server.activity.traces.add(partition.name(), &produced, writer, context.arrived);
    }
    let response = PartitionProduceResponse {
        index,
        base_offset: appended.base_offset.0,
        log_append_time_ms: appended.log_append_time_ms,
        log_start_offset: produced.log_start.0,
        ..PartitionProduceResponse::default()
    };
    Ok((response, produced.ack.map(|ack| (partition, ack))))
}

fn has_request_producer(batch: &[u8]) -> bool {
    BatchHeader::parse(batch).is_ok_and(|header| ProducerId(header.producer_id).is_of_request())
}

/// Adds the partition and the result to the span of an append.
fn describe_append(
    span: &mut Span,
    partition: &Partition,
    size_bytes: u64,
    produced: &Result<ProducedBatch, PartitionError>,
) {
    let name = partition.name();
    span.set("messaging.destination.name", name.topic.as_str())
        .set("messaging.destination.partition.id", name.partition.to_string())
        .set_number("messaging.message.body.size", size_bytes);
    match produced {
        Ok(produced) => {
            span.set_number("messaging.kafka.offset", produced.appended.base_offset.0);
        }
        Err(error) => span.fail(error),
    }
}

/// Appends a batch. If a large batch must be checked or converted, another thread prepares it.
/// Later requests on the connection wait in the meantime, so that batches keep their order.
async fn produce(
    context: &RequestContext,
    partition: &Arc<Partition>,
    batch: Bytes,
    acks: Acks,
    guard: Option<&TransactionGuard>,
    allowance: &ValidationAllowance,
) -> Result<ProducedBatch, PartitionError> {
    // One request can contain thousands of batches that each expand a thousand times.
    if BatchHeader::parse(&batch).is_ok_and(|header| header.attributes.compression() != Ok(Compression::None))
    {
        cpu::take_turn().await;
    }
    let sent = ClientBatch::new(partition, &batch);
    let prepared = match sent.prepare_if_quick()? {
        Some(prepared) => prepared,
        None => sent.prepare_on_thread(context.memory.bytes()).await?,
    };
    if let Some(settings) = SchemaCheck::required_by(partition) {
        // Boxed, so that other topics do not reserve memory for this future.
        Box::pin(schemas::validate(context, partition, settings, &batch, &prepared, allowance)).await?;
    }
    partition.wait_for_disk().await;
    match partition.produce_async(prepared, acks, guard).await {
        Ok(produced) => Ok(produced),
        Err(error) => Err(LeadershipCheck::confirm_refusal(partition, error, context.arrived).await),
    }
}

fn failed_partition(index: i32, code: ErrorCode, error: Option<&PartitionError>) -> PartitionProduceResponse {
    let record_errors = match error {
        Some(PartitionError::Refused(RejectedBatch::Invalid(invalid))) => {
            let record = |(index, reason): (usize, String)| BatchIndexAndErrorMessage {
                batch_index: i32::try_from(index).unwrap_or(i32::MAX),
                batch_index_error_message: Some(reason),
            };
            invalid.invalid_records().into_iter().map(record).collect()
        }
        Some(PartitionError::InvalidRecords(records)) => records.iter().map(schemas::record_error).collect(),
        _ => Vec::new(),
    };
    PartitionProduceResponse {
        index,
        error_code: code,
        base_offset: -1,
        log_append_time_ms: -1,
        log_start_offset: -1,
        record_errors,
        error_message: error.map(ToString::to_string),
        nothing_appended: matches!(error, Some(PartitionError::NothingAppended(_))),
        ..PartitionProduceResponse::default()
    }
}

/// Adds the current leaders of partitions for which the client contacted the wrong broker.
fn add_leaders(context: &RequestContext, response: &mut ProduceResponse) {
    let by_id = context.version() >= TOPIC_IDS_SINCE;
    let mut nodes = BTreeMap::new();
    for topic in &mut response.responses {
        let name = TopicRef::new(by_id, &topic.name, topic.topic_id);
        for partition in
            topic.partition_responses.iter_mut().filter(|partition| needs_new_leader(partition.error_code))
        {
            let Some((hint, node)) = context.other_leader(name, partition.index) else { continue };
            partition.current_leader =
                LeaderIdAndEpoch { leader_id: hint.leader_id, leader_epoch: hint.leader_epoch };
            nodes.insert(node.id, node);
        }
    }
    let endpoint =
        |node: Node| NodeEndpoint { node_id: node.id, host: node.host, port: node.port, rack: node.rack };
    response.node_endpoints = nodes.into_values().map(endpoint).collect();
}

/// Checks that the client may write to the topics, and in this transaction.
fn check_write_permission<'a>(
    context: &RequestContext,
    transactional_id: Option<&str>,
    topics: impl Iterator<Item = TopicRef<'a>>,
) -> Vec<Result<Allowed<Write, NamedTopic<'a>>, ErrorCode>> {
    let may_write =
        |id: &str| context.permissions().allow(Operation::Write, ResourceType::TransactionalId, id);
    if transactional_id.is_none_or(may_write) {
        return context.check_topics(topics);
    }
    topics.map(|_| Err(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_before_the_append_set_nothing_appended() {
        let respond = |error: PartitionError| {
            let response = failed_partition(0, error.code(), Some(&error));
            (response.error_code, response.nothing_appended)
        };
        let full = PartitionError::NothingAppended("no space left".to_owned());
        assert_eq!(respond(full), (ErrorCode::KAFKA_STORAGE_ERROR, true));
        // The message of the error does not matter.
        let failed = PartitionError::Storage("nothing was appended".to_owned());
        assert_eq!(respond(failed), (ErrorCode::KAFKA_STORAGE_ERROR, false));
    }
}
